//! Makes the kernel's NFS server let go of a filesystem. It holds files without any process: in its
//! caches, for the locks of NFS 3, and for the clients of NFS 4, even long after their lease.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use crm_linux::mountinfo::Mount;

use super::block_devices::Number;
use crate::contract::Call;
use crate::shared::{child, procfs};

const CONTROL: &str = "/proc/fs/nfsd";
const CACHES: [&str; 2] = ["nfsd.fh", "nfsd.export"];

pub(super) fn is_loaded() -> bool {
    Path::new("/proc/net/rpc/nfsd.fh").exists()
}

/// Errors are ignored, because the unmount reports what is left.
pub(super) fn release(call: &Call, mounts: &[&Mount]) {
    // Each write waits for the requests that are under way, which may hang.
    let write = |file: PathBuf, text: String| {
        let _ = child::call(call.context.deadline.for_probe(), || fs::write(file, text + "\n"));
    };

    // Since Linux 6.9 this also revokes the state of NFS 4, on this filesystem only.
    for mount in mounts {
        let path = mount.at.display().to_string().replace(' ', "\\040");
        write(Path::new(CONTROL).join("unlock_filesystem"), path);
    }

    let clients = Path::new(CONTROL).join("clients");
    for client in procfs::names(&clients).unwrap_or_default().iter().map(|it| clients.join(it)) {
        let read = |name: &str| {
            String::from_utf8_lossy(&fs::read(client.join(name)).unwrap_or_default()).into_owned()
        };
        let (states, info) = (read("states"), read("info"));
        if let Some(mount) = mounts.iter().find(|it| has_state_on(&states, it.device)) {
            let address = info.lines().find_map(|it| it.strip_prefix("address: "));
            let (address, at) = (address.unwrap_or_default(), mount.at.display());
            call.channel.progress(format!("expiring the NFS client {address}, which uses {at}"));
            write(client.join("ctl"), "expire".to_owned());
        }
    }

    // The server of another group also caches that it does not export this mount.
    let is_mountd = |it: &String| {
        procfs::read(format!("/proc/{it}/comm")).is_ok_and(|name| name == "rpc.mountd\n")
    };
    let pids = procfs::pids().unwrap_or_default().into_iter().map(|it| it.to_string());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    for process in pids.filter(is_mountd).chain(["self".to_owned()]) {
        for cache in CACHES {
            write(format!("/proc/{process}/net/rpc/{cache}/flush").into(), (now + 1).to_string());
        }
    }
}

fn has_state_on(states: &str, (major, minor): Number) -> bool {
    let device = format!("{major:02x}:{minor:02x}:");
    // Only the first match in a line counts, because a file name follows.
    let mut files = states.lines().filter_map(|line| line.split_once("superblock: \""));
    files.any(|(_, file)| file.starts_with(&device))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_device_of_a_file_counts() {
        let open =
            r#"- 0x1: { type: open, superblock: "93:01:12", filename: "superblock: "08:01:" }"#;
        assert!(has_state_on(open, (147, 1)));
        assert!(!has_state_on(open, (147, 0)) && !has_state_on(open, (8, 1)));
    }
}
