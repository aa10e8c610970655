//! `/health`: 200 or 503, for load balancers and simple monitors.
//!
//! `/health` is about the cluster, `/health/GROUP` asks whether this node serves that group, so that a balancer sends its
//! clients to the right one. With `?anywhere` any node will do. `/health/SERVICE/ROLE` asks whether this node has that role.

use crate::http::Response;
use crm_api::formatting::names;
use crm_api::{Gravity, Snapshot, by_cause, is_served, runs};
use crm_core::data::replication::{PRIMARY, STANDBY};
use crm_core::data::status::{NodeState, Status, Warning};
use crm_core::placement::is_exclusive;
use crm_core::types::id::NodeId;

pub(crate) fn answer(rest: &str, query: &str, snapshot: &Snapshot) -> Response {
    let status = &snapshot.status;
    let name = match rest.strip_prefix('/') {
        None if rest.is_empty() => return cluster(snapshot),
        Some("") => return cluster(snapshot),
        Some(name) => name,
        None => {
            return Response::text(
                404,
                "expected /health, /health/GROUP or /health/SERVICE/ROLE\n",
            );
        }
    };
    if let Some((service, wanted)) = name.split_once('/') {
        return role(status, service, wanted);
    }
    let Some(group) = status.groups.iter().find(|group| group.id.as_str() == name) else {
        return Response::text(404, "there is no such group\n");
    };
    let owner = group.owner.as_ref();
    let is_served = is_served(group, status);
    let here = owner.is_some() && owner == status.node.as_ref();
    let is_anywhere = query.split('&').any(|parameter| match parameter.split_once('=') {
        Some((name, value)) => name == "anywhere" && !["0", "false", "no"].contains(&value),
        None => parameter == "anywhere",
    });
    let code = if is_served && (here || is_anywhere) { 200 } else { 503 };
    let state = match status.nodes.iter().find(|node| Some(&node.id) == owner) {
        None if status.complete => "runs on no node".to_owned(),
        None => "is not known to run on any node".to_owned(),
        Some(node) if is_served => format!("runs on {}", node.id),
        Some(node) if runs(group, status) => format!("is not served on {}", node.id),
        Some(node) if matches!(node.state, NodeState::Lost | NodeState::Unseen) => {
            format!("last ran on {}, which is silent", node.id)
        }
        Some(node) => format!("does not run on {}", node.id),
    };
    Response::text(code, format!("{name} {state}\n"))
}

/// A node has a role exactly while a group that follows that role may run there.
fn role(status: &Status, name: &str, wanted: &str) -> Response {
    let Some(service) = status.services.iter().find(|service| service.id.as_str() == name) else {
        return Response::text(404, "there is no such service\n");
    };
    if service.managed.is_some() && ![PRIMARY, STANDBY].contains(&wanted) {
        return Response::text(404, "expected the role primary or standby\n");
    }
    let own = status.node.as_ref().and_then(|node| service.roles.get(node));
    let is_stale = |id: &NodeId| {
        status.warning_details.iter().any(|warning| {
            matches!(warning, Warning::StalePrimary { service: of, node, is_serving: false, .. }
                if *of == service.id && node == id)
        })
    };
    let claims = service.roles.iter().filter(|(node, role)| is_exclusive(role) && !is_stale(node));
    // The reason is set while several nodes claim to be the primary.
    let is_settled =
        service.reason.is_empty() || (service.roles.keys().any(is_stale) && claims.count() <= 1);
    let is_certain = status.quorum && is_settled && !status.node.as_ref().is_some_and(is_stale);
    match own.filter(|_| is_certain) {
        Some(own) if own == wanted => {
            Response::text(200, format!("{name} has the role {own} here\n"))
        }
        Some(own) => Response::text(503, format!("{name} has the role {own} here\n")),
        None => Response::text(503, format!("{name} has no confirmed role here\n")),
    }
}

