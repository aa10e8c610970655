//! The invariants, as functions whose names state them. They check the model's true state and what
//! nodes send and do, never what a node believes. `crate::promises::observe` calls those that
//! belong to one moment; `check` runs after every event.

pub mod groups;

use crate::queue::{Datagram, Seat};
use crate::world::World;
use crm_collections::{SortedMap, SortedSet};
use crm_core::Output;
use crm_core::data::packet::Message;
use crm_core::data::record::{HISTORY_MAX, Intents, Record};
use crm_core::data::status::Status;
use crm_core::model::{SyncMode, WITNESS};
use crm_core::types::id::{NodeId, Stamp, StoreId};

/// After every event.
pub fn check(world: &mut World) {
    world.check_databases();
    if std::mem::take(&mut world.truth.resources_moved) {
        groups::a_group_runs_on_at_most_one_node(world);
        world.judge_rolling_restart();
    }
}

impl World {
    pub fn blame(&mut self, invariant: &'static str, detail: String) {
        if self.truth.excused.contains(&invariant) {
            return;
        }
        self.trace.line(self.now, "*", "VIOLATION", format_args!("{invariant}: {detail}"));
        self.truth.blame(self.now, invariant, detail);
    }

    /// Counts a case of a check. Returns whether it is to be judged.
    pub fn judges(&mut self, check: &'static str, excuse: Option<&'static str>) -> bool {
        let given_up = self.truth.excused.contains(&check).then_some("a confirmation was false");
        self.figures.coverage.count(check, excuse.or(given_up))
    }

    /// Names the checks that apply to this run, by its layout and its faults.
    pub fn expect_checks(&mut self) {
        let groups = || self.cluster.groups.iter();
        let has_fault = |kind| self.figures.faults.contains_key(kind);
        let has_peers = self.machines.len() > 1;
        let is_fenced = groups().any(|group| !self.moves_on_silence(group));
        let is_synchronous = self.cluster.managed().any(|it| it.sync != SyncMode::Off);
        let is_observed = self.plan.layout.roles;
        let is_managed = self.cluster.managed().next().is_some();
        let checks = [
            (groups::ONE_NODE, is_fenced && !groups().all(|it| it.early_takeover)),
            (crate::models::drbd::NO_LOSS, groups().any(|it| it.early_takeover)),
            (crate::models::drbd::ONE_WRITER, groups().any(|it| it.early_takeover)),
            (groups::GRANTED, is_fenced),
            (groups::IN_ORDER, groups().any(|it| it.resources.len() > 1)),
            (groups::ROLE_KNOWN, is_observed),
            ("an_address_answers_in_its_role", is_managed),
            ("no_acknowledged_write_is_lost", is_synchronous),
            ("one_call_of_a_resource_at_a_time", true),
            ("one_coordinator_per_epoch", true),
            ("a_commit_is_decisive", true),
            ("a_committed_change_is_in_every_later_committed_record", true),
            ("an_acknowledged_change_stays", true),
            ("memory_is_bounded", true),
            ("what_is_said_is_on_the_disk", has_peers),
            ("epochs_never_go_back", has_peers),
            ("one_vote_per_epoch", has_peers),
            ("no_forged_packet_is_opened", has_peers && has_fault("forge")),
            ("no_replayed_packet_changes_state", has_peers && has_fault("replay")),
            ("every_group_that_can_run_runs_within_bounds", self.healed),
            ("no_ping_pong", self.healed),
            ("the_loss_of_one_machine_is_survived_within_bounds", self.plan.last_blow.is_some()),
        ];

        for (check, applies) in checks {
            if applies && !self.truth.excused.contains(&check) {
                self.figures.coverage.expect(&[check]);
            }
        }
    }
}

/// A commit needs a quorum of the disks that really have the record (R8). In each of the two voter
/// sets, that is more than half, or half if all other voters were switched off on behalf of this
/// node.
pub(crate) fn a_commit_is_decisive(
    world: &mut World,
    seat: Seat,
    stamp: Stamp,
    invariant: &'static str,
    claim: &str,
) -> bool {
    let Some(seen) = world.truth.records.get(&stamp).cloned() else { return true };
    let fenced: SortedSet<Seat> = world
        .devices
        .requests
        .values()
        .filter(|request| request.executed.is_some())
        .map(|request| request.target)
        .chain(world.truth.confirmed.iter().copied())
        .collect();
    for voters in [&seen.record.voters, &seen.record.old_voters] {
        let seats: Vec<Seat> =
            voters.iter().filter_map(|(id, identity)| world.seat_of_voter(id, *identity)).collect();
        let have = seats.iter().filter(|seat| seen.durable.contains(*seat)).count();
        let rest_is_dead =
            seats.iter().all(|seat| seen.durable.contains(seat) || fenced.contains(seat));
        if have * 2 > voters.len() || (have * 2 == voters.len() && rest_is_dead) {
            continue;
        }
        let node = world.machines[seat].id.clone();
        let names: Vec<&str> = voters.keys().map(NodeId::as_str).collect();
        let detail = format!(
            "{node} takes {stamp} for committed ({claim}), but it was on {have} of the disks of {}",
            names.join(", ")
        );
        world.blame(invariant, detail);
        return false;
    }
    true
}

