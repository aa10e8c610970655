//! `/dashboard.json`: what the page shows. All judgements are made here, on types; the page's script only draws them.
//!
//! The format belongs to the page and changes with it. Other programs read `/status.json`.

mod grids;
mod nodes;
mod timeline;

use crate::past::{EVENTS_MAX, Past};
use crate::status_cache::CachedStatus;
use crm_api::formatting::lasting;
use crm_api::{ClusterProblem, Gravity, ProblemKind, by_cause, is_served};
use crm_core::data::status::event::Severity;
use crm_core::data::status::{NodeState, Protection, Status};
use serde::Serialize;
use std::time::Duration;

/// The meaning of a colour. The label must be understandable without the colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Tone {
    Bad,
    Warn,
    /// Serves clients.
    Active,
    Good,
    Idle,
}

/// A state in a word or two, with its explanation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Badge {
    tone: Tone,
    label: String,
    detail: String,
}

impl Tone {
    fn badge(self, label: impl Into<String>, detail: impl Into<String>) -> Badge {
        Badge { tone: self, label: label.into(), detail: detail.into() }
    }
}

#[derive(Serialize)]
pub(crate) struct Dashboard<'a> {
    cluster: &'a str,
    seen_from: &'a str,
    /// Like all times here, in milliseconds since the Unix epoch.
    now: u64,
    verdict: Badge,
    figures: Vec<Badge>,
    problems: Vec<ProblemLine>,
    columns: Vec<&'a str>,
    groups: Vec<grids::Row>,
    services: Vec<grids::Row>,
    needs: Vec<grids::Row>,
    nodes: Vec<nodes::Card>,
    protection: String,
    fencing: Vec<nodes::Card>,
    timeline: Vec<timeline::Lane>,
    /// Newest first.
    events: Vec<EventLine<'a>>,
    /// The most events of one severity.
    events_max: usize,
}

#[derive(Serialize)]
struct ProblemLine {
    #[serde(flatten)]
    problem: ClusterProblem,
    lasts: Option<String>,
}

#[derive(Serialize)]
struct EventLine<'a> {
    at: u64,
    severity: Severity,
    node: &'a str,
    group: &'a str,
    kind: &'a str,
    text: &'a str,
}

pub(crate) fn of<'a>(cached: &'a CachedStatus, past: &'a Past) -> Dashboard<'a> {
    let (snapshot, cluster) = (&cached.snapshot, cached.cluster.as_deref());
    let (status, problems) = (&snapshot.status, snapshot.problems());
    let events = past.events.iter().rev().map(|entry| EventLine {
        at: millis(entry.at()),
        severity: entry.event.severity,
        node: entry.on.as_ref().map_or("", |id| id.as_str()),
        group: entry.event.group.as_ref().map_or("", |id| id.as_str()),
        kind: &entry.event.kind,
        text: &entry.event.text,
    });
    Dashboard {
        cluster: &status.cluster,
        seen_from: status.node.as_ref().map_or("", |id| id.as_str()),
        now: millis(snapshot.now),
        verdict: verdict(&problems, status),
        figures: figures(status, &problems),
        columns: status.nodes.iter().map(|node| node.id.as_str()).collect(),
        groups: grids::groups(snapshot, &problems, cluster),
        services: grids::services(status),
        needs: grids::needs(status),
        nodes: nodes::cards(status),
        protection: status.protection_kind.map(|kind| kind.to_string()).unwrap_or_default(),
        fencing: nodes::fencing(snapshot, cluster),
        timeline: timeline::lanes(snapshot, past),
        events: events.collect(),
        events_max: EVENTS_MAX,
        problems: by_cause(&problems).into_iter().map(problem_line).collect(),
    }
}

fn problem_line(problem: ClusterProblem) -> ProblemLine {
    let lasts = problem.lasts_secs.map(|secs| lasting(Duration::from_secs(secs)));
    ProblemLine { problem, lasts }
}

fn verdict(problems: &[ClusterProblem], status: &Status) -> Badge {
    let worst = problems.first().map(|problem| problem.gravity);
    let worst_ones = problems.iter().filter(|problem| Some(problem.gravity) == worst);
    let headlines: Vec<&str> = worst_ones.map(|problem| problem.what.as_str()).collect();
    let what = match headlines[..] {
        [first, second, ref rest @ ..] if !rest.is_empty() => {
            format!("{first} · {second} · {} more", rest.len())
        }
        _ => headlines.join(" · "),
    };
    match worst {
        Some(Gravity::Down) => Tone::Bad.badge("Down", what),
        Some(Gravity::Risk) => Tone::Warn.badge("At risk", what),
        _ if status.cluster_stopped => Tone::Idle.badge("Stopped", what),
        _ if status.maintenance.is_some() => Tone::Idle.badge("Maintenance", what),
        Some(Gravity::Note) => Tone::Good.badge("Healthy", format!("Note: {what}")),
        None => Tone::Good.badge("Healthy", "No problems"),
    }
}

fn figures(status: &Status, problems: &[ClusterProblem]) -> Vec<Badge> {
    let ratio = |part: usize, all: usize, what: &str| {
        let tone = if part == all { Tone::Good } else { Tone::Warn };
        tone.badge(format!("{part} / {all}"), what)
    };
    let served = status.groups.iter().filter(|group| is_served(group, status)).count();
    let online = status.nodes.iter().filter(|node| node.state == NodeState::Online).count();
    let is_outage = |it: &ClusterProblem| it.gravity == Gravity::Down && !it.groups.is_empty();
    let groups = ratio(served, status.groups.len(), "groups served");
    let mut silent = status.nodes.iter().filter(|node| node.state != NodeState::Online);
    let has_failed = silent.any(|node| node.fencing_failure().is_some());
    let is_unusable = |problem: &ClusterProblem| {
        use ProblemKind::{DeviceFailed, DeviceMiswired};
        matches!(problem.kind, DeviceFailed { .. } | DeviceMiswired { .. })
    };
    vec![
        if problems.iter().any(is_outage) { Badge { tone: Tone::Bad, ..groups } } else { groups },
        ratio(online, status.nodes.len(), "nodes online"),
        match status.coordinator.as_ref().filter(|_| status.quorum) {
            Some(node) => Tone::Good.badge("Quorum", format!("led by {node}")),
            None => Tone::Bad.badge("No quorum", "no coordinator"),
        },
        match status.protection_kind {
            _ if has_failed => Tone::Bad.badge("Failed", "fencing"),
            _ if problems.iter().any(is_unusable) => Tone::Warn.badge("Device fault", "fencing"),
            Some(Protection::FencingDevice) => Tone::Good.badge("Devices", "fencing"),
            Some(Protection::Watchdogs) => Tone::Good.badge("Watchdogs", "fencing"),
            Some(Protection::WatchdogsNotArmed) => Tone::Warn.badge("Not armed", "fencing"),
            Some(Protection::None) | None => Tone::Idle.badge("None", "fencing"),
        },
    ]
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
