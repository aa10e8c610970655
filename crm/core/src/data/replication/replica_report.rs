//! A node's report about its copy of the data, read from the attributes of the agent
//! (docs/reference/agent-contract.md).

use super::progress::{LogPoint, Rollback};
use super::settings_report::SettingsReport;
use super::{Data, Position};
use crate::data::certificate::ExpiringCertificate;
use crate::data::operation::{OpOutcome, OpResult};
use crate::model::Service;
use crate::types::id::{NodeId, Stamp};
use crate::types::time::Span;
use crm_collections::SortedMap;
use crm_metadata::replica::{LogEnd, ReplicaReport, Role};
use serde::{Deserialize, Serialize};

const PUBLISHED_MAX: usize = 512;

/// The server that runs on the data, as its node reports it. The node's own `CopyState` has more
/// detail, and describes the changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Server {
    /// The last status check failed. The server may be running.
    #[default]
    Unknown,
    Stopped,
    /// `start` recovers, rewinds or copies the data, for a standby or before a promotion.
    Starting,
    Standby,
    Primary,
}

/// The result of one status check of one node's copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyReport {
    /// The record that the node had applied when the check began.
    pub under: Stamp,
    pub server: Server,
    pub data: Data,
    /// The identifier that all copies of one database share.
    pub system: Option<String>,
    pub timeline: Option<u32>,
    /// Where a primary's timeline began.
    pub fork: Option<Position>,
    /// The end of the log on its disk, while the server runs.
    pub position: Option<Position>,
    /// The last record of a primary that was shut down in order.
    pub stopped_at: Option<Position>,
    /// A standby receives the primary's log.
    pub streams: bool,
    /// The bytes that a standby that streams has not replayed yet.
    pub lag_bytes: Option<u64>,
    pub lag_age: Option<Span>,
    /// Why a promotion would fail.
    pub unfit: Option<String>,
    /// A message for the operator: why the last call failed, or the agent's warning.
    pub problem: Option<String>,
    /// Transactions that only this node had when it became a standby. They are kept beside its
    /// data.
    pub lost: u64,
    /// Commits whose wait for the standby a client cancelled. The server acknowledges them all the
    /// same.
    pub cancelled: u64,
    /// The last request for a new copy that the node has carried out, as the agent was told it.
    pub renewed: Option<String>,
    /// A primary's view of each other node.
    pub standbys: SortedMap<NodeId, Stream>,
    /// The end of the last complete record of a standby or a stopped server.
    pub end: Option<Position>,
    /// The copy lacks log that had been acknowledged in this standby's name before the check began.
    pub behind: bool,
    pub rollback: Option<Rollback>,
    /// The request for a restart under which the server has been stopped.
    pub restarted: Option<Stamp>,
    pub settings: Option<SettingsReport>,
    /// An agent that knows no timelines ranks its copy instead. 0 forbids a promotion.
    pub score: Option<u64>,
    /// A text that the primary's agent has for the agents of its standbys.
    pub published: Option<String>,
    /// With a score: a number that is stored with the data, and rises with the primary's writes.
    pub data_position: Option<u64>,
    /// A text that replaces the recorded one, because that no longer describes the primary's log.
    pub republished: Option<String>,
    /// The server's certificate that expires first, if that is soon.
    pub certificate: Option<ExpiringCertificate>,
    /// The logical replication slots: those in use on a primary, and a standby's copies.
    pub logical_slots: Vec<String>,
}

/// The primary's report about one standby.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Stream {
    pub streams: bool,
    /// It has not streamed for longer than a new connection takes.
    pub missing: bool,
    /// The server's setting names it.
    pub awaited: bool,
    /// The primary waits for it as this record says, and it has all that was written before the
    /// wait began.
    pub caught_up: Option<Stamp>,
    /// Whether it is within the limits of lag; `None` while the primary does not know.
    pub near: Option<bool>,
    /// The bytes that the standby does not have on its disk yet.
    pub lag_bytes: Option<u64>,
    /// Bytes of a copy that it takes: how many it has, and how many there are.
    pub copied: u64,
    pub to_copy: u64,
    /// Several replicas stream under its name.
    pub duplicated: bool,
    /// R32: the primary waits as this record says, and the standby has all that was written
    /// before.
    pub passed: Option<Stamp>,
    /// With a score: the position that the standby must also report before `caught_up` counts.
    pub barrier: Option<Position>,
}