/// I5. Every committed record is an ancestor of every later one.
pub(crate) fn a_committed_change_is_in_every_later_committed_record(
    world: &mut World,
    stamp: Stamp,
) {
    const NAME: &str = "a_committed_change_is_in_every_later_committed_record";
    let lost = |stamp: &Stamp| world.truth.lost.as_ref().is_some_and(|lost| lost.has(*stamp));
    let apart = world.truth.lost.as_ref().is_some_and(|lost| lost.apart);
    let excuse = (apart || lost(&stamp)).then_some("an operator gave that history up");
    if !world.figures.coverage.count(NAME, excuse) {
        return;
    }
    let before = world.truth.committed.range(..stamp).rfind(|(s, _)| !lost(s));
    let before = before.map(|(s, f)| (*s, *f));
    let mut after = world.truth.committed.range(stamp..);
    let after = after.find(|(s, _)| **s != stamp && !lost(s)).map(|(s, f)| (*s, *f));
    let own = world.truth.committed.get(&stamp).map(|f| (stamp, *f));
    let pairs = [(before, own), (own, after)];
    for (earlier, later) in pairs {
        let (Some(earlier), Some(later)) = (earlier, later) else { continue };
        let Some(seen) = world.truth.records.get(&later.0) else { continue };
        if !seen.record.descends_from(earlier) {
            let detail = format!(
                "{} is committed, and {} after it does not descend from it",
                earlier.0, later.0
            );
            world.blame(NAME, detail);
            return;
        }
    }
}

/// A node that was confirmed as dead may continue its own history only until it learns that another
/// node has continued, in this daemon instance or from its disk. From then on, an operator must
/// choose which history to give up (H23, R16).
pub(crate) fn who_knows_that_another_went_on_does_not(world: &mut World, seat: Seat, stamp: Stamp) {
    let Some(lost) = &mut world.truth.lost else { return };
    let went_on = world.truth.committed.keys().any(|known| known.epoch >= lost.until);
    if lost.node != seat || !lost.has(stamp) || !went_on {
        return;
    }
    world.figures.coverage.count("who_knows_that_another_went_on_does_not", None);
    let machine = &world.machines[seat];
    let heard_of = &machine.disk.durable().company;
    if !lost.met && heard_of.values().all(|known| known.epoch < lost.until) {
        lost.apart = true;
        return;
    }
    let detail = format!("{} commits {stamp}, and knows that another went on", machine.id);
    world.blame("who_knows_that_another_went_on_does_not", detail);
}

/// A record that this store knows as committed is an ancestor of the record that replaces it (H35).
pub(crate) fn parted_histories_are_never_merged(world: &mut World, seat: Seat, record: &Record) {
    let Some(known) = world.machines[seat].disk.durable().committed else { return };
    if world.truth.lost.is_none() {
        return;
    }
    let excuse = lacks_only_a_shutdown(world, seat, record).then_some("it had only shut down");
    let machine = &world.machines[seat];
    world.figures.coverage.count("parted_histories_are_never_merged", excuse);
    if !record.descends_from(known) && excuse.is_none() {
        let detail = format!(
            "{} knows {} to be committed and takes {}, which does not descend from it",
            machine.id, known.0, record.stamp
        );
        world.blame("parted_histories_are_never_merged", detail);
    }
}

/// Whether the node's record has nothing beyond an ancestor of `newer` but the end of its groups.
fn lacks_only_a_shutdown(world: &World, seat: Seat, newer: &Record) -> bool {
    let stored = world.machines[seat].disk.durable();
    let ancestor = stored.before_shutdown.filter(|it| newer.history.contains(it));
    let ancestor = ancestor.and_then(|(stamp, _)| world.truth.records.get(&stamp));
    ancestor.zip(stored.record.as_ref()).is_some_and(|(ancestor, own)| {
        let old = &ancestor.record;
        let intents = Intents { leaving: old.intents.leaving.clone(), ..own.intents.clone() };
        (&intents, &own.stale_marks, &own.voters) == (&old.intents, &old.stale_marks, &old.voters)
            && own.config == old.config
            && own.grants.keys().all(|group| own.owner(group) == old.owner(group))
    })
}

