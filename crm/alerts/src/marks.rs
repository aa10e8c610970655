//! What has been sent, by any node. The sender notes it in the history, as the `keys` of an
//! `alerted` event:
//!
//! - `NODE NUMBER`: the notice for that entry of the history;
//! - `CONDITION began` and `CONDITION ended`;
//! - `is KEY KIND GRAVITY GROUP NODE MILLISECONDS`, beside `began`: what the resolution must repeat.
//!   Beside `ended` it names the alert that was resolved; without it, all of the condition's were;
//! - `next CONDITION DIGEST`: the next step that the alert names. Without `began`, the note is
//!   that of an open alert which was sent again;
//! - `covered`, beside `began`: the alert is only for those who do not get that of a lost node;
//! - `told KEY`: a recipient has got that alert only now, perhaps after its resolution.
//!
//! A reader skips the forms that it does not know.

use crate::alert::{Alert, State, kind_of};
use crate::conditions::QUORUM;
use crm_api::{Gravity, StampedEvent};
use crm_collections::SortedMap;
use crm_config::AlertKind;
use crm_core::data::status::event::EventData;
use crm_core::types::id::{GroupId, NodeId};
use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

/// The most keys of notices that are kept. The oldest are dropped.
const NOTICES_MAX: usize = 2000;
/// The most next steps that are kept of one alert.
const STEPS_MAX: usize = 32;
const NONE: &str = "*";
/// The key with which `crm alerts test` asks all nodes for a test alert.
pub(crate) const TEST: &str = "test";
pub(crate) const COVERED: &str = "covered";
/// Precedes the consequences in the alert of a lost node.
pub(crate) const FOLLOWS: &str = ". What follows from it: ";
/// Precedes the next step in an alert's text. The history stores only that text, so this is part of
/// the stored format.
pub(crate) const NEXT: &str = ". Next: ";

#[derive(Debug, Default)]
pub(crate) struct Marks {
    notices: VecDeque<String>,
    conditions: SortedMap<String, Condition>,
    /// The number of the last request for a test.
    pub(crate) test_requested: u64,
}

/// Numbers are those of the history. The higher one counts, in whatever order the marks arrive.
#[derive(Debug, Default)]
struct Condition {
    /// During a network partition, each side may send an alert. Every such alert needs a
    /// resolution.
    began: SortedMap<Labels, Open>,
    /// `None` stands for all alerts.
    ended: SortedMap<Option<Labels>, u64>,
}

/// The labels by which a recipient distinguishes alerts.
pub(crate) type Labels = String;

/// They are the same in an alert and in its resolution.
pub(crate) fn labels(alert: &Alert) -> Labels {
    description(&Alert { kind: alert.topic(), lasted: None, ..alert.clone() })
}

/// A condition whose alert has been sent.
#[derive(Clone, Debug)]
pub(crate) struct Open {
    pub(crate) alert: Alert,
    pub(crate) number: u64,
    pub(crate) by: Option<NodeId>,
    /// The number of the last `began` or `told`. Only a later resolution ends it.
    told: u64,
    /// The digests of the next steps that were sent, by the numbers of their notes.
    steps: SortedMap<u64, String>,
}

impl Open {
    /// Whether the recipients have another next step.
    pub(crate) fn is_outdated_by(&self, next: &str) -> bool {
        !next.is_empty() && self.steps.values().next_back().is_none_or(|last| *last != digest(next))
    }

    pub(crate) fn has_named(&self, next: &str) -> bool {
        let next = digest(next);
        self.steps.values().any(|sent| *sent == next)
    }

    fn note_step(&mut self, number: u64, digest: &str, message: &str) {
        if self.steps.keys().all(|known| *known <= number) {
            message.clone_into(&mut self.alert.text);
        }
        self.steps.insert(number, digest.to_owned());
        if let Some(oldest) = self.steps.keys().next().copied()
            && self.steps.len() > STEPS_MAX
        {
            self.steps.remove(&oldest);
        }
    }

