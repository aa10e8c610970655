//! Sends an open alert again when its next step has changed, or a lost node's groups have moved.

use super::{SECOND, Step};
use crate::alert::Alert;
use crate::marks::{self, Marks, Open};
use crm_api::Gravity;
use crm_collections::SortedMap;
use std::time::Duration;

/// How long the new step of an outage must last. A takeover passes through several.
const OUTAGE_HOLD: u64 = 3 * SECOND;
/// The same for a risk, and for a step that the alert has named before. Retries alternate between
/// two steps.
const LONG_HOLD: u64 = 30 * SECOND;

/// For each open alert whose recipients have an outdated step: the present one, and since when.
#[derive(Debug, Default)]
pub(super) struct NextSteps(SortedMap<String, (String, u64)>);

impl NextSteps {
    pub(super) fn update(&mut self, present: &SortedMap<String, Alert>, marks: &Marks, now: u64) {
        let mut before = std::mem::take(&mut self.0);
        for (name, alert) in present {
            if marks.open(name).is_some_and(|open| open.is_outdated_by(alert.gist())) {
                let same = before.remove(name).filter(|(next, _)| next == alert.gist());
                self.0.insert(name.clone(), same.unwrap_or_else(|| (alert.gist().to_owned(), now)));
            }
        }
    }

    pub(super) fn since(&self) -> impl Iterator<Item = u64> {
        self.0.values().map(|(_, since)| *since)
    }

    /// The alerts that are due. Conditions that were merged into one alert stay merged.
    pub(super) fn repetitions(
        &self,
        present: &SortedMap<String, Alert>,
        marks: &Marks,
        is_own: impl Fn(&str, &Open) -> bool,
        now: u64,
    ) -> Vec<Step> {
        let mut by_key: SortedMap<&str, Step> = SortedMap::new();
        for (name, (next, since)) in &self.0 {
            let (Some(open), Some(alert)) = (marks.open(name), present.get(name)) else { continue };
            let is_about_outage =
                alert.gravity() == Some(Gravity::Down) || !alert.takeovers.is_empty();
            let is_urgent = is_about_outage && !open.has_named(next);
            let hold = if is_urgent { OUTAGE_HOLD } else { LONG_HOLD };
            if !is_own(name, open) || now.saturating_sub(*since) < hold {
                continue;
            }

            let first = || Step::sending(present_form(name, open, alert, now), Vec::new());
            let step = by_key.entry(&open.alert.key).or_insert_with(first);
            step.marks.push(marks::next(name, next));
        }
        by_key.into_values().collect()
    }
}

/// The present text, under the labels by which the recipients know the open alert.
pub(super) fn present_form(name: &str, open: &Open, present: &Alert, now: u64) -> Alert {
    let first = &open.alert;
    let open_for = Duration::from_micros(now.saturating_sub(open.number));
    let text = match first.key == name {
        true => present.text.clone(),
        false => format!("several alerts `{}` at once; one of them: {}", first.kind, present.text),
    };
    Alert {
        text,
        at: first.at,
        code: first.code.clone().or_else(|| present.code.clone()),
        is_covered: first.is_covered,
        kind: first.kind,
        state: first.state,
        key: first.key.clone(),
        group: first.group.clone(),
        node: first.node.clone(),
        lasted: Some(open_for + first.lasted.unwrap_or_default()),
        ..present.clone()
    }
}
