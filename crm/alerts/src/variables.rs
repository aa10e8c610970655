//! What an alert command receives: our variables, those of Pacemaker's alert agents, and the
//! arguments of keepalived's `notify`.

use crate::Alert;
use crm_api::rfc3339;
use crm_config::AlertKind;

/// For the environment.
pub(crate) fn variables(alert: &Alert, recipient: &str) -> Vec<(&'static str, String)> {
    let name = |name: Option<&str>| name.unwrap_or_default().to_owned();
    let group = name(alert.group.as_ref().map(|group| group.as_str()));
    let node = name(alert.node.as_ref().map(|node| node.as_str()));
    let (time, text) = (rfc3339(alert.at), alert.text.clone());
    let is_bad = matches!(alert.kind, AlertKind::Failed | AlertKind::Down);
    let kind = match alert.kind {
        AlertKind::Fenced => "fencing",
        _ if alert.group.is_some() => "resource",
        _ => "node",
    };
    let code = if is_bad { "1" } else { "0" };
    let all = vec![
        ("CRM_ALERT_KIND", alert.kind.to_string()),
        ("CRM_ALERT_CLUSTER", alert.cluster.clone()),
        ("CRM_ALERT_GROUP", group.clone()),
        ("CRM_ALERT_NODE", node.clone()),
        ("CRM_ALERT_TEXT", text.clone()),
        ("CRM_ALERT_TIME", time.clone()),
        ("CRM_ALERT_KEY", alert.key.clone()),
        ("CRM_ALERT_STATE", alert.state.word().to_owned()),
        ("CRM_ALERT_CODE", alert.code.clone().unwrap_or_default()),
        ("CRM_ALERT_CAUSE", alert.cause.clone()),
        ("CRM_ALERT_NEXT", alert.next.clone()),
        (
            "CRM_ALERT_LASTED",
            alert.lasted.map(|it| format!("{:.3}", it.as_secs_f64())).unwrap_or_default(),
        ),
        // Pacemaker's, as its documentation lists them.
        ("CRM_alert_version", "1.1.15".to_owned()),
        ("CRM_alert_kind", kind.to_owned()),
        ("CRM_alert_recipient", recipient.to_owned()),
        ("CRM_alert_node", node),
        ("CRM_alert_nodeid", "0".to_owned()),
        ("CRM_alert_node_sequence", (alert.at.as_micros() % 1_000_000_000).to_string()),
        ("CRM_alert_timestamp", time),
        ("CRM_alert_timestamp_epoch", alert.at.as_secs().to_string()),
        ("CRM_alert_timestamp_usec", alert.at.subsec_micros().to_string()),
        ("CRM_alert_desc", text),
        ("CRM_alert_rsc", group),
        ("CRM_alert_task", if is_bad { "monitor" } else { "start" }.to_owned()),
        ("CRM_alert_interval", "0".to_owned()),
        ("CRM_alert_rc", code.to_owned()),
        ("CRM_alert_target_rc", "0".to_owned()),
        ("CRM_alert_status", if is_bad { "4" } else { "0" }.to_owned()),
    ];
    // An environment variable cannot contain a zero byte.
    all.into_iter().map(|(name, value)| (name, value.replace('\0', " "))).collect()
}

/// `INSTANCE NAME STATE PRIORITY`.
pub(crate) fn arguments(alert: &Alert) -> [String; 4] {
    let state = match alert.kind {
        AlertKind::Moved | AlertKind::Repaired => "MASTER",
        AlertKind::NoOtherNode | AlertKind::Risk => "BACKUP",
        AlertKind::Fenced | AlertKind::Failed | AlertKind::QuorumLost | AlertKind::Down => "FAULT",
        // Use a word that is not a keepalived state, so that scripts ignore the test.
        AlertKind::Test => "TEST",
    };
    let name = alert.group.as_ref().map_or(alert.cluster.as_str(), |group| group.as_str());
    ["INSTANCE".to_owned(), name.to_owned(), state.to_owned(), "100".to_owned()]
}