/// A command that was answered with `done` stays in effect until another command undoes it (I5).
pub(crate) fn an_acknowledged_change_stays(world: &mut World) {
    // Removing a group or a node from the configuration also removes the intents about it.
    let Some((newest, _)) = world.newest_committed() else { return };
    let records = &world.truth.records;
    for (key, promise) in &mut world.truth.promises {
        let name = key.strip_prefix("stopped ").or(key.strip_prefix("standby "));
        let (Some(name), Some((_, since))) = (name, &promise.acknowledged) else {
            continue;
        };
        let named = format!("\n  {name}:");
        let mut later = records.range(*since..=newest.max(*since));
        if !later.all(|(_, seen)| seen.record.config.text.contains(&named)) {
            // A command that is still open may take effect when the group is back.
            promise.acknowledged = None;
        }
    }
    if world.truth.promises.values().any(|it| it.acknowledged.is_some()) {
        world.judges("an_acknowledged_change_stays", None);
    }

    let Some((stamp, record)) = world.newest_committed() else { return };
    let broken = world.truth.promises.iter().find_map(|(key, promise)| {
        let (wanted, since) = promise.acknowledged.as_ref()?;
        let value = intent(record, key)?;
        let may_be = wanted.contains(&value) || promise.open.values().any(|open| *open == value);
        (*since <= stamp && !may_be).then(|| {
            format!("`{key}: {wanted:?}` was acknowledged in {since}, record {stamp} says {value}")
        })
    });
    if let Some(detail) = broken {
        world.blame("an_acknowledged_change_stays", detail);
    }
}

fn intent(record: &Record, key: &str) -> Option<bool> {
    let intents = &record.intents;
    Some(match key.split_once(' ') {
        Some(("stopped", group)) => intents.stopped.contains(&group.into()),
        Some(("standby", node)) => {
            let run = record.reboot.as_ref().filter(|it| it.owns_standby);
            intents.standby.contains(&node.into())
                && run.and_then(|it| it.node()) != Some(&node.into())
        }
        Some(("cluster", _)) => intents.cluster_stopped,
        None if key == "maintenance" => intents.maintenance.is_some(),
        _ => return None,
    })
}

/// Each epoch has at most one coordinator (I6).
pub(crate) fn one_coordinator_per_epoch(
    world: &mut World,
    seat: Seat,
    epoch: crm_core::types::id::Epoch,
) {
    let Some(daemon) = &world.machines[seat].daemon else { return };
    let me = (seat, daemon.incarnation);
    let known = *world.truth.coordinators.entry(epoch).or_insert(me);
    world.judges("one_coordinator_per_epoch", None);
    if known != me {
        let detail = format!(
            "epoch {epoch} has the coordinators {} and {}",
            world.machines[known.0].id, world.machines[seat].id
        );
        world.blame("one_coordinator_per_epoch", detail);
    }
    while world.truth.coordinators.len() > 200 {
        world.truth.coordinators.pop_first();
    }
}

/// A node that is cut off from the majority of three or more voters does not power off the machines
/// of the healthy side (H30).
pub(crate) fn a_minority_fences_nobody(world: &mut World, by: Seat, target: Seat) {
    // A node that does not vote yet decides nothing. A lone founder, or one node of two, is no
    // minority.
    let record = world.newest_committed().map(|(_, record)| record.clone());
    let Some(record) = record.filter(|record| record.voters.len() >= 3) else { return };
    // A configuration may have fewer voters than machines.
    let all = record.voters.len();
    // The rule limits what a coordinator concludes from silence, and not what an operator orders.
    let excuse = world.is_fencing_ordered(target).then_some("an operator has run `crm fence`");
    if !world.judges("a_minority_fences_nobody", excuse) {
        return;
    }

    let lately = world.cluster.timing.deadtime.as_micros();
    let near: SortedSet<NodeId> = (0..world.parties())
        .filter(|other| {
            let heard = world.truth.heard.get(&(by, *other));
            *other == by || heard.is_some_and(|at| world.now.saturating_sub(*at) < lately * 3 / 4)
        })
        .map(|seat| world.machines.get(seat).map_or(WITNESS.into(), |machine| machine.id.clone()))
        .collect();
    let half_of = |voters: &SortedMap<NodeId, StoreId>| {
        voters.keys().filter(|voter| near.contains(*voter)).count() * 2 >= voters.len()
    };
    // The coordinator may have committed a record with fewer voters, and not yet announced the
    // commit: a node that counts as dead gets no authority until it is reachable again.
    let own = world.machines[by].disk.durable().record.as_ref();
    let fewer_vote = own.is_some_and(|own| {
        own.stamp > record.stamp && half_of(&own.voters) && half_of(&own.old_voters)
    });
    let near = record.voters.keys().filter(|voter| near.contains(*voter)).count();
    if near * 2 < all && !fewer_vote {
        let detail = format!(
            "{} asks to fence {} while it hears {} of {all} voters, itself included",
            world.machines[by].id, world.machines[target].id, near
        );
        world.blame("a_minority_fences_nobody", detail);
    }
}

