//! Events as older releases have stored them. An event is migrated where it enters: from a file of
//! the history, or from a peer.
//!
//! Before release 0.2.0 events had no `data`, so it is recovered from their text. Up to 0.6.0, five
//! kinds were stored with those texts, beside their data.

use crm_api::parse_alert_note;
use crm_core::data::status::event::{
    Event, EventData, GrantChange, MoveMotive, OperatorAction, RestartCount,
};
use crm_core::types::time::Span;

const OPERATOR_STOP: &str = "it is stopped by an operator";
const OPERATOR_MOVE: &str = "an operator sent it there";
const LEAVES: &str = "this node leaves: its groups move or stop";
const KEEPS: &str = "this node ends and keeps everything running";
const RESTARTING: &str = "; restarting it and what follows it in place (";

/// Gives an event its data and its present wording.
pub(crate) fn upgrade(event: &mut Event) {
    match event.data {
        EventData::Other => event.data = parse(event).unwrap_or_default(),
        EventData::Decided { .. }
        | EventData::ResourceRestarting { .. }
        | EventData::Operator { .. }
        | EventData::DaemonEnding { .. }
        | EventData::AlertSent { .. } => event.text = event.data.to_string(),
        _ => {}
    }
}

/// Up to 0.6.0, the mark of an unconfirmed outage stood beside it in the checkpoint.
pub(crate) fn upgrade_checkpoint(checkpoint: &mut serde_json::Value) {
    let groups = checkpoint.pointer_mut("/story/groups").and_then(|it| it.as_object_mut());
    for log in groups.into_iter().flat_map(|groups| groups.values_mut()) {
        if log["only_silent"] == true && log["open"].is_object() {
            log["open"]["unconfirmed"] = true.into();
        }
    }
}

/// Only these events had fields that were read from the text.
fn parse(event: &Event) -> Option<EventData> {
    let (text, group, resource) =
        (event.text.as_str(), event.group.clone(), event.resource.clone());
    Some(match event.kind.as_str() {
        "decided" => {
            let (decision, reason) = text.split_once(": ")?;
            let change = match decision.split(' ').collect::<Vec<_>>()[..] {
                ["group", _, "granted", "to", to] => GrantChange::Assigned { to: to.into() },
                ["group", _, "ends", "on", on] => GrantChange::StopOrdered { on: on.into() },
                _ => return None,
            };
            let motive = match reason {
                OPERATOR_STOP => MoveMotive::OperatorStop,
                OPERATOR_MOVE => MoveMotive::OperatorMove,
                _ => MoveMotive::Placement,
            };
            EventData::Decided { group: group?, change, motive, reason: reason.to_owned() }
        }
        "resource-failed" => {
            let reason = text.replacen(") is not running", ") stopped unexpectedly", 1);
            EventData::ResourceFailed { group: group?, resource: resource?, reason }
        }
        "resource-restarting" => {
            let (reason, count) = text.strip_suffix(')')?.rsplit_once(RESTARTING)?;
            let (reason, restart) = (reason.to_owned(), parse_restart_count(count)?);
            EventData::ResourceRestarting { group: group?, resource: resource?, reason, restart }
        }
        "operator" => {
            let (by, command) = text.split_once(": ")?;
            let action = match command.strip_prefix("crm ")?.split(' ').collect::<Vec<_>>()[..] {
                ["standby", node] => Some(OperatorAction::Standby(node.into())),
                ["maintenance", state] | ["maintenance", state, "--for", _] => {
                    Some(OperatorAction::Maintenance(state == "on"))
                }
                ["fence", node] => Some(OperatorAction::Fence(node.into())),
                ["confirm-dead", node] => Some(OperatorAction::ConfirmDead(node.into())),
                _ => None,
            };
            EventData::Operator { by: by.to_owned(), command: command.to_owned(), action }
        }
        "ending" => {
            let (by, how) = text.strip_prefix("asked by ")?.split_once(": ")?;
            let leaves = [LEAVES, KEEPS].contains(&how).then_some(how == LEAVES)?;
            EventData::DaemonEnding { by: by.to_owned(), leaves }
        }
        "alerted" => parse_alert_note(text),
        _ => return None,
    })
}

