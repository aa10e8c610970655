//! A preview assumes that every start and stop succeeds. A precheck asks the nodes whether they
//! would.

mod ask;

use crate::args::NodePaths;
use crate::group_state::find_group;
use crate::output::Failure;
use ask::{NodeCheck, Unchecked, ask_all};
use crm_agents::metadata::ClaimKind;
use crm_api::formatting;
use crm_collections::SortedMap;
use crm_core::data::preview::{Impact, Preview};
use crm_core::data::readiness::{Precheck, precheck_limit};
use crm_core::data::status::Status;
use crm_core::model::{Cluster, Group};
use crm_core::types::id::{GroupId, NodeId};
use serde::Serialize;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Prechecks {
    checks: Vec<NodeCheck>,
    /// `--safe` refuses if there is any.
    pub(crate) objections: Vec<Objection>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Objection {
    pub(crate) kind: ObjectionKind,
    pub(crate) group: Option<GroupId>,
    pub(crate) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ObjectionKind {
    CannotStart,
    CannotStop,
    NoAnswer,
    /// Something would be stopped that the cluster has not started.
    RunsAlready,
    /// For a reason that no check on a node shows.
    WouldFail,
    /// The edit was made to an earlier configuration, and would undo what was applied since.
    OutdatedFile,
    /// A move would lose data, or change what clients see.
    WouldLose,
}

type Questions = SortedMap<NodeId, Precheck>;

impl Prechecks {
    /// Checks both nodes of each move in the preview.
    pub(crate) fn of_moves(place: &NodePaths, status: &Status, preview: &Preview) -> Prechecks {
        let checks = ask_all(place, status, &about_moves(preview));
        let mut objections = Vec::from_iter(checks.iter().filter_map(NodeCheck::objection));

        let moved = preview.groups.iter().filter(|it| it.effect == Impact::Moves);
        for group in moved
            .filter_map(|step| find_group(status, &step.group))
            .filter(|group| group.change_waits)
        {
            let text = format!(
                "the new definition of {} does not start, and a move would use it",
                group.id
            );
            objections.push(Objection {
                kind: ObjectionKind::CannotStart,
                group: Some(group.id.clone()),
                text,
            });
        }
        objections.extend(losses(status, preview));
        Prechecks { checks, objections }
    }

    /// Checks the changed groups and services on all nodes, and the moves that follow from the
    /// edit.
    pub(crate) fn of_edit(
        place: &NodePaths,
        status: &Status,
        preview: &Preview,
        (old, new): (&Cluster, &Cluster),
        text: &str,
    ) -> Prechecks {
        let mut questions = about_moves(preview);
        for group in new.all_groups().filter(|it| is_changed(old, new, it)) {
            let is_service = new.service_group(&group.id).is_some();
            for node in new.nodes.iter().filter(|it| !is_service || group.may_run_on(&it.id)) {
                questions.entry(node.id.clone()).or_default().starts.insert(group.id.clone());
            }
        }
        for change in
            preview.groups.iter().filter(|it| matches!(it.effect, Impact::Moves | Impact::Stops))
        {
            if let Some(question) = change.from.as_ref().and_then(|it| questions.get_mut(it)) {
                question.starts.remove(&change.group);
            }
        }
        for question in questions.values_mut() {
            (question.text, question.limit) = (Some(text.to_owned()), precheck_limit(new));
        }

        let mut checks = ask_all(place, status, &questions);
        let mut objections = Vec::from_iter(
            new.all_groups()
                .filter(|it| is_changed(old, new, it))
                .filter_map(|it| likely_slip(old, it)),
        );
        for of_group in checks.chunk_by_mut(|a, b| a.group == b.group) {
            objections.extend(judge_group(status, preview, new, of_group));
        }
        objections.extend(losses(status, preview));
        Prechecks { checks, objections }
    }

    pub(crate) fn first(&self, kind: ObjectionKind) -> Option<&Objection> {
        self.objections.iter().find(|it| it.kind == kind)
    }

    /// Ends a command that would lose something, unless the operator insists.
    pub(crate) fn refuse_losses(&self, force: bool) -> Result<(), Failure> {
        let hint = "nothing was changed; repair that, or pass `--force` to move it anyway";
        let loss = self.first(ObjectionKind::WouldLose).filter(|_| !force);
        loss.map_or(Ok(()), |loss| Err(Failure::refused(loss.text.clone(), hint)))
    }

    /// The answers, with one line for the nodes that say the same about a group.
    pub(crate) fn lines(&self) -> Vec<String> {
        let asked = Vec::from_iter(self.checks.iter().filter(|it| it.start));
        let alike = asked.chunk_by(|a, b| a.group == b.group && a.answer() == b.answer());
        let lines = alike.map(|all| {
            let nodes = formatting::names(&Vec::from_iter(all.iter().map(|it| &it.node)), 8);
            format!("{} on {nodes}: {}", all[0].group, all[0].answer())
        });
        lines.collect()
    }
}

fn losses(status: &Status, preview: &Preview) -> impl Iterator<Item = Objection> {
    preview.groups.iter().filter(|it| it.effect == Impact::Moves).filter_map(|change| {
        let (group, to) = (&change.group, change.to.as_ref()?);
        let present = find_group(status, change.former_name.as_ref().unwrap_or(group))?;
        let text = format!("{group} should not move to {to}: {}", present.move_losses.get(to)?);
        Some(Objection { kind: ObjectionKind::WouldLose, group: Some(group.clone()), text })
    })
}

fn about_moves(preview: &Preview) -> Questions {
    let mut questions = Questions::new();
    for change in preview.groups.iter().filter(|it| it.effect.interrupts()) {
        if let Some(from) = change.from.clone() {
            let name = change.former_name.as_ref().unwrap_or(&change.group);
            questions.entry(from).or_default().stops.insert(name.clone());
        }
        if let Some(to) = change.to.clone().filter(|_| change.effect == Impact::Moves) {
            questions.entry(to).or_default().starts.insert(change.group.clone());
        }
    }
    questions
}

/// The slips that pass every check: `1ms` in place of `1m`, and a server that has lost its own
/// file.
fn likely_slip(old: &Cluster, group: &Group) -> Option<Objection> {
    let why = group.resources.iter().find_map(|new| {
        let mut before =
            old.all_groups().filter(|it| it.id == group.id).flat_map(|it| &it.resources);
        let before = before.find(|it| it.id == new.id && it.agent == new.agent);
        if before.is_some_and(|it| it.params.contains_key("config"))
            && !new.params.contains_key("config")
        {
            return Some(format!(
                "{} would start without its `config`, which may shut its clients out",
                new.id
            ));
        }
        let shortest = new.timeouts.start.min(new.timeouts.stop).min(new.timeouts.status);
        (shortest.as_millis() < 100)
            .then(|| format!("{} has a timeout of {shortest}, which no agent can keep", new.id))
    })?;
    Some(Objection {
        kind: ObjectionKind::WouldFail,
        group: Some(group.id.clone()),
        text: format!("{}: {why}", group.id),
    })
}

fn is_changed(old: &Cluster, new: &Cluster, group: &Group) -> bool {
    let mut checks = new.checks.iter().filter(|it| !old.checks.contains(it));
    checks.any(|it| group.needs.iter().any(|need| need == it.id.as_str()))
        || !old.all_groups().any(|it| it.id == group.id && it.resources == group.resources)
}

/// A running group must be able to start where it is to run, and a service on all its nodes. For
/// any other group, one node is enough.
fn judge_group(
    status: &Status,
    preview: &Preview,
    new: &Cluster,
    checks: &mut [NodeCheck],
) -> Vec<Objection> {
    let id = checks[0].group.clone();
    let Some(group) = new.all_groups().find(|it| it.id == id) else {
        return checks.iter().filter_map(NodeCheck::objection).collect();
    };
    let is_service = new.service_group(&id).is_some();
    let owner = find_group(status, &id).and_then(|it| it.owner.as_ref());
    let change = preview.groups.iter().find(|it| it.group == id);
    let (from, to) = change.map_or((owner, owner), |it| (it.from.as_ref(), it.to.as_ref()));

    checks.iter_mut().for_each(|it| it.start &= group.may_run_on(&it.node));
    let can_start =
        checks.iter().any(|it| it.start && it.unchecked.is_none() && it.objection().is_none());
    let counts = |it: &&NodeCheck| match from {
        _ if is_service => true,
        Some(from) => it.node == *from || Some(&it.node) == to,
        None => !can_start,
    };
    let mut objections =
        Vec::from_iter(checks.iter().filter(counts).filter_map(NodeCheck::objection));

    // In a maintenance, the group goes to the node on which it is found.
    let copies = checks.iter().filter(|it| !it.findings.running.is_empty());
    let is_adopted =
        is_service || (status.in_maintenance(&id) && from.is_none() && copies.clone().count() == 1);
    for NodeCheck { node, findings, .. } in copies.filter(|_| !is_adopted) {
        for resource in group.resources.iter().filter(|it| findings.running.contains(&it.id)) {
            let text = match resource.claimed(ClaimKind::Address).next() {
                Some(address) => format!(
                    "{node} already has the address {address}, which crm has not added; it would \
                     be removed there whenever {id} does not run there"
                ),
                None if Some(node) == to => continue,
                None => format!(
                    "{} already runs on {node}, where crm has not started it; it would be stopped",
                    resource.id
                ),
            };
            objections.push(Objection {
                kind: ObjectionKind::RunsAlready,
                group: Some(id.clone()),
                text,
            });
        }
    }
    objections
}

impl NodeCheck {
    fn objection(&self) -> Option<Objection> {
        let NodeCheck { group, node, findings, .. } = self;
        let (kind, text) = match (findings.faults.first(), &findings.in_use, self.unchecked) {
            (Some(fault), ..) => {
                (ObjectionKind::CannotStart, format!("{group} cannot start on {node}: {fault}"))
            }
            (_, Some(users), _) => (
                ObjectionKind::CannotStop,
                format!("a stop of {group} on {node} would fail now: {users}"),
            ),
            (.., Some(Unchecked::NoAnswer)) => (
                ObjectionKind::NoAnswer,
                format!("the checks of {group} on {node} did not end in time"),
            ),
            _ => return None,
        };
        Some(Objection { kind, group: Some(group.clone()), text })
    }

    fn answer(&self) -> String {
        if let Some(why) = self.unchecked {
            return format!("not checked: {why}");
        }
        if let Some(fault) = self.findings.faults.first() {
            return format!("CANNOT START: {fault}");
        }
        let mut text = "passes its checks".to_owned();
        for (resource, why) in &self.findings.unverified {
            text += &format!("; {resource} cannot be checked there ({why})");
        }
        for resource in &self.findings.running {
            text += &format!(
                "; {resource} runs there already, and crm would stop and start it from now on"
            );
        }
        text
    }
}
