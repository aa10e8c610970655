//! The other nodes of a service, and how to reach the server of each.

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::launch;
use crate::contract::{Call, Failure};

/// A node with a copy of the database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Peer {
    pub(crate) node: String,
    pub(crate) host: String,
    port: Option<u16>,
}

/// Reads `NODE=ADDRESS[:PORT]` words.
pub(crate) fn read(call: &Call) -> Result<Vec<Peer>, Failure> {
    from_words(
        call.parameters.text("peers").or(call.context.roles.peers.as_deref()).unwrap_or_default(),
    )
}

pub(crate) fn from_words(text: &str) -> Result<Vec<Peer>, Failure> {
    text.split_whitespace()
        .map(|word| {
            parse(word).ok_or_else(|| {
                Failure::configured(format!(
                    "`peers` must hold NODE=ADDRESS or NODE=ADDRESS:PORT, found {word:?}"
                ))
            })
        })
        .collect()
}

/// # Errors
/// The node is not configured.
pub(crate) fn find<'a>(instance: &'a Instance, node: &str) -> Result<&'a Peer, Failure> {
    instance.peers.iter().find(|peer| peer.node == node).ok_or_else(|| {
        Failure::configured(format!("expected the address of {node} in `peers`, found none"))
    })
}

fn parse(word: &str) -> Option<Peer> {
    let (node, address) = word.split_once('=').filter(|(node, _)| !node.is_empty())?;
    let (host, port) = match address.strip_prefix('[') {
        Some(rest) => {
            let (host, port) = rest.split_once(']')?;
            (host, if port.is_empty() { None } else { Some(port.strip_prefix(':')?) })
        }
        // Several colons: an IPv6 address without a port.
        None if address.matches(':').count() == 1 => {
            address.split_once(':').map(|(host, port)| (host, Some(port)))?
        }
        None => (address, None),
    };
    let port = port.map(|port| port.parse().ok().filter(|port| *port > 0).ok_or(())).transpose();
    let is_one = !host.is_empty() && !host.contains(['/', ',', '\'', '\\']);
    is_one.then_some(Peer { node: node.to_owned(), host: host.to_owned(), port: port.ok()? })
}

impl Peer {
    /// A connection string for libpq. It never contains a password, which comes from `passfile`.
    pub(crate) fn connection(&self, instance: &Instance, name: Option<&str>) -> String {
        let configured = || launch::config(instance).get("port")?.parse().ok();
        let port = self.port.or(instance.port).or_else(configured).unwrap_or(DEFAULT_PORT);
        let mut pairs = vec![
            ("host", self.host.clone()),
            ("port", port.to_string()),
            ("user", instance.replicator.clone()),
        ];
        pairs.extend(name.map(|name| ("application_name", name.to_owned())));
        if let Some(file) = &instance.passfile {
            pairs.push(("passfile", file.display().to_string()));
        }
        pairs.extend(instance.tls.iter().cloned());
        let quoted = |text: &str| text.replace('\\', "\\\\").replace('\'', "\\'");
        let pairs = pairs.iter().map(|(name, value)| format!("{name}='{}'", quoted(value)));
        pairs.collect::<Vec<_>>().join(" ") + KEEPALIVE_OPTIONS
    }
}

/// The name of a node's slot. Slots have lower-case letters, digits and `_`; two nodes never get the same one.
pub(crate) fn slot(node: &str) -> String {
    let mut name = SLOT_PREFIX.to_owned();
    for byte in node.bytes() {
        match byte {
            b'a'..=b'z' | b'0'..=b'9' => name.push(char::from(byte)),
            _ => name.push_str(&format!("_{byte:02x}")),
        }
    }
    name.truncate(MAX_SLOT_NAME);
    name
}

/// The prefix of our slots. Other slots are left alone.
pub(super) const SLOT_PREFIX: &str = "crm_";
const MAX_SLOT_NAME: usize = 63;
const DEFAULT_PORT: u16 = 5432;
/// A login with TLS and SCRAM takes seconds on an overloaded server.
const KEEPALIVE_OPTIONS: &str =
    " connect_timeout=20 keepalives_idle=2 keepalives_interval=1 keepalives_count=3";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_read_in_every_form() {
        let of = |word: &str| parse(word).map(|peer| (peer.node, peer.host, peer.port));
        let found = |host: &str, port| Some(("a".to_owned(), host.to_owned(), port));
        assert_eq!(of("a=10.0.0.1"), found("10.0.0.1", None));
        assert_eq!(of("a=10.0.0.1:5433"), found("10.0.0.1", Some(5433)));
        assert_eq!(of("a=fd00::1"), found("fd00::1", None));
        assert_eq!(of("a=[fd00::1]:5433"), found("fd00::1", Some(5433)));
        for wrong in
            ["", "a", "=x", "a=", "a=x:0", "a=x:y", "a=[x", "a=[x]y", "a=/run", "a=x,y", "a=x'"]
        {
            assert_eq!(of(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn slots_of_two_nodes_stay_apart() {
        assert_eq!(slot("db1"), "crm_db1");
        assert_ne!(slot("db-1"), slot("db.1"));
        assert_ne!(slot("DB"), slot("db"));
        assert!(slot(&"x.".repeat(60)).len() <= MAX_SLOT_NAME);
    }
}
