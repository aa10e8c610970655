//! Alerts that a recipient did not take. They are in the history, so they outlast their sender, and
//! the nodes take turns to try them again: another node may have a way to the recipient.
//!
//! Pure: it sends nothing. Times are microseconds of the history's clock.

use crate::alert::{Alert, State};
use crate::duty::Duty;
use crate::truth::{Truth, Verdict};
use crm_api::UndeliveredAlert;
use crm_collections::SortedMap;
use crm_config::{AlertKind, AlertSpec, AlertTo};
use crm_core::types::id::NodeId;

const SECOND: u64 = 1_000_000;
/// The first turn comes after the sender's own retries. Each pause is twice the one before.
const FIRST_PAUSE: u64 = 15 * SECOND;
/// The longest pause for a web hook. A command or a mail may have reached someone although it failed.
const HOOK_PAUSE_MAX: u64 = 30 * SECOND;
const OTHER_PAUSE_MAX: u64 = 3600 * SECOND;
const GIVEN_UP_AFTER: u64 = 86_400 * SECOND;

/// This node's task for an undelivered alert.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// With the index of the recipient.
    Try { id: String, recipient: usize, alert: Box<Alert> },
    /// The recipient was edited, perhaps to repair it. The alert begins anew under its new id.
    Resend { id: String, recipient: usize, alert: Box<Alert> },
    /// With the message for the history.
    Drop { id: String, message: String },
}

#[derive(Debug, Default)]
pub(crate) struct Redelivery {
    /// The last turn in which this node has acted on each alert, by its number in the history.
    acted: SortedMap<u64, usize>,
}

/// Names an alert and its recipient on all nodes, and shows no secret.
pub(crate) fn id(recipient: &AlertSpec, alert: &Alert) -> String {
    let name = format!("{}{} {}", prefix(recipient.id()), alert.key, alert.state.word());
    match (&alert.node, alert.state) {
        (Some(node), _) if alert.kind == AlertKind::Test => test_id(recipient.id(), node),
        // Each has an account of its own, and perhaps other labels.
        (_, State::Resolved { since, .. }) => format!("{name} {}", since.as_millis()),
        _ => name,
    }
}

/// All tests of one node's way to a recipient have one name, so a success ends an earlier failure.
pub(crate) fn test_id(recipient: u32, node: &NodeId) -> String {
    format!("{}test from {node}", prefix(recipient))
}

/// Names a recipient in the history, without secrets. `number` counts from 1.
pub(crate) fn name(recipient: &AlertSpec, number: usize) -> String {
    format!("recipient {number} ({})", recipient.to)
}

fn prefix(recipient: u32) -> String {
    format!("{recipient:08x} ")
}

/// The alert for the history. A long one loses its details.
pub(crate) fn packed(alert: &Alert) -> String {
    let whole = serde_json::json!(alert).to_string();
    if whole.len() <= UndeliveredAlert::BYTES_MAX {
        return whole;
    }
    let mut short = Alert { event: None, outage: None, ..alert.clone() };
    short.groups.truncate(10);
    for text in [&mut short.text, &mut short.cause, &mut short.next] {
        text.truncate(text.floor_char_boundary(UndeliveredAlert::BYTES_MAX / 8));
    }
    serde_json::json!(short).to_string()
}

/// The open alert with this key, if the recipient has not got it.
pub(crate) fn missed(
    all: &[UndeliveredAlert],
    recipient: &AlertSpec,
    alert: &Alert,
) -> Option<Alert> {
    let firing = Alert { state: State::Firing(alert.gravity()?), ..alert.clone() };
    let id = id(recipient, &firing);
    serde_json::from_str(&all.iter().find(|entry| entry.id == id)?.alert).ok()
}

