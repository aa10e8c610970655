//! Disconnects from a peer that is proved dead, because DRBD would wait seconds for its reply. Once
//! this node is Primary, the next status check reconnects.
//!
//! The disconnect is recorded first, so the next call reconnects even if this one is killed.

use crm_collections::SortedSet;

use crm_drbd::Resource;
use crm_drbd::conf::{self, Address};
use crm_drbd::state::Connection;
use crm_text::called;

use super::tools::Tools;
use super::{config_files, early_takeover};
use crate::contract::{Call, Context, Failure, Outcome};
use crate::shared::state_files;

/// Disconnects if DRBD still waits for the peer and all other nodes with data are proved dead.
/// Returns true if it disconnected.
pub(super) fn disconnect_if_dead(
    call: &Call,
    tools: &Tools,
    name: &str,
    resource: &Resource,
) -> Result<bool, Failure> {
    let dead = &call.context.peers_dead;
    if dead.is_empty() || !resource.data_peers().any(|(_, peer)| is_still_awaited(&peer.connection))
    {
        return Ok(false);
    }
    // With a tiebreaker and several data peers, rely on DRBD's own timeouts.
    let Ok([connection]) = <[String; 1]>::try_from(resource.data_connections()) else {
        return Ok(false);
    };
    let OtherNodes { names, ends } = if connection == name {
        others(tools, name, &call.context.node)?
    } else {
        // Only DRBD 9 has tiebreakers, and that version reports the names of the peers.
        OtherNodes {
            names: resource.data_peers().map(|(peer, _)| peer.clone()).collect(),
            ends: None,
        }
    };
    let is_dead = |name: &String| called(dead.iter().map(String::as_str), name).is_some();
    if names.is_empty() || !names.iter().all(is_dead) {
        return Ok(false);
    }
    note_disconnect(&call.context, &connection)?;
    match tools.force_disconnect(&connection, ends) {
        Ok(()) => {
            call.channel.progress("the peer is proved dead: disconnected from it");
            Ok(true)
        }
        Err(refused) => {
            // Fall back on DRBD's own timeouts.
            let failure = refused.into_failure(&format!("cannot disconnect {name}"));
            call.channel.progress(failure.reason);
            Ok(false)
        }
    }
}

/// Disconnects a resource of DRBD 8.4. `context` is that of the cluster resource that promotes it.
pub(super) fn disconnect_pair(context: &Context, tools: &Tools, name: &str) -> Outcome {
    let ends = others(tools, name, &context.node)?.ends;
    note_disconnect(context, name)?;
    let what = format!("cannot disconnect {name}");
    tools.force_disconnect(name, ends).map_err(|error| error.into_failure(&what))
}

fn note_disconnect(context: &Context, connection: &str) -> Outcome {
    let note = state_files::path(context, NOTE).and_then(|it| state_files::store(&it, connection));
    note.map_err(|error| Failure::system("cannot record the disconnect from the peer", &error))
}

/// Reconnects if this agent has disconnected the peer, unless an early takeover still needs that.
pub(super) fn reconnect(call: &Call, tools: &Tools, name: &str) {
    if early_takeover::awaited_generation(call).is_some() {
        return;
    }
    let Ok(note) = state_files::path(&call.context, NOTE) else { return };
    let Ok(Some(noted)) = state_files::load(&note) else { return };
    let connection = Some(noted.trim()).filter(|noted| noted.starts_with(&format!("{name}:")));
    match tools.drbdadm("connect", connection.unwrap_or(name)) {
        Ok(()) => {
            let _ = state_files::remove(&note);
        }
        Err(refused) => {
            let what = format!("cannot listen for the peer of {name} again, trying later");
            call.channel.progress(refused.into_failure(&what).reason);
        }
    }
}

/// True if the connection is established or DRBD is still tearing it down.
fn is_still_awaited(connection: &Connection) -> bool {
    !matches!(connection, Connection::Connecting | Connection::StandAlone)
}

