//! Both machines of a pair lose their power, with or without the time to shut down.

use super::replica_steps::Step;
use super::replicas::Replicas;
use super::servers::{Kind, REDIS_AT};
use crate::mariadb::shell;
use crate::support::TWO;
use crm_core::model::SyncMode;
use crm_tests::campaign::Outcome::MayWait;
use crm_tests::campaign::Side::Owner;
use crm_tests::campaign::{self, NAMES};
use crm_tests::namespaces::{Disk, Options};
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

/// `EXT4_IOC_SHUTDOWN`, with the flag that writes neither data nor the journal.
const DROP_CACHES: &str = "import fcntl, os; \
    fcntl.ioctl(os.open('.', os.O_RDONLY), 0x8004587d, (2).to_bytes(4, 'little'))";

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn after_two_power_cuts_redis_lacks_at_most_its_last_two_seconds() {
    let mut replicas = Replicas::installed(Kind::Redis, SyncMode::Off, Options::new(TWO, 1), "");
    for node in NAMES {
        let disk = Disk::ext4(&replicas.lab.node(node).disk, 64);
        let mount = format!("mount {} {REDIS_AT}", disk.device.display());
        let script = format!("cd {REDIS_AT}; {mount}; cp redis.conf $PWD; sync -f $PWD");
        shell(&replicas.lab, node, &script);
        replicas.disks.insert(node, disk);
    }

    // The rows of the last rest must be kept.
    let step = Step::new("power cut of both, with their caches", Owner, MayWait, |it, _| {
        it.wait_write(Duration::from_secs(2))?;
        let Replicas { lab, kind, .. } = &it.site.database;
        NAMES.iter().for_each(|node| shell(lab, node, &format!("pkill -STOP {}", kind.program())));
        for node in NAMES {
            shell(lab, node, &format!("cd {REDIS_AT}; python3 -c \"{DROP_CACHES}\""));
        }
        (0..2).for_each(|node| it.cut_power(node));

        let mut exclusive = std::fs::File::options();
        exclusive.read(true).custom_flags(nix::libc::O_EXCL);
        it.wait("the disks are unmounted", |it| {
            it.site.database.disks.values().all(|disk| exclusive.open(&disk.device).is_ok())
        })
    });
    let step = step.untimed();
    campaign::play("caches", replicas.serving(), |it| (0..2).try_for_each(|_| it.take(&step)));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn r14_a_shutdown_of_both_machines_loses_no_row() {
    use {Kind::*, SyncMode::*};
    let step = Step::new("shutdown of both", Owner, MayWait, |it, _| {
        (0..2).for_each(|node| it.begin_shutdown(node));
        for (node, name) in NAMES.iter().enumerate() {
            it.wait("the daemon ends", |it| it.has_halted(node))?;
            let Replicas { lab, kind, .. } = &it.site.database;
            // Nothing reaps the server that the founding daemon has started.
            shell(lab, name, &format!("! pgrep -x -r D,R,S,T {}", kind.program()));
        }
        (0..2).try_for_each(|node| it.shut_down(node))
    });
    let step = step.untimed();
    for (kind, sync) in [(Redis, Off), (Mariadb, Off), (Mariadb, On)] {
        campaign::play("shutdown of both", Replicas::site(kind, sync), |it| it.take(&step));
    }
}
