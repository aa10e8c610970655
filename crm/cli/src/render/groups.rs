//! The table of groups. Of many only those stand there that do not simply run, below a count of all.

use super::table::table;
use crate::addresses::Addresses;
use crate::group_state::{GroupState, is_running, other_copies};
use crate::output::{Output, Tone};
use crm_api::formatting::{clause, names};
use crm_api::{Annotations, degradations, impairment, is_left_broken, is_served, progress, runs};
use crm_collections::SortedMap;
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{Exclusion, GroupStatus, Obstacle, Reason, Reasons, Status};

/// So many are all shown.
const ALL_SHOWN: usize = 20;
/// Of more than that, so many of those that do not run.
const ODD_SHOWN: usize = 10;
/// The whole reason stands in `crm why`.
const REASON_CHARS: usize = 100;
/// Enough for one address of each family. `crm why` has all of them.
const ADDRESS_CHARS: usize = 58;

pub(super) fn draw(
    status: &Status,
    background: &Annotations,
    addresses: &Addresses,
    all: bool,
    output: &Output,
) -> String {
    if status.groups.is_empty() {
        return "  no groups are configured\n".to_owned();
    }
    if all || status.groups.len() <= ALL_SHOWN {
        return rows(
            &status.groups.iter().collect::<Vec<_>>(),
            status,
            background,
            addresses,
            output,
        );
    }
    let odd: Vec<&GroupStatus> =
        status.groups.iter().filter(|group| !is_running(group, status)).collect();
    let mut counts: SortedMap<&str, usize> = SortedMap::new();
    for group in &status.groups {
        *counts.entry(GroupState::of(group, status).word()).or_default() += 1;
    }
    let counts: Vec<String> =
        counts.iter().map(|(word, count)| format!("{count} {word}")).collect();
    let mut text = format!(
        "{} groups: {}; `crm status --all` lists them\n",
        status.groups.len(),
        counts.join(", ")
    );
    if !odd.is_empty() {
        let shown: Vec<&GroupStatus> = odd.iter().copied().take(ODD_SHOWN).collect();
        text.push_str(&rows(&shown, status, background, addresses, output));
    }
    text
}

fn rows(
    groups: &[&GroupStatus],
    status: &Status,
    background: &Annotations,
    addresses: &Addresses,
    output: &Output,
) -> String {
    let has_address = groups.iter().any(|group| addresses.contains_key(&group.id));
    let rows: Vec<Vec<String>> = groups
        .iter()
        .map(|group| {
            let owner = group.owner.as_ref().map_or("-".to_owned(), ToString::to_string);
            let reason = clause(&in_short(group, status, background), REASON_CHARS);
            let state = match is_impaired(group, status) {
                true => "not served".to_owned(),
                false => GroupState::of(group, status).word().to_owned(),
            };
            let address = addresses.get(&group.id).map_or("-", String::as_str);
            let address = has_address.then(|| clause(address, ADDRESS_CHARS));
            [group.id.to_string(), state, owner]
                .into_iter()
                .chain(address)
                .chain([reason])
                .collect()
        })
        .collect();
    let heading: &[&str] = match has_address {
        true => &["GROUP", "STATE", "NODE", "ADDRESS", "WHY"],
        false => &["GROUP", "STATE", "NODE", "WHY"],
    };
    table(heading, &rows, |row, column, cell| {
        let tone = groups.get(row).map_or(Tone::Faint, |group| match group.phase {
            _ if is_impaired(group, status) => Tone::Bad,
            _ if is_running(group, status) => Tone::Good,
            GroupPhase::StopFailed | GroupPhase::Failed => Tone::Bad,
            GroupPhase::Stopped if group.stopped_by_operator => Tone::Faint,
            _ => Tone::Warn,
        });
        if column == 1 { output.tone(tone, cell) } else { cell.to_owned() }
    })
}

fn is_impaired(group: &GroupStatus, status: &Status) -> bool {
    runs(group, status) && !is_served(group, status)
}

/// A short text for the table. The problems above the table have the details.
fn in_short(group: &GroupStatus, status: &Status, background: &Annotations) -> String {
    if let Some(copies) = other_copies(group, status) {
        return format!("another copy: {copies}");
    }
    if let Some(cause) = impairment(group, status).filter(|_| runs(group, status)) {
        return cause;
    }
    match &group.owner {
        Some(owner) if GroupState::of(group, status) == GroupState::Unknown => {
            format!("no report from {owner}")
        }
        Some(_) if group.frozen.is_some() => "it runs, but its clients wait".to_owned(),
        Some(_) if is_left_broken(group) => "left as it is: `on_fail` is `block`".to_owned(),
        None if !group.failures.is_empty()
            && matches!(group.reasons.0[..], [Reason::NoNode { .. }, ..]) =>
        {
            let nodes: Vec<_> = group.failures.keys().collect();
            format!("no node can run it: it failed on {}", names(&nodes, 3))
        }
        None => obstacles(group).unwrap_or_else(|| reason(group, status, background)),
        Some(_) => reason(group, status, background),
    }
}

