//! The evidence that a group runs neither on its owner nor on any other node (R11, R12, H13, H36).

use crate::data::record::{Grant, GrantState, Record};
use crate::data::status::event::StopProof;
use crate::membership::peer::ProofBy;
use crate::model::Fencing;
use crate::placement::NodeSituation;
use crate::planning::scene::Scene;
use crate::planning::voters::is_proved_reset;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

/// Whether the owner is known not to run the group, and how that is known.
pub(crate) fn owner_is_proved_off(
    scene: Scene<'_>,
    next: &Record,
    group: &GroupId,
    grant: &Grant,
) -> Option<StopProof> {
    let view = scene.view;
    let owner = &grant.owner;
    if let Some(proof) = view.peers().get(owner).and_then(|peer| peer.proof.as_ref()) {
        return Some(match proof.by {
            ProofBy::Device => StopProof::Fenced,
            ProofBy::Operator => StopProof::ConfirmedDead,
        });
    }
    if is_proved_reset(view, owner) {
        return Some(StopProof::WatchdogReset);
    }

    let report = if *owner == view.env.id {
        Some(scene.local.report())
    } else {
        view.peers().get(owner).and_then(|peer| peer.report.as_ref())
    };
    // H13: only a report made under the version that ended the grant, or a later one.
    let reported = report.is_some_and(|report| {
        let bound = report.applied >= grant.since || !Rule::ReportIsBound.holds();
        let stopped = match report.groups.get(group) {
            Some(state) => state.phase.is_stopped(),
            // A node that has applied this record knows the group. It omits the group from its
            // report until it has probed it.
            None => false,
        };
        bound && stopped
    });
    if (grant.state == GrantState::Ending && reported) || view.has_given_way(owner) {
        return Some(StopProof::Stopped);
    }

    // H36: silence is enough where the admin has allowed it. A node that could not commit the
    // move takes the group without a record (`local_groups/unfenced_takeover/`). A record that no
    // other node has would outlive the silence, even if nothing came of it.
    let silent = view.peers().get(owner).is_some_and(|peer| {
        !peer.alive && (peer.heard.is_some() || view.env.startup_wait_is_over())
    });
    let waived = scene.cluster.fencing == Fencing::None
        && !next.armed.contains_key(owner)
        && scene.cluster.group(group).is_some_and(|spec| next.moves_on_silence(spec));
    if waived && silent && view.reaches_a_quorum(next) {
        return Some(StopProof::Silence);
    }
    None
}

/// The reachable nodes that have not reported each group stopped. A node that does not know a
/// group yet has not probed it.
pub(crate) fn may_run(scene: Scene<'_>, nodes: &SortedMap<NodeId, NodeSituation>) -> MayRun {
    let mut may_run = MayRun::default();
    for (node, report) in scene.reports() {
        if nodes.get(node) == Some(&NodeSituation::Online) {
            for (group, _) in report.groups.iter().filter(|(_, state)| !state.phase.is_stopped()) {
                may_run.0.entry(group.clone()).or_default().push(node.clone());
            }
            let all = scene.cluster.groups.iter().map(|group| &group.id);
            for group in all.filter(|group| !report.groups.contains_key(*group)) {
                may_run.0.entry(group.clone()).or_default().push(node.clone());
            }
        }
    }
    may_run
}

/// The nodes on which each group may be running, by their reports.
#[derive(Debug, Default)]
pub(crate) struct MayRun(SortedMap<GroupId, Vec<NodeId>>);

impl MayRun {
    /// The node that may run the group, if there is exactly one.
    pub(super) fn only_on(&self, group: &GroupId) -> Option<&NodeId> {
        self.0.get(group).filter(|on| on.len() == 1)?.first()
    }

    /// Whether any node other than these two may run the group.
    pub(super) fn elsewhere_but(&self, group: &GroupId, node: &NodeId, owner: &NodeId) -> bool {
        self.0.get(group).is_some_and(|on| on.iter().any(|other| other != node && other != owner))
    }
}
