//! The JSON that a web hook receives.

use crate::alert::{Alert, State};
use crm_api::{Gravity, rfc3339};
use crm_config::{AlertKind, HookFormat};
use serde_json::{Value, json};
use std::time::Duration;

/// Alertmanager resolves an alert at its end time. Each repetition moves that on, so it is reached
/// only if no node has been able to send for this long.
const FIRES_FOR: Duration = Duration::from_secs(7 * 86_400);
/// The same for a notice, which is never resolved.
const NOTICE_FIRES_FOR: Duration = Duration::from_secs(300);
/// PagerDuty's limits for `summary` and `dedup_key`, and Slack's advice for `text`.
const SUMMARY_BYTES_MAX: usize = 1024;
const DEDUP_KEY_BYTES_MAX: usize = 255;
const SLACK_BYTES_MAX: usize = 3000;

/// What is posted, in order. `now` is the wall clock.
///
/// A pager ignores the resolution of an alert that it never had. So a past event opens one that ends
/// by itself.
pub(crate) fn bodies(
    format: HookFormat,
    alert: &Alert,
    routing_key: &str,
    now: Duration,
) -> Vec<Value> {
    let state = State::Notice { has_resolution: false };
    let event = (alert.is_past && format.is_pager()).then(|| Alert { state, ..alert.clone() });
    event.iter().chain([alert]).map(|alert| body(format, alert, routing_key, now)).collect()
}

fn body(format: HookFormat, alert: &Alert, routing_key: &str, now: Duration) -> Value {
    match format {
        HookFormat::Json => own(alert),
        HookFormat::Slack => slack(alert),
        HookFormat::Alertmanager => alertmanager(alert, now),
        HookFormat::PagerDuty => pagerduty(alert, routing_key),
    }
}

fn own(alert: &Alert) -> Value {
    let resolves = matches!(alert.state, State::Resolved { .. }).then(|| alert.topic());
    json!({
        "cluster": alert.cluster, "kind": alert.kind, "group": alert.group, "node": alert.node,
        "text": alert.text, "time": rfc3339(alert.at), "event": alert.event, "outage": alert.outage,
        "key": alert.key, "state": alert.state.word(), "resolves": resolves, "gravity": alert.gravity(),
        "code": alert.code, "groups": alert.groups, "cause": alert.cause, "next": alert.next,
        "lasted_secs": alert.lasted.map(|lasted| lasted.as_secs_f64()),
    })
}

