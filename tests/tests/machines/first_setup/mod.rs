//! A newcomer's first set-up, on machines with systemd and Debian's unchanged packages.

mod create_volume;
mod getting_started;
mod missing_pieces;
mod reader;
mod selinux;
mod site_shutdown;
mod volume_file;
mod whole_server;

use std::time::Duration;

use crm_tests::machines::package::Package;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

const LONG: Duration = Duration::from_secs(300);

/// Two running machines with the package installed, and a spare `/dev/vdb` of this many MiB.
fn nodes_of(
    lab: &mut Laboratory,
    image: fn(&str) -> Specification,
    sizes: [u64; 2],
) -> [Machine; 2] {
    let nodes = [("alpha", sizes[0]), ("beta", sizes[1])].map(|(name, size)| {
        image(name).with_disk(&lab.blank_disk(&format!("{name}-data"), size << 20).unwrap())
    });
    installed_nodes(lab, nodes)
}

/// Two running machines with the package installed.
fn installed_nodes(lab: &mut Laboratory, nodes: [Specification; 2]) -> [Machine; 2] {
    let package = Package::built(lab).unwrap();
    let device = if nodes[0].disks.is_empty() { "/dev/vdb" } else { "/dev/vdc" };
    let mut nodes = nodes.map(|it| lab.machine(&it.with_shared_disk(package.disk())).unwrap());
    // An emulator ends with the thread that has started it.
    nodes.iter_mut().for_each(|node| node.power_on().unwrap());
    on_both(&mut nodes, |node| {
        node.wait_running()?;
        package.install(node, device)
    })
    .unwrap();
    nodes
}

/// Stands in for `scp`.
fn copy_key([alpha, beta]: &mut [Machine; 2]) {
    beta.write_file("/etc/crm/authkeys", &alpha.ok("cat /etc/crm/authkeys").unwrap()).unwrap();
    beta.ok("chmod 600 /etc/crm/authkeys").unwrap();
}

/// Asserts that the command ends with this code, and prints this text.
#[track_caller]
fn expect(machine: &mut Machine, command: &str, code: i32, text: &str) {
    let done = machine.run_within(command, LONG).unwrap();
    assert!(
        done.code == code && done.text.contains(text),
        "{command}: {}\n{}",
        done.code,
        done.text
    );
}
