//! `crm why GROUP`: where it is and why, what every node could do, and what led here. With a node: why it is not there.
//! For a service or check that runs on every node: its state on each.

use crate::addresses::addresses;
use crate::args::{NodePaths, Why};
use crate::daemon_client::Session;
use crate::output::{Failure, Output};
use crate::render;
use crate::steps::history::history;
use crm_api::{Exit, OutageLog, Snapshot};
use crm_core::data::status::{GroupStatus, NeedStatus, NodeStatus, Status};

/// Number of past outages shown.
const TOLD: usize = 3;

pub(crate) fn run(place: &NodePaths, args: &Why, output: &mut Output) -> Result<Exit, Failure> {
    let mut session = Session::open(place)?;
    let snapshot = session.snapshot()?;
    let group = match find(&snapshot, &args.group) {
        Ok(group) => group,
        Err(failure) => {
            let need =
                needs(&snapshot.status).find(|need| need.name == args.group).ok_or(failure)?;
            return explain_need(need.clone(), &snapshot, args, output);
        }
    };
    if let Some(node) = &args.node {
        let node = find_node(&snapshot.status, node)?;
        if args.json {
            output.json(&group.verdicts.iter().find(|verdict| verdict.node == node.id))?;
        } else {
            output.text(&render::why_not::draw(group, node, &snapshot.status))?;
        }
    } else if args.json {
        output.json(group)?;
    } else {
        let address = addresses(&mut session).remove(&group.id);
        let mut outages = OutageLog::new(TOLD);
        for event in history(place, None, false)? {
            outages.tell(&event?);
        }
        let address = address.as_deref();
        output.text(&render::why::draw(
            group,
            address,
            &snapshot,
            &outages,
            args.verbose,
            output,
        ))?;
    }
    Ok(Exit::Done)
}

fn needs(status: &Status) -> impl Iterator<Item = &NeedStatus> {
    status.everywhere.iter().chain(&status.checks)
}

fn explain_need(
    mut need: NeedStatus,
    snapshot: &Snapshot,
    args: &Why,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let node = args.node.as_ref().map(|name| find_node(&snapshot.status, name)).transpose()?;
    need.nodes.retain(|id, _| node.is_none_or(|node| node.id == *id));
    if args.json {
        output.json(&need)?;
    } else if let Some(node) = node.filter(|_| need.nodes.is_empty()) {
        let (name, id) = (&need.name, &node.id);
        output.line(format!(
            "{id} reports nothing on {name}: it is unreachable, or does not run it"
        ))?;
    } else {
        output.text(&render::needs::why(&need, snapshot, output))?;
    }
    Ok(Exit::Done)
}

fn find_node<'a>(status: &'a Status, name: &str) -> Result<&'a NodeStatus, Failure> {
    status.nodes.iter().find(|node| node.id.as_str() == name).ok_or_else(|| {
        let names: Vec<&str> = status.nodes.iter().map(|node| node.id.as_str()).collect();
        Failure::refused(format!("there is no node {name}"), format!("nodes: {}", names.join(", ")))
    })
}

fn find<'a>(snapshot: &'a Snapshot, name: &str) -> Result<&'a GroupStatus, Failure> {
    let groups = &snapshot.status.groups;
    if snapshot.status.cluster.is_empty() {
        let hint = "`crm status` shows what it waits for";
        return Err(Failure::refused(
            "this node has not joined a cluster, so it knows no groups",
            hint,
        ));
    }
    groups.iter().find(|group| group.id.as_str() == name).ok_or_else(|| {
        let names: Vec<&str> = groups.iter().map(|group| group.id.as_str()).collect();
        let mut hint = format!("groups: {}", names.join(", "));
        let others: Vec<&str> = needs(&snapshot.status).map(|need| need.name.as_str()).collect();
        if !others.is_empty() {
            hint += &format!("; on every node: {}", others.join(", "));
        }
        Failure::refused(format!("there is no group {name}"), hint)
    })
}
