//! Both machines of a pair lose their power, with or without the time to shut down.

use super::servers::{Kind, REDIS_AT};
use super::{LIMIT, Trial};
use crate::mariadb::shell;
use crate::support::{Agent, TWO, pids, say, wait_whole};
use crm_core::model::SyncMode;
use crm_tests::namespaces::{Disk, Options};
use std::os::unix::fs::OpenOptionsExt;
use std::time::{Duration, Instant};

/// `EXT4_IOC_SHUTDOWN`, with the flag that writes neither data nor the journal.
const DROP_CACHES: &str = "import fcntl, os; \
    fcntl.ioctl(os.open('.', os.O_RDONLY), 0x8004587d, (2).to_bytes(4, 'little'))";
const MAX_LOSS: Duration = Duration::from_secs(2);

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn after_two_power_cuts_redis_lacks_at_most_its_last_two_seconds() {
    let (kind, agent) = (Kind::Redis, Agent::BuiltIn(SyncMode::Off));
    let lab = kind.install(Options::new(TWO, 1), agent);
    let disks = Vec::from_iter(TWO.iter().map(|node| Disk::ext4(&lab.node(node).disk, 64)));
    let mount = |disk: &Disk| format!("mount {} {REDIS_AT}", disk.device.display());
    for (node, disk) in TWO.iter().zip(&disks) {
        let script = format!("cd {REDIS_AT}; {}; cp redis.conf $PWD; sync -f $PWD", mount(disk));
        shell(&lab, node, &script);
    }
    let mut trial = Trial::on(lab, kind, agent);

    for _ in 0..2 {
        let (_, replica) = trial.wait_writes();
        trial.wait_replica(replica, LIMIT);
        trial.wait_writes();
        let servers = TWO.iter().map(|node| pids(&trial.lab, node, kind.program()).remove(0));
        let servers = Vec::from_iter(servers);
        let (due, since) = (trial.expected(), Instant::now());
        trial.lab.wait("two seconds of writes", LIMIT, |_| since.elapsed() >= MAX_LOSS);

        for (node, server) in TWO.iter().zip(&servers) {
            shell(&trial.lab, node, &format!("kill -STOP {server}"));
        }
        for node in TWO {
            shell(&trial.lab, node, &format!("cd {REDIS_AT}; python3 -c \"{DROP_CACHES}\""));
        }
        TWO.iter().for_each(|node| trial.lab.power_off(node));
        let all = trial.expected();

        for (node, disk) in TWO.iter().zip(&disks) {
            let mut exclusive = std::fs::File::options();
            exclusive.read(true).custom_flags(nix::libc::O_EXCL);
            trial.wait("the disk is unmounted", LIMIT, |_| exclusive.open(&disk.device).is_ok());
            trial.lab.power_on(node);
            kind.mount_disk(&trial.lab, node);
            shell(&trial.lab, node, &mount(disk));
        }
        TWO.iter().for_each(|node| trial.lab.node_mut(node).start_daemon(&[]));
        wait_whole(&trial.lab);

        let missing = &all - &kind.rows(&trial.lab, trial.wait_writes().0).expect("the rows");
        let late = (&all - &due).len();
        say(format!("{} of {} rows lost; {late} were from the last 2 s", missing.len(), all.len()));
        assert!(!missing.iter().any(|row| due.contains(row)), "{missing:?}\n{}", trial.lab.logs());
        trial.lost.extend(&missing);
    }
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn r14_a_shutdown_of_both_machines_loses_no_row() {
    use {Kind::*, SyncMode::*};
    for (kind, sync) in [(Redis, Off), (Mariadb, Off), (Mariadb, On)] {
        let mut trial = Trial::with(kind, Options::new(TWO, 1), Agent::BuiltIn(sync));
        let (_, replica) = trial.wait_writes();
        trial.wait_replica(replica, LIMIT);

        let daemons = TWO.iter().map(|name| trial.lab.node(name));
        let daemons = Vec::from_iter(daemons.map(|it| (it, it.daemon_pid().expect("a daemon"))));
        std::thread::scope(|scope| {
            for &(node, pid) in &daemons {
                scope.spawn(move || node.run("kill", &[&pid.to_string()]));
            }
        });
        let have_ended = || daemons.iter().all(|(node, _)| node.daemon_pid().is_none());
        trial.wait("the daemons end", LIMIT, |_| have_ended());
        for node in TWO {
            assert!(pids(&trial.lab, node, kind.program()).is_empty(), "{}", trial.lab.logs());
            trial.lab.power_off(node);
        }

        for node in TWO {
            trial.lab.power_on(node);
            kind.mount_disk(&trial.lab, node);
        }
        TWO.iter().for_each(|node| trial.lab.node_mut(node).start_daemon(&[]));
        let ((primary, replica), expected) = (trial.wait_writes(), trial.expected());
        let missing = &expected - &kind.rows(&trial.lab, primary).expect("the rows");
        assert!(missing.is_empty(), "{kind:?}: {missing:?}\n{}", trial.lab.logs());
        trial.wait_equal_copies(primary, replica);
    }
}
