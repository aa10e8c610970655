//! Runs `on_stale`, the operator's command that stops a second primary of an observed service.
//!
//! It runs if the cluster state marks this node's primary as stale (R49), and the groups that
//! follow the role run on another node that also claims it. Until all nodes are upgraded there may be no
//! such mark. Then only this daemon's memory spares a standby that has been promoted.

use crate::control::ClientRequest;
use crate::event_sender::EventSender;
use crate::executor::{CallContext, call_agent};
use crm_api::{Reply, Request};
use crm_core::data::operation::{Action, Operation};
use crm_core::data::status::event::EventData;
use crm_core::data::status::{Status, Warning};
use crm_core::model::{Cluster, Service};
use crm_core::placement::{is_exclusive, primary_followers};
use crm_core::types::id::{GroupId, NodeId, OpId};
use crm_core::types::time::{Span, Time};
use std::rc::Rc;
use std::sync::Arc;

const CHECK_INTERVAL: Span = Span::millis(500);
/// The first operation id of these calls, apart from those of the core and the observers.
const FIRST_CALL: u64 = 3 << 62;

/// Watches this node's services that have an `on_stale` command.
#[derive(Debug, Default)]
pub(crate) struct StalePrimaries {
    watched: Vec<WatchedService>,
    next_check: Option<Time>,
    calls: u64,
}

#[derive(Debug)]
struct WatchedService {
    service: Service,
    /// The groups that follow its primary.
    followers: Vec<GroupId>,
    /// Within this time a rival that has given up the role or died stops claiming it.
    grace: Span,
    dispute: DisputeState,
}

/// This node's role in a service, relative to where the following groups run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claim {
    Standby,
    /// Primary, and a following group runs here.
    Followed,
    /// Primary, but the following groups run on another node.
    Second,
    /// No role, or nothing may be concluded now.
    Unclear,
}

#[derive(Clone, Copy, Debug, Default)]
struct DisputeState {
    /// This node has been a standby since the groups last followed its primary.
    was_standby: bool,
    due: Option<Time>,
}

impl DisputeState {
    /// Whether the command is due. While the dispute lasts, it repeats every `timeout + grace`.
    fn is_due(&mut self, now: Time, claim: Claim, grace: Span, timeout: Span) -> bool {
        if claim != Claim::Second {
            let was_standby =
                claim == Claim::Standby || self.was_standby && claim == Claim::Unclear;
            *self = DisputeState { was_standby, ..DisputeState::default() };
            return false;
        }
        if self.was_standby || now < *self.due.get_or_insert(now + grace) {
            return false;
        }
        self.due = Some(now + timeout + grace);
        true
    }
}

impl StalePrimaries {
    pub(crate) fn configure(&mut self, own: &NodeId, cluster: &Cluster) {
        let before = std::mem::take(&mut self.watched);
        for service in &cluster.services {
            if service.on_stale.is_none() || !service.is_observed_on(own) {
                continue;
            }
            let followers = primary_followers(cluster, &service.id);
            let check_time = service.interval.max(service.timeouts.status).as_micros();
            let checks_time = Span::micros(check_time.saturating_mul(u64::from(service.fall) + 1));
            let known = before.iter().find(|watched| watched.service.id == service.id);
            self.watched.push(WatchedService {
                service: service.clone(),
                followers: followers.map(|group| group.id.clone()).collect(),
                grace: checks_time + cluster.timing.deadtime,
                dispute: known.map(|watched| watched.dispute).unwrap_or_default(),
            });
        }
    }

    /// The commands to run now. No timer is needed: a dispute involves another node, whose
    /// heartbeats wake the loop.
    pub(crate) fn poll(
        &mut self,
        now: Time,
        own: &NodeId,
        status: impl FnOnce() -> Status,
    ) -> Vec<Operation> {
        let mut due = Vec::new();
        if self.watched.is_empty() || self.next_check.is_some_and(|next| now < next) {
            return due;
        }
        self.next_check = Some(now + CHECK_INTERVAL);
        let status = status();
        for watched in &mut self.watched {
            let claim = watched.claim(own, &status).unwrap_or(Claim::Unclear);
            if let Some(hook) = &watched.service.on_stale
                && watched.dispute.is_due(now, claim, watched.grace, hook.timeouts.start)
            {
                self.calls += 1;
                due.push(Operation {
                    op: OpId(FIRST_CALL + self.calls),
                    // Groups and services never share a name.
                    group: GroupId::new(watched.service.id.as_str()),
                    resource: hook.id.clone(),
                    action: Action::Start,
                    timeout: hook.timeouts.start,
                    spec: Arc::new(hook.clone()),
                    word: Default::default(),
                    probe: false,
                    validates: Vec::new(),
                });
            }
        }
        due
    }
}

