//! The workloads of the search. Each is a run without faults, in which every placement of a few
//! faults is tried.

use crm_core::Shutdown;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::plan::{Begin, Plan, Profile};
use crm_sim::faults::{Act, Fault, Kind, Wish};
use crm_sim::layouts::Layout;
use crm_sim::models::network::Path;
use crm_sim::queue::WorldEvent;
use crm_sim::trace::Trace;
use crm_sim::world::World;

/// What happens in a run apart from the search's faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// Nothing: everything runs.
    Calm,
    /// All machines get power at once: the handshake, the first election, the first grants.
    Boots,
    /// One node is founded, the others join it.
    Joins,
    /// The machine that runs the first group loses power.
    OwnerDies,
    /// The same, while the first group has a stale mark on the second node (H24).
    Stale,
    /// The same, with a stale mark for every group.
    AllStale,
    /// The daemon on the first group's node dies, and the resources keep running (H15, H16).
    DaemonRestarts,
    /// The first two machines lose contact for a while.
    Cut,
    /// The machine that runs the first group is isolated for a while.
    Isolated,
    /// An operator moves the first group.
    Migrates,
    /// The machine that runs the first group leaves in order, and comes back (R14).
    Leaves,
    /// An operator stops everything, and starts it again (R15).
    StopsAll,
    /// One node of a pair dies. The second continues alone, and dies later. An operator lets the
    /// first node continue without the second's changes, and then the second returns (R20, H23,
    /// H35).
    Parts,
    /// The same, but the returning node cannot reach the other at first, so it fences the other and
    /// continues too.
    PartsCut,
}

/// Every workload, with its name.
pub const WORKLOADS: &[(&str, Workload)] = &[
    ("calm", Workload::Calm),
    ("boots", Workload::Boots),
    ("joins", Workload::Joins),
    ("owner-dies", Workload::OwnerDies),
    ("banned", Workload::Stale),
    ("all-banned", Workload::AllStale),
    ("daemon-restarts", Workload::DaemonRestarts),
    ("cut", Workload::Cut),
    ("isolated", Workload::Isolated),
    ("migrates", Workload::Migrates),
    ("leaves", Workload::Leaves),
    ("stops-all", Workload::StopsAll),
    ("parts", Workload::Parts),
    ("parts-cut", Workload::PartsCut),
];

impl Workload {
    #[must_use]
    pub fn find(name: &str) -> Option<Workload> {
        WORKLOADS.iter().find(|(known, _)| *known == name).map(|(_, workload)| *workload)
    }

    /// Whether the workload is possible in this layout.
    #[must_use]
    pub fn suits(self, layout: &Layout) -> bool {
        !self.parts() || (layout.machines().len() == 2 && layout.device && !layout.store)
    }

    /// Whether the workload can produce two histories.
    #[must_use]
    pub fn parts(self) -> bool {
        matches!(self, Workload::Parts | Workload::PartsCut)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        WORKLOADS.iter().find(|(_, workload)| *workload == self).map_or("calm", |(name, _)| name)
    }

    /// Runs the world up to the moment from which the search may inject faults.
    ///
    /// # Errors
    /// A layout that cannot be parsed, or one that does not come up by itself.
    pub fn begin(self, layout: Layout, trace: Trace) -> Result<World, String> {
        let begin = match self {
            Workload::Joins => Begin::Joined,
            Workload::Stale => Begin::Stale { node: 1 },
            Workload::AllStale => Begin::AllStale { node: 1 },
            _ => Begin::Founded,
        };
        let act = |at, wish| Act { at, seat: 0, wish };
        let acts = match self {
            Workload::Migrates => vec![act(START, Wish::Migrate { group: 0, to: Some(1) })],
            Workload::StopsAll => {
                vec![act(START, Wish::StopCluster), act(START + 10 * SECOND, Wish::StartCluster)]
            }
            Workload::Parts | Workload::PartsCut => {
                vec![Act { at: START + 26 * SECOND, seat: 1, wish: Wish::AcceptLoss { node: 0 } }]
            }
            _ => Vec::new(),
        };
        let dies = |seat, at, lasts| Fault { at, lasts, kind: Kind::Crash { seat } };
        let mut faults = Vec::new();
        if self.parts() {
            faults.extend([dies(1, START, 22 * SECOND), dies(0, START + 20 * SECOND, 16 * SECOND)]);
        }
        if self == Workload::PartsCut {
            let paths = [(0, 1), (1, 0)].map(|(from, to)| Path { from, to, link: None });
            let kind = Kind::Cut(paths.to_vec());
            faults.push(Fault { at: START + 23 * SECOND, lasts: LONG + SECOND, kind });
        }
        let plan = Plan {
            seed: 0,
            layout,
            profile: Profile::Calm,
            faults,
            acts,
            heals: Micros::MAX / 2,
            begin,
            last_blow: None,
            breaks: None,
        };
        let mut world = World::without_randomness(plan, trace)?;
        if matches!(self, Workload::Boots | Workload::Joins) {
            return Ok(world);
        }
        if let Some(violation) = world.run_until(START - 1) {
            return Err(format!("{}: {}", violation.invariant, violation.detail));
        }
        let owner = 0;
        let first = &world.cluster.groups[0].id.clone();
        if !world.machines[owner].agents.holds_group(first) {
            return Err(format!("{} does not come up by itself", layout.name));
        }
        match self {
            Workload::OwnerDies | Workload::Stale | Workload::AllStale => {
                world.power_off(owner, "crash");
                world.queue.push(START + 5 * SECOND, WorldEvent::PowerOn { seat: owner });
            }
            Workload::DaemonRestarts => {
                let back = world.in_step(START + 200 * MILLI, owner);
                world.daemon_crash(owner, back);
            }
            Workload::Cut => {
                let paths = [(0, 1), (1, 0)].map(|(from, to)| Path { from, to, link: None });
                world.network.cut(usize::MAX, paths.to_vec());
                world.queue.push(START + LONG, WorldEvent::FaultEnds { fault: usize::MAX });
            }
            Workload::Isolated => {
                let all = 0..world.parties();
                let paths = all.filter(|seat| *seat != owner).flat_map(|seat| {
                    [(owner, seat), (seat, owner)].map(|(from, to)| Path { from, to, link: None })
                });
                world.network.cut(usize::MAX, paths.collect());
                world.queue.push(START + LONG, WorldEvent::FaultEnds { fault: usize::MAX });
            }
            Workload::Leaves => {
                world.shuts_down(owner, Shutdown::Leave, 60 * SECOND);
                let boot = world.machines[owner].boot;
                let back = world.in_step(START + 8 * SECOND, owner);
                world.queue.push(back, WorldEvent::DaemonStarts { seat: owner, boot });
            }
            _ => {}
        }
        Ok(world)
    }
}

/// By then every searched layout has come up.
pub(crate) const START: Micros = 12 * SECOND;
/// Longer than T_out of the searched layouts.
pub(crate) const LONG: Micros = 16 * SECOND;