impl Redelivery {
    pub(crate) fn due(
        &mut self,
        all: &[UndeliveredAlert],
        recipients: &[&AlertSpec],
        duty: &Duty,
        truth: &Truth,
        now: u64,
    ) -> Vec<Task> {
        self.acted.retain(|number, _| all.iter().any(|it| it.number == *number));
        let mut tasks = Vec::new();
        for entry in all {
            let found = recipients.iter().position(|it| entry.id.starts_with(&prefix(it.id())));
            let is_hook = found.is_none_or(|at| matches!(recipients[at].to, AlertTo::Webhook(_)));
            let age = now.saturating_sub(entry.number);
            let turn = turn(age, if is_hook { HOOK_PAUSE_MAX } else { OTHER_PAUSE_MAX });
            // A delivery by another node would not show that the tested one can send.
            let is_test =
                found.is_some_and(|at| entry.id == test_id(recipients[at].id(), &entry.node));
            let is_ours = match is_test && age <= GIVEN_UP_AFTER {
                true => duty.me.as_ref() == Some(&entry.node),
                false => duty.rank().is_some_and(|rank| turn % duty.able.len() == rank),
            };
            let alert = serde_json::from_str::<Alert>(&entry.alert);
            let is_edited = |at: &usize| name(recipients[*at], at + 1) == entry.recipient;
            let edited = (0..recipients.len()).find(is_edited).filter(|_| found.is_none());
            let verdict = alert.as_ref().ok().zip(found.or(edited));
            let verdict = verdict.map(|(alert, at)| truth.about(alert, recipients[at]));
            let is_outdated = verdict == Some(Verdict::Outdated);
            let (is_due, turn) = match is_outdated {
                true => (duty.is_sender(), usize::MAX),
                false => (is_ours && turn > 0, turn),
            };
            if !is_due || self.acted.insert(entry.number, turn) == Some(turn) {
                continue;
            }
            let reason = match (found.or(edited), alert) {
                (None, _) => "the recipient was replaced or removed",
                (_, Err(_)) => "it cannot be read",
                _ if is_outdated => "a later alert has replaced it",
                _ if age > GIVEN_UP_AFTER => "it was tried for a day",
                (Some(at), Ok(alert)) => {
                    let (id, alert) = (entry.id.clone(), Box::new(alert));
                    tasks.push(match edited {
                        Some(recipient) => Task::Resend { id, recipient, alert },
                        None => Task::Try { id, recipient: at, alert },
                    });
                    continue;
                }
            };
            let message = format!("an alert for {} is no longer tried: {reason}", entry.recipient);
            tasks.push(Task::Drop { id: entry.id.clone(), message });
        }
        tasks
    }
}

/// How many pauses have passed.
fn turn(mut age: u64, pause_max: u64) -> usize {
    let (mut turn, mut pause) = (0, FIRST_PAUSE);
    while age >= pause && pause < pause_max {
        (turn, age, pause) = (turn + 1, age - pause, pause_max.min(2 * pause));
    }
    turn + usize::try_from(age / pause).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_api::Gravity;
    use std::time::Duration;

    /// `SECOND NODE` of each attempt and `SECOND drop`, in the first `secs` seconds.
    fn tasks(recipient: &str, configured: &str, is_open: bool, secs: u64) -> Vec<String> {
        let spec = |text: &str| crm_config::alerts(&format!("alerts: [{text}]")).remove(0);
        let alert = Alert {
            state: State::Firing(Gravity::Down),
            text: "\"".repeat(9000),
            ..Alert::test("shop", None, Duration::ZERO)
        };
        let entry = [UndeliveredAlert {
            id: id(&spec(recipient), &alert),
            recipient: name(&spec(recipient), 1),
            reason: String::new(),
            alert: packed(&alert),
            node: "a".into(),
            number: 0,
        }];
        assert!(entry[0].alert.len() <= UndeliveredAlert::BYTES_MAX);
        let (mut nodes, configured) =
            (["a", "b"].map(|name| (name, Redelivery::default())), spec(configured));
        let open = is_open.then(|| {
            (
                crate::marks::labels(&alert),
                crate::truth::Open { key: alert.key.clone(), present: Some(alert.clone()) },
            )
        });
        let truth = Truth { open: open.into_iter().collect(), has_quorum: true };
        let mut all = Vec::new();
        for second in (0..secs).step_by(5) {
            for (name, node) in &mut nodes {
                let duty = Duty {
                    me: Some((*name).into()),
                    able: vec!["a".into(), "b".into()],
                    ..Duty::default()
                };
                match node.due(&entry, &[&configured], &duty, &truth, second * SECOND).pop() {
                    Some(Task::Try { .. }) => all.push(format!("{second} {name}")),
                    Some(Task::Drop { .. }) => {
                        return [all, vec![format!("{second} drop")]].concat();
                    }
                    Some(Task::Resend { .. }) => return vec![format!("{second} resend")],
                    None => {}
                }
            }
        }
        all
    }

    #[test]
    fn the_nodes_take_turns_until_the_alert_is_outdated_or_a_day_old() {
        let (hook, mail) = ("webhook: http://a.test/", "mail: a@b");
        assert_eq!(tasks(hook, hook, true, 110), ["15 b", "45 a", "75 b", "105 a"]);
        assert_eq!(tasks(mail, mail, true, 110), ["15 b", "45 a", "105 b"]);
        assert_eq!(tasks(hook, hook, false, 110), ["0 drop"]);
        assert_eq!(tasks(hook, mail, true, 110), ["15 drop"]);
        let with_token = "{webhook: 'http://a.test/', headers: {X-Token: new}}";
        assert_eq!(tasks(hook, with_token, true, 110), ["15 resend"]);
        assert_eq!(tasks(hook, with_token, false, 110), ["0 drop"]);
        let day = tasks(mail, mail, true, 100_000);
        assert!(day.len() < 40 && day[day.len() - 1].ends_with("drop"), "{day:?}");
    }
}
