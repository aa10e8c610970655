//! A configuration of two groups, the edits of it, and its text for the core.

use super::things::{Entry, TYPO, Things, agent, parameters};
use crate::protocol::short_configs;
use crm_core::model::{AgentClass, AgentRef, Cluster, Resource};
use crm_core::types::time::Span;

pub(super) const GROUPS: [&str; 2] = ["g", "h"];

/// What no edit changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) things: &'static Things,
    /// The preferred node of each group.
    pub(super) nodes: [&'static str; 2],
    pub(super) has_fencing: bool,
}

/// What an edit does to one thing. A second edit of the same kind undoes the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Kept,
    Changed,
    Renamed,
    Moved,
    MovedAndChanged,
    MovedAndRenamed,
    MovedChangedAndRenamed,
    Removed,
}

use Fate::*;

pub(super) const FATES: [Fate; 8] = [
    Kept,
    Changed,
    Renamed,
    Moved,
    MovedAndChanged,
    MovedAndRenamed,
    MovedChangedAndRenamed,
    Removed,
];

pub(super) type Edit = [Fate; 3];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Config {
    /// A removed thing keeps its entry, so that a later edit can add it to either group again.
    entries: [Entry; 3],
    is_removed: [bool; 3],
    /// The group whose first resource is [`TYPO`].
    pub(super) typo_in: Option<usize>,
}

impl Config {
    pub(super) fn first() -> Config {
        let entry = |thing| Entry { group: thing / 2, thing, is_renamed: false, is_changed: false };
        Config { entries: [0, 1, 2].map(entry), is_removed: [false; 3], typo_in: None }
    }

    pub(super) fn edited(mut self, edit: Edit) -> Config {
        for (thing, fate) in edit.into_iter().enumerate().filter(|it| it.1 != Kept) {
            let entry = &mut self.entries[thing];
            entry.group ^= usize::from(!matches!(fate, Changed | Renamed | Removed));
            entry.is_changed ^= matches!(fate, Changed | MovedAndChanged | MovedChangedAndRenamed);
            entry.is_renamed ^= matches!(fate, Renamed | MovedAndRenamed | MovedChangedAndRenamed);
            self.is_removed[thing] = fate == Removed;
        }
        self
    }

    pub(super) fn with_typo_in(self, typo_in: Option<usize>) -> Config {
        Config { typo_in, ..self }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        self.entries.into_iter().filter(|it| !self.is_removed[it.thing])
    }

    pub(super) fn entries_of(&self, group: usize) -> impl Iterator<Item = Entry> {
        self.entries().filter(move |it| it.group == group)
    }

    /// A group that loses its last resource is deleted.
    pub(super) fn groups(&self) -> impl Iterator<Item = usize> {
        (0..2).filter(|it| self.typo_in == Some(*it) || self.entries_of(*it).next().is_some())
    }

    /// For a trace: `g: shop wiki', h: blog`.
    pub(super) fn summary(&self, things: &Things) -> String {
        let group = |group: usize| {
            let typo = (self.typo_in == Some(group)).then(|| TYPO.0.to_owned());
            let labels = typo.into_iter().chain(self.entries_of(group).map(|it| it.label(things)));
            format!("{}: {}", GROUPS[group], Vec::from_iter(labels).join(" "))
        };
        format!("[{}]", Vec::from_iter(self.groups().map(group)).join(", "))
    }

    /// A short configuration of the protocol tests, and then one line for each resource.
    pub(super) fn text(&self, layout: &Layout) -> String {
        let mut text = format!("{} a b |", if layout.has_fencing { "device" } else { "none" });
        for group in self.groups() {
            text += &format!(" {}@{}", GROUPS[group], layout.nodes[group]);
        }

        let typo = self.typo_in.map(|group| (group, TYPO.0, TYPO.1));
        let line = |it: Entry| (it.group, it.name(layout.things), it.definition(layout.things));
        for (group, name, definition) in typo.into_iter().chain(self.entries().map(line)) {
            text += &format!("\n{} {name} {definition}", GROUPS[group]);
        }
        text
    }
}

/// Reads [`Config::text`].
pub(super) fn parse(text: &str) -> Result<Cluster, String> {
    let mut lines = text.lines();
    let mut cluster = short_configs::parse(lines.next().ok_or("empty")?)?;
    let resources = Vec::from_iter(lines.filter_map(|line| line.split_once(' ')));
    for group in &mut cluster.groups {
        let template = group.resources.remove(0);
        let own = resources.iter().filter(|it| it.0 == group.id.as_str());
        group.resources.extend(own.map(|it| resource(it.1, &template)));
    }

    // At the default rate, heartbeats would take most of the test's time.
    let timing = &mut cluster.timing;
    (timing.keepalive, timing.warntime) = (Span::secs(1), Span::secs(2));
    (timing.deadtime, timing.lease) = (Span::secs(3), Span::secs(9));
    Ok(cluster)
}

fn resource(line: &str, template: &Resource) -> Resource {
    let (name, definition) = line.split_once(' ').expect("a name and a definition");
    let agent = agent(definition);
    let (class, agent) = match agent.strip_prefix("ocf:") {
        Some(agent) => (AgentClass::Ocf { provider: "heartbeat".into() }, agent),
        None => (AgentClass::Own, agent),
    };
    Resource {
        id: name.into(),
        agent: AgentRef { class, name: agent.into() },
        params: parameters(definition).map(|(name, value)| (name.into(), value.into())).collect(),
        stateless: agent == "vip",
        observe_everywhere: agent == "vip",
        ..template.clone()
    }
}
