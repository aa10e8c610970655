//! R41: an owner that has lost both its clients and its replication link must not outdate the
//! standby, which could serve.
//!
//! DRBD's handler asks for the stale mark while writes are suspended, and repeats the request until
//! it is granted. So the standby has every write. But the owner cannot stop without writing, and
//! has to be fenced.

use super::{Commands, Effect};
use crate::consensus::View;
use crate::data::command::{Command, Outcome};
use crate::data::data_report::{FindingLevel, PeerCopy};
use crate::data::packet::Report;
use crate::data::status::NeedState;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::types::id::NodeId;
use crate::types::time::Span;

/// Requests that are further apart belong to different outages.
const REPEATED_WITHIN: Span = Span::secs(10);
/// A check that has neither failed nor recovered by then sees a lossy network, not a lost one.
const DOUBT_MAX: Span = Span::secs(10);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Network {
    Works,
    Doubtful,
    Lost,
}

impl Commands {
    /// The answer, if this is a request for a stale mark that has to wait.
    pub(super) fn withhold_mark(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        command: &Command,
        out: &mut Outbox<Effect>,
    ) -> Option<Outcome> {
        let Command::MarkStale { group, node, by, .. } = command else { return None };
        let (cluster, now) = (view.env.config.as_ref()?, view.env.now);
        let earlier = self.withheld.remove(group).filter(|it| now.since(it.1) < REPEATED_WITHIN);
        let group = cluster.group(group)?;
        let network = network(cluster, group, local.report_of(view, by)?);
        if network == Network::Works || !could_take_over(view, local, group, by, node)? {
            return None;
        }

        let since = earlier.map_or(now, |(since, _)| since);
        if network == Network::Doubtful && now.since(since) >= DOUBT_MAX {
            return None;
        }
        self.withheld.insert(group.id.clone(), (since, now));
        let is_due = match *by == view.env.id {
            // The next coordinator does the waiting.
            true => view.another_can_lead(view.stamp()),
            false => now.since(since) >= cluster.timing.tolerated_pause,
        };
        if is_due && network == Network::Lost && cluster.has_device(by) {
            out.push(Effect::FenceOwner(by.clone()));
        }
        let reason = format!("{by} does not reach its clients, so {node} is to take over");
        Some(Outcome::Unknown { reason })
    }
}

fn network(cluster: &Cluster, group: &Group, report: &Report) -> Network {
    let uplinks = cluster.uplinks_of(group).filter_map(|it| report.needs.get(it.id.as_str()));
    let checked = uplinks.map(|need| match need.state {
        NeedState::Failed => Network::Lost,
        _ if need.wavering => Network::Doubtful,
        _ => Network::Works,
    });
    let is_unplugged = report.groups.get(&group.id).is_some_and(|it| it.address_unusable);
    checked.chain(is_unplugged.then_some(Network::Lost)).max().unwrap_or(Network::Works)
}

/// Whether the owner can be proved dead, and the standby would then serve with every write.
fn could_take_over(
    view: View<'_>,
    local: &LocalGroups,
    group: &Group,
    owner: &NodeId,
    standby: &NodeId,
) -> Option<bool> {
    let (record, cluster, id) = (view.record()?, view.env.config.as_ref()?, &group.id);
    let can_be_fenced = (cluster.has_device(owner) || record.armed.contains_key(owner))
        && record.owner(id) == Some(owner)
        && !record.intents.in_maintenance(id)
        && !record.intents.stops(id);

    // With an unsafe policy, DRBD writes on while the handler runs.
    let data = local.data_of(view, owner, id)?;
    let has_every_write = !record.is_stale(id, standby)
        && data.peers.get(standby) != Some(&PeerCopy::Behind)
        && data.findings.iter().all(|it| it.level == FindingLevel::Note);

    let report = local.report_of(view, standby)?;
    let can_serve = view.members.is_reachable(view.env, standby)
        && group.may_run_on(standby)
        && !record.intents.empties(standby)
        && record.failures.get(id).is_none_or(|nodes| !nodes.contains_key(standby))
        && report.readiness.as_ref().is_none_or(|it| it.first_fault(id).is_none())
        && report.eligible.get(id)?.eligible == Some(true)
        && network(cluster, group, report) == Network::Works;
    Some(can_be_fenced && has_every_write && can_serve)
}
