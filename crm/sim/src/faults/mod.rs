//! Every kind of fault and every operator's command, as plain values. A [`plan`] is a list of these
//! values, so it can be printed, shortened and replayed. `inject` carries the faults out.

pub mod assumptions;
pub mod clones;
mod inject;
pub mod load;
pub mod pause;
pub mod plan;
pub mod scenario_commands;

use crate::clock::Micros;
use crate::models::agents::Mood;
use crate::models::fence::Device;
use crate::models::network::{Path, Sort, Weather};
use crate::queue::Seat;

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub at: Micros,
    /// The duration of a lasting fault. Every fault ends when the plan heals, at the latest.
    pub lasts: Micros,
    pub kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Weather(Weather),
    Cut(Vec<Path>),
    /// Packets on this path wait, and come all at once when the fault ends.
    Hold {
        from: Seat,
        to: Seat,
    },
    /// Messages of one sort are lost in this direction, and all others pass.
    Lose {
        from: Seat,
        to: Seat,
        sort: Sort,
    },
    /// The machine loses power, and boots when the fault ends.
    Crash {
        seat: Seat,
    },
    /// Every machine loses power at once.
    Blackout,
    /// Only the daemon dies; resources and open calls go on. Restarted when the fault ends.
    DaemonCrash {
        seat: Seat,
    },
    /// The package is upgraded: stopped with `Keep`, started when the fault ends.
    Upgrade {
        seat: Seat,
    },
    /// The machine is shut down in order, and booted when the fault ends.
    Leave {
        seat: Seat,
    },
    /// The daemon receives no input, and its clock keeps running.
    Freeze {
        seat: Seat,
    },
    /// The machine is paused, and its clock advances only by `ticks` (AS2 is broken).
    Pause {
        seat: Seat,
        ticks: Micros,
    },
    SlowDisk {
        seat: Seat,
        slowness: Micros,
    },
    /// Until the fault ends, no write completes and no daemon can read its store.
    HangingDisk {
        seat: Seat,
    },
    BrokenDisk {
        seat: Seat,
    },
    /// The machine loses power and its disk, and boots with an empty one when the fault ends: for
    /// the witness, which is created anew and never restored (R18).
    EmptyDisk {
        seat: Seat,
    },
    Agents {
        seat: Seat,
        mood: Mood,
    },
    /// A running resource dies, with or without a notification from the kernel.
    Death {
        seat: Seat,
        which: usize,
        told: bool,
    },
    /// The kernel reports a change although nothing has changed.
    Rumour {
        seat: Seat,
        which: usize,
    },
    Device {
        target: Seat,
        device: Device,
    },
    /// The machine's first device is connected to an unused outlet.
    Miswired {
        target: Seat,
    },
    /// The outlet of one of the machine's two power supplies is switched off.
    OutletOff {
        target: Seat,
        supply: &'static str,
    },
    /// A machine that is switched off boots again within milliseconds.
    BootsFast {
        seat: Seat,
    },
    /// Recorded packets are sent again, `count` of them.
    Replay {
        to: Seat,
        count: u32,
        rare: bool,
    },
    /// Packets from an attacker without this cluster's key, or from another cluster.
    Forge {
        to: Seat,
        count: u32,
    },
    /// A resource is started behind crm's back (AS6 is broken).
    ManualStart {
        seat: Seat,
        which: usize,
    },
    /// A second machine boots from a copy of this one's disk, and runs until the fault ends.
    Clone {
        seat: Seat,
    },
    /// The machine's database is replaced with a backup that is `writes` writes older than its
    /// recorded position.
    RestoredDatabase {
        seat: Seat,
        writes: u64,
    },
    /// A backup of a standby streams from the primary until the fault ends.
    ClonedDatabase,
    /// The witness's store misbehaves.
    Store(crate::models::witness_store::Trouble),
    StoreEmptied,
    /// The store is restored to its value from `writes` writes ago.
    StoreRestored {
        writes: usize,
    },
    /// The tie-break address does not answer.
    PingsFail,
    /// A named check fails on one machine, or on all.
    CheckFails {
        seat: Option<Seat>,
        check: usize,
    },
    /// A resource keeps running and fails its check, until it is started again.
    Hangs {
        seat: Seat,
        which: usize,
    },
    /// An everywhere service dies on a machine, and does not start there.
    DeadService {
        seat: Seat,
        service: usize,
    },
    /// A machine fails its readiness checks, and every start of a group.
    Unready {
        seat: Seat,
    },
    Drbd(crate::models::drbd::DrbdFault),
    /// A backup keeps the machine's disks busy.
    Backup {
        seat: Seat,
    },
    /// The clients write faster than a copy can follow.
    BulkLoad,
    /// A fault that is injected once, when the trigger occurs within the fault's duration.
    When {
        trigger: Trigger,
        skip: u32,
        blow: Blow,
    },
}

