//! Tells a run and its fault in words.

use super::cluster::Progress;
use super::events::Event;
use super::layout::{Follows, Layout, OnNeedFailure, Spec};
use super::oracle::{Fault, Finding};
use super::planner::{Answer, NODE_NAMES};
use super::set::Set;
use super::state::{Phase, Presence, Role, State};

/// One change of a run's state.
#[derive(Clone, Copy)]
pub(super) enum Change {
    Event(Event),
    Progress(Progress),
}

/// A change, with the state before it and placement's answer to that state.
pub(super) struct TraceStep<'a> {
    pub(super) before: &'a State,
    pub(super) answer: &'a Answer,
    pub(super) change: Change,
    pub(super) after: &'a State,
}

pub(super) fn trace(
    layout: &Layout,
    first: &State,
    run: &[TraceStep<'_>],
    found: Finding,
) -> String {
    let mut lines = Vec::new();
    for group in layout.all() {
        let spec = &layout.groups[group];
        let (keys, state) = (keys(layout, spec), group_state(first, group));
        lines.push(format!("{} {{{keys}}} {state}", spec.name));
    }
    lines.extend(layout.nodes.iter().filter_map(|node| node_state(first, node)));

    let changes = run.iter().map(|step| match step.change {
        Change::Event(it) => event(layout, it),
        Change::Progress(it) => progress(layout, step, it),
    });
    lines.extend(changes.filter(|it| !it.is_empty()).map(|it| format!("  {it}")));
    lines.push(verdict(layout, found));
    lines.join("\n")
}

fn nodes(nodes: Set) -> String {
    Vec::from_iter(nodes.iter().map(|node| NODE_NAMES[node])).join(" and ")
}

fn keys(layout: &Layout, spec: &Spec) -> String {
    let mut keys = Vec::from_iter(spec.prefer.map(|it| format!("prefer: {}", NODE_NAMES[it])));
    keys.extend(spec.fails_back.then(|| "failback: auto".to_owned()));
    for (key, groups) in [
        ("runs_with", spec.runs_with),
        ("starts_after", spec.starts_after - spec.requires),
        ("requires", spec.requires),
        ("avoids", spec.avoids),
    ] {
        keys.extend(groups.iter().map(|it| format!("{key}: {}", layout.groups[it].name)));
    }
    keys.extend(spec.follows.map(|follows| match follows {
        Follows::Primary => "follow: primary".to_owned(),
        Follows::Standby => "follow: standby".to_owned(),
        Follows::StandbyOtherwisePrimary => "follow: standby, otherwise: primary".to_owned(),
    }));
    keys.extend(spec.need.map(|need| match need {
        OnNeedFailure::Stay => "needs: proxy".to_owned(),
        OnNeedFailure::Stop => "needs: proxy, on_need_failure: stop".to_owned(),
    }));
    keys.join(", ")
}

fn group_state(state: &State, group: usize) -> String {
    let it = &state.groups[group];
    let mut facts = vec![match it.grant {
        Some(grant) => format!("is {:?} on {}", grant.phase, NODE_NAMES[grant.node]).to_lowercase(),
        None => "runs nowhere".to_owned(),
    }];
    facts.extend(it.is_stopped.then(|| "stopped by an operator".to_owned()));
    facts.extend(it.is_maintained.then(|| "in maintenance".to_owned()));
    facts.extend(it.pin.map(|node| format!("migrated to {}", NODE_NAMES[node])));
    for (text, set) in [("has failed on", it.failed), ("was left down after failures on", it.tried)]
    {
        facts.extend((!set.is_empty()).then(|| format!("{text} {}", nodes(set))));
    }
    facts.join(", ")
}

fn node_state(state: &State, node: usize) -> Option<String> {
    let it = &state.nodes[node];
    let facts = [
        (it.presence == Presence::Dead, "is dead"),
        (it.is_standby, "is in standby"),
        (it.lacks_need, "has no healthy proxy"),
        (it.role == Some(Role::Standby), "has the standby role"),
    ];
    let facts: Vec<&str> = facts.iter().filter(|(holds, _)| *holds).map(|it| it.1).collect();
    (!facts.is_empty()).then(|| format!("{} {}", NODE_NAMES[node], facts.join(", ")))
}

fn event(layout: &Layout, event: Event) -> String {
    let name = |group: usize| layout.groups[group].name;
    match event {
        Event::Stop { group } => format!("crm stop {}", name(group)),
        Event::Start { group } => format!("crm start {}", name(group)),
        Event::Migrate { group, node } => {
            format!("crm migrate {} {}", name(group), NODE_NAMES[node])
        }
        Event::Clear { group } => format!("crm clear {}", name(group)),
        Event::Maintenance { group, on: true } => format!("crm maintenance on {}", name(group)),
        Event::Maintenance { group, on: false } => format!("crm maintenance off {}", name(group)),
        Event::Standby { node, on: true } => format!("crm standby {}", NODE_NAMES[node]),
        Event::Standby { node, on: false } => format!("crm online {}", NODE_NAMES[node]),
        Event::Failure { group } => format!("{} fails", name(group)),
        Event::Retry { group } => format!("{} is retried", name(group)),
        Event::Minute { group } => format!("{} has worked for a minute", name(group)),
        Event::Need { node, fails: true } => format!("proxy fails on {}", NODE_NAMES[node]),
        Event::Need { node, fails: false } => format!("proxy recovers on {}", NODE_NAMES[node]),
        Event::Death { node } => format!("{} dies", NODE_NAMES[node]),
        Event::Return { node } => format!("{} is back", NODE_NAMES[node]),
        Event::Pause { node } => format!("{} pauses", NODE_NAMES[node]),
    }
}

fn progress(layout: &Layout, step: &TraceStep<'_>, progress: Progress) -> String {
    match progress {
        Progress::Plan => {
            let changes = layout.all().iter().filter_map(|group| {
                Some(format!("{} {}", layout.groups[group].name, change_of_grant(step, group)?))
            });
            Vec::from_iter(changes).join("; ")
        }
        Progress::CallBegins { group } => format!("{}'s call begins", layout.groups[group].name),
        Progress::CallEnds { group } => match step.after.groups[group].grant.map(|it| it.phase) {
            Some(Phase::Running) => format!("{} runs", layout.groups[group].name),
            _ => format!("{} has stopped", layout.groups[group].name),
        },
        Progress::Rejoins { node } => format!("{} gets the standby role", NODE_NAMES[node]),
        Progress::Resumes { node } => format!("{} answers again", NODE_NAMES[node]),
        Progress::IsProvedDead { node } => format!("{} is proved dead", NODE_NAMES[node]),
    }
}

fn change_of_grant(step: &TraceStep<'_>, group: usize) -> Option<String> {
    let (before, after) = (&step.before.groups[group], &step.after.groups[group]);
    let target = step.answer[group].node.map_or("none", |node| NODE_NAMES[node]);
    match (before.holder(), after.holder()) {
        (before, after) if before == after => None,
        (_, Some(node)) => Some(format!("is granted to {}", NODE_NAMES[node])),
        (_, None) if after.grant.is_none() => Some("is released".to_owned()),
        (_, None) => Some(format!("is told to stop (target: {target})")),
    }
}

fn verdict(layout: &Layout, (fault, group): Finding) -> String {
    let name = layout.groups[group].name;
    match fault {
        Fault::NeverRests => "The cluster has been in this state before, and never rests.".into(),
        Fault::Stranded => format!("{name} is down after a move that nothing forced."),
        Fault::MovedBeforeRest => {
            format!("{name} stops for an optional move while a tied group starts or stops.")
        }
        Fault::StoppedWithoutCause => format!("{name} is healthy, and stops without a cause."),
        Fault::TargetChanged => format!("The target of {name} changes during its move."),
        Fault::StoppedTooOften => format!("{name} stops for the third time."),
        Fault::LeftDown => format!("{name} stays down, although it could run."),
        Fault::StoppedForRetry => format!("{name} stops for a group that has failed everywhere."),
        Fault::Misplaced => format!("{name} keeps running where it may not."),
        Fault::LeftDuringHold => format!("{name} would leave, although its move is held back."),
        Fault::StoppedByHold => format!("{name} would stop because a move is held back."),
    }
}
