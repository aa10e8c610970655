//! Gives each problem an identity that lasts while its code and wording change.
//!
//! A group that is starting, then down, then starting again is one condition, `down/GROUP`. A node
//! that is silent, then off, then joining is one too. Any other problem is identified by its code
//! and by the names in it, so a new kind of problem needs no line here.

use crate::alert::{Alert, State, kind_of};
use crm_api::{ClusterProblem, Gravity, ProblemKind, Snapshot};
use crm_collections::SortedMap;
use crm_config::AlertKind;
use crm_core::data::status::{Status, Warning};
use crm_core::types::digest::digest;
use crm_core::types::id::{GroupId, NodeId};
use serde_json::Value;

pub(crate) const QUORUM: &str = "quorum";
pub(crate) const ALONE: &str = "alone";
const DOWN: &str = "down/";
const NODE: &str = "node/";
const NOT_READY: &str = "not-ready/";

/// The `details` that identify a problem. The other details only describe the problem, and may
/// change.
const NAMES: [&str; 11] = [
    "recipient",
    "node",
    "service",
    "resource",
    "check",
    "from",
    "to",
    "link",
    "number",
    "role",
    "finding",
];
/// A longer name is replaced by its digest.
const NAME_BYTES_MAX: usize = 64;

pub(crate) fn down(group: &GroupId) -> String {
    format!("{DOWN}{group}")
}

/// The reverse of [`down`].
pub(crate) fn group_of(condition: &str) -> Option<GroupId> {
    condition.strip_prefix(DOWN).map(GroupId::new)
}

pub(crate) fn absent(node: &NodeId) -> String {
    format!("{NODE}{node}")
}

/// The reverse of [`absent`].
pub(crate) fn node_of(condition: &str) -> Option<NodeId> {
    condition.strip_prefix(NODE).map(NodeId::new)
}

/// A group that has moved is not checked for readiness on its new node, although nothing was
/// repaired there.
pub(crate) fn moved_to_unready_node(name: &str, alert: &Alert, status: &Status) -> Option<String> {
    let group = status.groups.iter().find(|group| Some(&group.id) == alert.group.as_ref())?;
    let node = group.owner.as_ref().filter(|owner| Some(*owner) == alert.node.as_ref())?;
    name.starts_with(NOT_READY).then(|| format!("{} has moved to {node}", group.id))
}

/// The alert for each present condition. Of several problems with one condition, the first counts,
/// unless a lost node explains it and not the other. The caller completes each text, and appends the next step.
pub(crate) fn present(
    snapshot: &Snapshot,
    problems: &[ClusterProblem],
) -> SortedMap<String, Alert> {
    let mut all = SortedMap::new();
    let mut problems = Vec::from_iter(problems.iter().filter(|it| it.gravity != Gravity::Note));
    problems.sort_by_key(|problem| problem.follows_from.is_some());
    for problem in problems {
        let json = serde_json::json!(problem);
        let code = json["code"].as_str().unwrap_or_default();
        let mut add = |kind, key: String, group: Option<&GroupId>| {
            let of_group = snapshot.status.groups.iter().find(|it| Some(&it.id) == group);
            let about =
                group.filter(|_| problem.groups.len() > 1).map(|group| format!("{group}: "));
            let text = about.unwrap_or_default() + &line(problem);
            let own_next = group.and_then(|group| problem.next_by_group.get(group));
            all.entry(key.clone()).or_insert_with(|| Alert {
                state: State::Firing(problem.gravity),
                group: group.cloned(),
                groups: group.map_or_else(|| problem.groups.clone(), |group| vec![group.clone()]),
                node: problem.node.clone().or_else(|| of_group?.owner.clone()),
                code: Some(code.to_owned()),
                cause: if problem.why.is_empty() { &problem.what } else { &problem.why }.clone(),
                next: own_next.unwrap_or(&problem.next).clone(),
                is_certain: snapshot.status.quorum,
                lost_node: problem.follows_from.clone(),
                ..Alert::notice(kind, key, text, snapshot.now)
            });
        };
        let kind = kind_of(problem.gravity);
        match (&problem.kind, problem.kind.absent_node()) {
            (ProblemKind::NoQuorum { .. }, _) => add(AlertKind::QuorumLost, QUORUM.into(), None),
            (ProblemKind::NoOtherNode(_), _) => add(AlertKind::NoOtherNode, ALONE.into(), None),
            // Without a coordinator, nothing is known of the groups of any other node.
            (ProblemKind::GroupUnknown(_), _) if !snapshot.status.complete => {}
            // This node's own fault has an alert, and the group's node reports an outage.
            (ProblemKind::GroupOutOfSight(_), _) => {}
            // Each end of a link names the other one.
            (ProblemKind::Warning(Warning::LinkDown { link, .. }), _) => {
                add(kind, format!("{code}/{link}"), None);
            }
            _ if kind == AlertKind::Down && !problem.groups.is_empty() => {
                problem.groups.iter().for_each(|group| add(kind, down(group), Some(group)));
            }
            (_, Some(node)) => add(kind, absent(node), None),
            _ if problem.groups.is_empty() => add(kind, identity(code, None, &json), None),
            _ => {
                for group in &problem.groups {
                    add(kind, identity(code, Some(group), &json), Some(group));
                }
            }
        }
    }
    all
}

/// The first seconds of a problem say nothing, and would be repeated in its resolution.
fn line(problem: &ClusterProblem) -> String {
    let needs_age = matches!(problem.kind, ProblemKind::GroupDegraded { .. });
    let lasts_secs = problem.lasts_secs.filter(|secs| *secs >= 60 || needs_age);
    ClusterProblem { lasts_secs, next: String::new(), ..problem.clone() }.line(None)
}

fn identity(code: &str, group: Option<&GroupId>, problem: &Value) -> String {
    let mut parts = vec![code.to_owned()];
    parts.extend(group.map(GroupId::to_string));
    for value in std::iter::once(&problem["node"]).chain(NAMES.map(|it| &problem["details"][it])) {
        let name = match value {
            Value::String(name) => name.clone(),
            Value::Number(number) => number.to_string(),
            _ => continue,
        };
        let is_plain = name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
        parts.push(match is_plain && name.len() <= NAME_BYTES_MAX {
            true => name,
            false => format!("{:08x}", digest(name.as_bytes()).0 as u32),
        });
    }
    parts.dedup();
    parts.join("/")
}
