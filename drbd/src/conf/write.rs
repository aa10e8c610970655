//! Writes the `.res` file of a pair. What it writes passes the check.

use std::fmt::Write;
use std::net::IpAddr;

use super::model::Address;
use super::takes::Era;

/// A resource on two nodes, with one volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// Its name.
    pub name: String,
    /// `/dev/drbdN`.
    pub minor: u32,
    /// The TCP port of this resource on both nodes: each resource needs its own.
    pub port: u16,
    /// The nodes.
    pub sides: [Side; 2],
    /// Which module: some options have moved, others are new.
    pub era: Era,
    /// Where crm's handlers are.
    pub handlers: String,
    /// Allows `drbdadm verify`. DRBD refuses to connect if only one node has this.
    pub can_verify: bool,
}

/// One node of a pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// The node's name in the cluster, which must be its host name.
    pub node: String,
    /// The node's address on the replication link.
    pub ip: IpAddr,
    /// The backing device.
    pub disk: String,
}

/// A pair that cannot be written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// A word would not be read back as it is.
    #[error("{what} must be made of letters, digits, `-`, `_`, `.` and `/`, found {found:?}")]
    Word {
        /// What it is.
        what: &'static str,
        /// What it would be.
        found: String,
    },
    /// Both nodes have the same name or address.
    #[error("the two nodes must differ in {0}")]
    Same(&'static str),
    /// A port that cannot be listened on.
    #[error("the port must not be 0")]
    Port,
}

/// The text of the file.
///
/// # Errors
/// A name or path that DRBD's grammar does not allow, or two nodes with the same name or address.
pub fn write(pair: &Pair) -> Result<String, WriteError> {
    let [first, second] = &pair.sides;
    word("the resource", &pair.name, "")?;
    word("the directory of the handlers", &pair.handlers, "/")?;
    for side in &pair.sides {
        word("the node", &side.node, "")?;
        word("the disk", &side.disk, "/:+@")?;
    }
    if first.node == second.node {
        return Err(WriteError::Same("name"));
    }
    if first.ip == second.ip {
        return Err(WriteError::Same("address"));
    }
    if pair.port == 0 {
        return Err(WriteError::Port);
    }
    Ok(text(pair))
}

fn text(pair: &Pair) -> String {
    let handlers = pair.handlers.trim_end_matches('/');
    let fencing = "    fencing resource-and-stonith;\n";
    let (in_net, in_disk, lifted, options) = match pair.era {
        Era::Eight => ("", fencing, "after-resync-target", SUSPENDED_WITHOUT_DATA),
        Era::Nine => (fencing, "", "unfence-peer", PROMOTED_BY_CRM),
    };
    let verify = if pair.can_verify { "    verify-alg crc32c;\n" } else { "" };
    let mut text = format!(
        "resource {name} {{\n\
         \x20 device /dev/drbd{minor} minor {minor};\n\
         \x20 meta-disk internal;\n\
         {options}\
         \x20 net {{\n\
         \x20   protocol C;\n\
         \x20   # Notice a dead peer in about three seconds instead of six.\n\
         \x20   timeout 20;\n\
         \x20   ping-int 1;\n\
         \x20   ping-timeout 10;\n\
         \x20   connect-int 2;\n\
         {in_net}\
         {verify}\
         \x20   after-sb-0pri disconnect;\n\
         \x20   after-sb-1pri disconnect;\n\
         \x20   after-sb-2pri disconnect;\n\
         \x20 }}\n\
         \x20 disk {{\n\
         {in_disk}\
         \x20   on-io-error detach;\n\
         \x20   # By default a busy disk slows a resync down to 250 KiB a second.\n\
         \x20   c-min-rate 10M;\n\
         \x20   c-max-rate 100M;\n\
         \x20   # By default a resync needs minutes to reach that rate.\n\
         \x20   c-fill-target 1M;\n\
         \x20 }}\n\
         \x20 startup {{\n\
         \x20   wfc-timeout 30;\n\
         \x20   degr-wfc-timeout 30;\n\
         \x20 }}\n\
         \x20 handlers {{\n\
         \x20   fence-peer \"{handlers}/crm-fence-peer\";\n\
         \x20   {lifted} \"{handlers}/crm-unfence-peer\";\n\
         \x20 }}\n",
        name = pair.name,
        minor = pair.minor,
    );
    for side in &pair.sides {
        let address = Address { ip: side.ip, scope: None, port: pair.port };
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "  on {} {{\n    disk {};\n    address {address};\n  }}\n",
            side.node,
            quoted(&side.disk)
        );
    }
    text.push_str("}\n");
    text
}

/// By default, a suspended Primary of DRBD 8.4 that loses its disk reports its open writes as successful.
const SUSPENDED_WITHOUT_DATA: &str = "  options {\n    on-no-data-accessible suspend-io;\n  }\n";

/// By default, DRBD 9 promotes a node as soon as a process opens the device.
const PROMOTED_BY_CRM: &str = "  options {\n    auto-promote no;\n  }\n";

/// Quotes a path such as `/dev/disk/by-path/pci-0000:00:1f.2`, which drbdadm would split at the colons.
fn quoted(disk: &str) -> String {
    match disk.contains([':', '+', '@']) {
        true => format!("\"{disk}\""),
        false => disk.to_owned(),
    }
}

fn word(what: &'static str, text: &str, also: &str) -> Result<(), WriteError> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c) || also.contains(c);
    let plain = !text.is_empty() && !text.starts_with('-') && text.chars().all(fits);
    match plain {
        true => Ok(()),
        false => Err(WriteError::Word { what, found: crate::clip(text) }),
    }
}
