//! `crm start`, `stop` and `restart` for a service that runs on every node.

use crate::consensus::View;
use crate::data::command::{Command, Outcome, refused};
use crate::data::record::{Record, RestartStep, RollingRestart};
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::planning::Scene;
use crate::planning::runs::restart_order;

/// `None` if the command is not about such a service.
pub(super) fn command_for_service(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    command: &Command,
) -> Option<Result<String, Outcome>> {
    let (Command::Start { group: id }
    | Command::Stop { group: id }
    | Command::Restart { group: id }
    | Command::Migrate { group: id, .. }) = command
    else {
        return None;
    };
    let service = cluster.everywhere_service(id.as_str())?;

    Some(match command {
        Command::Start { .. } => {
            next.intents.stopped.remove(id);
            Ok(format!("the start of service {id} is requested"))
        }
        Command::Stop { .. } => {
            next.intents.stopped.insert(id.clone());
            Ok(format!("service {id} is to stop on every node and stay down"))
        }
        Command::Restart { .. } => begin_restart(view, local, next, cluster, service),
        _ => Err(refused(
            format!("service {id} runs on every node, so it cannot be moved"),
            "migrate a group that needs it, or empty a node with `crm standby NODE`",
        )),
    })
}

fn begin_restart(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    service: &Group,
) -> Result<String, Outcome> {
    let (id, intents) = (&service.id, &next.intents);
    let refuse =
        |why: &str, hint: &str| Err(refused(format!("service {id} is not restarted: {why}"), hint));
    let nodes = restart_order(Scene { view, local, cluster }, service, next);
    if intents.maintenance.is_some() {
        return refuse("maintenance is on", "`crm maintenance off` first");
    } else if intents.in_maintenance(id) {
        return refuse("it is in maintenance", &format!("`crm maintenance off {id}` first"));
    } else if intents.cluster_stopped {
        return refuse("the cluster is stopped", "`crm start --all` starts it");
    } else if intents.stopped.contains(id) {
        return refuse("an operator stopped it", &format!("`crm start {id}` starts it"));
    } else if intents.rolling.contains_key(id) {
        return refuse("a restart is under way", "`crm status` shows how far it is");
    } else if nodes.is_empty() {
        return refuse("none of its nodes is online and out of standby", "see `crm status`");
    }

    let order: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
    let message = format!("service {id} is to restart on {}", order.join(", then on "));
    let restart = RollingRestart { nodes, step: RestartStep::MoveGroups, since: next.stamp };
    next.intents.rolling.insert(id.clone(), restart);
    Ok(message)
}
