//! Draws the faults that only some layouts can have. Each function gets its own random stream, so
//! that a change to one function leaves the other faults of a seed as they are.

use super::START;
use crate::catalogue::{PAIR_EARLY, PAIR_PROXY, TRIO_NEEDS, TWO_SUPPLIES};
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::plan::{Begin, Plan, Profile};
use crm_sim::faults::{Act, Fault, Kind, Wish};
use crm_sim::layouts::{self, Layout};
use crm_sim::models::drbd::DrbdFault;
use crm_sim::models::fence::Device;
use crm_sim::models::network::Path;
use crm_sim::models::wiring::SUPPLIES;
use crm_sim::models::witness_store::{BACKUPS_MAX, Trouble};
use crm_sim::queue::Seat;
use crm_sim::random::Random;

/// Adds faults of the wiring to a plan.
pub(super) fn wiring(random: &mut Random, plan: &mut Plan) {
    let Layout { nodes, device: true, file, .. } = plan.layout else { return };
    if plan.profile == Profile::Calm {
        return;
    }
    if plan.begin != Begin::Joined && random.chance(100) {
        let (target, lasts) = (random.index(nodes.len()), random.between(START, 3 * plan.heals));
        plan.faults.push(Fault { at: 0, lasts, kind: Kind::Miswired { target } });
        isolate(random, plan, target);
    }
    if file == Some(TWO_SUPPLIES) && random.chance(400) {
        let target = random.index(nodes.len());
        isolate(random, plan, target);
    }
    for _ in 0..if file == Some(TWO_SUPPLIES) { random.below(3) } else { 0 } {
        let (target, supply) = (random.index(nodes.len()), SUPPLIES[random.index(2)]);
        let (at, lasts) =
            (random.between(START / 2, plan.heals), random.spread(SECOND, 60 * SECOND));
        plan.faults.push(Fault { at, lasts, kind: Kind::OutletOff { target, supply } });
    }
}

/// A machine is cut off from the others and from their devices, so that its own devices decide.
fn isolate(random: &mut Random, plan: &mut Plan, seat: Seat) {
    let (at, lasts) = (random.between(START, plan.heals), random.between(10 * SECOND, 40 * SECOND));
    for other in (0..plan.layout.machines().len()).filter(|other| *other != seat) {
        let paths = [(seat, other), (other, seat)].map(|(from, to)| Path { from, to, link: None });
        let kinds =
            [Kind::Cut(paths.into()), Kind::Device { target: other, device: Device::Fails }];
        plan.faults.extend(kinds.map(|kind| Fault { at, lasts, kind }));
    }
}

/// Adds restores and clones to the plan of a layout with a managed database.
pub(super) fn restores(random: &mut Random, plan: &mut Plan) {
    let has_database = plan.layout.file.is_some_and(|file| file.contains("agent: pgsql"));
    if !has_database || plan.profile == Profile::Calm {
        return;
    }
    for _ in 0..random.below(4) {
        let seat = random.index(plan.layout.nodes.len());
        let at: Micros = START + random.below(plan.heals - START);
        let kind = match random.chance(600) {
            true => Kind::RestoredDatabase { seat, writes: random.below(20) },
            false => Kind::ClonedDatabase,
        };
        plan.faults.push(Fault { at, lasts: random.spread(2 * SECOND, 60 * SECOND), kind });
    }
}

/// Adds the faults and commands that only a layout with needs can have.
pub(super) fn needs(random: &mut Random, plan: &mut Plan) {
    let file = plan.layout.file.filter(|file| [PAIR_PROXY, TRIO_NEEDS].contains(file));
    let Some(Ok(cluster)) = file.filter(|_| plan.profile != Profile::Calm).map(layouts::parse)
    else {
        return;
    };
    for _ in 0..random.between(1, 8) {
        let (seat, which) = (random.index(cluster.nodes.len()), random.index(8));
        let check = random.index(cluster.checks.len());
        let kind = match random.below(6) {
            0 | 1 => Kind::CheckFails { seat: Some(seat), check },
            2 => Kind::CheckFails { seat: None, check },
            3 => Kind::Hangs { seat, which },
            4 => Kind::DeadService { seat, service: random.index(cluster.everywhere.len()) },
            _ => Kind::Unready { seat },
        };
        let at = random.between(START / 2, plan.heals);
        plan.faults.push(Fault { at, lasts: random.spread(300 * MILLI, 60 * SECOND), kind });
    }
    for _ in 0..random.below(4) {
        let group = cluster.groups.len() + random.index(cluster.everywhere.len());
        let wish = match random.below(4) {
            0 => Wish::Stop { group },
            1 => Wish::Start { group },
            _ => Wish::Restart { group },
        };
        let (at, seat) = (random.between(START, plan.heals), random.index(cluster.nodes.len()));
        plan.acts.push(Act { at, seat, wish });
    }
}

