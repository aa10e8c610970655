//! Derives from the status the problems that need an operator: worst first, one line each, with the
//! next command to type.
//!
//! Outdated facts are not problems. A device's old failure or "off" says nothing about a node that
//! is online again.

mod advice;
mod alert_service;
mod certificates;
mod changes;
mod checks;
mod config;
mod consequences;
mod degraded;
mod devices;
mod groups;
mod kind;
mod links;
mod membership;
mod needs;
mod nodes;
mod quorum;
mod readiness;
mod recovered;
mod repairs;
mod replicated_data;
mod second_copies;
mod server_settings;
mod services;
mod starvation;
mod too_old;
mod witness_store;

pub use advice::steps_to_allow;
pub use consequences::by_cause;
pub use degraded::degradations;
pub use groups::progress;
pub use kind::ProblemKind;
pub use needs::is_wanted_on;
pub use quorum::lost_quorum;
pub use readiness::is_successor;
pub use replicated_data::{is_copy_cut_off, is_safe_target, resync_text, resyncs};

use crate::{Annotations, DeviceCheck, formatting};
use crm_collections::SortedMap;
use crm_core::data::status::{Status, Warning};
use crm_core::types::id::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Longest clause that says why.
pub(crate) const WHY_CHARS: usize = 300;
/// Names in one line.
const NAMED: usize = 3;

/// How bad it is. In order, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Gravity {
    /// Something is not served.
    Down,
    /// All is served, and the next fault would be felt.
    Risk,
    /// Worth knowing.
    Note,
}

/// One problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClusterProblem {
    #[serde(flatten, serialize_with = "ProblemKind::code_and_details")]
    pub kind: ProblemKind,
    pub gravity: Gravity,
    /// The problem only concerns something in maintenance, or follows from `crm reboot`, so no
    /// operator is paged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_maintenance: bool,
    /// `kind` as text: `db is down`.
    pub what: String,
    /// Groups that it is about.
    pub groups: Vec<GroupId>,
    /// The node that it is about.
    pub node: Option<NodeId>,
    /// The lost node from which it follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follows_from: Option<NodeId>,
    /// Since when, RFC 3339, where that is known.
    pub since: Option<String>,
    /// The same in seconds before now.
    pub lasts_secs: Option<u64>,
    /// The cause in one short clause; may be empty. `crm why GROUP` prints the full explanation.
    pub why: String,
    /// The cluster's next automatic step and its time, such as `tries again in 20 s`.
    pub awaits: Option<String>,
    /// What to do now, with the command between backticks; empty if nothing is to be done.
    pub next: String,
    /// What remains of `next` for a reader of `crm why`, if `next` begins with that command.
    #[serde(skip)]
    pub next_after_why: Option<String>,
    /// `next` for each group, if several share the line. `next` names only the first.
    #[serde(skip)]
    pub next_by_group: SortedMap<GroupId, String>,
}

/// Since when each group has been down, as time since the Unix epoch. It comes from the history.
pub type DownSince = SortedMap<GroupId, Duration>;

/// The data from which the problems are derived.
#[derive(Clone, Copy, Debug)]
pub struct ProblemInput<'a> {
    pub status: &'a Status,
    pub devices: &'a [DeviceCheck],
    pub down_since: &'a DownSince,
    pub background: &'a Annotations,
    /// The wall clock.
    pub now: Duration,
}

