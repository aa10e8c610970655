//! R37: machines are lost for good, and an operator does what the status advises. That must bring
//! every group back, and the machines that return must not undo it.

use crate::directed::driver::{Driver, FOR_LONG, on_disk, runs};
use crm_api::{ClusterProblem, DownSince, ProblemInput, problems};
use crm_core::data::command::{Command, ServiceStep};
use crm_core::data::status::{Status, Warning};
use crm_core::types::id::{Epoch, NodeId};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::fence::Device;
use crm_sim::promises::ground_truth::Lost;
use crm_sim::queue::Seat;
use crm_sim::world::World;

pub(in crate::directed) fn follow_advice(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let nodes = Vec::from_iter(0..driver.world.plan.layout.nodes.len());
    let survivor = driver.one_of(&nodes)?;
    let mut lost = driver.others(&[survivor]);
    lost.retain(|_| driver.rng.chance(800));

    let device_faults = lose(driver, survivor, &lost)?;
    recover(driver, survivor, &lost)?;

    // The lost machines return while the survivor runs, or just after the survivor has booted too.
    if driver.rng.chance(400) {
        driver.inject(Kind::Crash { seat: survivor }, 2 * SECOND);
        driver.until(90 * SECOND, |world| world.machines[survivor].daemon.is_some())?;
    }
    device_faults.into_iter().for_each(|fault| driver.repairs(fault));
    for seat in lost.iter().copied() {
        driver.powers_on(seat);
        let pause = driver.rng.below(2) * driver.rng.below(5 * SECOND);
        driver.waits(pause)?;
    }
    driver.waits(30 * SECOND)?;
    for seat in lost {
        let warnings =
            own_view(&driver.world, seat).map(|it| it.warning_details).unwrap_or_default();
        if warnings.iter().any(|it| matches!(it, Warning::HistoriesDiverged { .. })) {
            driver.inject(Kind::EmptyDisk { seat }, 4 * SECOND);
            driver.waits(10 * SECOND)?;
        }
    }
    Some(())
}

/// Cuts the power of the machines, and of some of their fencing devices. Returns the devices'
/// faults.
fn lose(driver: &mut Driver, survivor: Seat, lost: &[Seat]) -> Option<Vec<usize>> {
    // A database must not lose commits here, because only the operator could accept that.
    let may_lose_changes = driver.world.cluster.managed().next().is_none();
    if may_lose_changes && driver.rng.chance(400) {
        driver.inject(Kind::Crash { seat: survivor }, FOR_LONG);
        driver.waits(5 * SECOND)?;
        for seat in lost.iter().take(1) {
            driver.world.wish(*seat, Wish::Clear);
        }
        driver.waits(SECOND)?;
    }

    let mut faults = Vec::new();
    for seat in lost.iter().copied() {
        if driver.rng.chance(500) {
            let device = Kind::Device { target: seat, device: Device::Fails };
            faults.push(driver.inject(device, FOR_LONG));
        }
        driver.inject(Kind::Crash { seat }, FOR_LONG);
        if may_lose_changes && driver.rng.chance(500) {
            let pause = driver.rng.spread(MILLI, 4 * SECOND);
            driver.waits(pause)?;
        }
    }
    driver.powers_on(survivor);
    driver.until(90 * SECOND, |world| world.machines[survivor].daemon.is_some())?;
    Some(faults)
}

