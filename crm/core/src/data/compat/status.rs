//! The text fields of a [`Status`], which are all that earlier releases send and read.
//!
//! The `*_text` functions fill those fields. Earlier releases search them for the phrases written
//! here, so these phrases must not change; the `Display` of the typed values may.
//! [`upgrade`] does the reverse for a status from an earlier release.

use crate::data::record::Failures;
use crate::data::status::{
    Decision, Exclusion, FencingResult, GroupStatus, Obstacle, Protection, Reason, Reasons, Status,
    Verdict, Warning,
};
use crate::types::id::{Epoch, GroupId, NodeId, Stamp};

pub(crate) fn warning_text(warning: &Warning) -> String {
    match warning {
        Warning::StopFailed { group, reason } => {
            format!("group {group} is blocked: a stop failed ({reason})")
        }
        Warning::NodeLost { node } => format!("node {node} is lost, which does not prove it dead"),
        Warning::FencingFailed { node, reason } => {
            format!("fencing of node {node} failed: {reason}")
        }
        Warning::RoleDisputed { service, role, nodes } => format!(
            "{} all claim to be {role} of service {service}: groups that follow that role stay \
             where they are; stop the one whose data are stale",
            nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(" and ")
        ),
        Warning::NoFencing => "fencing: none; nothing proves a silent node dead".to_owned(),
        other => other.to_string(),
    }
}

pub(crate) fn verdict_text(exclusion: &Exclusion) -> String {
    let text = match &exclusion.obstacle {
        Obstacle::NotPreferred { group } => {
            format!("is not in `prefer` of {group}, which runs nowhere else")
        }
        Obstacle::OtherRole { service, wanted, held } => {
            format!("has role {held} of {service}, not {wanted}")
        }
        other => other.to_string(),
    };
    match &exclusion.colocated {
        Some(group) => format!("group {group}: it {text}"),
        None => format!("it {text}"),
    }
}

const PROTECTIONS: [(&str, Protection); 4] = [
    ("fencing device", Protection::FencingDevice),
    ("armed watchdogs and a quorum", Protection::Watchdogs),
    ("none yet", Protection::WatchdogsNotArmed),
    ("none", Protection::None),
];

pub(crate) fn protection_text(protection: Protection) -> String {
    let label = PROTECTIONS.iter().find(|(_, kind)| *kind == protection).map_or("", |row| row.0);
    format!("{label}: {protection}")
}

pub(crate) fn fencing_text(result: &FencingResult) -> String {
    match result {
        FencingResult::ProvedDead => "proved dead".to_owned(),
        FencingResult::Failed { reason } => format!("failed: {reason}"),
    }
}

pub(crate) fn failures_text(group: &GroupId, failures: &Failures) -> String {
    let Failures { count, reason, .. } = failures;
    match count {
        _ if failures.is_blocked() => format!("{reason}; left as it is until `crm clear {group}`"),
        1 => format!("1 time, last: {reason}"),
        _ => format!("{count} times, last: {reason}"),
    }
}

pub(crate) fn decision_text(Decision { stamp, change, reasons, evidence }: &Decision) -> String {
    format!("record {stamp}: {change}: {reasons} [{}]", evidence.join("; "))
}

/// Every release stores a stale mark as `REASON (record STAMP)`, so that two marks never compare equal.
pub(crate) fn mark_text(reason: &str, stamp: Stamp) -> String {
    format!("{reason} (record {stamp})")
}

/// Begins the text of a mark that only a full resync removes. This is a stored format.
pub(crate) const FULL_RESYNC_CODE: &str = "[full-resync] ";
/// The same for a mark that does not say which copy is the newer one.
pub(crate) const DOUBT_CODE: &str = "[in-doubt] ";

/// The reason of a stored stale mark.
#[must_use]
pub fn mark_reason(mark: &str) -> &str {
    let mark = mark.trim_start_matches(FULL_RESYNC_CODE).trim_start_matches(DOUBT_CODE);
    mark.rsplit_once(" (record ").map_or(mark, |(reason, _)| reason)
}

/// The resource that failed last, and why. Every release stores both as `RESOURCE: REASON`.
#[must_use]
pub fn last_failure(failures: &Failures) -> (&str, &str) {
    failures.reason.split_once(": ").unwrap_or(("its resources", &failures.reason))
}

/// Fills the typed fields that are missing from the text fields. It changes no current status.
pub fn upgrade(status: &mut Status) {
    if status.warning_details.is_empty() {
        status.warning_details = status.warnings.iter().flat_map(|text| warnings(text)).collect();
    }
    let label = status.protection.split(':').next();
    let protection = PROTECTIONS.iter().find(|row| Some(row.0) == label).map(|row| row.1);
    status.protection_kind = status.protection_kind.or(protection);
    for node in status.nodes.iter_mut().filter(|node| node.fencing_result.is_none()) {
        node.fencing_result =
            node.fencing.as_ref().map(|text| match text.strip_prefix("failed: ") {
                Some(reason) => FencingResult::Failed { reason: reason.to_owned() },
                None => FencingResult::ProvedDead,
            });
    }
    status.groups.iter_mut().for_each(upgrade_group);
}

fn upgrade_group(group: &mut GroupStatus) {
    if group.reasons.0.is_empty() && !group.reason.is_empty() {
        group.reasons = reasons(&group.reason);
    }
    if group.decision_details.is_empty() {
        group.decision_details = group.decisions.iter().filter_map(|it| decision(it)).collect();
    }
    for verdict in group.verdicts.iter_mut().filter(|it| !it.possible && it.exclusion.is_none()) {
        verdict.exclusion = Some(exclusion(verdict, &group.id));
    }
    for (node, text) in &group.failures {
        group.failure_details.entry(node.clone()).or_insert_with(|| failures(text));
    }
}