/// No node accepts a packet that lacks the key, belongs to another cluster or is damaged (I9).
pub(crate) fn no_forged_packet_is_opened(world: &mut World, datagram: &Datagram) {
    let node = world.machines[datagram.to].id.clone();
    let what = if datagram.damaged { "damaged" } else { "forged" };
    world.blame("no_forged_packet_is_opened", format!("{node} opened a {what} datagram"));
}

/// A repeated packet, or one recorded before a restart, changes only the counters of its link. The
/// node answers at most by introducing itself (I9).
pub(crate) fn no_replayed_packet_changes_state(
    world: &mut World,
    seat: Seat,
    before: &Status,
    after: &Status,
    outputs: &[Output],
    packet: &str,
) {
    world.judges("no_replayed_packet_changes_state", None);
    let same = before.epoch == after.epoch
        && before.stamp == after.stamp
        && before.applied == after.applied
        && before.coordinator == after.coordinator
        && before.quorum == after.quorum
        && before.groups == after.groups
        && before
            .nodes
            .iter()
            .map(|n| (n.state, n.incarnation))
            .eq(after.nodes.iter().map(|n| (n.state, n.incarnation)));
    let loud = outputs.iter().find(|output| match output {
        Output::Send { packet, .. } => {
            !matches!(packet.message, Message::Hello | Message::Heartbeat(_))
        }
        Output::Event(_) => false,
        _ => true,
    });
    if same && loud.is_none() {
        return;
    }
    let node = world.machines[seat].id.clone();
    let what =
        loud.map_or_else(|| "its state changed".to_owned(), |o| format!("it answered {o:?}"));
    let detail = format!("{node} took a replayed packet: {what}; the packet: {packet:.300}");
    world.blame("no_replayed_packet_changes_state", detail);
}

/// A node sends nothing after a write has failed (AS1).
pub(crate) fn nothing_is_said_after_a_failed_write(world: &mut World, seat: Seat, output: &Output) {
    world.judges("nothing_is_said_after_a_failed_write", None);
    // Disarming the watchdog is no message to another node.
    if !matches!(output, Output::Halt { .. } | Output::Event(_) | Output::Watchdog(_)) {
        let detail = format!("{} after a failed write: {output:?}", world.machines[seat].id);
        world.blame("nothing_is_said_after_a_failed_write", detail);
    }
}

/// The size of a node's state is bounded (I10).
pub(crate) fn memory_is_bounded(world: &mut World) {
    const NAME: &str = "memory_is_bounded";
    world.judges(NAME, None);
    let resources = world.truth.definitions.most_resources();
    let text = world.plan.layout.file.map_or(0, str::len);
    let mut found = None;
    for machine in &world.machines {
        let Some(daemon) = &machine.daemon else { continue };
        let stored = machine.disk.durable();
        let history = stored.record.as_ref().map_or(0, |record| record.history.len());
        let size = postcard::to_vec(stored).map_or(0, |bytes| bytes.len());
        let limits = [
            ("writes under way", machine.disk.pending(), 64),
            ("ancestors in the record", history, HISTORY_MAX),
            ("bytes in the store", size, 64 * 1024 + 4 * text),
            ("open agent calls", machine.agents.children().len(), 2 * resources + 2),
            ("bytes of incomplete messages", daemon.envelope.held_bytes(), 4 << 20),
        ];
        if let Some((what, is, most)) = limits.into_iter().find(|(_, is, most)| is > most) {
            found = Some(format!("{}: {is} {what}, at most {most} expected", machine.id));
        }
    }
    if let Some(detail) = found {
        world.blame(NAME, detail);
    }
}

/// A machine never sends a lower epoch than it has sent before (H21).
pub(crate) fn epochs_never_go_back(
    world: &mut World,
    seat: Seat,
    epoch: crm_core::types::id::Epoch,
) {
    world.judges("epochs_never_go_back", None);
    let known = world.truth.epochs.entry(seat).or_default();
    if epoch < *known {
        let detail = format!("{} says {epoch} after {known}", world.machines[seat].id);
        world.blame("epochs_never_go_back", detail);
    } else {
        *known = epoch;
    }
}
