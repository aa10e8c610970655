//! A random operator, who edits the whole configuration and gives every command (I12).
//!
//! The operator and its judge know the cluster only through [`Operated`].

mod draft;
mod edits;
mod guarded_edits;
mod judge;
mod moment;
mod reboots;
mod setup;
pub(crate) mod simulated;

pub use crm_sim::models::agent_log::{Call, Instance, NODES};
pub use judge::Finding;
pub use setup::Setup;

use crm_collections::SortedSet;
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::preview::Preview;
use crm_core::data::revision::ApplyOptions;
use crm_core::data::status::{NodeState, Status};
use crm_core::types::id::GroupId;
use crm_sim::models::agent_log;
use crm_sim::promises::coverage::Coverage;
use crm_sim::random::Random;
use draft::{Draft, Unit};
use edits::Editor;
use judge::Step;
use moment::Moment;
use std::cell::RefCell;

/// The share of commands, per thousand, that are followed by another one before the cluster rests.
const HURRIED: u64 = 150;

/// The cluster that the operator works on. It begins without groups.
pub trait Operated {
    /// How many edits with `--revert-on-failure` follow the other steps.
    const GUARDED_EDITS: usize = 0;

    /// The configuration without services and groups.
    fn header(&self, nodes: &[&str]) -> String;
    fn config(&self) -> String;
    /// `None` if the command would be refused.
    fn preview(&mut self, node: &str, command: &Command) -> Option<Preview>;
    /// Whether it was accepted.
    fn execute(&mut self, node: &str, command: &Command) -> bool;
    /// Injects a fault, and repairs it.
    fn disturb(&mut self, node: &str, rng: &mut Random);
    /// Switches a node off for a while, if it can. Returns the preview of that, and what ran
    /// meanwhile.
    fn lose(&mut self, node: &str) -> Option<(Preview, Vec<Instance>)>;
    /// Lets a moment pass, which may end in the middle of a change.
    fn hesitate(&mut self, rng: &mut Random);
    /// Gives the cluster time for its retries.
    fn idle(&mut self);
    /// Waits until [`is_at_rest`] has held for a while. `None` if that does not happen.
    fn settle(&mut self) -> Option<Status>;
    fn running(&self) -> Vec<Instance>;
    /// The calls since the last time.
    fn take_calls(&mut self) -> Vec<Call>;

    /// Breaks this node's link for replication and its uplink, and repairs the other nodes' links.
    /// Only the pairs need this.
    fn set_bad_link(&mut self, _node: Option<&str>) {}
    /// The copies of replicated data that may lack writes.
    fn stale_copies(&self) -> Vec<Instance> {
        Vec::new()
    }
}

/// Whether every node votes, and has carried the newest record out.
#[must_use]
pub fn is_at_rest(status: &Status) -> bool {
    let is_busy = |phase| matches!(phase, GroupPhase::Unknown | GroupPhase::Stopping);
    status.complete
        && status
            .nodes
            .iter()
            .all(|it| it.state == NodeState::Online && it.voter && it.applied == Some(status.stamp))
        && status.groups.iter().all(|it| !is_busy(it.phase) || status.in_maintenance(&it.id))
}

/// How much longer than usual the cluster may be quiet before it goes on. A rollout tries a new
/// definition on its first node for 10 seconds, and a restart waits as long for the groups to rest.
#[must_use]
pub fn trial_seconds(status: &Status) -> u64 {
    let mut rollouts = status.rollouts.iter().filter(|(id, _)| !status.in_maintenance(id));
    let mut restarted = status.everywhere.iter().filter(|service| !service.restarting.is_empty());
    let goes_on = rollouts.any(|(_, rollout)| rollout.waits_for.is_none())
        || restarted.any(|service| !status.in_maintenance(&GroupId::new(&service.name)));
    if goes_on { 10 } else { 0 }
}

/// Takes this many steps. `faults` of a thousand are followed at once by a fault.
/// Returns how much was judged, and the first broken promise.
pub fn operate(
    cluster: &mut impl Operated,
    setup: Setup,
    seed: u64,
    steps: usize,
    faults: u64,
) -> (Coverage, Result<(), Finding>) {
    use judge::{FEW_STOPS, NO_HARM, ONLY_ONCE, PREVIEW, REQUIRES, RETRY, ROLLOUT, RUNS, SHOWN};
    let mut coverage = Coverage::default();
    coverage.expect(&[FEW_STOPS, NO_HARM, ONLY_ONCE, PREVIEW, RETRY, ROLLOUT, RUNS, SHOWN]);
    if setup == Setup::Requires {
        coverage.expect(&[REQUIRES]);
    }

    let editor = Editor::new(Random::new(seed).fork("operator"), setup);
    let mut operator = Operator { cluster, editor, faults, coverage: RefCell::new(coverage) };
    let result = operator.run(setup, steps);
    (operator.coverage.into_inner(), result)
}