/// `1 of 3 within 10m`.
fn parse_restart_count(text: &str) -> Option<RestartCount> {
    let [number, "of", allowed, "within", window] = text.split(' ').collect::<Vec<_>>()[..] else {
        return None;
    };
    let units = [("us", 1.0), ("ms", 1e3), ("s", 1e6), ("m", 6e7), ("h", 3.6e9)];
    let micros = units.into_iter().find_map(|(unit, micros)| {
        Some(window.strip_suffix(unit)?.parse::<f64>().ok()? * micros)
    })?;
    let window = Span::micros(micros.round() as u64);
    Some(RestartCount { number: number.parse().ok()?, allowed: allowed.parse().ok()?, window })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Texts of release b6502a8, each with what it means.
    fn samples() -> Vec<(&'static str, EventData)> {
        let decided = |change, motive, reason: &str| EventData::Decided {
            group: "web".into(),
            change,
            motive,
            reason: reason.into(),
        };
        let stop = || GrantChange::StopOrdered { on: "alpha".into() };
        let operator = |command: &str, action| EventData::Operator {
            by: "root (812)".into(),
            command: command.into(),
            action,
        };
        let ending = |leaves| EventData::DaemonEnding { by: "a signal".into(), leaves };
        let restarting = |window| EventData::ResourceRestarting {
            group: "web".into(),
            resource: "app".into(),
            reason: "app (process) is not running".into(),
            restart: RestartCount { number: 1, allowed: 3, window },
        };
        vec![
            (
                "group web granted to beta: its first choice",
                decided(
                    GrantChange::Assigned { to: "beta".into() },
                    MoveMotive::Placement,
                    "its first choice",
                ),
            ),
            (
                "group web ends on alpha: it is stopped by an operator",
                decided(stop(), MoveMotive::OperatorStop, "it is stopped by an operator"),
            ),
            (
                "group web ends on alpha: an operator sent it there",
                decided(stop(), MoveMotive::OperatorMove, "an operator sent it there"),
            ),
            (
                "group web ends on alpha: it prefers node beta (failback: auto)",
                decided(stop(), MoveMotive::Placement, "it prefers node beta (failback: auto)"),
            ),
            (
                "app (process) is not running; restarting it and what follows it in place (1 of 3 \
                 within 10m)",
                restarting(Span::secs(600)),
            ),
            (
                "app (process) is not running; restarting it and what follows it in place (1 of 3 \
                 within 1.500s)",
                restarting(Span::millis(1500)),
            ),
            (
                "root (812): crm standby beta",
                operator("crm standby beta", Some(OperatorAction::Standby("beta".into()))),
            ),
            (
                "root (812): crm maintenance on --for 1h",
                operator("crm maintenance on --for 1h", Some(OperatorAction::Maintenance(true))),
            ),
            (
                "root (812): crm fence beta",
                operator("crm fence beta", Some(OperatorAction::Fence("beta".into()))),
            ),
            (
                "root (812): crm confirm-dead beta",
                operator("crm confirm-dead beta", Some(OperatorAction::ConfirmDead("beta".into()))),
            ),
            ("root (812): crm stop web", operator("crm stop web", None)),
            ("asked by a signal: this node leaves: its groups move or stop", ending(true)),
            ("asked by a signal: this node ends and keeps everything running", ending(false)),
            (
                "operators are told: db [main] failed [alpha 17, quorum began]",
                EventData::AlertSent {
                    message: "db [main] failed".into(),
                    keys: vec!["alpha 17".into(), "quorum began".into()],
                },
            ),
        ]
    }

    fn read(json: serde_json::Value) -> Event {
        let mut event = serde_json::from_value(json).expect("an event");
        upgrade(&mut event);
        event
    }

    #[test]
    fn the_texts_of_an_earlier_release_yield_their_data() {
        for (text, data) in samples() {
            let Event { kind, group, resource, .. } = data.clone().into();
            let event = read(
                json!({"severity": "info", "kind": kind, "node": null, "group": group, "resource": resource, "text": text}),
            );
            assert_eq!((event.data, event.text.as_str()), (data, text));
        }
    }

    #[test]
    fn an_event_with_data_and_an_older_text_gets_the_present_wording() {
        for (text, data) in samples() {
            let present = Event::from(data);
            assert_eq!(read(json!(Event { text: text.to_owned(), ..present.clone() })), present);
        }
    }

    #[test]
    fn an_event_without_readable_data_is_known_by_its_kind() {
        use crm_core::data::status::event::EventCode;
        for data in
            [json!(null), json!({"code": "from-the-future"}), json!({"code": "fenced", "node": 7})]
        {
            let event =
                read(json!({"severity": "warning", "kind": "fenced", "text": "off", "data": data}));
            assert_eq!((event.code(), event.text.as_str()), (EventCode::Fenced, "off"));
        }
        let unknown = read(json!({"severity": "info", "kind": "from-the-future", "text": "news"}));
        assert_eq!(unknown.code(), EventCode::Other);
    }
}
