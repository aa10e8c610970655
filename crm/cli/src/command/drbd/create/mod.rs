//! `crm drbd create`: checks two nodes, asks, and makes a replicated filesystem on their disks.

mod nodes;
mod plan;

use crate::args::{CreateVolume, FilesystemKind, NodePaths};
use crate::daemon_client::Session;
use crate::new_volume::progress::{Plan, PlannedDisk, Stage};
use crate::new_volume::{Inspection, Step};
use crate::output::{Failure, Output, say};
use crate::setup_checks::drbd_host::promoted_by;
use crate::steps::confirm::agreed;
use crm_api::Exit;
use crm_api::replication::bytes;
use crm_core::data::status::Status;
use crm_core::model::Cluster;
use crm_core::types::id::GroupId;
use nodes::Nodes;
use std::fs::File;
use std::net::SocketAddr;

const UNCHANGED: &str = "nothing was changed on either node";

pub(super) fn run(
    place: &NodePaths,
    args: &CreateVolume,
    output: &mut Output,
) -> Result<Exit, Failure> {
    if !nix::unistd::geteuid().is_root() {
        return Err(Failure::refused("only root can create a volume", "use sudo"));
    }
    let (cluster, status) = formed_cluster(place)?;
    let lock = File::create(place.socket().with_file_name("volume-lock"))?;
    lock.try_lock().map_err(|_| refused("another `crm drbd create` runs here".to_owned()))?;

    let wishes = plan::wishes(args, &cluster, &status.node.clone().unwrap_or_default())?;
    let names = wishes.each_ref().map(|it| it.node.clone());
    let mut nodes = Nodes::new(place, names.clone());
    let found = nodes.run(wishes.map(Step::Inspect)).map_err(refused)?;
    for (inspection, node) in found.iter().zip(&names) {
        inspection.warnings.iter().for_each(|it| say(format!("warning: {node}: {it}")));
    }
    let refusals = found.iter().zip(&names).flat_map(|(it, node)| {
        it.refusals.iter().map(move |refusal| format!("\n  {node}: {refusal}"))
    });
    let (name, refusals) = (&args.resource, String::from_iter(refusals));
    if !refusals.is_empty() {
        return Err(refused(format!("{name} cannot be created:{refusals}")));
    }

    let stages = found.each_ref().map(|it| it.progress.as_ref().map(|progress| progress.stage));
    let user = started_group(&cluster, &status, name);
    let is_done = stages == [Some(Stage::Complete); 2]
        || (user.is_some() && stages.iter().all(|it| *it >= Some(Stage::Copying)));
    if let Some(group) = user.filter(|_| !is_done) {
        let hint =
            format!("for a new volume, run `crm stop {group}` first, and start it afterwards");
        return Err(Failure::refused(format!("group {group} uses {name}"), hint));
    }
    let plan = match plan::resumed(&place.state, args, &found)? {
        Some(plan) => plan,
        None => plan::new(args, &cluster, &found).map_err(refused)?,
    };
    if args.init.is_some() && stages[0] >= Some(Stage::Filled) {
        say("note: --init is not run, because an earlier run has passed that step");
    }
    if is_done {
        return print_resources("exists already", &plan, args, output);
    }

    // Later, DRBD itself may have the port.
    if stages.iter().all(|it| *it < Some(Stage::HasMetadata)) {
        test_port(&mut nodes, &cluster, &found, &plan).map_err(refused)?;
    }
    show(&plan, &cluster, &found, output)?;
    if args.dry_run {
        output.line(UNCHANGED)?;
        return Ok(Exit::Done);
    }
    let question = if stages.contains(&None) { "overwrite these disks?" } else { "continue?" };
    if !args.yes && !agreed(question)? {
        return Err(refused("not confirmed".to_owned()));
    }

    let resume = "correct that, and repeat the command: it continues where it ended";
    nodes.create(&plan, args).map_err(|reason| Failure::new(Exit::Failed, reason, resume))?;
    print_resources("is ready", &plan, args, output)
}

fn refused(reason: String) -> Failure {
    Failure::refused(reason, UNCHANGED)
}

fn formed_cluster(place: &NodePaths) -> Result<(Cluster, Status), Failure> {
    let mut session = Session::open(place)?;
    match session.config()?.and_then(|text| crm_config::parse(&text).ok()) {
        Some(cluster) => Ok((cluster, session.status()?)),
        None => Err(Failure::refused("this node has not joined a cluster yet", "see `crm status`")),
    }
}

/// The group that would promote the resource as soon as it can.
fn started_group<'a>(cluster: &'a Cluster, status: &Status, name: &String) -> Option<&'a GroupId> {
    let mut groups = cluster.groups.iter();
    let group = groups.find(|it| it.resources.iter().any(|it| promoted_by(it) == Some(name)))?;
    let is_stopped = status.groups.iter().any(|it| it.id == group.id && it.stopped_by_operator);
    (!is_stopped).then_some(&group.id)
}

fn test_port(
    nodes: &mut Nodes<'_>,
    cluster: &Cluster,
    found: &[Inspection; 2],
    plan: &Plan,
) -> Result<(), String> {
    let end =
        |it| plan::link_address(cluster, it, plan.link).map(|ip| SocketAddr::new(ip, plan.port));
    let (own, peer) = (end(&found[0])?, end(&found[1])?);
    nodes.run([Step::TestPort { own, peer }, Step::TestPort { own: peer, peer: own }]).map(drop)
}

fn show(
    plan: &Plan,
    cluster: &Cluster,
    found: &[Inspection; 2],
    output: &mut Output,
) -> Result<(), Failure> {
    let Plan { name, minor, port, link, disks, filesystem, .. } = plan;
    let (size, kind) = (bytes(filesystem.bytes), filesystem.kind.name());
    let kind = if filesystem.kind == FilesystemKind::None { "empty space" } else { kind };
    output.line(format!(
        "{name}: /dev/drbd{minor}, {size} of {kind}, link {link}, TCP port {port}"
    ))?;
    for PlannedDisk { node, path, bytes: size, serial } in disks {
        let serial = if serial.is_empty() { "unknown" } else { serial };
        output.line(format!("  {node}: {path}, {}, serial {serial}", bytes(*size)))?;
    }

    let unused = disks[0].bytes.abs_diff(disks[1].bytes);
    if unused > filesystem.bytes / 100 {
        say(format!("warning: the disks differ in size, so {} stay unused", bytes(unused)));
    }
    if found.iter().any(|it| plan::serves_clients(cluster, it, *link)) {
        say("note: DRBD shares a network card with the clients, who will feel each resync");
    }
    Ok(())
}

fn print_resources(
    state: &str,
    plan: &Plan,
    args: &CreateVolume,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let (name, at, kind) = (&plan.name, &args.mount, plan.filesystem.kind.name());
    let device = format!("/dev/drbd{}", plan.minor);
    output.line(format!("{name} {state}; begin the resources of its group with:"))?;
    output.line(format!("      - drbd: {name}"))?;
    if let Some(at) = at {
        let parameters = format!("device: {device}, at: {at}, type: {kind}");
        output.line(format!("      - filesystem: {{{parameters}}}"))?;
    }
    Ok(Exit::Done)
}
