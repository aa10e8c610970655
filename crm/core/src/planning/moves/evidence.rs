//! The evidence behind a decision, for `crm why`: the coordinator's last news of each node, the
//! proof of each death, and each node's report.

use crate::consensus::View;
use crate::data::packet::{GroupPhase, Report};
use crate::membership::peer::ProofBy;
use crate::planning::scene::Scene;
use crate::planning::voters::is_proved_reset;
use crate::types::id::{GroupId, NodeId};

/// The most nodes that are named. Silent nodes come first.
const NAMED_MAX: usize = 6;

/// One line for each node, such as `alpha: silent for 2.8s, proved dead by its device`.
pub(super) fn evidence(scene: Scene<'_>, group: &GroupId) -> Vec<String> {
    let view = scene.view;
    let mut clauses: Vec<(bool, String)> = view
        .peers()
        .iter()
        .filter(|(name, _)| !view.env.is_witness_store(name))
        .map(|(name, peer)| (peer.alive, evidence_of(view, name, group)))
        .collect();
    // The reader may be on another node.
    let own =
        format!("{}: the coordinator, {}", view.env.id, reported(scene.local.report(), group));
    clauses.push((false, own));
    clauses.sort_by_key(|(alive, _)| *alive);
    let more = clauses.len().saturating_sub(NAMED_MAX);
    let named = clauses.into_iter().take(NAMED_MAX).map(|(_, text)| text);
    named.chain((more > 0).then(|| format!("and {more} more that are reachable"))).collect()
}

fn evidence_of(view: View<'_>, name: &NodeId, group: &GroupId) -> String {
    let Some(peer) = view.peers().get(name) else { return format!("{name}: not known") };
    let mut text = match peer.silent_for(view.env.now) {
        None => format!("{name}: no heartbeat since this daemon started"),
        Some(silent) if peer.alive => format!("{name}: last heartbeat {silent:#} ago"),
        Some(silent) => format!("{name}: silent for {silent:#}"),
    };

    match peer.proof.as_ref().map(|proof| &proof.by) {
        Some(ProofBy::Device) => text.push_str(", proved dead by its device"),
        Some(ProofBy::Operator) => text.push_str(", confirmed dead by an operator"),
        None if is_proved_reset(view, name) => {
            text.push_str(", reset by its watchdog");
        }
        None if !peer.alive => text.push_str(", not proved dead"),
        None => {}
    }

    if let Some(report) = &peer.report {
        text.push_str(", ");
        text.push_str(if peer.alive { "" } else { "last " });
        text.push_str(reported(report, group));
    }
    text
}

fn reported(report: &Report, group: &GroupId) -> &'static str {
    match report.groups.get(group).map(|state| state.phase) {
        None | Some(GroupPhase::Unknown) => "reported its state as unknown",
        Some(GroupPhase::Stopped) => "reported it stopped",
        Some(GroupPhase::Starting) => "reported it starting",
        Some(GroupPhase::Running) => "reported it running",
        Some(GroupPhase::Stopping) => "reported it stopping",
        Some(GroupPhase::Failed) => "reported its start failed, and it stopped",
        Some(GroupPhase::StopFailed) => "reported its stop failed",
    }
}