/// Worst first; in each gravity the cluster, its groups, its nodes, the rest.
#[must_use]
pub fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    if membership::is_a_duplicate(seen.status) {
        // This node's view differs from the cluster's, so advice such as `crm confirm-dead` would
        // do harm.
        return membership::problems(seen.status);
    }
    let mut all = Vec::new();
    all.extend(links::isolation(seen));
    all.extend(links::firewall(seen));
    let (is_rejecting, warnings) = (quorum::is_rejecting(seen), &seen.status.warning_details);
    let is_cause = |it: &&Warning| is_rejecting && matches!(it, Warning::ConnectionFault { .. });
    all.extend(warnings.iter().filter(is_cause).filter_map(|it| warning(it, seen)).map(|it| {
        links::as_grave_as_the_quorum(it, seen)
            .next("correct that; `crmd` reads a changed key file by itself")
    }));
    all.extend(cluster(seen));
    all.extend(links::problems(seen));
    all.extend(groups::problems(seen));
    all.extend(second_copies::problems(seen.status));
    all.extend(replicated_data::problems(seen.status));
    services::add(seen.status, &mut all);
    all.extend(server_settings::problems(seen.status));
    all.extend(needs::problems(seen.status));
    all.extend(changes::problems(seen.status));
    all.extend(checks::problems(seen.status));
    all.extend(certificates::problems(seen));
    all.extend(membership::problems(seen.status));
    all.extend(nodes::problems(seen));
    all.extend(readiness::problems(seen.status).into_iter().filter(|it| !links::repeats(it, seen)));
    all.iter_mut().for_each(|problem| starvation::correct_advice(problem, seen));
    all.extend(devices::problems(seen));
    all.extend(config::problems(seen.status));
    all.extend(warnings.iter().filter(|it| !is_cause(it)).filter_map(|it| warning(it, seen)));
    all.extend(alert_service::problems(seen));
    all.extend(repairs::problems(seen));
    all.extend(recovered::problems(seen));

    for problem in &mut all {
        if problem.gravity == Gravity::Down && problem.since.is_none() {
            let since = problem.groups.iter().filter_map(|id| seen.down_since.get(id)).min();
            *problem = problem.clone().since(since.copied(), seen.now);
        }
        problem.in_maintenance = changes::is_in_maintenance(problem, seen.status)
            || changes::is_caused_by_reboot(problem, seen.status);
    }
    consequences::mark(&mut all, seen);
    // Sort "no other node" last: that problem follows from the problems of those nodes.
    all.sort_by_key(|it| (it.gravity, matches!(it.kind, ProblemKind::NoOtherNode(_))));
    all
}

impl ClusterProblem {
    fn new(kind: ProblemKind) -> ClusterProblem {
        ClusterProblem {
            gravity: kind.gravity(),
            in_maintenance: false,
            what: kind.to_string(),
            kind,
            groups: Vec::new(),
            node: None,
            follows_from: None,
            since: None,
            lasts_secs: None,
            why: String::new(),
            awaits: None,
            next: String::new(),
            next_after_why: None,
            next_by_group: SortedMap::new(),
        }
    }

    fn node(self, node: &NodeId) -> ClusterProblem {
        ClusterProblem { node: Some(node.clone()), ..self }
    }

    fn why(self, why: impl Into<String>) -> ClusterProblem {
        ClusterProblem { why: why.into(), ..self }
    }

    fn next(self, next: impl Into<String>) -> ClusterProblem {
        ClusterProblem { next: next.into(), ..self }
    }

    fn since(mut self, since: Option<Duration>, now: Duration) -> ClusterProblem {
        self.since = since.map(crate::rfc3339);
        self.lasts_secs = since.map(|since| now.saturating_sub(since).as_secs());
        self
    }

    /// The gravity for monitoring systems.
    #[must_use]
    pub fn urgency(&self) -> Gravity {
        if self.in_maintenance { Gravity::Note } else { self.gravity }
    }

    /// Everything after the subject, in one line; the caller writes the clock time as its reader wants it.
    #[must_use]
    pub fn line(&self, since: Option<&str>) -> String {
        let mut line = self.what.clone();
        let lasts = self.lasts_secs.filter(|secs| *secs > 0);
        let lasts = lasts.map(|secs| formatting::lasting(Duration::from_secs(secs)));
        match (since, lasts) {
            (Some(since), Some(lasts)) => line.push_str(&format!(" since {since} ({lasts})")),
            (Some(since), None) => line.push_str(&format!(" since {since}")),
            (None, Some(lasts)) => line.push_str(&format!(" for {lasts}")),
            (None, None) => {}
        }
        if !self.why.is_empty() {
            line.push_str(&format!(": {}", self.why));
        }
        if let Some(awaits) = &self.awaits {
            line.push_str(&format!("; {awaits}"));
        }
        if !self.next.is_empty() {
            line.push_str(&format!(". Next: {}", self.next));
        }
        line
    }
}