/// All other nodes of a resource.
#[derive(Debug, Default, PartialEq, Eq)]
struct OtherNodes {
    /// Their host names. Empty unless all are known for certain.
    names: SortedSet<String>,
    /// The local and the remote address, if there is exactly one other node.
    ends: Option<(Address, Address)>,
}

fn others(tools: &Tools, name: &str, me: &str) -> Result<OtherNodes, Failure> {
    if let Some(resource) = config_files::resource(name) {
        return Ok(others_of(&resource, me));
    }
    let dump = tools.ask(&["dump", name])?;
    // A dump contains no `include`.
    let configuration = conf::read("drbdadm dump", dump.as_bytes(), &mut ());
    let resources = configuration.map(|all| all.resources).unwrap_or_default();
    let found = resources.iter().find(|resource| resource.name == name);
    Ok(found.map(|resource| others_of(resource, me)).unwrap_or_default())
}

fn others_of(resource: &conf::Resource, me: &str) -> OtherNodes {
    let known = resource.hosts.iter().all(|host| host.names.len() == 1);
    let mut names: SortedSet<String> =
        resource.hosts.iter().flat_map(|host| host.names.iter().cloned()).collect();
    // The cluster may use another form of this host's name. Unless we find ourselves in the list,
    // we cannot tell which entries are the other nodes.
    let me = called(names.iter().map(String::as_str), me).map(str::to_owned);
    let Some(me) = me.filter(|me| known && names.remove(me)) else { return OtherNodes::default() };
    let address_of = |mine: bool| {
        let mut hosts = resource.hosts.iter().filter(|host| (host.names == [me.as_str()]) == mine);
        hosts.next().filter(|_| hosts.next().is_none())?.address.clone()
    };
    OtherNodes { names, ends: address_of(true).zip(address_of(false)) }
}

const NOTE: &str = "let-go";

#[cfg(test)]
mod tests {
    use super::*;

    fn resource(hosts: &str) -> conf::Resource {
        let text = format!("resource r0 {{ {hosts} }}");
        let whole = conf::read("test", text.as_bytes(), &mut ()).expect("a configuration");
        whole.resources.into_iter().next().expect("one resource")
    }

    const A: &str =
        "on a { device minor 0; disk /dev/sda; meta-disk internal; address 10.0.0.1:7788; }";
    const B: &str =
        "on b { device minor 0; disk /dev/sda; meta-disk internal; address 10.0.0.2:7788; }";

    #[test]
    fn i8_other_nodes_are_listed_only_when_certain() {
        let pair = others_of(&resource(&format!("{A} {B}")), "b");
        let names = |others: &OtherNodes| others.names.iter().cloned().collect::<Vec<_>>();
        assert_eq!(names(&pair), ["a"]);
        let (here, there) = pair.ends.expect("both addresses");
        assert_eq!(
            (here.ip.to_string(), there.ip.to_string()),
            ("10.0.0.2".into(), "10.0.0.1".into())
        );
        let whole = format!("{} {B}", A.replace("on a", "on a.example.com"));
        for me in ["a", "A.example.com"] {
            assert_eq!(names(&others_of(&resource(&whole), me)), ["b"], "{me}");
        }
        let three = format!("{A} {B} on c {{ address 10.0.0.3:7788; }}");
        let three = others_of(&resource(&three), "b");
        assert_eq!((names(&three), three.ends), (vec!["a".to_owned(), "c".to_owned()], None));
        for (hosts, me) in [
            (format!("{A} {B}"), "elsewhere"),
            (format!("{A} {B} floating 10.0.0.3:7788 {{ }}"), "b"),
            (format!("{B} on a c {{ address 10.0.0.1:7788; }}"), "b"),
        ] {
            assert_eq!(others_of(&resource(&hosts), me), OtherNodes::default(), "{hosts}");
        }
    }
}
