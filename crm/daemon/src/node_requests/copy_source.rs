//! Starts the agent that sends a copy of a database to another node of its service. The agent
//! limits its own time, and outlives a reload of this daemon.

use crate::agent_program::AGENT_NAME;
use crate::executor::{AgentPaths, agent_call};
use crm_agents::copy_channel::{Answer, Order, Request, SEND_COPY};
use crm_core::data::operation::{Action, DataFacts, Operation, RoleOrder};
use crm_core::model::{Cluster, Service};
use crm_core::types::id::{NodeId, OpId};
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Returns an [`Answer`] as JSON.
pub(super) fn start(
    paths: &AgentPaths,
    cluster: Option<&Cluster>,
    from: &NodeId,
    request: &str,
) -> String {
    let started = || {
        let cluster = cluster.ok_or_else(|| io::Error::other("it has no configuration"))?;
        let (service, order) = admit(cluster, &paths.node.as_str().into(), from, request)?;
        call(paths, &operation(cluster, service), &order)
    };
    started().unwrap_or_else(|it| serde_json::json!(Answer::Refused(it.to_string())).to_string())
}

fn admit<'a>(
    cluster: &'a Cluster,
    own: &NodeId,
    from: &NodeId,
    request: &str,
) -> io::Result<(&'a Service, Order)> {
    let Request { service: name, key } = serde_json::from_str(request)?;
    let is_shared = |it: &&Service| it.id.as_str() == name && it.nodes.contains(from);
    let service = cluster.managed().find(is_shared);
    let link = service.and_then(|it| cluster.peers_of(it).get(own)?.parse().ok());
    let (service, link) = service.zip(link).ok_or_else(|| {
        io::Error::other(format!("{from} and {own} are not both nodes of the service"))
    })?;
    let listen_at = SocketAddr::new(link, cluster.timing.port);
    Ok((service, Order { listen_at, receivers_key: key }))
}

fn operation(cluster: &Cluster, service: &Service) -> Operation {
    let roles = RoleOrder { peers: cluster.peers_of(service), ..RoleOrder::default() };
    let spec = service.server();
    Operation {
        op: OpId(0),
        group: service.group_id(),
        resource: spec.id.clone(),
        action: Action::Status,
        timeout: service.timeouts.start,
        spec: spec.into(),
        word: DataFacts { roles: Some(roles), ..DataFacts::default() },
        probe: false,
        validates: Vec::new(),
    }
}

/// Returns the agent's first line. The reaper collects the process.
fn call(paths: &AgentPaths, operation: &Operation, order: &Order) -> io::Result<String> {
    let no_copies = || io::Error::other("its agent sends no copies");
    let mut call = agent_call(paths, operation, SEND_COPY).map_err(io::Error::other)?;
    let action = call.arguments.last_mut().filter(|_| call.own_name == Some(AGENT_NAME));
    SEND_COPY.clone_into(action.ok_or_else(no_copies)?);

    let mut command = Command::new(call.program);
    command.arg0(AGENT_NAME).args(call.arguments).env_clear().envs(call.environment);
    command.stdin(crm_linux::child::input_file(&serde_json::json!(order).to_string())?);
    command.stdout(Stdio::piped()).stderr(Stdio::null()).process_group(0);
    let output = command.spawn()?.stdout.take().ok_or_else(no_copies)?;
    BufReader::new(output).lines().next().ok_or_else(no_copies)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_of_the_service_gets_a_copy() {
        let text = "
            cluster: shop
            nodes: {a: {links: [192.0.2.1]}, b: {links: [192.0.2.2]}, c: {links: [192.0.2.3]}}
            fencing: none
            services: {db: {agent: mysql, datadir: /var/lib/mysql, nodes: [a, b]}}";
        let cluster = crm_config::parse(text).unwrap();
        let admit = |own: &str, from: &str, service: &str| {
            let request = serde_json::json!(Request { service: service.into(), key: vec![1] });
            let admitted = admit(&cluster, &own.into(), &from.into(), &request.to_string());
            admitted.ok().map(|(_, order)| order.listen_at.to_string())
        };
        assert_eq!(admit("a", "b", "db").as_deref(), Some("192.0.2.1:694"));
        assert_eq!([admit("a", "c", "db"), admit("c", "a", "db")], [None, None]);
        assert_eq!([admit("a", "witness", "db"), admit("a", "b", "other")], [None, None]);
    }
}