/// What concerns all.
fn cluster(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let status = seen.status;
    let mut all = Vec::from_iter(quorum::problem(seen));
    if status.cluster_stopped {
        let order = seen.background.order("stop", "--all");
        let problem = ClusterProblem::new(ProblemKind::ClusterStopped)
            .since(order.map(|order| order.at), seen.now)
            .why(order.map(|it| format!("{} ran `crm stop --all`", it.by)).unwrap_or_default());
        all.push(problem.next("`crm start --all`"));
    }
    if status.maintenance.is_some() {
        let order = seen.background.order("maintenance", "on");
        let by = order.map(|order| order.by.clone());
        let mut problem = ClusterProblem::new(ProblemKind::Maintenance { by })
            .since(order.map(|order| order.at), seen.now);
        let left = status.maintenance_left.map(|left| formatting::left(left.as_micros()));
        problem.awaits = left.map(|left| format!("it ends in {left}"));
        all.push(problem.next("`crm maintenance off` ends it now"));
    }
    all
}

/// A node's warning, unless another line of the status reports the same.
fn warning(warning: &Warning, seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let problem = ClusterProblem::new(ProblemKind::Warning(warning.clone()));
    match warning {
        Warning::StopFailed { .. }
        | Warning::NodeLost { .. }
        | Warning::NoCoordinator
        | Warning::NodesUnreachable { .. }
        | Warning::NeedsConfirmation { .. }
        | Warning::PacketsRejected { .. }
        | Warning::NoFencing => None,
        Warning::NotJoined { .. } if !seen.status.quorum => None,
        // This would blame the other nodes.
        Warning::AwaitsNewerState { .. } if quorum::is_own_fault(seen) => None,
        Warning::LinkDown { node, link, .. } => links::silent_link(problem, node, *link, seen),
        Warning::ConfigNotApplied { node } => {
            let what =
                format!("cluster.yaml on node {node} differs from the configuration in force");
            Some(ClusterProblem { what, ..problem }.node(node).why("the edit has no effect").next(
                format!(
                    "on {node}, either `crm apply` shows the changes and puts them in force, \
                     or `crm config > /etc/crm/cluster.yaml` discards them"
                ),
            ))
        }
        Warning::ConfigNotWritten { node } => {
            Some(problem.node(node).why("an edit of it would undo newer changes").next(format!(
                "on {node}, make sure that /etc/crm and /var/lib/crm are writable and not full; \
                 `journalctl -u crmd` there has the error, and crmd keeps trying"
            )))
        }
        Warning::RoleDisputed { role, .. } => {
            Some(problem.why("their data may diverge").next(format!(
                "stop the stale server with its own tools. That is usually the former {role}; \
                 `crm events` shows the changes of role"
            )))
        }
        Warning::StalePrimary { node, promoted, group, is_serving, .. } => {
            let why = match is_serving {
                true => "it keeps its clients until it stops, and never gets them back",
                false => "its data may be old, so it gets no group until it has been a standby",
            };
            let mut next = format!("make {node} a standby with the server's own tools");
            if let Some(group) = group {
                if let Some(promoted) = promoted.as_ref().filter(|_| *is_serving) {
                    next += &format!(", or `crm migrate {group} {promoted}` moves the clients now");
                }
                next += &format!("; {}", advice::choose_primary(group, node));
            }
            Some(problem.node(node).why(why).next(next))
        }
        Warning::FencingFailed { node, .. } => Some(problem.node(node).next(format!(
            "check {node}, then repair the device or the network to it; if {node} is still \
             silent then, the cluster switches it off and takes over by itself. \
             Only if it is certainly off: `crm confirm-dead {node}`"
        ))),
        Warning::AwaitsNewerState { nodes } => Some(
            problem.next(format!("start {}, or repair the links", formatting::names(nodes, NAMED))),
        ),
        Warning::WitnessOneWay { .. } => {
            Some(problem.next("open the witness's UDP port in the firewall of its machine"))
        }
        Warning::WitnessNotVoting { .. } => Some(
            problem.next("if this lasts, `crm witness status` on the witness's machine shows why"),
        ),
        Warning::WitnessStoreAwaited { .. } => Some(problem.next(
            "wait a minute; if this lasts, the other node is running, so repair the links to it",
        )),
        Warning::WitnessStoreLost { .. }
        | Warning::WitnessStoreRefused { .. }
        | Warning::WitnessStoreReset { .. }
        | Warning::WitnessStoreNotReached { .. } => {
            witness_store::advise(problem, warning, seen.status)
        }
        _ => Some(problem),
    }
}

#[cfg(test)]
mod tests;