impl CopyReport {
    /// Reads the result of a `status` that began under this record, and its `report`.
    pub(crate) fn read(result: &OpResult, report: &ReplicaReport, under: Stamp) -> CopyReport {
        let data = report.data.unwrap_or_default();
        // A server without a free connection reports no role. It still has the role that its data
        // show.
        let server =
            match (result.outcome, report.role, data) {
                (OpOutcome::NotRunning, ..) => Server::Stopped,
                (OpOutcome::Done, Some(Role::Primary), _)
                | (OpOutcome::Done, None, Data::Primary) => Server::Primary,
                (OpOutcome::Done, Some(Role::Standby), _)
                | (OpOutcome::Done, None, Data::Standby) => Server::Standby,
                _ => Server::Unknown,
            };
        let warnings = [&report.degraded, &report.query, &report.wrong_replica, &report.warning];
        let warning = warnings.into_iter().find_map(Option::clone);
        let certificate =
            |(expires_at, description)| ExpiringCertificate { expires_at, description };
        CopyReport {
            under,
            server,
            data,
            system: report.system.clone(),
            timeline: report.timeline,
            fork: report.fork,
            position: report.position,
            stopped_at: report.stopped_at,
            streams: server == Server::Standby && report.streams == Some(true),
            lag_bytes: report.lag_bytes,
            lag_age: report.lag_seconds.map(Span::secs),
            unfit: report.unfit.clone(),
            problem: if server == Server::Unknown { Some(why_failed(result)) } else { warning },
            lost: report.lost.unwrap_or(0),
            cancelled: report.cancelled.unwrap_or(0),
            renewed: report.renewed.clone(),
            end: report.end.map(LogEnd::position),
            score: report.score,
            published: publishable(report.published.as_deref()),
            data_position: report.data_position,
            republished: publishable(report.republished.as_deref()),
            certificate: report.certificate_expires.clone().map(certificate),
            settings: SettingsReport::read(report),
            logical_slots: report.logical_slots.clone(),
            ..CopyReport::default()
        }
    }

    /// The slots in use on this primary that would be lost if that standby took over.
    #[must_use]
    pub fn slots_missing_on(&self, standby: Option<&CopyReport>) -> Vec<&str> {
        let is_kept = |slot: &String| standby.is_some_and(|it| it.logical_slots.contains(slot));
        let in_use = self.logical_slots.iter().filter(|_| self.server == Server::Primary);
        in_use.filter(|slot| !is_kept(slot)).map(String::as_str).collect()
    }

    /// How far its log reaches.
    #[must_use]
    pub fn log(&self) -> Option<LogPoint> {
        let position = self.position.max(self.end)?;
        Some(LogPoint { timeline: self.timeline?, fork: self.fork, position })
    }

    /// A position in this copy's log. An agent that ranks by score has no timelines.
    pub(crate) fn point(&self, position: Position) -> LogPoint {
        LogPoint { timeline: self.timeline.unwrap_or(0), fork: self.fork, position }
    }

    /// For the node that was chosen as the primary: whether its promotion has had no effect.
    pub(crate) fn is_unpromoted(&self) -> bool {
        (self.server, self.data) == (Server::Stopped, Data::Standby)
    }

    /// The point that a standby must reach to have the last record of this cleanly stopped primary.
    pub(crate) fn shutdown_point(&self) -> Option<LogPoint> {
        self.stopped_at.map(|last| self.point(Position(last.0.saturating_add(1))))
    }

    /// Whether it reports a position, and its log does not contain `point`.
    pub(crate) fn ends_before(&self, point: &LogPoint) -> bool {
        self.position.max(self.end).is_some_and(|own| !self.point(own).contains(point))
    }

    /// Why the readers of this standby would get stale data.
    pub(crate) fn staleness(&self, service: &Service) -> Option<String> {
        let (bytes, age) = (self.lag_bytes.unwrap_or(0), self.lag_age.unwrap_or_default());
        let (max_bytes, max_age) = service.lag_limits();
        if !self.streams {
            Some("it does not stream from the primary".to_owned())
        } else if bytes > max_bytes {
            Some(format!("it lags by {bytes} bytes, and `max_lag` allows {max_bytes}"))
        } else if age > max_age {
            Some(format!("it lags by {age:#}, and `max_lag_age` allows {max_age}"))
        } else {
            None
        }
    }
}

/// A published text, unless it is too long for every heartbeat and the record.
pub(crate) fn publishable(text: Option<&str>) -> Option<String> {
    text.filter(|text| text.len() <= PUBLISHED_MAX).map(str::to_owned)
}

/// Why a call failed, for the operator.
pub(crate) fn why_failed(result: &OpResult) -> String {
    match (result.outcome, &result.reason) {
        (OpOutcome::TimedOut, _) => "the agent did not end within its timeout".to_owned(),
        (_, Some(reason)) => reason.clone(),
        (_, None) => "the agent gave no reason".to_owned(),
    }
}