struct Operator<'a, C> {
    cluster: &'a mut C,
    editor: Editor,
    faults: u64,
    coverage: RefCell<Coverage>,
}

impl<C: Operated> Operator<'_, C> {
    fn run(&mut self, setup: Setup, steps: usize) -> Result<(), Finding> {
        let mut previous = setup.first_draft();
        if setup.is_pair() {
            let text = text_of(self.cluster, &previous);
            self.cluster.settle();
            self.cluster.execute(NODES[0], &Command::Apply { text, base: None, options: None });
        }
        let mut before = observe(self.cluster, &[&previous])?;
        self.cluster.take_calls();

        for _ in 0..steps {
            let (command, draft) = draw(self.cluster, &mut self.editor, &before, &previous);
            // The last node may be the one that is removed or added.
            let nodes = draft.nodes().len().min(before.draft.nodes().len());
            let node = NODES[self.editor.rng.index(nodes)];
            let after = self.give_command(&before, node, &command, &draft)?;

            if after.draft != before.draft {
                previous = before.draft;
            }
            let after = self.await_failback(after)?;
            let after = self.between_commands(after, node)?;
            before = self.await_failback(after)?;
        }
        (0..C::GUARDED_EDITS).try_fold(before, |before, _| self.guarded_edit(before)).map(drop)
    }

    fn give_command(
        &mut self,
        before: &Moment,
        node: &str,
        command: &Command,
        draft: &Draft,
    ) -> Result<Moment, Finding> {
        let preview = self.cluster.preview(node, command);
        let is_accepted = self.cluster.execute(node, command);
        let rng = &mut self.editor.rng;
        let has_fault = rng.chance(self.faults);
        let machines = NODES.len() - usize::from(draft.setup.is_pair());
        let victim = has_fault.then(|| NODES[rng.index(machines)]);
        if let Some(victim) = victim {
            self.cluster.disturb(victim, rng);
            // An interrupted call counts as a failure.
            self.cluster.settle();
            self.cluster.execute(node, &Command::Clear { group: None, node: None });
        }
        let is_hurried = is_accepted && !has_fault && rng.chance(HURRIED);
        let second = is_hurried.then(|| self.interrupt(before, node, draft)).flatten();

        let mut after = observe(self.cluster, &[&before.draft, draft])?.following(before);
        // After an interrupted start, a rollout tries the new definition for a minute.
        for _ in 0..2 {
            let mut sound = after.draft.services.iter().filter(|it| !it.is_broken());
            let is_on_trial = sound.any(|service| {
                let rollout = after.status.rollouts.get(&GroupId::new(&service.name));
                let node = rollout.and_then(|it| it.waits_for.as_ref());
                node.is_some_and(|node| after.places(service).contains(&node.as_str()))
            });
            // A restart also waits for the checks of a move, which call no agent's start or stop.
            let goes_on = !after.has_maintenance()
                && !after.is_troubled()
                && after.status.rollouts.values().any(|it| it.waits_for.is_none());
            if has_fault && is_on_trial {
                self.cluster.idle();
            }
            if goes_on || (has_fault && is_on_trial) {
                after = observe(self.cluster, &[&before.draft, draft])?.following(before);
            }
        }

        let accepted = is_accepted.then_some(command);
        for command in accepted.into_iter().chain(second.as_ref().map(|(command, _)| command)) {
            if let Command::Migrate { group, .. } | Command::Restart { group } = command {
                let named = draft.placed().find(|it| it.name == group.as_str());
                after.requested.extend(named.map(|it| it.id));
            }
        }
        if after.draft.database_version != before.draft.database_version {
            after.requested.insert(agent_log::PRIMARY);
        }

        let step = self.step(before, &after, has_fault)?;
        match (victim, preview.as_ref(), &second) {
            (Some(victim), ..) => step.judge_bystanders(victim)?,
            (_, Some(first), Some((_, next))) => step.judge_overlapping_commands(&[first, next])?,
            (_, preview, _) => step.judge_command(command, preview, is_accepted)?,
        }
        let done = Vec::from_iter(draft.placed().filter(|it| step.was_stopped(it)).map(|it| it.id));
        // A primary that has moved may still have to restart for an earlier edit.
        let is_outdated = |id: &u64| {
            let database = draft.database.as_ref().filter(|it| it.id == *id);
            database.is_some_and(|it| after.status.rollouts.contains_key(&GroupId::new(&it.name)))
        };
        after.requested.retain(|id| !done.contains(id) || is_outdated(id));
        Ok(after)
    }

    /// Gives another command while the last one may still be carried out. Returns it with its
    /// preview, if it was accepted.
    fn interrupt(
        &mut self,
        before: &Moment,
        node: &str,
        draft: &Draft,
    ) -> Option<(Command, Preview)> {
        self.cluster.hesitate(&mut self.editor.rng);
        let command = self.editor.command(draft, &before.status)?;
        let preview = self.cluster.preview(node, &command)?;
        self.cluster.execute(node, &command).then_some((command, preview))
    }

    /// A primary's repeated failback is delayed. It must not fall into the step of another command.
    fn await_failback(&mut self, mut before: Moment) -> Result<Moment, Finding> {
        // The longest delay is an hour.
        for _ in 0..100 {
            if !before.awaits_failback() {
                break;
            }
            self.cluster.idle();
            let after = observe(self.cluster, &[&before.draft])?.following(&before);
            self.step(&before, &after, false)?.judge_stops(None)?;
            before = after;
        }
        Ok(before)
    }

    /// Now and then time passes, a node is lost for a while, or a link breaks or is repaired.
    fn between_commands(&mut self, before: Moment, node: &'static str) -> Result<Moment, Finding> {
        let rng = &mut self.editor.rng;
        let later = |cluster: &mut C| Ok(observe(cluster, &[&before.draft])?.following(&before));

        if rng.chance(if before.is_troubled() { 100 } else { 5 }) {
            self.cluster.idle();
            let after = later(self.cluster)?;
            self.step(&before, &after, false)?.judge_idle()?;
            return Ok(after);
        }

        if before.survives_a_loss()
            && rng.chance(self.faults / 5)
            && let Some((preview, running)) = self.cluster.lose(node)
        {
            let meanwhile = Moment { running, ..before.clone() };
            let after = later(self.cluster)?;
            let step = self.step(&before, &after, true)?;
            Step { after: &meanwhile, ..step }.judge_places(&preview)?;
            return Ok(after);
        }

        if before.draft.setup.has_bad_links() && rng.chance(120) {
            let bad_link = before.bad_link.xor(Some(node));
            self.cluster.set_bad_link(bad_link);
            let after = Moment { bad_link, ..later(self.cluster)? };
            self.step(&before, &after, false)?.judge_stops(None)?;
            return Ok(after);
        }
        Ok(before)
    }

    /// Collects the calls between two moments, and judges what holds after every step.
    fn step<'s>(
        &'s mut self,
        before: &'s Moment,
        after: &'s Moment,
        has_fault: bool,
    ) -> Result<Step<'s>, Finding> {
        let calls = self.cluster.take_calls();
        let step = Step { before, after, calls, has_fault, coverage: &self.coverage };
        step.judge_result().map(|()| step)
    }
}