fn slack(alert: &Alert) -> Value {
    let sign = match alert.state {
        State::Firing(Gravity::Down) => ":red_circle:",
        State::Firing(_) => ":warning:",
        State::Resolved { .. } => ":white_check_mark:",
        State::Notice { .. } => ":information_source:",
    };
    let text = format!("{sign} *{}*\n{}", alert.subject(), cut(&alert.text, SLACK_BYTES_MAX));
    // Unescaped, an agent's output such as `<!channel>` would be a mention or a link.
    json!({"text": text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")})
}

fn severity(alert: &Alert) -> &'static str {
    match alert.gravity() {
        Some(Gravity::Down) => "critical",
        Some(_) => "warning",
        None if alert.kind == AlertKind::Failed => "warning",
        None => "info",
    }
}

/// The labels identify the alert, so a resolution has exactly those of the alert that it resolves.
fn alertmanager(alert: &Alert, now: Duration) -> Value {
    let mut labels = json!({
        "alertname": format!("crm-{}", alert.topic()), "cluster": alert.cluster, "key": alert.key,
        "severity": severity(alert),
    });
    if let Some(group) = &alert.group {
        labels["group"] = json!(group);
    }
    if let Some(node) = &alert.node {
        labels["node"] = json!(node);
    }
    let (starts, ends) = match alert.state {
        State::Firing(_) => (alert.at.min(now), now + FIRES_FOR),
        State::Resolved { since, .. } => (since.min(alert.at), alert.at),
        State::Notice { .. } => (alert.at.min(now), now + NOTICE_FIRES_FOR),
    };
    json!([{
        "labels": labels, "annotations": {"summary": alert.subject(), "description": alert.text},
        "startsAt": rfc3339(starts), "endsAt": rfc3339(ends),
    }])
}

fn pagerduty(alert: &Alert, routing_key: &str) -> Value {
    let key = format!("{}/{}", alert.cluster, alert.key);
    let dedup_key = cut(&key, DEDUP_KEY_BYTES_MAX);
    if matches!(alert.state, State::Resolved { .. }) {
        return json!({"routing_key": routing_key, "event_action": "resolve", "dedup_key": dedup_key});
    }
    let summary = format!("cluster {}: {}", alert.cluster, alert.text);
    let mut payload = json!({
        "summary": cut(&summary, SUMMARY_BYTES_MAX), "severity": severity(alert),
        "source": alert.node.as_ref().map_or(alert.cluster.as_str(), |node| node.as_str()),
        "timestamp": rfc3339(alert.at), "group": alert.cluster, "class": alert.kind,
        "custom_details": {"cause": alert.cause, "next": alert.next, "code": alert.code, "groups": alert.groups},
    });
    if let Some(group) = &alert.group {
        payload["component"] = json!(group);
    }
    json!({
        "routing_key": routing_key, "event_action": "trigger", "dedup_key": dedup_key,
        "client": "crm", "payload": payload,
    })
}

fn cut(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(format: HookFormat) -> (Value, Value) {
        let at = Duration::from_secs(1000);
        let firing = Alert {
            kind: AlertKind::Down,
            state: State::Firing(Gravity::Down),
            group: Some("web".into()),
            text: format!("<!channel> {}", "ä".repeat(2000)),
            ..Alert::test("shop", Some("alpha".into()), at)
        };
        let state = State::Resolved { kind: AlertKind::Down, gravity: Gravity::Down, since: at };
        let resolved = Alert { kind: AlertKind::Repaired, state, at: at * 2, ..firing.clone() };
        (body(format, &firing, "k", at), body(format, &resolved, "k", at * 3))
    }

    #[test]
    fn a_resolution_names_the_same_alert_in_every_format() {
        let (firing, resolved) = pair(HookFormat::Alertmanager);
        assert_eq!(firing[0]["labels"], resolved[0]["labels"]);
        assert_eq!(resolved[0]["endsAt"], "1970-01-01T00:33:20.000Z");
        let (firing, resolved) = pair(HookFormat::PagerDuty);
        assert_eq!(firing["dedup_key"], resolved["dedup_key"]);
        assert_eq!([&firing["event_action"], &resolved["event_action"]], ["trigger", "resolve"]);
        assert!(firing["payload"]["summary"].as_str().unwrap().len() <= 1024);
        let (firing, resolved) = pair(HookFormat::Json);
        assert_eq!((&firing["key"], &firing["kind"]), (&resolved["key"], &resolved["resolves"]));
    }

    #[test]
    fn a_past_event_reaches_a_pager_and_leaves_nothing_open() {
        let at = Duration::from_secs(1000);
        let state = State::Resolved { kind: AlertKind::Down, gravity: Gravity::Down, since: at };
        let past = Alert { state, is_past: true, ..Alert::test("shop", None, at) };
        let posts = |format| bodies(format, &past, "k", at);
        let actions = posts(HookFormat::PagerDuty).into_iter().map(|it| it["event_action"].clone());
        assert_eq!(Vec::from_iter(actions), ["trigger", "resolve"]);
        assert_eq!(posts(HookFormat::Alertmanager)[0][0]["endsAt"], rfc3339(at + NOTICE_FIRES_FOR));
        assert_eq!(posts(HookFormat::Json).len(), 1);
    }

    #[test]
    fn text_cannot_mention_a_slack_channel() {
        assert!(pair(HookFormat::Slack).0["text"].as_str().unwrap().contains("&lt;!channel&gt;"));
    }
}