/// Adds bursts of faults, so that they meet each other within one takeover.
pub(super) fn drbd(random: &mut Random, plan: &mut Plan) {
    if plan.layout.file != Some(PAIR_EARLY) || plan.profile == Profile::Calm {
        return;
    }
    for _ in 0..random.between(1, 5) {
        let (mut at, owner) = (random.between(START, plan.heals), random.index(2));
        let volume = random.index(3);
        let silence = match random.below(3) {
            0 => Kind::Crash { seat: owner },
            1 => Kind::Freeze { seat: owner },
            _ => Kind::Pause { seat: owner, ticks: 0 },
        };
        plan.faults.push(Fault { at, lasts: random.spread(SECOND, 40 * SECOND), kind: silence });

        for _ in 0..random.below(5) {
            let seat = if random.chance(700) { 1 - owner } else { owner };
            let kind = match random.below(8) {
                0 => Kind::Crash { seat },
                1 => Kind::DaemonCrash { seat },
                2 => Kind::Drbd(DrbdFault::LinkCut { volume }),
                3 => Kind::Drbd(DrbdFault::CutAtResyncEnd { volume }),
                4 | 5 => Kind::Drbd(DrbdFault::DiskFails { seat, volume }),
                _ => Kind::Drbd(DrbdFault::StuckWatchdog { seat: owner }),
            };
            let is_brief =
                matches!(kind, Kind::Crash { .. } | Kind::Drbd(DrbdFault::DiskFails { .. }));
            let least = if is_brief { 50 * MILLI } else { 2 * SECOND };
            plan.faults.push(Fault { at, lasts: random.spread(least, 30 * SECOND), kind });
            at += random.spread(10 * MILLI, 4 * SECOND);
        }
    }
}

/// Adds the faults of the store to a plan. Most of them come with a fault that makes a node need
/// it.
pub(super) fn witness_store(random: &mut Random, plan: &mut Plan) {
    if !plan.layout.store || plan.profile == Profile::Calm {
        return;
    }
    let (nodes, store) = (plan.layout.nodes.len(), plan.layout.machines().len());
    let both = |a, b| [(a, b), (b, a)].map(|(from, to)| Path { from, to, link: None });
    for _ in 0..random.between(1, 7) {
        let at = START + random.below(plan.heals - START);
        let (seat, lasts) = (random.index(nodes), random.spread(SECOND, 60 * SECOND));
        let mut rate = || if random.chance(500) { random.spread(20, 700) } else { 0 };
        let [lost, rejected, unanswered, twice, late] = [(); 5].map(|()| rate());
        let delay = random.spread(100 * MILLI, 20 * SECOND);
        let kind = match random.below(12) {
            0 => Kind::StoreEmptied,
            1 => Kind::StoreRestored { writes: 1 + random.index(BACKUPS_MAX) },
            2 => Kind::Store(Trouble::DOWN),
            3 | 4 => Kind::Cut(both(seat, store).to_vec()),
            5 => Kind::Cut(vec![Path { from: store, to: seat, link: None }]),
            _ => Kind::Store(Trouble { lost, rejected, unanswered, twice, late, delay }),
        };
        plan.faults.push(Fault { at, lasts, kind });
        let others = (0..nodes).filter(|other| *other != seat);
        let kind = match random.below(4) {
            0 => continue,
            1 => Kind::Crash { seat: random.index(nodes) },
            _ => Kind::Cut(others.flat_map(|other| both(seat, other)).collect()),
        };
        let at = (at + random.below(8 * SECOND) - 4 * SECOND).min(plan.heals - 1);
        plan.faults.push(Fault { at, lasts: random.spread(2 * SECOND, 60 * SECOND), kind });
    }
}
