//! A MariaDB pair with `sync: on`: its outages against those under the release that `CRM_RELEASED`
//! names, and the return of a primary after a power cut.

use super::servers::{Database, MARIADB};
use super::{EVENTS, LIMIT, Manager, Pair, column, ours};
use crate::setup::{self, TWO, other};
use crate::table::{Table, median};
use crm_tests::namespaces::Disk;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

const MANAGER: Manager =
    Manager { found: |pair| ours::found_built_in(pair, "on"), ..ours::MANAGER };
const RELEASE: Manager = Manager { name: "the release", program: setup::released, ..MANAGER };
/// 0.6.0 makes its copy with the replica's account.
const WITH_ALL_GRANTS: Database =
    Database { install: concat!("grants=ALL\n", include_str!("install-mariadb.sh")), ..MARIADB };

const LOAD: &str = "mariadb-slap --no-defaults -S /run/lock/mysql/socket --create-schema=shop \
    --no-drop --concurrency=8 --number-of-queries=1000000 --query='INSERT INTO sales VALUES ()'";
/// `EXT4_IOC_SHUTDOWN`, with the flag that writes neither data nor the journal.
const DROP_CACHES: &str = "python3 -c \"import fcntl, os; \
    fcntl.ioctl(os.open('.', os.O_RDONLY), 0x8004587d, (2).to_bytes(4, 'little'))\"";

pub(crate) fn measure_against_release(rounds: usize, table: &mut Table) {
    assert!(setup::released().is_some(), "expected the program of a release in CRM_RELEASED");
    let [now, release] = [MANAGER, RELEASE].map(|it| column(WITH_ALL_GRANTS, it, rounds, table));
    for ((now, release), (_, what)) in now.iter().zip(&release).zip(EVENTS) {
        table.times(&format!("MariaDB in sync, {what}: crm"), now, Some(median(release)));
        table.times("  the release", release, None);
    }
}

/// The time from the start of the old primary's daemon until its server could take over again.
pub(crate) fn measure_rejoin(rounds: usize, table: &mut Table) {
    let mut pair = Pair::start(MARIADB, Manager { found: |_| (), ..MANAGER });
    let disks = Vec::from_iter(TWO.iter().map(|it| Disk::ext4(&pair.lab.node(it).disk, 512)));
    TWO.iter().zip(&disks).for_each(|(node, disk)| mount(&pair, node, disk));
    (MANAGER.found)(&mut pair);
    TWO.iter().for_each(|node| drop(pair.shell(node, &format!("sync -f {}", MARIADB.home))));
    let primary = pair.wait_replicated();
    pair.shell(primary, "ask 'CREATE TABLE shop.sales (id SERIAL)'");

    let mut times = Vec::new();
    for _ in 0..rounds {
        let primary = pair.wait_replicated();
        let disk = &disks[usize::from(primary == TWO[1])];
        (MANAGER.wait_ready)(&pair, other(primary));
        cut_power_under_load(&pair, primary, disk);
        pair.lab.wait("the replica serves", LIMIT, |_| pair.client().write_once());

        pair.lab.power_on(primary);
        pair.boards.set_power(primary, true);
        mount(&pair, primary, disk);
        pair.mount_files(primary);
        let began = Instant::now();
        pair.lab.node_mut(primary).start_daemon(&[]);
        (MANAGER.wait_ready)(&pair, primary);
        times.push(began.elapsed());
        eprintln!("  {primary} can take over after {:.1?}", began.elapsed());
    }

    table.times("MariaDB, return after a power cut", &times, Some(Duration::from_secs(15)));
    let copies = pair.lab.logs().matches("takes a new copy").count();
    table.text(format!("MariaDB: copies, with the first one: {copies}"));
}

fn mount(pair: &Pair, node: &str, disk: &Disk) {
    let (at, device) = (pair.lab.node(node).disk.join("database"), disk.device.display());
    pair.shell(node, &format!("mkdir -p {0}; mount {device} {0}", at.display()));
}

fn cut_power_under_load(pair: &Pair, node: &str, disk: &Disk) {
    let rows = || pair.shell(node, "ask 'SELECT COUNT(*) FROM shop.sales'").parse().unwrap_or(0);
    let enough: u64 = rows() + 2000;
    let mut load = pair.lab.node(node).command("sh");
    let mut load = load.args(["-c", LOAD]).stderr(Stdio::null()).spawn().expect("the clients");
    pair.lab.wait("the clients write", LIMIT, |_| rows() > enough);

    let Database { home, pid_file, .. } = pair.database;
    pair.shell(node, &format!("cd {home}; kill -STOP $(cat {pid_file}); {DROP_CACHES}"));
    pair.boards.set_power(node, false);
    pair.lab.power_off(node);
    load.wait().expect("their end");

    let mut exclusive = std::fs::File::options();
    exclusive.read(true).custom_flags(nix::libc::O_EXCL);
    pair.lab.wait("the disk is unmounted", LIMIT, |_| exclusive.open(&disk.device).is_ok());
}