/// The parts of `text` at each `{}` of `pattern`, which must match the whole text.
fn parts<'a, const N: usize>(text: &'a str, pattern: &str) -> Option<[&'a str; N]> {
    let mut literals = pattern.split("{}");
    let mut rest = text.strip_prefix(literals.next()?)?;
    let mut found = Vec::new();
    for literal in literals {
        let (part, after) = if literal.is_empty() { (rest, "") } else { rest.split_once(literal)? };
        found.push(part);
        rest = after;
    }
    found.try_into().ok().filter(|_| rest.is_empty())
}

/// The nodes in `if that machine is certainly off: ...`.
fn to_confirm(text: &str) -> Option<Vec<NodeId>> {
    let (_, commands) = text.split_once(" certainly off: ")?;
    let nodes = commands.split('`').filter_map(|text| text.strip_prefix("crm confirm-dead "));
    Some(nodes.map(NodeId::new).collect())
}

fn warnings(text: &str) -> Vec<Warning> {
    let nodes = |list: &str, separator| list.split(separator).map(NodeId::new).collect();
    let confirmation = to_confirm(text).map(|nodes| Warning::NeedsConfirmation { nodes });
    let warning = if let Some([group, reason]) = parts(text, "group {} is blocked: {}") {
        Warning::StopFailed { group: group.into(), reason: reason.to_owned() }
    } else if let Some([node]) = parts(text, "node {} is lost, which does not prove it dead") {
        Warning::NodeLost { node: node.into() }
    } else if let Some([node, reason]) = parts(text, "fencing of node {} failed: {}") {
        Warning::FencingFailed { node: node.into(), reason: reason.to_owned() }
    } else if let Some([all, role, service, _]) =
        parts(text, "{} all claim to be {} of service {}: {}")
    {
        let (service, role) = (service.into(), role.to_owned());
        Warning::RoleDisputed { service, role, nodes: nodes(all, " and ") }
    } else if let Some([silent]) = parts(text, "no quorum: not heard: {}") {
        Warning::NodesUnreachable {
            nodes: nodes(silent.split(" (").next().unwrap_or(silent), ", "),
        }
    } else if let Some([silent, _]) = parts(text, "this node started without hearing {}, which{}") {
        let waits = Warning::AwaitsNewerState { nodes: nodes(silent, ", ") };
        return [waits].into_iter().chain(confirmation).collect();
    } else if text.starts_with("fencing: none") {
        Warning::NoFencing
    } else {
        confirmation.unwrap_or_else(|| Warning::Other { text: text.to_owned() })
    };
    vec![warning]
}

fn decision(text: &str) -> Option<Decision> {
    let (text, evidence) = text.strip_suffix(']')?.rsplit_once(" [")?;
    let [epoch, version, change, why] = parts(text, "record {}.{}: {}: {}")?;
    Some(Decision {
        stamp: Stamp { epoch: Epoch(epoch.parse().ok()?), version: version.parse().ok()? },
        change: change.to_owned(),
        reasons: reasons(why),
        evidence: evidence.split("; ").map(str::to_owned).collect(),
    })
}

fn reasons(text: &str) -> Reasons {
    Reasons(text.split("; ").enumerate().map(reason).collect())
}

fn reason((position, clause): (usize, &str)) -> Reason {
    if clause == "it stays where it is" {
        Reason::Stays
    } else if let Some([node]) = parts(clause, "it stays where it is, though it prefers node {}") {
        Reason::StaysAway { preferred: node.into() }
    } else if let Some([node, text]) = parts(clause, "no node can run it: {} {}") {
        let obstacle = Obstacle::Other { text: text.to_owned() };
        Reason::NoNode {
            excluded: vec![Exclusion { node: node.into(), obstacle, colocated: None }],
        }
    } else if let Some(nodes) = to_confirm(clause) {
        Reason::ConfirmDead { nodes }
    } else if position == 0 {
        Reason::Other { text: clause.to_owned() }
    } else {
        Reason::Reported { text: clause.to_owned() }
    }
}

fn exclusion(verdict: &Verdict, group: &GroupId) -> Exclusion {
    let (colocated, text) = match parts(&verdict.reason, "group {}: it {}") {
        Some([other, text]) => (Some(GroupId::new(other)), text),
        None => (None, verdict.reason.strip_prefix("it ").unwrap_or(&verdict.reason)),
    };
    let obstacle = if text.ends_with("which runs nowhere else") {
        Obstacle::NotPreferred { group: colocated.as_ref().unwrap_or(group).clone() }
    } else if let Some([held, service, wanted]) = parts(text, "has role {} of {}, not {}") {
        Obstacle::OtherRole { service: service.into(), wanted: wanted.into(), held: held.into() }
    } else {
        Obstacle::Other { text: text.to_owned() }
    };
    Exclusion { node: verdict.node.clone(), obstacle, colocated }
}

/// The text does not tell whether a stop failed; the group's phase does.
fn failures(text: &str) -> Failures {
    let counted = parts(text, "{} {}, last: {}");
    let counted = counted.and_then(|[count, _, reason]| Some((count.parse().ok()?, reason)));
    let blocked = text.split("; left as it is").next().unwrap_or(text);
    let (count, reason) = counted.unwrap_or((0, blocked));
    Failures { count, reason: reason.to_owned(), stop_failed: false }
}
