//! DRBD's handlers, called by the kernel under the names `crm-fence-peer` and `crm-unfence-peer`.
//!
//! DRBD suspends I/O, or a promotion, until `crm-fence-peer` exits. The handler succeeds only after
//! the cluster has committed that the peer's copy is stale.

mod cluster;
pub(crate) use cluster::copies_of;
mod fence_peer;
mod shutdown;
mod unfence_peer;

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

/// Runs a handler if this is the name of one.
pub(crate) fn dispatch(name: &str, args: &[OsString]) -> Option<ExitCode> {
    let code = match name {
        "crm-fence-peer" => fence_peer::run(&Call::read()),
        "crm-unfence-peer" => unfence_peer::run(&Call::read(), args),
        "crm-drbd-shutdown" => shutdown::run(),
        _ => return None,
    };
    Some(ExitCode::from(code))
}

/// The environment variables with which DRBD calls a handler.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Call {
    /// `DRBD_RESOURCE`
    resource: String,
    /// The peer that the call is about, or why it cannot be determined.
    peer: Result<String, String>,
    /// `DRBD_PEER_NODE_ID`, which only DRBD 9 sets.
    peer_id: Option<u32>,
    /// `DRBD_MINOR`: the minors of all volumes, or of the one that the call is about.
    minors: Vec<u32>,
    /// The daemon's control socket.
    socket: PathBuf,
}

impl Call {
    fn read() -> Call {
        let variable = |name: &str| std::env::var(name).ok().filter(|text| !text.is_empty());
        let socket = variable("CRM_SOCKET").map(PathBuf::from);
        let run = variable("CRM_RUN").map(|run| PathBuf::from(run).join("crm.sock"));
        Call {
            resource: variable("DRBD_RESOURCE").unwrap_or_default(),
            minors: minors(&variable("DRBD_MINOR").unwrap_or_default()),
            peer_id: variable("DRBD_PEER_NODE_ID").and_then(|id| id.trim().parse().ok()),
            peer: peer(variable),
            socket: socket.or(run).unwrap_or_else(|| PathBuf::from(crm_api::DEFAULT_SOCKET)),
        }
    }
}

fn minors(text: &str) -> Vec<u32> {
    text.split_whitespace().filter_map(|minor| minor.parse().ok()).collect()
}

/// The lost peer. DRBD 9 passes its node id and a name for every id; 8.4 has one peer and passes
/// its name. So does the drbdadm of 8.4 for the DRBD 9 of mainline Linux, which sets the id itself.
/// A list of several peers is an error: treating all as lost would mark good copies as stale.
fn peer(variable: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let (names, source) = match variable("DRBD_PEER_NODE_ID") {
        Some(id) => {
            let source = format!("DRBD_NODE_ID_{}", id.trim());
            (variable(&source).or_else(|| variable("DRBD_PEER")), format!("{source} or DRBD_PEER"))
        }
        None => match variable("DRBD_PEER") {
            Some(names) => (Some(names), "DRBD_PEER".to_owned()),
            None => (variable("DRBD_PEERS"), "DRBD_PEER or DRBD_PEERS".to_owned()),
        },
    };
    let names = names.unwrap_or_default();
    match names.split_whitespace().collect::<Vec<_>>().as_slice() {
        [name] => Ok((*name).to_owned()),
        [] => Err(format!("expected the name of the peer in {source}, found none")),
        several => {
            Err(format!("expected the name of one peer in {source}, found {}", several.join(" ")))
        }
    }
}

/// Logs to standard error and to the kernel log, where DRBD's own messages are. The kernel discards
/// a handler's output.
fn log(name: &str, text: &str) {
    let line = format!("{name}: {}", text.replace('\n', "; "));
    let _ = writeln!(std::io::stderr(), "{line}");
    // Without DRBD loaded, the caller is not the kernel.
    if std::path::Path::new("/proc/drbd").exists()
        && let Ok(mut log) = std::fs::File::options().write(true).open("/dev/kmsg")
    {
        let _ = writeln!(log, "<4>{line}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(variables: &[(&str, &str)]) -> Result<String, String> {
        peer(|name| variables.iter().find(|(n, _)| *n == name).map(|(_, v)| (*v).to_owned()))
    }

    #[test]
    fn the_devices_of_several_volumes_come_in_one_variable() {
        assert_eq!(minors("0 1"), [0, 1]);
        assert_eq!(minors("7"), [7]);
        assert!(minors("").is_empty());
    }

    #[test]
    fn i8_handler_needs_exactly_one_peer() {
        let nine = [
            ("DRBD_MY_NODE_ID", "0"),
            ("DRBD_PEER_NODE_ID", "2"),
            ("DRBD_NODE_ID_0", "alpha"),
            ("DRBD_NODE_ID_1", "beta"),
            ("DRBD_NODE_ID_2", "gamma"),
            ("DRBD_PEERS", "beta gamma"),
        ];
        assert_eq!(told(&nine), Ok("gamma".to_owned()));
        let unnamed: Vec<_> = nine.into_iter().filter(|(n, _)| *n != "DRBD_NODE_ID_2").collect();
        assert!(told(&unnamed).is_err_and(|why| why.contains("DRBD_NODE_ID_2")));
        let eight = [("DRBD_PEER", "beta"), ("DRBD_PEERS", "beta")];
        assert_eq!(told(&eight), Ok("beta".to_owned()));
        let mainline = [("DRBD_PEER_NODE_ID", "1"), ("DRBD_PEER", "beta")];
        assert_eq!(told(&mainline), Ok("beta".to_owned()));
        assert_eq!(told(&[("DRBD_PEERS", "beta")]), Ok("beta".to_owned()));
        assert!(told(&[("DRBD_PEERS", "beta gamma")]).is_err_and(|why| why.contains("beta gamma")));
        assert!(told(&[]).is_err());
    }
}
