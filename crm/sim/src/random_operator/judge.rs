//! Judges a step by what the agents did. The status only says what operators have asked for.

use super::draft::{Draft, Tie, Unit};
use super::{Call, Instance};
use crm_collections::SortedSet;
use crm_core::data::command::Command;
use crm_core::data::preview::{GroupChange, Impact, Preview};
use crm_core::data::status::Status;
use crm_core::types::id::{GroupId, NodeId};

const PREVIEW: &str = "the_preview_equals_what_happens";
const NO_HARM: &str = "a_healthy_group_is_left_alone";
const REQUIRES: &str = "a_dependent_stops_before_its_base";
const ROLLOUT: &str = "a_service_changes_one_node_at_a_time";

/// A broken promise.
#[derive(Clone, Debug)]
pub struct Finding {
    pub promise: &'static str,
    pub detail: String,
}

impl Finding {
    pub(super) fn new(promise: &'static str, detail: String) -> Finding {
        Finding { promise, detail }
    }
}

fn ensure(
    holds: bool,
    promise: &'static str,
    detail: std::fmt::Arguments<'_>,
) -> Result<(), Finding> {
    if holds { Ok(()) } else { Err(Finding::new(promise, detail.to_string())) }
}

pub(super) fn is_stopped(unit: &Unit, status: &Status) -> bool {
    status.cluster_stopped
        || status.groups.iter().any(|it| it.id.as_str() == unit.name && it.stopped_by_operator)
        || status.everywhere.iter().any(|it| it.name == unit.name && it.stopped_by_operator)
}

fn entry<'a>(preview: &'a Preview, group: &Unit) -> Option<&'a GroupChange> {
    let id = GroupId::new(&group.name);
    preview.groups.iter().find(|it| it.group == id || it.former_name.as_ref() == Some(&id))
}

/// The cluster at rest.
#[derive(Clone)]
pub(super) struct Moment {
    pub(super) draft: Draft,
    pub(super) status: Status,
    pub(super) running: Vec<Instance>,
    /// The units of earlier configurations, as which resources may still run in a maintenance.
    pub(super) earlier: Vec<Unit>,
}

impl Moment {
    /// Takes over what the edits of a maintenance have not put into effect yet.
    pub(super) fn following(mut self, before: &Moment) -> Moment {
        if self.has_maintenance() {
            self.earlier.clone_from(&before.earlier);
            let changed =
                before.draft.units().filter(|it| self.draft.units().all(|new| new != *it));
            self.earlier.extend(changed.cloned());
        }
        self
    }

    /// Whether something is configured that cannot start.
    pub(super) fn is_troubled(&self) -> bool {
        self.draft.units().any(Unit::is_broken)
    }

    fn has_maintenance(&self) -> bool {
        self.status.maintenance.is_some() || !self.status.maintained.is_empty()
    }

    pub(super) fn survives_a_loss(&self) -> bool {
        !self.is_troubled() && !self.has_maintenance() && !self.draft.lacks_last_node
    }

    /// The nodes on which all of it runs, as it is configured.
    fn places(&self, unit: &Unit) -> Vec<&'static str> {
        let is_whole = |node: &&str| {
            unit.resources.iter().all(|it| {
                self.running.contains(&Instance {
                    node: (*node).to_owned(),
                    resource: it.id,
                    version: it.version,
                })
            })
        };
        self.draft.nodes().iter().copied().filter(is_whole).collect()
    }

    fn place(&self, group: &Unit) -> Option<&'static str> {
        self.places(group).pop()
    }

    /// The nodes on which the configuration and the operators allow it.
    fn allowed(&self, unit: &Unit) -> Vec<&'static str> {
        let is_emptied =
            |node: &str| self.status.nodes.iter().any(|it| it.id.as_str() == node && it.standby);
        let nodes = self.draft.nodes().iter().copied().filter(|_| !is_stopped(unit, &self.status));
        nodes.filter(|node| unit.may_run_on(node) && !is_emptied(node)).collect()
    }

    fn can_run(&self, group: &Unit) -> bool {
        let suits = |node: &&str| {
            group.ties.iter().all(|(tie, other)| {
                let places = self.draft.unit(*other).map(|it| self.places(it)).unwrap_or_default();
                match tie {
                    Tie::RunsWith | Tie::Needs => places.contains(node),
                    Tie::StartsAfter | Tie::Requires => !places.is_empty(),
                    Tie::Avoids => true,
                }
            })
        };
        !group.is_broken() && self.allowed(group).iter().any(suits)
    }

    pub(super) fn judge_loss(
        &self,
        preview: &Preview,
        running: Vec<Instance>,
    ) -> Result<(), Finding> {
        let after = Moment { running, ..self.clone() };
        let step = Step { before: self, after: &after, calls: Vec::new() };
        self.draft.groups.iter().try_for_each(|group| step.judge_place(group, preview))
    }
}

