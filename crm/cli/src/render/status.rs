//! Renders the status of a cluster: the problems, the nodes, and where each group runs.

use super::groups;
use super::table::table;
use crate::addresses::Addresses;
use crate::output::{Output, Tone};
use crm_api::{ClusterProblem, Snapshot, formatting, is_successor};
use crm_collections::SortedMap;
use crm_core::data::guard::TakeoverTime;
use crm_core::data::status::{GroupStatus, NodeState, NodeStatus, Status};

/// Names of groups beside a node.
const GROUPS_BESIDE: usize = 6;

pub(crate) fn draw(
    snapshot: &Snapshot,
    problems: &[ClusterProblem],
    addresses: &Addresses,
    all: bool,
    verbose: bool,
    output: &Output,
) -> String {
    let problems = super::problems::draw(&snapshot.status.cluster, problems, output);
    format!("{problems}\n{}", draw_cluster(snapshot, addresses, all, verbose, output))
}

/// Everything below the problems.
pub(crate) fn draw_cluster(
    snapshot: &Snapshot,
    addresses: &Addresses,
    all: bool,
    verbose: bool,
    output: &Output,
) -> String {
    let status = &snapshot.status;
    if status.cluster.is_empty() {
        let node = status.node.as_ref().map_or("", |node| node.as_str());
        return format!("node {node} is not in a cluster yet, so it knows no nodes or groups\n");
    }
    let mut text = heading(status, verbose, output);
    text.push_str(&versions(status));
    text.push_str(&format!("protection: {}\n{}\n", status.protection, takeovers(status)));
    text.push_str(&nodes(status, output));
    text.push('\n');
    text.push_str(&groups::draw(status, &snapshot.background, addresses, all, output));
    text.push_str(&super::services::draw(status, &snapshot.background, output));
    text.push_str(&super::needs::draw(status, output));
    text
}

fn heading(status: &Status, verbose: bool, output: &Output) -> String {
    let local = status.node.as_ref().map(ToString::to_string).unwrap_or_default();
    let quorum = match (&status.coordinator, status.quorum) {
        (Some(node), true) => output.tone(Tone::Good, &format!("quorum, coordinated by {node}")),
        _ => output.tone(Tone::Bad, "no quorum"),
    };
    let version = format!("epoch {}, cluster state version {}; ", status.epoch, status.applied);
    format!(
        "cluster {}: {quorum} ({}seen from {local}{})\n",
        output.tone(Tone::Strong, &status.cluster),
        if verbose { &version } else { "" },
        if status.complete { "" } else { ", which knows only itself" },
    )
}

/// `None` also if no other node could take the group. A problem reports that.
pub(super) fn takeover_time(group: &GroupStatus, status: &Status) -> Option<TakeoverTime> {
    let mut others = status.nodes.iter().filter(|node| group.owner.as_ref() != Some(&node.id));
    group.takeover.filter(|_| others.any(|node| is_successor(group, &node.id, status)))
}

/// Which time holds for the groups with `early_takeover`. Those with the same one share a line.
fn takeovers(status: &Status) -> String {
    let mut lines: SortedMap<String, Vec<&str>> = SortedMap::new();
    for group in &status.groups {
        if let Some(time) = takeover_time(group, status) {
            lines.entry(time.to_string()).or_default().push(group.id.as_str());
        }
    }
    let line = |(time, groups): (&String, &Vec<&str>)| {
        format!("takeover of {}: {time}\n", formatting::names(groups, GROUPS_BESIDE))
    };
    lines.iter().map(line).collect()
}

/// During an upgrade: who runs which version.
fn versions(status: &Status) -> String {
    let newest = status.versions.values().max();
    if status.versions.values().all(|minor| Some(minor) == newest) {
        return String::new();
    }
    let each: Vec<String> =
        status.versions.iter().map(|(node, minor)| format!("{node} {minor}")).collect();
    format!("versions differ (protocol): {}; finish the upgrade\n", each.join(", "))
}

fn nodes(status: &Status, output: &Output) -> String {
    let all: Vec<&NodeStatus> = status.nodes.iter().chain(&status.witness).collect();
    let rows: Vec<Vec<String>> = all
        .iter()
        .map(|node| {
            let hosts: Vec<&str> = status
                .groups
                .iter()
                .filter(|group| group.owner.as_ref() == Some(&node.id))
                .map(|group| group.id.as_str())
                .collect();
            let witness = status.witness.as_ref().is_some_and(|witness| witness.id == node.id);
            let hosts = match hosts.len() {
                _ if witness => "votes only".to_owned(),
                0..=GROUPS_BESIDE => hosts.join(", "),
                many => format!("{many} groups: {}", formatting::names(&hosts, 3)),
            };
            vec![node.id.to_string(), state(node), hosts]
        })
        .collect();
    table(&["NODE", "STATE", "GROUPS"], &rows, |row, column, cell| {
        let tone = all.get(row).map_or(Tone::Faint, |node| match node.state {
            NodeState::Online => Tone::Good,
            NodeState::Lost | NodeState::Dead => Tone::Bad,
            _ => Tone::Warn,
        });
        if column == 1 { output.tone(tone, cell) } else { cell.to_owned() }
    })
}

/// A node's state with everything that qualifies it.
pub(crate) fn state(node: &NodeStatus) -> String {
    let mut text = match node.state {
        NodeState::Online => "online".to_owned(),
        NodeState::Joining => "joining".to_owned(),
        NodeState::Lost => match node.silent_for {
            Some(silent) => format!("lost for {}", seconds(silent)),
            None => "lost".to_owned(),
        },
        NodeState::Dead => "proved dead".to_owned(),
        NodeState::Unseen => "not seen yet".to_owned(),
        NodeState::Left => "left".to_owned(),
    };
    // A node that has left neither votes nor is still leaving.
    let there = node.state != NodeState::Left;
    let marks = [
        (node.standby, "standby"),
        (there && node.state != NodeState::Joining && node.leaving, "leaving"),
        (there && !node.voter, "does not vote"),
    ];
    for (_, mark) in marks.iter().filter(|(set, _)| *set) {
        text.push_str(", ");
        text.push_str(mark);
    }
    text
}

fn seconds(span: crm_core::types::time::Span) -> String {
    format!("{:.1} s", span.as_secs_f64())
}
