//! The two machines, with everything that is the same under each manager: DRBD and the record server.

use std::net::Ipv4Addr;

use crm_tests::machines::images::copy_sparse;
use crm_tests::machines::{Laboratory, Machine, Result, Specification, on_both, records};

use super::PATIENCE;

pub(super) const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 9, 0, 100);
pub(super) const RECORDS: &str = "/srv/records";

/// Writes crm's own resource file.
pub(super) const WRITE_RESOURCE_FILE: &str = "crm drbd config r0 \
    --node alpha=10.9.1.1:/dev/vdb --node beta=10.9.1.2:/dev/vdb >/etc/drbd.d/r0.res";
const REMOVE_FENCING: &str = "sed -i /fenc/d /etc/drbd.d/r0.res";

/// The server runs on both nodes, so that its start is not measured. With this plug-in it opens its file only
/// when the first record arrives. By then the node has the address, and therefore the filesystem.
pub(super) const AWAIT_FIRST_RECORD: &str = "import _socket
first = _socket.socket(_socket.AF_INET, _socket.SOCK_DGRAM)
first.bind(('0.0.0.0', 7000))
first.recv(32)
first.close()
";

/// Boots alpha and beta. Both are Secondary and in sync, and DRBD has no fencing policy.
pub(super) fn replicated(lab: &mut Laboratory) -> Result<[Machine; 2]> {
    let empty = lab.directory().join("empty");
    std::fs::create_dir(&empty).expect("a directory in the laboratory");
    let filesystem = lab.filled_disk("filesystem", 24 << 20, &empty)?;
    let mut machine = |name| {
        let disk = lab.blank_disk(name, 0)?;
        copy_sparse(&filesystem, &disk)?;
        lab.machine(&Specification::light(name).with_memory(768).with_disk(&disk))
    };
    let mut nodes = [machine("alpha")?, machine("beta")?];

    // An emulator ends with the thread that started it.
    nodes.iter_mut().try_for_each(Machine::power_on)?;
    on_both(&mut nodes, |node| {
        records::install_server(node)?;
        node.write_file("/root/await.py", AWAIT_FIRST_RECORD)?;
        node.ok(&format!("modprobe drbd && {WRITE_RESOURCE_FILE} && {REMOVE_FENCING}"))?;
        node.ok("drbdadm create-md --force r0 && sync")?;
        start_services(node)
    })?;

    wait(&mut nodes[0], "drbdadm cstate r0 | grep -x Connected")?;
    nodes[0].ok("drbdadm -- --clear-bitmap new-current-uuid r0")?;
    wait_in_sync(&mut nodes[1])?;
    Ok(nodes)
}

pub(super) fn boot_again(node: &mut Machine) -> Result<()> {
    node.power_on()?;
    start_services(node)?;
    wait_in_sync(node)
}

fn start_services(node: &mut Machine) -> Result<()> {
    node.spawn(&format!("exec {} {RECORDS} /root/await.py", records::SERVER))?;
    node.ok("modprobe drbd && drbdadm up r0").map(drop)
}

pub(super) fn wait_in_sync(node: &mut Machine) -> Result<()> {
    wait(node, "[ \"$(drbdadm dstate r0)\" = UpToDate/UpToDate ]")
}

/// Checks a condition only every two seconds, because each check slows the emulated machine down.
pub(super) fn wait(node: &mut Machine, condition: &str) -> Result<()> {
    node.until(&format!("{condition} || ! sleep 2"), PATIENCE).map(drop)
}