pub(super) struct Step<'a> {
    pub(super) before: &'a Moment,
    pub(super) after: &'a Moment,
    pub(super) calls: Vec<Call>,
}

impl Step<'_> {
    fn units(&self) -> impl Iterator<Item = &Unit> {
        self.before.draft.units().chain(self.after.draft.units())
    }

    fn stops<'s>(&'s self, unit: &'s Unit) -> impl Iterator<Item = &'s Call> {
        self.calls.iter().filter(|call| !call.starts && unit.has(&call.instance))
    }

    fn healthy_groups(&self) -> impl Iterator<Item = &Unit> {
        self.before.draft.groups.iter().filter(|group| self.before.place(group).is_some())
    }

    /// The unit, and all that constraints connect it with.
    fn relatives(&self, unit: &Unit) -> Vec<&Unit> {
        let mut ids = SortedSet::from([unit.id]);
        let ties = || self.units().flat_map(|it| it.ties.iter().map(|(_, other)| [it.id, *other]));
        while let Some(pair) = ties().find(|[one, other]| ids.contains(one) != ids.contains(other))
        {
            ids.extend(pair);
        }
        self.units().filter(|it| ids.contains(&it.id)).collect()
    }

    /// A preview assumes that every start succeeds.
    fn is_predictable(&self, unit: &Unit) -> bool {
        // After a maintenance, a service may be started by a definition from before its last edit.
        let was_broken = |service: &Unit| {
            self.before.draft.services.contains(service)
                && self.before.earlier.iter().any(|old| old.id == service.id && old.is_broken())
        };
        !self.relatives(unit).into_iter().any(|it| it.is_broken() || was_broken(it))
    }

    /// What holds after every step, even with a fault.
    pub(super) fn judge_result(&self) -> Result<(), Finding> {
        let (before, after) = (self.before, self.after);
        for Call { instance, others, .. } in self.calls.iter().filter(|call| call.starts) {
            let mut of_groups =
                before.draft.groups.iter().chain(&after.draft.groups).flat_map(|it| &it.resources);
            let is_exclusive = of_groups.any(|it| it.id == instance.resource);
            let is_second = others.iter().any(|node| is_exclusive || *node == instance.node);
            ensure(
                !is_second,
                "a_resource_runs_only_once",
                format_args!("{instance:?} beside {others:?}"),
            )?;
        }
        if after.has_maintenance() {
            return Ok(());
        }

        for group in after.draft.groups.iter().filter(|group| after.can_run(group)) {
            let why = after
                .status
                .groups
                .iter()
                .find(|it| it.id.as_str() == group.name)
                .map(|it| &it.reason);
            ensure(
                after.place(group).is_some(),
                "what_can_run_runs_at_once",
                format_args!("{}: {why:?}", group.name),
            )?;
        }
        for (group, base) in after.draft.requirements() {
            ensure(
                after.place(group).is_none() || after.place(base).is_some(),
                REQUIRES,
                format_args!("{} runs without {}", group.name, base.name),
            )?;
        }
        for service in after.draft.services.iter().filter(|service| !service.is_broken()) {
            let (name, places) = (&service.name, after.places(service));
            let is_done = after.allowed(service).iter().all(|node| places.contains(node));
            ensure(
                is_done,
                "what_can_run_runs_at_once",
                format_args!("{name} is only on {places:?}"),
            )?;
        }
        for instance in
            after.running.iter().filter(|it| after.draft.nodes().contains(&it.node.as_str()))
        {
            let mut configured = after.draft.units().flat_map(|unit| &unit.resources);
            let mut outdated = after.status.rollouts.values().flat_map(|it| &it.outdated);
            let is_known = configured
                .any(|it| (it.id, it.version) == (instance.resource, instance.version))
                || outdated.any(|node| node.as_str() == instance.node);
            ensure(
                is_known,
                "an_old_definition_shows_in_the_status",
                format_args!("{instance:?}"),
            )?;
        }
        Ok(())
    }

    /// Only a group that works on some nodes is worth another move, when its failure has expired.
    pub(super) fn judge_idle(&self) -> Result<(), Finding> {
        for group in self.healthy_groups().filter(|group| self.stops(group).next().is_some()) {
            let may_work = |it: &&Unit| it.is_broken() && self.before.place(it).is_some();
            let is_excused = self.relatives(group).iter().any(may_work);
            ensure(
                is_excused,
                "a_retry_displaces_nothing",
                format_args!("{} was stopped", group.name),
            )?;
        }
        self.judge_result()
    }

    /// What holds if no machine has a fault.
    pub(super) fn judge_command(
        &self,
        command: &Command,
        preview: Option<&Preview>,
        is_accepted: bool,
    ) -> Result<(), Finding> {
        if preview.is_some() != is_accepted {
            // A retry may have begun between the two.
            return ensure(
                self.before.is_troubled(),
                PREVIEW,
                format_args!("accepted: {is_accepted}, {preview:?}"),
            );
        }
        let nothing = Preview::default();
        let preview = preview.unwrap_or(&nothing);

        self.judge_stop_order()?;
        for group in self.healthy_groups() {
            self.judge_interruption(group, command, preview)?;
        }
        for group in self.after.draft.groups.iter().filter(|group| self.is_predictable(group)) {
            self.judge_place(group, preview)?;
        }
        self.before
            .draft
            .services
            .iter()
            .try_for_each(|it| self.judge_service(it, command, preview))
    }

    /// R38, for the requirements that hold before and after the step.
    fn judge_stop_order(&self) -> Result<(), Finding> {
        if self.before.has_maintenance() || self.after.has_maintenance() {
            return Ok(());
        }
        let lasts = |group: &Unit, base: &Unit| {
            let mut later = self.after.draft.requirements();
            // The log lacks the stop after a start that was cancelled.
            self.is_predictable(group)
                && later.any(|(one, other)| one == group && other.id == base.id)
        };
        for (group, base) in self.before.draft.requirements().filter(|(a, b)| lasts(a, b)) {
            let mut running = Vec::from_iter(self.before.running.iter().filter(|it| group.has(it)));
            for call in &self.calls {
                running.retain(|it| **it != call.instance);
                running
                    .extend((call.starts && group.has(&call.instance)).then_some(&call.instance));
                ensure(
                    call.starts || !base.has(&call.instance) || running.is_empty(),
                    REQUIRES,
                    format_args!("{} stopped {:?} under {running:?}", base.name, call.instance),
                )?;
            }
        }
        Ok(())
    }

    fn judge_interruption(
        &self,
        group: &Unit,
        command: &Command,
        preview: &Preview,
    ) -> Result<(), Finding> {
        let (name, said) = (&group.name, entry(preview, group));
        let is_announced = said.is_some_and(|it| it.effect.interrupts());
        if self.stops(group).next().is_none() {
            // After a maintenance, it may stop resources that it has lost meanwhile.
            let is_exact = self.is_predictable(group) && !self.before.has_maintenance();
            return ensure(
                !is_announced || !is_exact,
                PREVIEW,
                format_args!("{name} kept running: {said:?}"),
            );
        }
        let had_a_resource = |old: &&Unit| self.stops(old).any(|call| group.has(&call.instance));
        let mut earlier = self.before.earlier.iter().filter(had_a_resource);
        if earlier.any(|old| entry(preview, old).is_some_and(|it| it.effect.interrupts())) {
            return Ok(());
        }
        ensure(
            is_announced || !self.is_predictable(group),
            PREVIEW,
            format_args!("{name} was stopped: {said:?}"),
        )?;

        let Some(new) = self.after.draft.unit(group.id) else { return Ok(()) };
        let is_maintained = self.after.status.in_maintenance(&GroupId::new(&new.name));
        ensure(!is_maintained, NO_HARM, format_args!("{name} was stopped in its maintenance"))?;

        let keeps_name = new.name == *name || group.resources.iter().all(|it| it.is_script);
        let is_edited = !keeps_name || *group != Unit { name: name.clone(), ..new.clone() };
        let is_concerned = match command {
            Command::Apply { .. } => is_edited,
            Command::Stop { group }
            | Command::Restart { group }
            | Command::Migrate { group, .. } => group.as_str() == name,
            Command::Standby { node } => self.before.place(group) == Some(node.as_str()),
            Command::StopCluster | Command::Maintenance { .. } | Command::Maintain { .. } => true,
            _ => false,
        };
        let has_rules =
            group.fails_back || self.relatives(group).iter().any(|it| it.id != group.id);
        ensure(
            is_concerned || has_rules,
            NO_HARM,
            format_args!("{name} has no part in this: {said:?}"),
        )?;

        // Such a command forces nothing, so each move that follows is optional.
        let is_optional = matches!(
            command,
            Command::Migrate { .. }
                | Command::Online { .. }
                | Command::Clear { .. }
                | Command::Start { .. }
        );
        let is_down = self.after.place(new).is_none() && self.is_predictable(group);
        ensure(!is_optional || !is_down, NO_HARM, format_args!("{name} was left down: {said:?}"))
    }

    fn judge_place(&self, group: &Unit, preview: &Preview) -> Result<(), Finding> {
        let (said, place) = (entry(preview, group), self.after.place(group));
        let expected = match said {
            Some(said) => said.to.as_ref().map(NodeId::as_str),
            None => self.before.draft.unit(group.id).and_then(|old| self.before.place(old)),
        };
        // During a maintenance the definition that runs is not always the configured one.
        let may_lag = (self.before.has_maintenance() || self.after.has_maintenance())
            && (place.is_none() || expected.is_none());
        // A group that starts somewhere by chance counts towards the load of that node.
        let is_load_unknown = (self.before.is_troubled() || self.after.is_troubled())
            && place.is_some()
            && expected.is_some();
        ensure(
            place == expected || may_lag || is_load_unknown,
            PREVIEW,
            format_args!("{} is on {place:?}: {said:?}", group.name),
        )
    }

    fn judge_service(
        &self,
        service: &Unit,
        command: &Command,
        preview: &Preview,
    ) -> Result<(), Finding> {
        let (name, places) = (&service.name, self.before.places(service));
        let Some(new) = self.after.draft.unit(service.id) else { return Ok(()) };

        let staying = self.after.allowed(new).into_iter().filter(|node| places.contains(node));
        if staying.count() > 1 && matches!(command, Command::Apply { .. } | Command::Restart { .. })
        {
            let last = self.stops(service).find(|call| call.others.is_empty());
            ensure(last.is_none(), ROLLOUT, format_args!("{name} lost its last copy: {last:?}"))?;
        }

        for node in self
            .after
            .draft
            .nodes()
            .iter()
            .filter(|node| places.contains(node) && self.is_predictable(service))
        {
            let is_announced = preview.services.iter().any(|it| {
                [name.as_str(), &new.name].contains(&it.service.as_str())
                    && it.node.as_str() == *node
                    && matches!(it.effect, Impact::Stops | Impact::Restarts)
            });
            let was_stopped = self.stops(service).any(|call| call.instance.node == *node);
            ensure(
                is_announced == was_stopped,
                PREVIEW,
                format_args!("{name} on {node}: {:?}", preview.services),
            )?;
        }
        Ok(())
    }
}
