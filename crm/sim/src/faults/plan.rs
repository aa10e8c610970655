//! The plan of a run: its layout, its faults, the operator's commands, and when everything heals.

use crate::clock::Micros;
use crate::faults::assumptions::Assumption;
use crate::faults::{Act, Fault};
use crate::layouts::Layout;
use crate::queue::Seat;

/// Everything that happens to a cluster from outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub seed: u64,
    pub layout: Layout,
    pub profile: Profile,
    pub faults: Vec<Fault>,
    pub acts: Vec<Act>,
    /// When everything heals.
    pub heals: Micros,
    /// How the cluster begins.
    pub begin: Begin,
    /// A machine that is lost for good after the cluster has recovered from all other faults.
    pub last_blow: Option<Seat>,
    /// The assumption that does not hold, to see what then happens.
    pub breaks: Option<Assumption>,
}

/// How a cluster begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Begin {
    /// All voters know the first record.
    Founded,
    /// One node is founded, the others join it.
    Joined,
    /// As `Founded`, and the first group has a stale mark on this machine (H24).
    Stale { node: Seat },
    /// The same for every group.
    AllStale { node: Seat },
}

/// Which faults are likely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// Everything, a few at a time.
    Mixed,
    /// Cuts, faulty fencing devices, fast boots, and faults in the middle of a fencing.
    Fencing,
    /// Elections one after the other: cuts, crashes, holds, slow disks.
    Elections,
    /// Agents that fail, hang, die slowly; daemons that restart.
    Agents,
    /// Old packets and foreign ones, across restarts.
    Replays,
    /// Operators who change their minds, and clusters that live long.
    Operators,
    /// No faults: only time.
    Calm,
}

/// Every profile, with its name.
pub const PROFILES: &[(&str, Profile)] = &[
    ("mixed", Profile::Mixed),
    ("fencing", Profile::Fencing),
    ("elections", Profile::Elections),
    ("agents", Profile::Agents),
    ("replays", Profile::Replays),
    ("operators", Profile::Operators),
    ("calm", Profile::Calm),
];

impl Profile {
    #[must_use]
    pub fn find(name: &str) -> Option<Profile> {
        PROFILES.iter().find(|(known, _)| *known == name).map(|(_, profile)| *profile)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        PROFILES.iter().find(|(_, profile)| *profile == self).map_or("mixed", |(name, _)| name)
    }
}
