//! The operator's commands for a managed service, besides those for every group.

use crate::consensus::View;
use crate::data::command::{Outcome, ServiceStep, refused};
use crate::data::record::Record;
use crate::data::replication::{
    CopyReport, Data, Ledger, RestartRun, Server, ServerRestart, Standby, SyncState,
};
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Service};
use crate::planning::failures::forget_failures;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Span;

/// R30: only new reports choose the primary of a stopped service.
pub(super) fn check_copies_again(next: &mut Record) {
    next.ledgers.values_mut().for_each(|ledger| ledger.outdate_reports(next.stamp));
}

pub(super) fn change_service(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    (id, node): (&GroupId, &NodeId),
    step: ServiceStep,
) -> Result<String, Outcome> {
    let Some(service) = cluster.managed_by(id) else {
        return Err(refused(format!("there is no managed service {id}"), "see `crm status`"));
    };
    let Some(copy) = local.copy_on(view, service, node) else {
        return Err(refused(
            format!("node {node} has not reported a copy of service {id}"),
            &format!("`crm service status {id}` shows its nodes"),
        ));
    };

    let (stamp, owner) = (next.stamp, next.owner(id).cloned());
    let is_doubted = next.is_stale(id, node) && !next.needs_full_resync(id, node);
    let message = match (step, next.ledgers.get_mut(&service.id)) {
        (ServiceStep::Init, None) => {
            next.ledgers
                .insert(service.id.clone(), first_ledger(view, local, service, node, copy)?);
            Ok(format!("node {node} is the first primary of service {id}"))
        }
        (_, None) => Err(refused(
            format!("service {id} has no primary yet"),
            &format!("run `crm service init {id}` on the node that has the data"),
        )),
        (ServiceStep::Promote, Some(ledger))
            if is_doubted && ledger.primary == *node && ledger.rollback().is_none() =>
        {
            Ok(format!("node {node} is the primary of service {id} again, with the data it has"))
        }
        (ServiceStep::Init | ServiceStep::Promote, Some(ledger))
            if ledger.primary == *node
                && (step == ServiceStep::Init || ledger.rollback().is_none()) =>
        {
            Ok(format!(
                "nothing to change: service {id} is already set up, with node {node} as its primary"
            ))
        }
        (ServiceStep::Init, Some(ledger)) => Err(refused(
            format!("service {id} is set up, and its primary is node {}", ledger.primary),
            &format!("`crm migrate {id} {node}` switches over"),
        )),
        (ServiceStep::Promote | ServiceStep::Adopt, Some(ledger))
            if ledger.primary != *node && service.policy.never_promote.contains(node) =>
        {
            Err(refused(
                format!("node {node} is listed in `never_promote` of service {id}"),
                "choose another node, or remove it from that list and run `crm apply`",
            ))
        }
        (ServiceStep::Adopt, Some(ledger)) => {
            may_adopt(view, local, service, node, copy, owner.as_ref())?;
            ledger.adopt(node, service, stamp);
            forget_failures(next, id, node);
            Ok(format!("the data of service {id} on node {node} replace those of all other nodes"))
        }
        (ServiceStep::Restart, Some(ledger)) => {
            if ledger.primary == *node || !ledger.is_served() {
                return Err(refused(
                    format!("node {node} is not the standby of a running primary of service {id}"),
                    &format!("see `crm service status {id}`"),
                ));
            }
            ledger.restart.insert(node.clone(), stamp);
            Ok(format!("the standby of service {id} on node {node} restarts"))
        }
        (ServiceStep::Renew, Some(ledger)) => {
            if ledger.primary == *node || !(ledger.is_served() || ledger.promotions.is_empty()) {
                return Err(refused(
                    format!(
                        "service {id} has no running primary on another node, so {node} has \
                         nothing to copy from"
                    ),
                    &format!("see `crm service status {id}`"),
                ));
            }
            ledger.renew.insert(node.clone(), stamp);
            if let Some(standby) = ledger.standbys.get_mut(node) {
                *standby = Standby { standing: SyncState::Joining, since: stamp };
            }
            Ok(format!("node {node} sets its data of service {id} aside and takes a new copy"))
        }
        (ServiceStep::Promote, Some(ledger)) => {
            if let Some(owner) = owner.filter(|owner| owner != node) {
                if ledger.rollback().is_some() {
                    return Err(refused(
                        format!("the server of service {id} on node {owner} has to stop first"),
                        "end a maintenance with `crm maintenance off`, then try again",
                    ));
                }
                return Err(refused(
                    format!("node {owner} may still be the primary of service {id}"),
                    &format!(
                        "`crm migrate {id} {node}` switches over; if {owner} is off, `crm \
                         confirm-dead {owner}`"
                    ),
                ));
            }
            if let Some(why) = ledger.defect(copy) {
                let reason = format!("node {node} cannot be the primary of service {id}: {why}");
                let hint =
                    "choose another node; after a restore or an upgrade, use `crm service adopt`";
                return Err(refused(reason, hint));
            }
            ledger.force(node, service, stamp);
            forget_failures(next, id, node);
            Ok(format!(
                "node {node} becomes the primary of service {id}, and the other nodes will follow \
                 its data"
            ))
        }
    }?;

    // R20: the operator has accepted what this copy may lack.
    if is_doubted && matches!(step, ServiceStep::Promote | ServiceStep::Adopt) {
        next.unmark(id, node);
    }
    Ok(message)
}