/// Why no node can run the group. The causes come first, because the table cuts a long text.
fn obstacles(group: &GroupStatus) -> Option<String> {
    let Reason::NoNode { excluded } = group.reasons.0.first()? else { return None };
    let describe = |exclusion: &Exclusion| match &exclusion.obstacle {
        Obstacle::NotEligible { reason } => {
            format!("on {}, {}", exclusion.node, clause(reason, REASON_CHARS))
        }
        _ => clause(&exclusion.to_string(), REASON_CHARS),
    };
    (!excluded.is_empty()).then(|| names(&Vec::from_iter(excluded.iter().map(describe)), 3))
}

/// Why it is where it is. Where placement has nothing to change, people want to know whether it runs well.
pub(super) fn reason(group: &GroupStatus, status: &Status, background: &Annotations) -> String {
    if let Some(step) = progress(group, background) {
        return step;
    }
    // The problem's line names `crm confirm-dead` together with its danger.
    let mut reasons = group.reasons.0.clone();
    reasons.retain(|reason| !matches!(reason, Reason::ConfirmDead { .. }));
    if let Some(first @ Reason::Granted { .. }) = reasons.first_mut()
        && let Some(node) = group.owner.as_ref().filter(|_| !runs(group, status))
    {
        let text = format!("it is assigned to {node} until {node} stops it or is proved off");
        *first = Reason::Other { text };
    }
    // The owner reports the same external fault that placement names.
    if let Some(Reason::AwaitsExternalFault { fault }) = group.reasons.0.first() {
        reasons.retain(|reason| !matches!(reason, Reason::Reported { text } if text == fault));
    }
    if let Some(first) = reasons.first_mut().filter(|_| is_running(group, status)) {
        let history = group.owner.as_ref().and_then(|owner| background.nodes.get(owner));
        let degraded = !degradations(group, background).is_empty()
            || history.is_some_and(|it| it.failed_resources.contains_key(&group.id));
        let runs = if degraded { "runs, but degraded" } else { "runs" };
        let text = match &*first {
            _ if other_copies(group, status).is_some() => "runs, but not only there".to_owned(),
            Reason::Stays if !degraded && group.reasons.0.len() == 1 => "runs normally".to_owned(),
            Reason::Stays => runs.to_owned(),
            Reason::StaysAway { preferred } => {
                format!("{runs}, though it prefers node {preferred}")
            }
            other => other.to_string(),
        };
        *first = Reason::Other { text };
    }
    Reasons(reasons).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::{NodeState, NodeStatus};

    #[test]
    fn group_of_an_unreachable_node_is_never_shown_as_stopped() {
        let group = GroupStatus { owner: Some("alpha".into()), ..GroupStatus::new("web".into()) };
        let nodes = vec![NodeStatus::new("alpha".into(), NodeState::Lost)];
        assert_eq!(
            GroupState::of(&group, &Status { nodes, ..Status::default() }).word(),
            "unknown"
        );
    }

    #[test]
    fn the_table_shows_addresses_and_why_no_node_is_eligible() {
        let obstacle = Obstacle::NotEligible { reason: "its disk is Outdated".into() };
        let excluded = vec![Exclusion { node: "alpha".into(), obstacle, colocated: None }];
        let reasons = Reasons(vec![Reason::NoNode { excluded }]);
        let groups = vec![GroupStatus { reasons, ..GroupStatus::new("db".into()) }];
        let status = Status { groups, ..Status::default() };
        let drawn = |addresses: &Addresses| {
            draw(&status, &Annotations::default(), addresses, false, &Output::plain())
        };

        let table = drawn(&Addresses::from_iter([("db".into(), "192.0.2.7".to_owned())]));
        assert!(table.contains("192.0.2.7  on alpha, its disk is Outdated"), "{table}");
        assert!(!drawn(&Addresses::new()).contains("ADDRESS"));
    }

    #[test]
    fn two_hundred_groups_fit_a_screen() {
        let group = |number: usize| GroupStatus {
            owner: Some("alpha".into()),
            phase: if number.is_multiple_of(10) {
                GroupPhase::Stopped
            } else {
                GroupPhase::Running
            },
            ..GroupStatus::new(format!("g{number}").as_str().into())
        };
        let nodes = vec![NodeStatus::new("alpha".into(), NodeState::Online)];
        let groups = (0..200).map(group).collect();
        let status = Status { nodes, groups, ..Status::default() };
        let drawn =
            draw(&status, &Annotations::default(), &Addresses::new(), false, &Output::new());
        assert!(drawn.starts_with("200 groups: 180 running, 20 stopped"), "{drawn}");
        assert!(drawn.lines().count() <= ODD_SHOWN + 2, "{drawn}");
        assert_eq!(
            draw(&status, &Annotations::default(), &Addresses::new(), true, &Output::new())
                .lines()
                .count(),
            201
        );
    }
}