/// Moments at which things go wrong most easily.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    FenceAsked,
    FenceExecuted,
    FenceReported,
    Stands,
    Votes,
    Proposes,
    Accepts,
    Commits,
    Starts,
    Stops,
    Reports,
    Writes,
}

/// The fault that a trigger causes, on the machine where the trigger occurred or on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blow {
    Crash {
        other: bool,
        back_after: Micros,
    },
    DaemonCrash {
        other: bool,
        back_after: Micros,
    },
    Freeze {
        other: bool,
        lasts: Micros,
    },
    /// The machine's outgoing packets are lost, or its packets in both directions.
    Isolate {
        one_way: bool,
        lasts: Micros,
    },
    /// The machine's outgoing packets are held back.
    Hold {
        lasts: Micros,
    },
}

impl Kind {
    /// A short name, for figures.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Kind::Weather(_) => "weather",
            Kind::Cut(_) => "cut",
            Kind::Hold { .. } => "hold",
            Kind::Lose { .. } => "lose",
            Kind::Crash { .. } => "crash",
            Kind::Blackout => "blackout",
            Kind::DaemonCrash { .. } => "daemon-crash",
            Kind::Upgrade { .. } => "upgrade",
            Kind::Leave { .. } => "leave",
            Kind::Freeze { .. } => "freeze",
            Kind::Pause { .. } => "pause",
            Kind::SlowDisk { .. } => "slow-disk",
            Kind::HangingDisk { .. } => "hanging-disk",
            Kind::BrokenDisk { .. } => "broken-disk",
            Kind::EmptyDisk { .. } => "empty-disk",
            Kind::Agents { .. } => "agents",
            Kind::Death { .. } => "death",
            Kind::Rumour { .. } => "rumour",
            Kind::Device { .. } => "device",
            Kind::Miswired { .. } => "miswired",
            Kind::OutletOff { .. } => "outlet-off",
            Kind::BootsFast { .. } => "boots-fast",
            Kind::Replay { .. } => "replay",
            Kind::Forge { .. } => "forge",
            Kind::ManualStart { .. } => "manual-start",
            Kind::Clone { .. } => "clone",
            Kind::RestoredDatabase { .. } => "restored-database",
            Kind::ClonedDatabase => "cloned-database",
            Kind::Store(_) => "store",
            Kind::StoreEmptied => "store-emptied",
            Kind::StoreRestored { .. } => "store-restored",
            Kind::PingsFail => "pings-fail",
            Kind::CheckFails { .. } => "check-fails",
            Kind::Hangs { .. } => "resource-hangs",
            Kind::DeadService { .. } => "dead-service",
            Kind::Unready { .. } => "unready",
            Kind::Drbd(_) => "drbd",
            Kind::Backup { .. } => "backup",
            Kind::BulkLoad => "bulk-load",
            Kind::When { .. } => "when",
        }
    }
}

/// One command of an operator, given to the daemon of one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Act {
    pub at: Micros,
    pub seat: Seat,
    pub wish: Wish,
}

/// What the operator wants, by positions in the layout. The everywhere services come after the
/// groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    Start {
        group: usize,
    },
    Stop {
        group: usize,
    },
    Restart {
        group: usize,
    },
    Migrate {
        group: usize,
        to: Option<Seat>,
    },
    Standby {
        node: Seat,
    },
    Online {
        node: Seat,
    },
    Maintenance {
        on: bool,
    },
    Clear,
    Fence {
        node: Seat,
    },
    Apply {
        revision: u64,
    },
    /// Confirms only a machine that is off and has no newer record, as a careful operator does
    /// (H23).
    ConfirmDead {
        node: Seat,
    },
    /// Confirms a machine that is off, whatever record it has. Changes that only this machine has
    /// committed are given up (H23, H35).
    AcceptLoss {
        node: Seat,
    },
    StopCluster,
    StartCluster,
    Status,
}