    /// The alert's text without its consequences and its next step.
    pub(crate) fn headline(&self) -> &str {
        let first = |text, end| str::split(text, end).next().unwrap_or_default();
        first(first(&self.alert.text, NEXT), FOLLOWS)
    }
}

/// A mark in one of the forms in which marks are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark<'a> {
    Notice(&'a str),
    Began(&'a str),
    Ended(&'a str),
    Description(&'a str),
    Told(&'a str),
    Next { condition: &'a str, digest: &'a str },
}

impl Mark<'_> {
    pub(crate) fn parse(text: &str) -> Mark<'_> {
        match (text.split_once(' '), text.rsplit_once(' ')) {
            (Some(("is", fields)), _) => Mark::Description(fields),
            // A node may have that name too.
            (Some(("told", key)), _) if key.parse::<u64>().is_err() => Mark::Told(key),
            (Some(("next", fields)), Some((_, digest))) if fields != digest => {
                Mark::Next { condition: fields.split(' ').next().unwrap_or_default(), digest }
            }
            (_, Some((condition, "began"))) => Mark::Began(condition),
            (_, Some((condition, "ended"))) => Mark::Ended(condition),
            _ => Mark::Notice(text),
        }
    }
}

impl fmt::Display for Mark<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mark::Notice(key) => out.write_str(key),
            Mark::Began(condition) => write!(out, "{condition} began"),
            Mark::Ended(condition) => write!(out, "{condition} ended"),
            Mark::Description(fields) => write!(out, "is {fields}"),
            Mark::Told(key) => write!(out, "told {key}"),
            Mark::Next { condition, digest } => write!(out, "next {condition} {digest}"),
        }
    }
}

pub(crate) fn began(condition: &str) -> String {
    Mark::Began(condition).to_string()
}

pub(crate) fn ended(condition: &str) -> String {
    Mark::Ended(condition).to_string()
}

pub(crate) fn next(condition: &str, next: &str) -> String {
    Mark::Next { condition, digest: &digest(next) }.to_string()
}

fn digest(next: &str) -> String {
    format!("{:08x}", crm_core::types::digest::digest(next.as_bytes()).0 as u32)
}

pub(crate) fn description(alert: &Alert) -> String {
    let group = alert.group.as_ref().map_or(NONE, GroupId::as_str);
    let node = alert.node.as_ref().map_or(NONE, NodeId::as_str);
    let gravity = kind_of(alert.gravity().unwrap_or(Gravity::Risk));
    let lasted = alert.lasted.unwrap_or_default().as_millis();
    let fields = format!("{} {} {gravity} {group} {node} {lasted}", alert.key, alert.kind);
    Mark::Description(&fields).to_string()
}

fn described(mark: &str, blank: &Alert) -> Option<Alert> {
    let Mark::Description(fields) = Mark::parse(mark) else { return None };
    let [key, kind, gravity, group, node, lasted] = fields.split(' ').collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let is_down = AlertKind::named(gravity) == Some(AlertKind::Down);
    Some(Alert {
        key: key.to_owned(),
        kind: AlertKind::named(kind)?,
        state: State::Firing(if is_down { Gravity::Down } else { Gravity::Risk }),
        group: (group != NONE).then(|| group.into()),
        node: (node != NONE).then(|| node.into()),
        lasted: lasted.parse().ok().map(Duration::from_millis),
        ..blank.clone()
    })
}

