//! `crm init` under power failures.

use super::fault_disk::{Fault, FaultDisk, Skips, Snapshot};
use super::replay::DIRECTORY;
use crate::store::StateFile;
use crate::store::init_cluster::create_cluster_on;
use crm_core::types::id::{NodeId, StoreId};
use std::path::Path;

fn create_cluster(disk: &FaultDisk) -> Result<(), String> {
    let node = NodeId::new("alpha");
    create_cluster_on(disk.clone(), Path::new(DIRECTORY), &node, "cluster: x\n", None, StoreId(7))
}

fn load(disk: &FaultDisk) -> Result<bool, String> {
    Ok(StateFile::on(disk.clone(), Path::new(DIRECTORY)).load()?.is_some())
}

/// A disk without the state directory.
fn fresh() -> Snapshot {
    Snapshot::with(&[(Path::new("/var/lib/misc"), Vec::new())])
}

/// Returns how many disks were tried.
fn every_cut(skips: Option<Skips>) -> Result<u64, String> {
    let disk = FaultDisk::holding(fresh(), skips);
    disk.watch();
    create_cluster(&disk)?;
    let mut tried = 0;
    let mut steps = vec![(fresh(), false)];
    steps.extend(disk.watched().into_iter().map(|step| (step, false)));
    steps.push((disk.now(), true));
    for (step, told) in steps {
        for found_after in step.crash_states() {
            tried += 1;
            let disk = FaultDisk::holding(found_after, skips);
            match load(&disk)? {
                true => {
                    let again = create_cluster(&disk).expect_err("founded twice");
                    assert!(again.contains("already exists"), "{again}");
                }
                false if told => return Err("forgotten".to_owned()),
                false => {
                    create_cluster(&disk)?;
                    assert_eq!(load(&disk), Ok(true));
                }
            }
        }
    }
    Ok(tried)
}

#[test]
fn as1_a_power_cut_while_founding_leaves_a_cluster_or_none_and_never_half_of_one() {
    let tried = every_cut(None).expect("sound");
    assert!(tried > 30, "{tried} disks");
    for skips in [Skips::FileSync, Skips::DirectorySync, Skips::Rename, Skips::ParentSync] {
        assert!(every_cut(Some(skips)).is_err(), "nobody notices without {skips:?}");
    }
}

#[test]
fn as1_a_founding_that_fails_says_so_and_can_be_done_again() {
    for number in 1.. {
        for fault in [Fault::Full, Fault::Fails, Fault::FailsDone] {
            let disk = FaultDisk::holding(fresh(), None);
            disk.fail(number, fault);
            let first = create_cluster(&disk);
            if disk.operations() < number {
                assert!(number > 10, "only {number} operations");
                return;
            }
            let error = first.expect_err("an error was swallowed");
            assert!(error.contains(DIRECTORY), "{error}");
            if !load(&disk).expect("whole or not there") {
                create_cluster(&disk).expect("again");
            }
        }
    }
}