fn cluster(snapshot: &Snapshot) -> Response {
    let (status, mut problems) = (&snapshot.status, by_cause(&snapshot.problems()));
    problems.retain(|problem| problem.gravity == Gravity::Down);
    if !problems.is_empty() {
        return Response::text(
            503,
            String::from_iter(problems.iter().map(|it| it.line(None) + "\n")),
        );
    }

    let unserved = status.groups.iter().filter(|group| !is_served(group, status));
    let (stopped, unknown): (Vec<_>, Vec<_>) =
        unserved.partition(|group| group.stopped_by_operator || status.cluster_stopped);
    let mut parts = Vec::new();
    for (what, groups) in [("stopped by an operator", stopped), ("not known to be served", unknown)]
    {
        let ids = Vec::from_iter(groups.iter().map(|group| &group.id));
        parts.extend((!ids.is_empty()).then(|| format!("; {what}: {}", names(&ids, 8))));
    }
    match parts.concat() {
        _ if status.groups.is_empty() => Response::text(200, "there are no groups\n"),
        rest if rest.is_empty() => Response::text(200, "all groups are served\n"),
        rest => Response::text(200, format!("no group is known to have failed{rest}\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_api::DownSince;
    use crm_core::data::packet::GroupPhase;
    use crm_core::data::status::{GroupStatus, NodeState, NodeStatus, ServiceStatus};
    use std::time::Duration;

    #[test]
    fn a_balancer_finds_a_role_only_while_it_is_certain() {
        let service = ServiceStatus {
            id: "pg".into(),
            roles: [("alpha".into(), "primary".into()), ("beta".into(), "standby".into())].into(),
            reason: String::new(),
            answers: Default::default(),
            managed: Some(Default::default()),
        };
        let mut status = Status { quorum: true, services: vec![service], ..Status::default() };
        let codes = |status: &Status| {
            ["primary", "standby", "other"].map(|it| role(status, "pg", it).status)
        };
        for (node, wanted) in
            [("gamma", [503, 503, 404]), ("beta", [503, 200, 404]), ("alpha", [200, 503, 404])]
        {
            status.node = Some(node.into());
            assert_eq!(codes(&status), wanted, "{node}");
        }
        assert_eq!(role(&status, "other", "primary").status, 404);
        assert_eq!(codes(&Status { quorum: false, ..status.clone() }), [503, 503, 404]);
        status.services[0].reason = "two nodes claim the role".into();
        assert_eq!(codes(&status), [503, 503, 404]);

        status.services[0].roles.insert("beta".into(), "primary".into());
        status.warn(Warning::StalePrimary {
            service: "pg".into(),
            node: "beta".into(),
            promoted: Some("alpha".into()),
            group: None,
            is_serving: false,
        });
        assert_eq!(codes(&status), [200, 503, 404]);
        status.node = Some("beta".into());
        status.services[0].roles.remove(&NodeId::new("alpha"));
        status.services[0].reason.clear();
        assert_eq!(codes(&status), [503, 503, 404]);
    }

    #[test]
    fn a_balancer_finds_the_node_that_serves_a_group() {
        let group = GroupStatus {
            owner: Some("beta".into()),
            phase: GroupPhase::Running,
            ..GroupStatus::new("web".into())
        };
        let mut snapshot = Snapshot {
            status: Status {
                node: Some("beta".into()),
                quorum: true,
                nodes: vec![NodeStatus::new("beta".into(), NodeState::Online)],
                groups: vec![group],
                ..Status::default()
            },
            devices: Vec::new(),
            down_since: DownSince::new(),
            background: crm_api::Annotations::default(),
            now: Duration::ZERO,
        };
        let code = |snapshot: &Snapshot, rest, query| answer(rest, query, snapshot).status;
        assert_eq!(code(&snapshot, "/web", ""), 200);
        assert_eq!(code(&snapshot, "", ""), 200);
        assert_eq!(code(&snapshot, "/wob", ""), 404);
        assert_eq!(code(&snapshot, "y", ""), 404);
        snapshot.status.node = Some("alpha".into());
        assert_eq!((code(&snapshot, "/web", ""), code(&snapshot, "/web", "anywhere")), (503, 200));
        let codes =
            ["anywhere=1", "a=b&anywhere", "anywhere=0"].map(|it| code(&snapshot, "/web", it));
        assert_eq!(codes, [200, 200, 503]);

        let mut stopped = snapshot.clone();
        stopped.status.cluster_stopped = true;
        stopped.status.groups[0] = GroupStatus::new("web".into());
        let all = answer("", "", &stopped);
        assert!(
            all.status == 200 && all.body.ends_with("stopped by an operator: web\n"),
            "{all:?}"
        );

        // The last report of a silent node may be outdated.
        snapshot.status.nodes[0].state = NodeState::Lost;
        assert_eq!((code(&snapshot, "/web", "anywhere"), code(&snapshot, "", "")), (503, 503));
    }
}
