//! Decides whether a group is served. The status and the planner each collect the [`Facts`], and
//! say in one `match` which causes they ignore.

use super::checks::CheckFault;
use super::packet::GroupPhase;
use super::replication::{CopyReport, Ledger, PRIMARY, Server, Term};
use super::status::{NeedState, UnmetNeed};
use crate::model::{Follow, SyncMode};
use crate::types::id::{GroupId, NodeId};
use std::fmt;

/// What is known about a group and its owner.
#[derive(Clone, Debug)]
pub struct Facts<'a> {
    /// The last report of a silent node may be outdated.
    pub has_reachable_owner: bool,
    /// The owner has been told to stop it.
    pub is_ending: bool,
    pub phase: GroupPhase,
    /// Only the resources that an edit has added are starting.
    pub starts_additions: bool,
    /// A resource has failed, and `on_fail: block` leaves it so.
    pub is_left_broken: bool,
    pub frozen: Option<&'a str>,
    pub check_fault: Option<&'a CheckFault>,
    /// The needed services, and the needed named checks, that are not healthy on the owner.
    pub unmet_services: Vec<&'a UnmetNeed>,
    pub unmet_checks: Vec<&'a UnmetNeed>,
    /// Its [`database`], if [`commits_wait`] there.
    pub blocked_database: Option<&'a str>,
}

/// Why the clients of a group may get no service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'a> {
    NoOwner,
    Ending,
    NotRunning,
    AdditionsStarting,
    Frozen(&'a str),
    ServiceDown(&'a UnmetNeed),
    CheckFails(&'a CheckFault),
    CommitsWait(&'a str),
    NamedCheckFails(&'a UnmetNeed),
}

impl<'a> Facts<'a> {
    /// All causes that apply, the most basic one first.
    pub fn causes(self) -> impl Iterator<Item = Cause<'a>> {
        let is_started = self.phase == GroupPhase::Running || self.starts_additions;
        let of_group = [
            (!self.has_reachable_owner).then_some(Cause::NoOwner),
            self.is_ending.then_some(Cause::Ending),
            (!is_started || self.is_left_broken).then_some(Cause::NotRunning),
            self.starts_additions.then_some(Cause::AdditionsStarting),
            self.frozen.map(Cause::Frozen),
        ];
        let failed = |needs: Vec<&'a UnmetNeed>| {
            needs.into_iter().filter(|need| need.state == NeedState::Failed)
        };
        let failing_check = self.check_fault.filter(|it| it.health.is_failing());
        of_group
            .into_iter()
            .flatten()
            .chain(failed(self.unmet_services).map(Cause::ServiceDown))
            .chain(failing_check.map(Cause::CheckFails))
            .chain(self.blocked_database.map(Cause::CommitsWait))
            .chain(failed(self.unmet_checks).map(Cause::NamedCheckFails))
    }
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::NoOwner => write!(out, "no reachable node runs it"),
            Cause::Ending => write!(out, "it is stopping"),
            Cause::NotRunning | Cause::AdditionsStarting => write!(out, "it has not started"),
            Cause::Frozen(why) => write!(out, "{why}"),
            Cause::ServiceDown(it) => write!(out, "service {} is down: {}", it.need, it.reason),
            Cause::CheckFails(it) => write!(out, "the check of {} {}", it.resource, it.health),
            Cause::CommitsWait(service) => {
                write!(out, "the commits of service {service} are blocked until it has a standby")
            }
            Cause::NamedCheckFails(it) => write!(out, "check {} fails: {}", it.need, it.reason),
        }
    }
}

/// The name of the managed service to which a group's clients write, if there is such a service.
#[must_use]
pub fn database<'a>(group: &'a GroupId, follows: Option<&'a Follow>) -> &'a str {
    let followed = follows.filter(|follow| follow.role == PRIMARY);
    followed.map_or(group.as_str(), |follow| follow.service.as_str())
}

/// Whether `sync: required` blocks the commits of a running primary. `copy_on` gives the report of
/// a reachable node.
pub fn commits_wait<'a>(
    sync: SyncMode,
    ledger: &Ledger,
    copy_on: impl Fn(&NodeId) -> Option<&'a CopyReport>,
) -> bool {
    let primary = copy_on(&ledger.primary).filter(|copy| copy.server == Server::Primary);
    let (SyncMode::Required, Term::Opening | Term::Serving, Some(primary)) =
        (sync, ledger.term(), primary)
    else {
        return false;
    };

    let is_away = |node: &NodeId| {
        copy_on(node).is_none_or(|copy| copy.standbys_report_themselves() && !copy.streams)
            || primary.standbys.get(node).is_some_and(|stream| stream.missing)
    };
    let awaited = ledger.awaited();
    match ledger.waits_for_one() {
        true => awaited.keys().all(is_away),
        false => awaited.keys().any(is_away),
    }
}