fn text_of(cluster: &impl Operated, draft: &Draft) -> String {
    cluster.header(draft.nodes()) + &draft.text()
}

/// A command, and the configuration after it.
fn draw(
    cluster: &impl Operated,
    editor: &mut Editor,
    now: &Moment,
    previous: &Draft,
) -> (Command, Draft) {
    loop {
        let mut draft = now.draft.clone();
        match editor.rng.below(20) {
            0 => draft = previous.clone(),
            1 if now.is_troubled() => draft = previous.clone(),
            2 if now.is_troubled() => draft.repair(),
            1..11 => draft = editor.edit(&draft),
            _ => match editor.command(&draft, &now.status) {
                Some(command) => return (command, draft),
                None => continue,
            },
        }
        let text = text_of(cluster, &draft);
        if text != text_of(cluster, &now.draft) && crm_sim::layouts::parse(&text).is_ok() {
            // Without force, a running group would not take a definition that fails.
            let force = draft.units().any(Unit::is_broken);
            let options = force.then(|| Box::new(ApplyOptions { force, ..Default::default() }));
            return (Command::Apply { text, base: None, options }, draft);
        }
    }
}

/// Waits for the cluster to come to rest under one of these configurations.
fn observe(cluster: &mut impl Operated, drafts: &[&Draft]) -> Result<Moment, Finding> {
    let status = cluster.settle().ok_or(Finding::new("a_change_comes_to_an_end", String::new()))?;
    let config = cluster.config();
    let draft = drafts.iter().find(|draft| text_of(cluster, draft) == config);
    let draft = draft.ok_or(Finding::new("the_applied_text_is_in_force", config))?;
    Ok(Moment {
        draft: (*draft).clone(),
        status,
        running: cluster.running(),
        stale: cluster.stale_copies(),
        bad_link: None,
        earlier: Vec::new(),
        edited: SortedSet::new(),
        requested: SortedSet::new(),
    })
}