impl Marks {
    /// Reading an entry twice does no harm.
    pub(crate) fn tell(&mut self, entry: &StampedEvent) {
        let EventData::AlertSent { message, keys } = &entry.event.data else { return };
        let blank = Alert {
            is_covered: keys.iter().any(|mark| mark == COVERED),
            ..Alert::notice(AlertKind::Risk, String::new(), message.clone(), entry.at())
        };
        let described = keys.iter().find_map(|mark| described(mark, &blank));
        for mark in keys {
            match Mark::parse(mark) {
                Mark::Began(name) => {
                    let alert =
                        described.clone().unwrap_or_else(|| without_description(name, &blank));
                    let known = &mut self.conditions.entry(name.to_owned()).or_default().began;
                    if known.get(&labels(&alert)).is_none_or(|known| known.number < entry.number) {
                        let (number, by, steps) =
                            (entry.number, entry.on.clone(), SortedMap::new());
                        known.insert(
                            labels(&alert),
                            Open { alert, number, by, told: number, steps },
                        );
                    }
                }
                Mark::Ended(name) => {
                    let known = self.conditions.entry(name.to_owned()).or_default();
                    let ended = known.ended.entry(described.as_ref().map(labels)).or_default();
                    *ended = entry.number.max(*ended);
                }
                Mark::Next { condition, digest } => {
                    let known = self.conditions.get_mut(condition).into_iter();
                    for open in known.flat_map(|known| known.began.values_mut()) {
                        if open.number <= entry.number {
                            open.note_step(entry.number, digest, message);
                        }
                    }
                }
                Mark::Told(key) => {
                    let all = self.conditions.values_mut().flat_map(|it| it.began.values_mut());
                    let began = all.filter(|it| it.alert.key == key && it.number <= entry.number);
                    began.for_each(|open| open.told = open.told.max(entry.number));
                }
                Mark::Notice(TEST) => self.test_requested = self.test_requested.max(entry.number),
                Mark::Notice(COVERED) | Mark::Description(_) => {}
                Mark::Notice(key) => self.mark_notice(key),
            }
        }
    }

    pub(crate) fn mark_notice(&mut self, key: &str) {
        if !self.has_notice(key) {
            self.notices.push_back(key.to_owned());
        }
        if self.notices.len() > NOTICES_MAX {
            self.notices.pop_front();
        }
    }

    pub(crate) fn has_notice(&self, key: &str) -> bool {
        self.notices.iter().any(|known| known == key)
    }

    /// The condition's newest alert that has no resolution.
    pub(crate) fn open(&self, condition: &str) -> Option<&Open> {
        let known = self.conditions.get(condition)?;
        let ended =
            |labels: &Labels| known.ended.get(&None).max(known.ended.get(&Some(labels.clone())));
        let open = known.began.iter().filter(|(labels, open)| Some(&open.told) > ended(labels));
        open.map(|(_, open)| open).max_by_key(|open| open.number)
    }

    pub(crate) fn all_open(&self) -> impl Iterator<Item = (&String, &Open)> {
        self.conditions.keys().filter_map(|name| Some((name, self.open(name)?)))
    }

    /// The number of the condition's last `ended`, or 0.
    pub(crate) fn ended(&self, condition: &str) -> u64 {
        self.conditions
            .get(condition)
            .and_then(|known| known.ended.values().copied().max())
            .unwrap_or(0)
    }
}

fn without_description(condition: &str, blank: &Alert) -> Alert {
    let (kind, gravity) = match condition {
        QUORUM => (AlertKind::QuorumLost, Gravity::Down),
        _ => (AlertKind::NoOtherNode, Gravity::Risk),
    };
    Alert { key: condition.to_owned(), kind, state: State::Firing(gravity), ..blank.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_keep_their_stored_form() {
        for (text, mark) in [
            ("alpha 17", Mark::Notice("alpha 17")),
            ("down/web began", Mark::Began("down/web")),
            ("down/web ended", Mark::Ended("down/web")),
            ("is down/web down down web * 0", Mark::Description("down/web down down web * 0")),
            ("next down/web 0a1b2c3d", Mark::Next { condition: "down/web", digest: "0a1b2c3d" }),
            ("next 17", Mark::Notice("next 17")),
            ("told down/web", Mark::Told("down/web")),
            ("told 17", Mark::Notice("told 17")),
        ] {
            assert_eq!((Mark::parse(text), mark.to_string().as_str()), (mark, text));
        }
    }
}
