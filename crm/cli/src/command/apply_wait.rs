//! `crm apply --wait`: waits until every group that should run does so under the new configuration.

use crate::daemon_client::Session;
use crate::output::Failure;
use crate::steps::everywhere;
use crate::steps::group_progress::{runs, stopped_on_purpose};
use crate::steps::wait::{Progress, wait};
use crm_core::data::packet::{GroupPhase, RestartValidation};
use crm_core::data::status::{NodeState, Status};
use crm_core::model::Cluster;
use crm_core::types::id::Stamp;
use std::time::{Duration, Instant};

/// How long all groups must have run. A node reports the restart of a changed group a moment after it has applied the change, and a
/// program with a wrong option exits a moment after its start.
const STABLE: Duration = Duration::from_secs(1);

pub(super) fn until_running(session: &mut Session, timeout: Duration) -> Result<(), Failure> {
    let config = session.config()?.unwrap_or_default();
    let cluster = &crm_config::parse_for_core(&config).map_err(Failure::failed)?;
    let committed = session.status()?.stamp;
    let mut since = None;
    let hint = "the configuration is in force; `crm why GROUP` has the details, and `crm apply --rollback` restores the previous one";
    wait(
        session,
        timeout.clamp(STABLE * 2, Duration::from_secs(86_400)),
        hint,
        |status| match judge(status, cluster, committed) {
            Progress::Done if since.get_or_insert_with(Instant::now).elapsed() < STABLE => {
                Progress::Waiting("checking that the groups keep running".to_owned())
            }
            Progress::Done => Progress::Done,
            other => {
                since = None;
                other
            }
        },
    )
}

fn judge(status: &Status, cluster: &Cluster, committed: Stamp) -> Progress {
    if !status.quorum {
        return Progress::Waiting("there is no quorum".to_owned());
    }
    let mut online = status.nodes.iter().filter(|node| node.state == NodeState::Online);
    if let Some(node) = online.find(|node| node.applied < Some(committed)) {
        return Progress::Waiting(format!("node {} has not applied the change yet", node.id));
    }

    let mut result = Progress::Done;
    for (id, rollout) in status.rollouts.iter().filter(|(id, _)| !status.in_maintenance(id)) {
        if let Some((node, why)) = rollout.waits_for.as_ref().zip(rollout.refusal.as_ref()) {
            return Progress::Failed(format!("the change of {id} waits on {node}: {why}"));
        }
        if let Some((node, why)) = rollout.waits_for.as_ref().zip(rollout.failed_stop.as_ref()) {
            return Progress::Failed(format!(
                "the stop of service {id} failed on {node}: {why}; stop it by hand there, then \
                 run `crm clear {id}`"
            ));
        }
        if let Some((node, why)) = rollout.waits_for.as_ref().zip(rollout.failure.as_ref()) {
            return Progress::Failed(format!(
                "service {id} keeps its earlier definition on {node}, because the new one finds no role: {why}"
            ));
        }
        let service = status.everywhere.iter().find(|it| it.name == id.as_str());
        if rollout.waits_for.is_some()
            && let Some(Progress::Failed(why)) = service.map(|it| everywhere::runs(it, status))
        {
            return Progress::Failed(format!("{why}; the change goes no further"));
        }
        let mut online = status.nodes.iter().filter(|node| node.state == NodeState::Online);
        if let Some(node) = online.find(|node| rollout.outdated.contains(&node.id)) {
            result = Progress::Waiting(format!(
                "service {id} has its earlier definition on {}",
                node.id
            ));
        }
    }

    let stopped = stopped_on_purpose(status, cluster);
    for group in status.groups.iter().filter(|group| !status.in_maintenance(&group.id)) {
        let id = &group.id;
        let progress = match runs(status, id, None) {
            failed if group.phase == GroupPhase::StopFailed => failed,
            _ if cluster.group(id).is_none() && group.owner.is_some() => {
                Progress::Waiting(format!("group {id} has not stopped yet"))
            }
            _ if cluster.group(id).is_none() || status.cluster_stopped || stopped.contains(&id) => {
                continue;
            }
            progress => match &group.validation {
                Some(RestartValidation::Running) => {
                    Progress::Waiting(format!("the configuration of {id} is being tested"))
                }
                Some(RestartValidation::Failed(why)) if group.change_waits => {
                    Progress::Failed(format!("the change of {id} waits: {why}"))
                }
                _ => progress,
            },
        };
        match progress {
            Progress::Failed(_) => return progress,
            Progress::Waiting(_) => result = progress,
            Progress::Done => {}
        }
    }
    result
}
