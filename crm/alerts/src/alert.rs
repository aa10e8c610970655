//! An alert, and the choice of its recipients.

use crm_api::{Gravity, Interruption};
use crm_config::{AlertKind, AlertSpec};
use crm_core::data::status::event::Event;
use crm_core::types::id::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    pub kind: AlertKind,
    pub state: State,
    /// The same in a problem's alert and in its resolution.
    pub key: String,
    pub cluster: String,
    pub group: Option<GroupId>,
    /// All groups that it is about.
    pub groups: Vec<GroupId>,
    pub node: Option<NodeId>,
    /// The whole alert in a few sentences, with the cause and the next step.
    pub text: String,
    /// The code of the problem when it opened.
    pub code: Option<String>,
    pub cause: String,
    pub next: String,
    /// When it happened, since the Unix epoch.
    pub at: Duration,
    /// How long the problem has lasted.
    pub lasted: Option<Duration>,
    /// The event that raised a notice.
    pub event: Option<Event>,
    /// The outage that has ended.
    pub outage: Option<Interruption>,
    /// The alert of a lost node reports the same, so this one is only for those who do not get that.
    #[serde(default)]
    pub is_covered: bool,
    /// Its sender had a quorum, so the problem was real even if it is over before anyone hears of it.
    #[serde(default)]
    pub is_certain: bool,
    /// A resolution that no alert has preceded, so it is the only word about its problem.
    #[serde(default)]
    pub is_past: bool,
    /// The lost node from which it follows.
    #[serde(skip)]
    pub lost_node: Option<NodeId>,
    /// In the alert of a lost node: what has become of its groups.
    #[serde(skip)]
    pub takeovers: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// A problem has opened.
    Firing(Gravity),
    /// The problem is over. The fields are those of the alert that opened it.
    Resolved { kind: AlertKind, gravity: Gravity, since: Duration },
    /// Something has happened, and no resolution follows. `has_resolution`: the resolution of a
    /// `down` alert reports the same.
    Notice { has_resolution: bool },
}

impl State {
    pub(crate) fn word(self) -> &'static str {
        match self {
            State::Firing(_) => "firing",
            State::Resolved { .. } => "resolved",
            State::Notice { .. } => "notice",
        }
    }
}

/// The kind that selects all problems of this gravity.
pub(crate) fn kind_of(gravity: Gravity) -> AlertKind {
    if gravity == Gravity::Down { AlertKind::Down } else { AlertKind::Risk }
}

impl Alert {
    pub(crate) fn notice(kind: AlertKind, key: String, text: String, at: Duration) -> Alert {
        Alert {
            kind,
            state: State::Notice { has_resolution: false },
            key,
            cluster: String::new(),
            group: None,
            groups: Vec::new(),
            node: None,
            text,
            code: None,
            cause: String::new(),
            next: String::new(),
            at,
            lasted: None,
            event: None,
            outage: None,
            is_covered: false,
            is_certain: false,
            is_past: false,
            lost_node: None,
            takeovers: String::new(),
        }
    }

    /// For `crm alerts test`.
    #[must_use]
    pub fn test(cluster: &str, node: Option<NodeId>, at: Duration) -> Alert {
        let text = "this is a test of the alerts; nothing has happened".to_owned();
        let alert = Alert::notice(AlertKind::Test, format!("test/{}", at.as_secs()), text, at);
        Alert { cluster: cluster.to_owned(), node, ..alert }
    }

    /// The kind of the alert. For a resolution, the kind of the alert that is resolved.
    pub(crate) fn topic(&self) -> AlertKind {
        match self.state {
            State::Resolved { kind, .. } => kind,
            _ => self.kind,
        }
    }

    pub(crate) fn gravity(&self) -> Option<Gravity> {
        match self.state {
            State::Firing(gravity) | State::Resolved { gravity, .. } => Some(gravity),
            State::Notice { .. } => None,
        }
    }

    /// An open alert is sent again when this changes.
    pub(crate) fn gist(&self) -> &str {
        if self.takeovers.is_empty() { &self.next } else { &self.takeovers }
    }

    pub(crate) fn is_for(&self, recipient: &AlertSpec) -> bool {
        let takes = |kind| recipient.on.contains(&kind);
        // The account of a finished outage pages nobody, unless it goes to a pager.
        let is_account = self.outage.is_some()
            && matches!(self.state, State::Resolved { .. })
            && !recipient.hook.format.is_pager();
        match self.state {
            _ if self.is_covered && takes(AlertKind::Risk) && !is_account => false,
            State::Firing(gravity) => takes(self.kind) || takes(kind_of(gravity)),
            State::Resolved { kind, gravity, .. } => {
                // For the kinds that are older than resolutions, `repaired` must be chosen.
                let asks = takes(AlertKind::Repaired) && kind != kind_of(gravity);
                takes(kind_of(gravity)) || asks || takes(kind) && recipient.hook.format.is_pager()
            }
            State::Notice { has_resolution } => {
                takes(self.kind) && !(has_resolution && takes(AlertKind::Down))
            }
        }
    }

    /// One line, for the subject of a mail.
    #[must_use]
    pub fn subject(&self) -> String {
        let about = match (&self.group, &self.node) {
            (Some(group), _) => format!(" {group}"),
            (None, Some(node)) => format!(" {node}"),
            (None, None) => String::new(),
        };
        format!("cluster {}:{about} {}", self.cluster, self.kind)
    }
}
