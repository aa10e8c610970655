//! Finds the sockets that a process holds. The kernel's list of sockets names no processes.

use crm_collections::SortedSet;

/// The inodes of a process's sockets. Empty if the process has ended or cannot be inspected.
pub(crate) fn sockets_of(pid: i32) -> SortedSet<u32> {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let inodes = descriptors.filter_map(|descriptor| {
        let target = std::fs::read_link(descriptor.path()).ok()?;
        target.to_str()?.strip_circumfix("socket:[", ']')?.parse().ok()
    });
    inodes.collect()
}

/// The processes of this machine. Empty if they cannot be listed.
pub(crate) fn processes() -> impl Iterator<Item = i32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}