pub(super) fn begin_restart_run(
    next: &mut Record,
    cluster: &Cluster,
    id: &GroupId,
    steps: Vec<ServerRestart>,
    timeout: Span,
) -> Result<String, Outcome> {
    let refuse = |why: &str| {
        let hint = format!("see `crm service status {id}`");
        refused(format!("service {id} is not restarted: {why}"), &hint)
    };
    let service = cluster.managed_by(id).ok_or_else(|| refuse("it is no managed service"))?;
    let ledger = next.ledgers.get_mut(&service.id).filter(|ledger| ledger.is_served());
    let ledger = ledger.ok_or_else(|| refuse("it has no running primary"))?;
    if ledger.restart_run.as_ref().is_some_and(|run| run.present_step().is_some()) {
        return Err(refuse("a restart is under way"));
    }
    if steps.len() > 2 * service.nodes.len() {
        return Err(refuse("no server needs more than two restarts"));
    }

    let (began, since) = (next.stamp, next.stamp);
    let run = RestartRun { steps, timeout, began, since, ..RestartRun::default() };
    ledger.restart_run = Some(Box::new(run));
    Ok(format!("service {id} restarts, even if you interrupt this command"))
}

/// No other node may write while the cluster forgets what it knew about the data.
fn may_adopt(
    view: View<'_>,
    local: &LocalGroups,
    service: &Service,
    node: &NodeId,
    copy: &CopyReport,
    owner: Option<&NodeId>,
) -> Result<(), Outcome> {
    let id = &service.id;

    let runs = |other: &&NodeId| {
        *other != node
            && local
                .copy_on(view, service, other)
                .is_some_and(|copy| copy.server != Server::Stopped)
    };
    if let Some(other) = owner.or_else(|| service.nodes.iter().find(runs)) {
        return Err(refused(
            format!("a server of service {id} may still run on node {other}"),
            &format!("run `crm stop {id}` first"),
        ));
    }

    if !matches!(copy.data, Data::Primary | Data::Standby) {
        return Err(refused(
            format!("node {node} reports no complete database of service {id}"),
            &format!("check `datadir`, and wait until `crm service status {id}` shows the data"),
        ));
    }
    Ok(())
}

fn first_ledger(
    view: View<'_>,
    local: &LocalGroups,
    service: &Service,
    node: &NodeId,
    copy: &CopyReport,
) -> Result<Ledger, Outcome> {
    let Some(system) = copy.system.as_ref().filter(|_| copy.data == Data::Primary) else {
        let reason = format!("expected the data of a primary on node {node}, found none");
        return Err(refused(reason, "run this on the node whose server takes writes"));
    };
    for other in service.nodes.iter().filter(|other| *other != node) {
        let server = local.copy_on(view, service, other).map(|copy| copy.server);
        if !matches!(server, Some(Server::Stopped | Server::Standby)) {
            return Err(refused(
                format!("a second primary of service {} may run on node {other}", service.id),
                &format!("on {other}, stop the database server and let crmd run"),
            ));
        }
    }
    Ok(Ledger::new(node.clone(), system))
}
