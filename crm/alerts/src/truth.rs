//! What is true now about each alert. Every attempt to deliver one asks here first.

use crate::alert::{Alert, State};
use crate::marks::{Labels, labels};
use crm_collections::SortedMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Truth {
    /// The alerts without a resolution, each in its present form if this node sees its problem.
    pub(crate) open: SortedMap<Labels, Option<Alert>>,
    pub(crate) has_quorum: bool,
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
    pub(crate) fn about(&self, alert: &Alert) -> Verdict {
        match (alert.state, self.open.get(&labels(alert))) {
            (State::Firing(_), Some(Some(present))) => {
                Verdict::True(Box::new(Alert { cluster: alert.cluster.clone(), ..present.clone() }))
            }
            (State::Firing(_), Some(None)) => Verdict::Unknown,
            (State::Firing(_), None) | (State::Resolved { .. }, Some(_)) => Verdict::Outdated,
            _ => Verdict::True(Box::new(alert.clone())),
        }
    }

    /// Whether another node may have resolved this alert before it has arrived just now.
    pub(crate) fn may_have_overtaken(&self, alert: &Alert) -> bool {
        let is_sure = self.has_quorum && matches!(self.about(alert), Verdict::True(_));
        matches!(alert.state, State::Firing(_)) && !is_sure
    }
}

/// The resolution for a recipient that never got `alert`.
pub(crate) fn instead_of(alert: &Alert, resolution: Alert) -> Alert {
    let is_resolution = matches!(resolution.state, State::Resolved { .. });
    let was_real = alert.is_certain || resolution.outage.is_some();
    Alert { is_past: resolution.is_past || is_resolution && was_real, ..resolution }
}
