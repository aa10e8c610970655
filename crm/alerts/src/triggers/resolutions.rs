//! The resolution of each alert whose problem is over, and the report of an outage that had none.

use super::{SETTLES, Step, Watch, lost_nodes};
use crate::alert::{Alert, State};
use crate::conditions::{self, ALONE, QUORUM};
use crate::marks::{self, Open};
use crate::notices::length;
use crm_api::formatting::lasting;
use crm_api::{Gravity, Interruption, Snapshot, is_served, rfc3339};
use crm_collections::SortedMap;
use crm_config::AlertKind;
use crm_core::types::id::GroupId;
use std::time::Duration;

impl Watch {
    pub(super) fn resolutions(&self, snapshot: &Snapshot) -> Vec<Step> {
        let mut by_key: SortedMap<&str, Vec<(&String, &Open)>> = SortedMap::new();
        for (name, open) in self.marks.all_open() {
            by_key.entry(&open.alert.key).or_default().push((name, open));
        }
        let mut steps = Vec::new();
        for (key, all) in by_key {
            let is_due = |(name, open): &&(&String, &Open)| {
                self.resolves(name, open) && self.has_lasted(&marks::ended(name), SETTLES)
            };
            let over: Vec<_> = all.iter().filter(is_due).collect();
            let Some((name, open)) = over.first() else { continue };
            let ended = over.iter().map(|(name, _)| marks::ended(name));
            let marks = ended.chain([marks::description(&open.alert)]).collect();
            steps.push(match all.len() - over.len() {
                0 => Step::sending(self.resolution(name, open, snapshot), marks),
                left => {
                    let message = format!("none yet; {left} problems of the alert {key} remain");
                    Step { message, marks, alert: None }
                }
            });
        }
        steps
    }

    /// The outages that were over before any node could report them.
    pub(super) fn past_outages(&self, snapshot: &Snapshot) -> Vec<Step> {
        let past = |group: &GroupId| {
            let name = conditions::down(group);
            let outages = Vec::from_iter(self.unreported(group));
            let (first, last) = (outages.first()?, outages.last()?);
            if self.marks.open(&name).is_some() || self.present.contains_key(&name) {
                return None;
            }
            let alert = Alert {
                state: State::Resolved {
                    kind: AlertKind::Down,
                    gravity: Gravity::Down,
                    since: first.began,
                },
                group: Some(group.clone()),
                groups: vec![group.clone()],
                node: first.from.clone(),
                code: Some("group-recovered".to_owned()),
                is_covered: self.covers(last.from.as_ref(), last.ended_number?)?,
                is_past: true,
                ..Alert::notice(AlertKind::Repaired, name, String::new(), snapshot.now)
            };
            Some(with_account(alert, group, &outages, snapshot))
        };
        let alerts = snapshot.status.groups.iter().filter_map(|group| past(&group.id)).collect();
        let step = |(alert, names): (Alert, Vec<String>)| {
            Step::sending(alert, names.iter().map(|name| marks::ended(name)).collect())
        };
        super::together(alerts).into_iter().map(step).collect()
    }

    fn resolution(&self, name: &str, open: &Open, snapshot: &Snapshot) -> Alert {
        let first = &open.alert;
        let absent_since = self.changed.get(&marks::ended(name)).copied().unwrap_or(self.now);
        let open_for = Duration::from_micros(absent_since.saturating_sub(open.number));
        let lasted = open_for + first.lasted.unwrap_or_default();
        let gravity = first.gravity().unwrap_or(Gravity::Risk);
        let alert = Alert {
            kind: AlertKind::Repaired,
            state: State::Resolved { kind: first.kind, gravity, since: first.at },
            text: self.farewell(name, open, &lasting(lasted), snapshot),
            groups: Vec::from_iter(first.group.clone()),
            // Never in the future, or Alertmanager would keep the alert until then.
            at: snapshot.now.min(first.at + open_for),
            lasted: Some(lasted),
            ..first.clone()
        };
        let Some(group) = conditions::group_of(name).filter(|_| first.group.is_some()) else {
            return alert;
        };

        let later = self.notices.outages.of(&group);
        let later = later.filter(|past| !past.stopped && past.ended_number > Some(open.number));
        let earlier = self.unreported(&group).filter(|past| past.ended_number <= Some(open.number));
        with_account(alert, &group, &Vec::from_iter(earlier.chain(later)), snapshot)
    }

    /// The text of a resolution that is not about an outage.
    fn farewell(&self, name: &str, open: &Open, lasted: &str, snapshot: &Snapshot) -> String {
        let headline = open.headline();
        if let Some(node) = conditions::node_of(name) {
            let takeovers = self.takeovers(&node).into_iter().map(lost_nodes::takeover);
            let takeovers = String::from_iter(takeovers.take(8).map(|it| format!("; {it}")));
            let is_known = snapshot.status.nodes.iter().any(|it| it.id == node);
            let state = if is_known { "takes part again" } else { "is no longer a member" };
            return format!("node {node} {state}, after {lasted}{takeovers}");
        }
        match (name, conditions::moved_to_unready_node(name, &open.alert, &snapshot.status)) {
            (QUORUM, _) => format!("there is a quorum again, after {lasted}"),
            (ALONE, _) if self.present.is_empty() => {
                "every group that runs has another node to go to again".to_owned()
            }
            (_, Some(change)) => format!("{change}, so this is no longer checked: {headline}"),
            _ => format!("no longer true after {lasted}: {headline}"),
        }
    }
}

/// Gives a resolution the times and the words of the recorded outages.
fn with_account(
    mut alert: Alert,
    group: &GroupId,
    outages: &[&Interruption],
    snapshot: &Snapshot,
) -> Alert {
    let found = snapshot.status.groups.iter().find(|it| it.id == *group);
    let on = found.filter(|it| is_served(it, &snapshot.status)).and_then(|it| it.owner.as_ref());
    alert.text = match on {
        Some(on) => format!("{group} is served by {on}"),
        None if found.is_some() => format!("{group} is stopped by an operator now"),
        None => format!("{group} was removed from the configuration"),
    };
    let (Some(first), Some(last)) = (outages.first(), outages.last()) else {
        alert.text.extend(on.map(|_| ", and no outage of it is recorded"));
        return alert;
    };

    let longest = outages.iter().max_by_key(|past| past.lasted(past.began)).unwrap_or(first);
    let ended = last.ended.unwrap_or(snapshot.now);
    let count = (outages.len() > 1).then(|| format!(" in {} outages", outages.len()));
    alert.text += &format!(
        "{}, after {} without service{}, from {} to {}: {}",
        if on.is_some() { " again" } else { "" },
        length(outages),
        count.unwrap_or_default(),
        rfc3339(first.began),
        rfc3339(ended),
        longest.account()
    );
    alert.at = ended.min(snapshot.now);
    alert.lasted = Some(outages.iter().map(|past| past.lasted(past.began)).sum());
    alert.cause.clone_from(&first.cause);
    alert.outage = Some((*longest).clone());
    alert
}