/// Gives the advised commands until every group runs.
fn recover(driver: &mut Driver, survivor: Seat, lost: &[Seat]) -> Option<()> {
    let all_run = |world: &World| {
        let living = || (0..world.machines.len()).filter(|seat| world.machines[*seat].powered);
        let mut wanted = world.cluster.groups.iter().enumerate().filter(|(_, group)| {
            group.follow.as_ref().is_none_or(|it| it.role == "primary")
                && living().any(|seat| group.may_run_on(&world.machines[seat].id))
        });
        wanted.all(|(group, _)| living().any(|seat| runs(world, seat, group)))
    };

    let mut advice = Vec::new();
    for _ in 0..8 {
        driver.waits(15 * SECOND)?;
        if all_run(&driver.world) {
            return Some(());
        }
        // A watchdog may be resetting the survivor.
        let Some(status) = status(&driver.world, survivor) else { continue };
        advice = advised(&status);
        for (node, command) in advice.iter().filter_map(|line| confirmation(line)) {
            let dead = lost.iter().find(|seat| driver.world.machines[**seat].id == node);
            let Some(dead) = dead.copied() else { continue };
            accept_loss(&mut driver.world, dead, lost);
            driver.world.submit_from_handler(survivor, command);
            driver.waits(SECOND)?;
        }
        // The survivors cannot know that the lost machines have acknowledged nothing without them.
        promote_as_advised(&mut driver.world, survivor);
    }
    driver.world.blame("the_advice_brings_every_group_back", format!("{advice:?}"));
    None
}

fn own_view(world: &World, seat: Seat) -> Option<Status> {
    let machine = &world.machines[seat];
    Some(machine.daemon.as_ref()?.node.status(machine.clock.read(world.now)))
}

/// What `crm status` shows there: the coordinator's view, if there is one.
pub(in crate::directed) fn status(world: &World, seat: Seat) -> Option<Status> {
    let own = own_view(world, seat)?;
    own.coordinator.as_ref().and_then(|node| own_view(world, world.seat_of(node)?)).or(Some(own))
}

pub(in crate::directed) fn problems_of(status: &Status) -> Vec<ClusterProblem> {
    let (down_since, background) = (&DownSince::new(), &Default::default());
    problems(ProblemInput { status, devices: &[], down_since, background, now: Default::default() })
}

/// The commands in the advice of `crm status`.
pub(in crate::directed) fn advised(status: &Status) -> Vec<String> {
    let texts = problems_of(status).into_iter().map(|problem| problem.next);
    let quoted =
        |text: String| Vec::from_iter(text.split('`').skip(1).step_by(2).map(str::to_owned));
    let mut commands = Vec::new();
    for command in texts.flat_map(quoted) {
        if !commands.contains(&command) {
            commands.push(command);
        }
    }
    commands
}

fn confirmation(line: &str) -> Option<(NodeId, Command)> {
    let words = Vec::from_iter(line.strip_prefix("crm confirm-dead ")?.split(' '));
    let node = NodeId::new(words.first()?);
    Some(match words.contains(&"--override-quorum") {
        true => (node.clone(), Command::OverrideQuorum { node }),
        false => (node.clone(), Command::ConfirmDead { node }),
    })
}

/// R20: gives the second command that a database needs after an override, if the status names it.
pub(in crate::directed) fn promote_as_advised(world: &mut World, seat: Seat) {
    let advice = status(world, seat).map(|it| advised(&it)).unwrap_or_default();
    for command in advice.iter().filter_map(|line| promotion(line)) {
        world.submit_from_handler(seat, command);
    }
}

fn promotion(line: &str) -> Option<Command> {
    let (group, node) = line.strip_prefix("crm service promote ")?.split_once(' ')?;
    Some(Command::Service { group: group.into(), node: node.into(), step: ServiceStep::Promote })
}

/// The operator gives up the records that only the lost machines have.
fn accept_loss(world: &mut World, dead: Seat, lost: &[Seat]) {
    let living = (0..world.machines.len()).filter(|seat| !lost.contains(seat));
    let after = living.map(|seat| on_disk(world, seat)).max().unwrap_or_default();
    let until = Epoch(after.epoch.0 + crm_sim::models::operator::FAR_EPOCHS);
    world.truth.lost.get_or_insert(Lost { node: dead, met: false, apart: false, after, until });
    world.truth.confirmed.insert(dead);
    world.truth.promises.clear();
}
