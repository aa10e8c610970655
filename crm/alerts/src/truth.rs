//! What is true now about each alert. Every attempt to deliver one asks here first.

use crate::alert::{Alert, State};
use crate::marks::{Labels, labels};
use crm_collections::SortedMap;
use crm_config::{AlertSpec, HookFormat};

#[derive(Clone, Debug, Default)]
pub(crate) struct Truth {
    pub(crate) open: SortedMap<Labels, Open>,
    pub(crate) has_quorum: bool,
}

/// An alert without a resolution.
#[derive(Clone, Debug)]
pub(crate) struct Open {
    pub(crate) key: String,
    /// Its present form, if this node sees its problem.
    pub(crate) present: Option<Alert>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// With its present text.
    True(Box<Alert>),
    /// It may be over, or this node cannot tell.
    Unknown,
    /// A later alert with the same key says otherwise.
    Outdated,
}

impl Truth {
    pub(crate) fn about(&self, alert: &Alert, recipient: &AlertSpec) -> Verdict {
        let own = self.open.get(&labels(alert));
        let State::Resolved { since, .. } = alert.state else {
            return match (alert.state, own) {
                (State::Notice { .. }, _) => Verdict::True(Box::new(alert.clone())),
                (_, Some(Open { present: Some(present), .. })) => Verdict::True(Box::new(Alert {
                    cluster: alert.cluster.clone(),
                    ..present.clone()
                })),
                (_, Some(_)) => Verdict::Unknown,
                (_, None) => Verdict::Outdated,
            };
        };

        let would_end_another = match recipient.hook.format {
            HookFormat::Alertmanager => own.is_some(),
            _ => self.open.values().any(|open| open.key == alert.key),
        };
        match would_end_another {
            false => Verdict::True(Box::new(alert.clone())),
            // Its account is still true, under a key of its own.
            true if alert.is_past || alert.outage.is_some() => {
                let key = format!("{}@{}", alert.key, since.as_secs());
                Verdict::True(Box::new(Alert { key, ..alert.clone() }))
            }
            true => Verdict::Outdated,
        }
    }

    /// Whether another node may have resolved this alert before it has arrived just now.
    pub(crate) fn may_have_overtaken(&self, alert: &Alert) -> bool {
        let is_present = self.open.get(&labels(alert)).is_some_and(|open| open.present.is_some());
        matches!(alert.state, State::Firing(_)) && !(self.has_quorum && is_present)
    }
}

/// The resolution for a recipient that never got `alert`.
pub(crate) fn instead_of(alert: &Alert, resolution: Alert) -> Alert {
    let is_resolution = matches!(resolution.state, State::Resolved { .. });
    let was_real = alert.is_certain || resolution.outage.is_some();
    Alert { is_past: resolution.is_past || is_resolution && was_real, ..resolution }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redelivery::id;
    use crm_api::Gravity;
    use crm_config::AlertKind;
    use std::time::Duration;

    #[test]
    fn a_late_resolution_is_kept_apart_from_a_later_outage_and_does_not_end_it() {
        let text = "alerts: [mail: a@b, {webhook: 'http://a.test/', format: alertmanager}]";
        let [mail, alertmanager] = &crm_config::alerts(text)[..] else { panic!("two recipients") };
        let resolution = |node: &str, secs| {
            let since = Duration::from_secs(secs);
            let state = State::Resolved { kind: AlertKind::Down, gravity: Gravity::Down, since };
            let blank = Alert::test("shop", Some(node.into()), since);
            Alert {
                kind: AlertKind::Repaired,
                state,
                key: "down/db".into(),
                is_past: true,
                ..blank
            }
        };
        let (first, later) = (resolution("alpha", 7), resolution("beta", 9));
        assert_ne!(id(mail, &first), id(mail, &resolution("alpha", 9)));

        let open = [(labels(&later), Open { key: later.key, present: None })].into();
        let truth = Truth { open, has_quorum: true };
        let keys = [mail, alertmanager].map(|recipient| match truth.about(&first, recipient) {
            Verdict::True(alert) => alert.key,
            other => panic!("{other:?}"),
        });
        assert_eq!(keys, ["down/db@7", "down/db"]);
    }
}
