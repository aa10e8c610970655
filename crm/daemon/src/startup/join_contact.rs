//! For `crm join`: resolves the address of a cluster node and tests whether that node answers.

use crate::links::{Links, Unconfigured, parse_address};
use crate::system::{clock, random};
use crm_api::Hinted;
use crm_core::data::packet::{Message, Packet};
use crm_core::data::record::Stored;
use crm_core::types::id::{Incarnation, NodeId, StoreId};
use crm_core::types::time::Span;
use crm_core::{Destination, Input, Node, Output, Start};
use crm_wire::AuthKeys;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Resolves `ADDRESS`, `ADDRESS:PORT`, `HOST` or `HOST:PORT`. Names are resolved only once, here.
///
/// # Errors
/// The text has none of these forms, or the name is unknown.
pub fn resolve_contact(text: &str, port: u16) -> Result<Vec<SocketAddr>, Hinted> {
    let found = match parse_address(text, port) {
        Ok(address) => vec![address],
        Err(_) => resolve_host(text, port)?,
    };
    for address in &found {
        let ip = address.ip();
        let is_not_unicast = ip.is_unspecified() || ip.is_multicast();
        if is_not_unicast {
            return Err(Hinted::new(
                format!("{ip} is not a unicast address"),
                "give the address of a node of the cluster",
            ));
        }
        let without_interface = match address {
            SocketAddr::V6(six) => six.ip().is_unicast_link_local() && six.scope_id() == 0,
            SocketAddr::V4(_) => false,
        };
        if without_interface {
            return Err(Hinted::new(
                format!("{ip} is link-local and needs an interface"),
                format!("write `{ip}%eth0`, or another address of that node"),
            ));
        }
    }
    Ok(found)
}

fn resolve_host(text: &str, port: u16) -> Result<Vec<SocketAddr>, Hinted> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, given)) if !host.contains(':') => match given.parse() {
            Ok(port) => (host, port),
            Err(_) => {
                return Err(Hinted::new(
                    format!("expected NODE or NODE:PORT, found {text:?}"),
                    "the port must be a number",
                ));
            }
        },
        _ => (text, port),
    };
    let unknown = |why: String| {
        Hinted::new(
            format!("{host:?} cannot be resolved: {why}"),
            "give the address of a node of the cluster",
        )
    };
    let found = (host, port).to_socket_addrs().map_err(|error| unknown(error.to_string()))?;
    let mut all: Vec<SocketAddr> = Vec::new();
    for address in found {
        if !all.contains(&address) {
            all.push(address);
        }
    }
    if all.is_empty() {
        return Err(unknown("it has no address".to_owned()));
    }
    Ok(all)
}

/// The result of [`probe_contact`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContactProbe {
    /// The node that answered.
    pub answered: Option<NodeId>,
    /// The contact sends heartbeats to this node, so its configuration has this name and address.
    pub knows_this_node: bool,
    /// An address whose packets could not be opened: it has another key or another cluster.
    pub incompatible: Option<IpAddr>,
    /// Further diagnoses for the operator.
    pub problems: Vec<String>,
}

/// Sends join requests as a daemon would, without changing anything. No daemon may be running here,
/// because both would listen on the same port.
///
/// # Errors
/// The network cannot be used at all.
pub fn probe_contact(
    keys: AuthKeys,
    me: &NodeId,
    contacts: &[SocketAddr],
    port: u16,
    timeout: Duration,
) -> Result<ContactProbe, String> {
    let incarnation = Incarnation(random::bits()?);
    let (mut join_request, minor) =
        join_request(me, incarnation).ok_or("cannot build a join request")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot create the event loop: {error}"))?;
    runtime.block_on(async {
        let (to_loop, _inbox) = crate::event_sender::EventSender::channel();
        let mut links = Links::new(to_loop, me, incarnation, keys, contacts.iter().copied())?;
        let begun = clock::now();
        links.bind_unconfigured(begun, &Unconfigured { link: Vec::new(), port });
        let mut probe = ContactProbe::default();
        let timeout = Span::micros(u64::try_from(timeout.as_micros()).unwrap_or(u64::MAX));
        while !probe.knows_this_node && clock::now().since(begun) < timeout {
            links.send(&Destination::Contact, &mut join_request, minor);
            let _ = tokio::time::timeout(RETRY_INTERVAL, links.readable()).await;
            for (input, _) in links.receive(clock::now()) {
                let Input::Packet { from, packet, .. } = input else { continue };
                probe.answered = Some(from);
                probe.knows_this_node |= matches!(packet.message, Message::Heartbeat(_));
            }
            // Pause, so that a node that answers at once is not flooded.
            tokio::time::sleep(RETRY_INTERVAL / 10).await;
        }
        probe.incompatible = links.incompatible_contact();
        probe.problems = links.problems(clock::now());
        Ok(probe)
    })
}

/// The packet that a daemon without cluster state sends, and its protocol minor version.
fn join_request(me: &NodeId, incarnation: Incarnation) -> Option<(Packet, u8)> {
    let now = clock::now();
    let mut node = Node::new(
        now,
        Start {
            id: me.clone(),
            incarnation,
            seed: 1,
            stored: Stored::new(StoreId(incarnation.0)),
            parse: crm_config::parse_for_core,
            joining: true,
            watchdog_left_armed: false,
            first_since_boot: true,
            maintenance_seen: None,
        },
    );
    node.handle(now, Input::Wake);
    std::iter::from_fn(|| node.poll_output()).find_map(|output| match output {
        Output::Send { to: Destination::Contact, packet, minor } => Some((*packet, minor)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contact_is_an_address_or_a_name_and_may_have_a_port() {
        let texts = |text: &str| {
            let found = resolve_contact(text, 694);
            found.map(|all| all.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        for (text, expected) in [
            ("192.0.2.1", "192.0.2.1:694"),
            ("192.0.2.1:7000", "192.0.2.1:7000"),
            ("2001:db8::1", "[2001:db8::1]:694"),
            ("[2001:db8::1]:7000", "[2001:db8::1]:7000"),
            ("fe80::1%lo", "[fe80::1%1]:694"),
        ] {
            assert_eq!(texts(text), Ok(vec![expected.to_owned()]), "{text}");
        }
        let named = texts("localhost:7000").expect("it is in every /etc/hosts");
        assert!(named.iter().all(|address| address.ends_with(":7000")), "{named:?}");
        for wrong in
            ["fe80::1", "0.0.0.0", "::", "224.0.0.1", "no.such.host.invalid", "a:b", "", "a b"]
        {
            let error = resolve_contact(wrong, 694).expect_err(wrong);
            assert!(!error.hint.is_empty(), "{error}");
        }
    }

    #[test]
    fn the_request_is_the_one_that_a_joining_daemon_sends() {
        let (packet, _) = join_request(&NodeId::new("beta"), Incarnation(7)).expect("a packet");
        assert!(matches!(packet.message, Message::Join { .. }));
    }
}
