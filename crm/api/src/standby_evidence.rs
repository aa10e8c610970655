//! The evidence for a standby's readiness: the verified and the unverified checks, and the time
//! when the group last ran on that node.

use crate::formatting::lasting;
use crate::{Annotations, Snapshot};
use crm_core::data::readiness::Readiness;
use crm_core::data::status::GroupStatus;
use crm_core::data::status::event::{Event, EventCode};
use crm_core::types::id::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The last time that a group started completely on a node. Times count from the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    pub since: Duration,
    pub until: Option<Duration>,
}

impl Annotations {
    pub(crate) fn note_run(&mut self, event: &Event, on: &NodeId, at: Duration) {
        let runs = matches!(event.code(), EventCode::GroupRunning | EventCode::GroupAdopted);
        let is_relevant = runs || event.code() == EventCode::GroupStopping;
        let Some(group) = event.group.as_ref().filter(|_| is_relevant) else { return };

        // A node that crashes reports no stop, so a start elsewhere ends its run too.
        let nodes = self.last_runs.entry(group.clone()).or_default();
        for (_, run) in
            nodes.iter_mut().filter(|(node, run)| (runs || *node == on) && run.since <= at)
        {
            run.until.get_or_insert(at);
        }
        if runs {
            nodes.insert(on.clone(), LastRun { since: at, until: None });
        }
    }
}

/// Up to three lines about a node that does not run the group.
#[must_use]
pub fn standby_evidence(group: &GroupStatus, node: &NodeId, snapshot: &Snapshot) -> Vec<String> {
    let (mut verified, mut open) = (Vec::new(), Vec::new());
    if let Some(Readiness::Ready { unverified }) = group.readiness.get(node) {
        open.extend(
            unverified.iter().map(|(id, why)| format!("{id} cannot be checked here ({why})")),
        );
        for resource in group.resources.iter().filter(|it| !unverified.contains_key(&it.id)) {
            let id = &resource.id;
            let (what, is_generic) = match resource.agent.split(':').next() {
                Some("systemd") => ("what its unit declares", true),
                Some("lsb" | "heartbeat") => ("its script is installed", true),
                Some("process") => ("its program", true),
                _ => ("its agent's checks", false),
            };
            if group.with_validate.contains(id) {
                verified.push(format!("{id} ({what}, and its validate command)"));
            } else {
                verified.push(format!("{id} ({what})"));
                open.extend(
                    is_generic.then(|| format!("the configuration of {id} (no validate command)")),
                );
            }
        }
        let services = group.with_validate.iter().filter(|id| {
            !unverified.contains_key(*id) && group.resources.iter().all(|it| it.id != **id)
        });
        verified.extend(services.map(|id| format!("service {id} (its validate command)")));
    }

    let run = snapshot.background.last_runs.get(&group.id).and_then(|nodes| nodes.get(node));
    let ago = |at: Duration| lasting(snapshot.now.saturating_sub(at));
    let last_run = match run {
        Some(LastRun { until: Some(at), .. }) => format!("last ran there {} ago", ago(*at)),
        Some(LastRun { since, .. }) => format!("last started there {} ago", ago(*since)),
        None => "never ran there, as far as the history goes".to_owned(),
    };
    let lists = [("verified", verified), ("not verified", open)].into_iter();
    let lists = lists.filter(|(_, items)| !items.is_empty());
    lists.map(|(title, items)| format!("{title}: {}", items.join(", "))).chain([last_run]).collect()
}
