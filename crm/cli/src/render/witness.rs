//! Renders the status of a witness: the clusters in which it votes, and the reachable nodes of
//! each.

use super::table::table;
use crate::output::{Output, Tone};
use crm_api::{WitnessCluster, WitnessReport};
use crm_core::data::status::{NodeState, NodeStatus, Warning};

pub(crate) fn draw(report: &WitnessReport, output: &Output) -> String {
    let rows: Vec<Vec<String>> = report
        .clusters
        .iter()
        .map(|cluster| {
            let status = cluster.status.as_deref();
            let coordinator = status.filter(|status| status.quorum);
            let coordinator = coordinator.and_then(|status| status.coordinator.as_ref());
            let nodes: Vec<String> =
                status.iter().flat_map(|status| &status.nodes).map(node).collect();
            vec![
                cluster.cluster.clone(),
                state(cluster).1.to_owned(),
                coordinator.map_or("-".to_owned(), ToString::to_string),
                if nodes.is_empty() { "-".to_owned() } else { nodes.join(", ") },
            ]
        })
        .collect();
    let head = ["CLUSTER", "THIS WITNESS", "COORDINATOR", "NODES"];
    let mut text = table(&head, &rows, |row, column, cell| match report.clusters.get(row) {
        Some(cluster) if column == 1 => output.tone(state(cluster).0, cell),
        _ => cell.to_owned(),
    });
    for cluster in &report.clusters {
        if let Some(problem) = &cluster.problem {
            let line = format!("cluster {}: {problem}\n", cluster.cluster);
            text.push_str(&format!("{} {line}", output.tone(Tone::Bad, "error:")));
        }
    }
    for socket in &report.sockets {
        let (address, came, went) = (&socket.address, socket.datagrams_in, socket.datagrams_out);
        text.push_str(&match &socket.problem {
            Some(problem) => format!("not listening on {address}: {problem}\n"),
            None => format!("listening on {address}: {came} datagrams in, {went} out\n"),
        });
    }
    if report.strange > 0 {
        let count = report.strange;
        text.push_str(&format!("{count} datagrams belonged to no cluster of this witness\n"));
    }
    for cluster in report.clusters.iter().filter(|cluster| !cluster.rejected.is_empty()) {
        let reasons: Vec<String> =
            cluster.rejected.iter().map(|(reason, count)| format!("{reason} {count}")).collect();
        text.push_str(&format!("cluster {} refused: {}\n", cluster.cluster, reasons.join(", ")));
    }
    text
}

/// Makes a divergence the `problem` of its cluster, because the operator must fix it on the
/// witness's machine.
pub(crate) fn add_divergences(report: &mut WitnessReport) {
    for cluster in report.clusters.iter_mut().filter(|cluster| has_diverged(cluster)) {
        cluster.problem.get_or_insert(format!(
            "the nodes have continued without changes that this witness has seen, so they do not \
             count its vote. Once they have all joined one side, stop crm-witness, delete {}, and \
             start it again",
            cluster.state_file
        ));
    }
}

fn has_diverged(cluster: &WitnessCluster) -> bool {
    let mut warnings = cluster.status.iter().flat_map(|status| &status.warning_details);
    warnings.any(|warning| matches!(warning, Warning::HistoriesDiverged { .. }))
}

fn state(cluster: &WitnessCluster) -> (Tone, &'static str) {
    let Some(status) = cluster.status.as_ref().filter(|_| !has_diverged(cluster)) else {
        return (Tone::Bad, "does not vote");
    };
    match status.witness.as_ref() {
        Some(witness) if witness.voter => (Tone::Good, "votes"),
        Some(witness) if witness.state == NodeState::Online => (Tone::Warn, "is joining"),
        _ if status.nodes.is_empty() => (Tone::Warn, "has received no heartbeats yet"),
        None => (Tone::Warn, "is no longer configured"),
        _ => (Tone::Warn, "waits for a coordinator"),
    }
}

fn node(node: &NodeStatus) -> String {
    let id = &node.id;
    match (node.state, node.silent_for) {
        (NodeState::Online, _) => id.to_string(),
        (_, Some(silent)) => format!("{id} (silent for {:.1} s)", silent.as_secs_f64()),
        (NodeState::Joining, _) => format!("{id} (joining)"),
        (NodeState::Unseen, _) => format!("{id} (no heartbeats yet)"),
        _ => format!("{id} (silent)"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::Status;

    /// The text for a witness whose own record gives it a vote.
    fn drawn(warning_details: Vec<Warning>) -> String {
        let online = NodeStatus::new("witness".into(), NodeState::Online);
        let witness = Some(NodeStatus { voter: true, ..online });
        let cluster = WitnessCluster {
            state_file: "/var/lib/crm-witness/shop/state".to_owned(),
            status: Some(Box::new(Status { witness, warning_details, ..Status::default() })),
            ..WitnessCluster::default()
        };
        let mut report = WitnessReport { clusters: vec![cluster], ..WitnessReport::default() };
        add_divergences(&mut report);
        draw(&report, &Output::plain())
    }

    #[test]
    fn a_diverged_witness_does_not_claim_to_vote_and_names_the_file_to_delete() {
        let healthy = drawn(Vec::new());
        assert!(healthy.contains("votes") && !healthy.contains("error:"), "{healthy}");

        let diverged = drawn(vec![Warning::HistoriesDiverged { reason: String::new() }]);
        assert!(diverged.contains("does not vote"), "{diverged}");
        assert!(diverged.contains("delete /var/lib/crm-witness/shop/state"), "{diverged}");
    }
}