impl WatchedService {
    fn claim(&self, own: &NodeId, status: &Status) -> Option<Claim> {
        let roles = &status.services.iter().find(|service| service.id == self.service.id)?.roles;
        let role = roles.get(own)?;
        if !is_exclusive(role) {
            // `mounted-standby` counts too.
            let words = ["standby", "secondary", "replica", "slave"];
            return words.iter().any(|word| role.contains(word)).then_some(Claim::Standby);
        }
        let followers = status.groups.iter().filter(|group| self.followers.contains(&group.id));
        let owners: Vec<&NodeId> = followers
            .filter(|group| !group.ending)
            .filter_map(|group| group.owner.as_ref())
            .collect();
        if owners.contains(&own) {
            return Some(Claim::Followed);
        }
        (!owners.is_empty()
            && status.quorum
            && !self.followers.iter().any(|id| status.in_maintenance(id)))
        .then_some(Claim::Second)
    }
}

/// Asks the coordinator, which alone knows all roles, whether this is a stale second primary.
async fn is_stale(requests: &EventSender<ClientRequest>, service: &str) -> bool {
    let (answer, answered) = tokio::sync::oneshot::channel();
    let client_request =
        ClientRequest { request: Request::Status, who: "on_stale".to_owned(), answer };
    requests.send(client_request);
    let Ok(Reply::Status(status)) = answered.await else { return false };
    let roles =
        status.services.iter().filter(|it| it.id.as_str() == service).flat_map(|it| &it.roles);
    let claimants: Vec<_> =
        roles.filter(|(_, role)| is_exclusive(role)).map(|(node, _)| node).collect();
    let Some(own) = status.node.as_ref().filter(|own| claimants.contains(own)) else {
        return false;
    };
    let is_marked = status.warning_details.iter().any(|warning| {
        matches!(warning, Warning::StalePrimary { service: of, node, promoted: Some(promoted), .. }
            if of.as_str() == service && node == own && claimants.contains(&promoted))
    });
    claimants.len() > 1 && (is_marked || !status.all_upgraded())
}

/// Runs the command if the coordinator agrees. The executor reports it like any hook.
pub(crate) async fn run(
    context: Rc<CallContext>,
    hook: Box<Operation>,
    requests: EventSender<ClientRequest>,
) {
    if !is_stale(&requests, hook.group.as_str()).await {
        return;
    }
    context.to_loop.event(EventData::StalePrimary { service: hook.group.as_str().into() });
    let (_never, cancelled) = tokio::sync::oneshot::channel();
    call_agent(&context, &hook, cancelled).await;
}

#[cfg(test)]
mod tests {
    use super::Claim::{Followed, Second, Standby, Unclear};
    use super::*;

    /// The seconds at which the command runs, with one claim a second, 2 s grace and 1 s timeout.
    fn runs(claims: &[Claim]) -> Vec<u64> {
        let mut dispute = DisputeState::default();
        let mut due = |at, claim| {
            dispute.is_due(Time(0) + Span::secs(at), claim, Span::secs(2), Span::secs(1))
        };
        (0..).zip(claims).filter_map(|(at, claim)| due(at, *claim).then_some(at)).collect()
    }

    #[test]
    fn the_command_runs_only_while_a_dispute_lasts() {
        assert_eq!(runs(&[Second; 7]), [2, 5]);
        assert_eq!(
            runs(&[Second, Second, Second, Second, Unclear, Second, Second, Second]),
            [2, 7]
        );
        assert!(runs(&[Second, Second, Unclear, Second, Second]).is_empty());
    }

    #[test]
    fn a_promoted_standby_is_never_stale_before_it_has_served() {
        assert!(runs(&[Standby, Unclear, Second, Second, Second]).is_empty());
        assert_eq!(runs(&[Standby, Followed, Unclear, Second, Second, Second]), [5]);
    }
}
