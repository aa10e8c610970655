//! Draws the faults of each round from the seed.

use std::time::Duration;

use crm_tests::random::{Draw, Rng};

use self::Fault::{
    CutAllLinks, CutReplication, Disconnect, FailDisk, Maintenance, Migrate, PowerCut, Reboot,
    RevertIdle, ShutDown, Standby,
};
use self::Side::{Idle, Owner};

/// The owner is the node that acknowledged the latest record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Owner,
    Idle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// Heartbeats continue on the other link.
    CutReplication,
    /// The client still reaches both nodes.
    CutAllLinks,
    Disconnect(Side),
    /// Every request to the backing device fails. A file is deleted, replaced or shortened.
    FailDisk(Side),
    PowerCut(Side),
    ShutDown(Side),
    /// Shuts the node down if it is on, and boots it while the other faults last.
    Reboot(Side),
    /// Takes a snapshot of the idle node's disks, and some records later boots the node from it.
    RevertIdle,
    Migrate,
    Standby(Side),
    /// Switches maintenance on, or off if it is on.
    Maintenance,
    /// It lasts for some seconds, and must not harm a volume in a file.
    Strain(Side, Strain),
}

/// What a machine may do to the filesystem and the memory on which a volume in a file depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strain {
    FullSystemDisk,
    Trim,
    NoFreeMemory,
    /// As a hypervisor's guest agent does for a snapshot.
    FreezeFilesystems,
}

const STRAINS: [Strain; 4] =
    [Strain::FullSystemDisk, Strain::Trim, Strain::NoFreeMemory, Strain::FreezeFilesystems];

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Inject(Fault),
    Pause(Duration),
    /// Waits for the first write that the peer does not have.
    AwaitWriteAlone,
    /// Waits for the first write after the stale mark.
    AwaitMark,
}

const REPLICATION_FAULTS: [Fault; 4] =
    [CutReplication, Disconnect(Owner), Disconnect(Idle), FailDisk(Idle)];

/// The steps between two repairs. Each round begins with a dangerous combination that chance alone would rarely
/// produce, or with none, and continues with arbitrary faults.
pub(super) fn round(number: u64, rng: &mut Rng) -> Vec<Step> {
    use Step::{AwaitMark, AwaitWriteAlone, Inject, Pause};

    let broken = Inject(*rng.pick(&REPLICATION_FAULTS));
    let moved = Inject(*rng.pick(&[Migrate, Standby(Owner)]));
    let owner_dies = Inject(PowerCut(Owner));
    let time_for_a_takeover = Pause(Duration::from_secs(12));
    let time_for_a_resync = Pause(Duration::from_secs(15));
    let mut steps = match number % 9 {
        0 => vec![Inject(CutReplication), AwaitWriteAlone, moved, AwaitMark],
        1 => vec![Inject(Migrate), owner_dies],
        2 => vec![broken, AwaitMark, moved, owner_dies, time_for_a_takeover],
        3 => vec![Inject(Maintenance), Inject(ShutDown(Idle)), Inject(Maintenance)],
        4 => vec![Inject(CutReplication), moved, AwaitWriteAlone],
        5 => vec![broken, AwaitWriteAlone, owner_dies, time_for_a_takeover],
        6 => vec![Inject(FailDisk(Owner))],
        7 => vec![Inject(RevertIdle), time_for_a_resync, moved],
        _ => Vec::new(),
    };

    // A repair takes much longer than a fault, so a round has many faults.
    for _ in 0..7 {
        let longest = *rng.pick(&[200, 2000, 5000]);
        steps.extend([Inject(any_fault(rng)), Pause(rng.milliseconds(0, longest))]);
    }
    steps
}

/// The same for a volume in a file. Each round begins with a strain on each side of the healthy pair,
/// and has one more among its other faults.
pub(super) fn round_on_files(number: u64, rng: &mut Rng) -> Vec<Step> {
    let mut steps = round(number, rng);
    let among_others = Fault::Strain(*rng.pick(&[Owner, Idle]), *rng.pick(&STRAINS));
    steps.insert(steps.len() - 2 * rng.usize(1..=7), Step::Inject(among_others));

    let strain = STRAINS[number as usize % STRAINS.len()];
    [[Owner, Idle].map(|side| Step::Inject(Fault::Strain(side, strain))).to_vec(), steps].concat()
}

fn any_fault(rng: &mut Rng) -> Fault {
    let side = *rng.pick(&[Owner, Idle]);
    match rng.u64(0..=16) {
        0..=1 => CutReplication,
        2 => CutAllLinks,
        3..=4 => Disconnect(side),
        5..=6 => FailDisk(side),
        7 => PowerCut(side),
        8..=9 => Reboot(side),
        10..=12 => Migrate,
        13..=14 => Standby(side),
        15 => RevertIdle,
        _ => Maintenance,
    }
}
