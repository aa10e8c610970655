//! The commented configuration that `crm init` writes for the first node. Nothing is written that
//! [`crate::parse`] would refuse.

use crate::diagnostic::Diagnostics;
use crate::parse;
use crm_core::types::id::is_valid_name;
use std::fmt;
use std::net::IpAddr;

/// The protection that `crm init` asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DraftProtection {
    /// A fencing device for the first node; `crm join` adds the others'.
    /// The text is the device as YAML, such as `{agent: fence_ipmilan, ip: 10.1.0.1}`.
    Device(String),
    /// A third vote at this address, and the watchdog device of the node.
    Witness { address: String, watchdog: String },
    /// An explicit `fencing: none`.
    None,
}

/// Why a draft could not be made.
#[derive(Debug)]
pub enum DraftError {
    /// A name or an address is not valid in a configuration.
    Invalid(String),
    /// The resulting configuration is refused.
    Refused(Diagnostics),
}

impl fmt::Display for DraftError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DraftError::Invalid(what) => write!(f, "{what}"),
            DraftError::Refused(diagnostics) => write!(f, "{}", diagnostics.one_line()),
        }
    }
}

impl std::error::Error for DraftError {}

/// A commented configuration for the first node of a new cluster.
///
/// # Errors A name, an address or the device is not valid in a configuration.
pub fn draft(
    cluster: &str,
    node: &str,
    links: &[String],
    protection: &DraftProtection,
) -> Result<String, DraftError> {
    if !is_valid_name(cluster) {
        return Err(DraftError::Invalid(format!("`{cluster}` is not a valid name for a cluster")));
    }
    let node_line = match protection {
        DraftProtection::Witness { watchdog, .. } => node_line(node, links, Some(watchdog))?,
        _ => node_line(node, links, None)?,
    };
    let (witness, fencing) = match protection {
        DraftProtection::Device(device) => (
            String::new(),
            format!(
                "# The device that powers an unreachable node off. Test it from another node:\n# crm fence-drill {node}\nfencing:\n  {node}: {device}\n"
            ),
        ),
        DraftProtection::Witness { address, .. } => (
            format!(
                "\n# The third vote, on a machine that runs nothing of this cluster.\n\
                 witness: {}\n",
                ip(address)?
            ),
            "# No device: the quorum waits until the watchdog of an unreachable node has reset it.\nfencing: none\n"
                .to_owned(),
        ),
        DraftProtection::None => (
            String::new(),
            "# No fencing: an unreachable node cannot be proved dead. Groups with data wait for the operator\n# (crm confirm-dead). Stateless groups \
             move, and may then run on two nodes at once.\nfencing: none\n"
                .to_owned(),
        ),
    };
    let text = format!(
        "# The configuration of this cluster, the same on every node. The cluster runs what was\n\
         # applied, not what is written here: change it, then `crm check`, then `crm apply`.\n\
         cluster: {cluster}\n\
         \n\
         # Each node has one address per network, in the same order on every node.\n\
         nodes:\n  {node_line}\n\
         {witness}\n\
         # Failure detection: keepalive < warntime < deadtime.\n\
         heartbeat: {{keepalive: 200ms, warntime: 500ms, deadtime: 1s, initdead: 30s}}\n\
         \n\
         {fencing}\
         \n\
         # Groups that need this check leave a node that cannot reach the clients' router:\n\
         # checks:\n\
         #   uplink: {{ping: 192.0.2.254, timeout: 1s}}\n\
         \n\
         # A group's resources run on one node; they start in this order and stop in reverse:\n\
         # groups:\n\
         #   web:\n\
         #     prefer: [{node}]\n\
         #     needs: [uplink]\n\
         #     resources:\n\
         #       - filesystem: {{device: /dev/drbd0, at: /srv/web, type: ext4}}\n\
         #       - vip: 192.0.2.10/24\n\
         #       - systemd:nginx\n\
         groups: {{}}\n"
    );
    parse(&text).map_err(DraftError::Refused)?;
    Ok(text)
}

fn node_line(name: &str, links: &[String], watchdog: Option<&str>) -> Result<String, DraftError> {
    if !is_valid_name(name) {
        return Err(DraftError::Invalid(format!("`{name}` is not a valid name for a node")));
    }
    if links.is_empty() {
        return Err(DraftError::Invalid(format!("node `{name}` needs an address")));
    }
    let links = links.iter().map(|link| ip(link)).collect::<Result<Vec<_>, _>>()?;
    let links: Vec<String> = links.iter().map(|link| quoted(link)).collect();
    let watchdog = match watchdog {
        Some(device)
            if !device.starts_with("/dev/") || device.contains([' ', '{', '}', ',', '"', '\n']) =>
        {
            return Err(DraftError::Invalid(format!("`{device}` is not a watchdog device")));
        }
        Some(device) => format!(", watchdog: {device}"),
        None => String::new(),
    };
    Ok(format!("{}: {{links: [{}]{watchdog}}}", quoted(name), links.join(", ")))
}

fn ip(text: &str) -> Result<String, DraftError> {
    text.parse::<IpAddr>()
        .map(|address| address.to_string())
        .map_err(|_| DraftError::Invalid(format!("`{text}` is not an IP address")))
}

/// In quotes where YAML would see something else: an IPv6 address such as `::1`, a name such as
/// `no`.
fn quoted(text: &str) -> String {
    let plain = text.parse::<std::net::Ipv4Addr>().is_ok();
    let word = text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !matches!(
            text.to_ascii_lowercase().as_str(),
            "y" | "n" | "yes" | "no" | "on" | "off" | "true" | "false" | "null"
        );
    if plain || word { text.to_owned() } else { format!("\"{text}\"") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(list: &[&str]) -> Vec<String> {
        list.iter().map(|link| (*link).to_owned()).collect()
    }

    #[test]
    fn every_protection_gives_a_valid_draft() {
        for protection in [
            DraftProtection::None,
            DraftProtection::Device("{agent: command, command: \"/sbin/off alpha\"}".to_owned()),
            DraftProtection::Witness {
                address: "10.0.0.9".to_owned(),
                watchdog: "/dev/watchdog".to_owned(),
            },
        ] {
            let text =
                draft("shop", "alpha", &links(&["10.0.0.1", "fd00::1"]), &protection).unwrap();
            let cluster = parse(&text).unwrap();
            assert_eq!(cluster.nodes[0].links, ["10.0.0.1", "fd00::1"]);
            assert!(text.lines().filter(|line| line.starts_with('#')).count() > 8);
            assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
        }
    }

    #[test]
    fn invalid_draft_input_is_refused() {
        let none = DraftProtection::None;
        for (cluster, node, list) in [
            ("my shop", "a", &["10.0.0.1"][..]),
            ("shop", "a: {}", &["10.0.0.1"]),
            ("shop", "a", &["10.0.0.1]"]),
            ("shop", "a", &[]),
        ] {
            assert!(draft(cluster, node, &links(list), &none).is_err());
        }
        let bad = DraftProtection::Device("{agent: x}\ngroups: {}".to_owned());
        assert!(matches!(
            draft("s", "a", &links(&["10.0.0.1"]), &bad),
            Err(DraftError::Refused(_))
        ));
    }
}
