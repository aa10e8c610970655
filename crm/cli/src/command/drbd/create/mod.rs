//! `crm drbd create`: checks two nodes, asks, and makes a replicated filesystem on their disks,
//! or in a file on each.

mod existing;
mod init_check;
mod nodes;
mod plan;

use crate::args::{CreateVolume, FilesystemKind, NodePaths};
use crate::daemon_client::Session;
use crate::new_volume::handler_timeout::GLOBAL_FILE;
use crate::new_volume::progress::{Plan, PlannedDisk, Stage};
use crate::new_volume::{Contents, Inspection, Step};
use crate::output::{Failure, Output, say};
use crate::setup_checks::drbd_host::promoted_by;
use crate::steps::confirm::agreed;
use crm_api::Exit;
use crm_api::replication::bytes;
use crm_core::data::status::Status;
use crm_core::model::Cluster;
use crm_core::types::id::GroupId;
use existing::Existing;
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
    let mut nodes = Nodes::new(place, names);
    let mut found = nodes.run(wishes.clone().map(Step::Inspect)).map_err(refused)?;
    let user = started_group(&cluster, &status, &args.resource);
    if let Some(volume) = Existing::among(&found) {
        if let Err(mismatch) = volume.check_request(args, &found) {
            // A disk that has failed is the better explanation.
            report_findings(&found, args)?;
            return Err(mismatch);
        }
        if volume.is_complete(&found, user.is_some()) {
            note_skipped_init(args);
            let is_smaller = |size: &u64| {
                found.iter().any(|it| it.disk.file().is_some() && it.disk.bytes < *size)
            };
            if let Some(size) = args.size.filter(is_smaller) {
                report_findings(&found, args)?;
                return grow(&mut nodes, volume.plan(), size, args, output);
            }
            if found.iter().any(|it| it.disk.file().is_some() && it.contents != Contents::Volume) {
                report_findings(&found, args)?;
            }
            print_resources("exists already", volume.plan(), args, output)?;
            return Ok(Exit::Done);
        }
        let found = nodes.run(volume.with_former_copy(wishes).map(Step::Inspect));
        return restore(&mut nodes, &volume, &found.map_err(refused)?, args, output);
    }

    if let Some(lost) = found.iter().find(|it| it.contents == Contents::LostFile) {
        let (file, node, name) = (lost.disk.name(), &lost.disk.node, &args.resource);
        return Err(Failure::refused(
            format!("{file} is missing on {node}, and the other node has no copy of {name} either"),
            format!("bring the file back; {}", plan::how_to_give_up(&place.state, name)),
        ));
    }
    if found[0].progress.as_ref().is_none_or(|it| it.stage < Stage::Filled) {
        found[0].refusals.extend(init_check::apparmor_denial(args));
    }
    report_findings(&found, args)?;
    if let Some(group) = user {
        let hint =
            format!("for a new volume, run `crm stop {group}` first, and start it afterwards");
        return Err(Failure::refused(format!("group {group} uses {}", args.resource), hint));
    }
    let plan = match plan::resumed(&place.state, args, &found)? {
        Some(plan) => plan,
        None => plan::new(args, &cluster, &found).map_err(refused)?,
    };
    let stages = found.each_ref().map(|it| it.progress.as_ref().map(|progress| progress.stage));
    if stages[0] >= Some(Stage::Filled) {
        note_skipped_init(args);
    }

    // Later, DRBD itself may have the port.
    if stages.iter().all(|it| *it < Some(Stage::HasMetadata)) {
        test_port(&mut nodes, &cluster, &found, &plan).map_err(refused)?;
    }
    show(&plan, &cluster, &found, output)?;
    let question = match plan.disks.iter().all(|disk| disk.file().is_some()) {
        _ if !stages.contains(&None) => "continue?",
        true => "create these files?",
        false => "overwrite these disks?",
    };
    carry_out(question, args, output, |output| {
        nodes.create(&plan, args).map_err(interrupted)?;
        print_resources("is ready", &plan, args, output)
    })
}

/// Grows only the files. The volume and its filesystem then grow as they do on a disk.
fn grow(
    nodes: &mut Nodes<'_>,
    plan: &Plan,
    size: u64,
    args: &CreateVolume,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let Plan { name, minor, filesystem, .. } = plan;
    output.line(format!("{name} exists already; its files grow to {}", bytes(size)))?;
    carry_out("continue?", args, output, |output| {
        nodes.write_files(plan, [size; 2]).map_err(interrupted)?;
        output.line("the files have grown; on the node that runs the group, go on with:")?;
        output.line(format!("  drbdadm resize {name}"))?;
        match (filesystem.kind, &args.mount) {
            (FilesystemKind::Ext4, _) => output.line(format!("  resize2fs /dev/drbd{minor}"))?,
            (FilesystemKind::Xfs, Some(at)) => output.line(format!("  xfs_growfs {at}"))?,
            _ => {}
        }
        Ok(())
    })
}

/// Gives a volume that one node has to the other one, which was reinstalled or interrupted.
fn restore(
    nodes: &mut Nodes<'_>,
    volume: &Existing,
    found: &[Inspection; 2],
    args: &CreateVolume,
    output: &mut Output,
) -> Result<Exit, Failure> {
    report_findings(found, args)?;
    let newcomer = volume.newcomer(found).map_err(refused)?;
    note_skipped_init(args);

    let (name, holder) = (&args.resource, &found[volume.holder].disk.node);
    let (PlannedDisk { node, bytes: size, .. }, path) = (newcomer.disk(), newcomer.disk().name());
    output.line(format!("{name}: {holder} has the volume, and keeps its data"))?;
    output.line(format!("  {node}: {path}, {}, gets its copy from there", bytes(*size)))?;
    let question = match newcomer.stage {
        Stage::Planned if newcomer.disk().file().is_none() => {
            format!("overwrite {path} on {node}?")
        }
        _ => "continue?".to_owned(),
    };
    carry_out(&question, args, output, |output| {
        nodes.restore(volume.holder, &newcomer).map_err(interrupted)?;
        print_resources("is ready", &newcomer.plan, args, output)
    })
}

fn carry_out(
    question: &str,
    args: &CreateVolume,
    output: &mut Output,
    work: impl FnOnce(&mut Output) -> Result<(), Failure>,
) -> Result<Exit, Failure> {
    let changed = if args.exit_code { Exit::Changed } else { Exit::Done };
    if args.dry_run {
        output.line(UNCHANGED)?;
        return Ok(changed);
    }
    if !args.yes && !agreed(question)? {
        return Err(refused("not confirmed".to_owned()));
    }

    work(output)?;
    Ok(changed)
}

fn interrupted(reason: String) -> Failure {
    let resume = "correct that, and repeat the command: it continues where it ended";
    Failure::new(Exit::Failed, reason, resume)
}

/// Prints the nodes' warnings, and fails if one of them refuses.
fn report_findings(found: &[Inspection; 2], args: &CreateVolume) -> Result<(), Failure> {
    let mut refusals = Vec::new();
    for (inspection, node) in found.iter().map(|it| (it, &it.disk.node)) {
        inspection.warnings.iter().for_each(|it| say(format!("warning: {node}: {it}")));
        refusals.extend(inspection.refusals.iter().map(|it| format!("\n  {node}: {it}")));
        let may_hold_data =
            matches!(inspection.contents, Contents::Unrecognised | Contents::Unknown);
        if args.safe && may_hold_data && inspection.refusals.is_empty() {
            let path = &inspection.disk.path;
            refusals.push(format!(
                "\n  {node}: {path} may hold data; if it does not, run `blkdiscard -z {path}`"
            ));
        }
    }
    if refusals.is_empty() {
        return Ok(());
    }
    Err(refused(format!("{} cannot be created:{}", args.resource, refusals.concat())))
}

fn note_skipped_init(args: &CreateVolume) {
    if args.init.is_some() {
        say("note: --init is not run, because an earlier run has passed that step");
    }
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
    for disk @ PlannedDisk { node, bytes: size, serial, .. } in disks {
        let serial = if serial.is_empty() { "unknown" } else { serial };
        let identity = disk.file().map_or(format!("serial {serial}"), |_| "a file".to_owned());
        output.line(format!("  {node}: {}, {}, {identity}", disk.name(), bytes(*size)))?;
    }
    output.line(format!("{GLOBAL_FILE} gets `cmd-timeout-long 0;`, unless that option is set"))?;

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
) -> Result<(), Failure> {
    let (name, at, kind) = (&plan.name, &args.mount, plan.filesystem.kind.name());
    let device = format!("/dev/drbd{}", plan.minor);
    output.line(format!("{name} {state}; begin the resources of its group with:"))?;
    output.line(format!("      - drbd: {name}"))?;
    if let Some(at) = at {
        let parameters = format!("device: {device}, at: {at}, type: {kind}");
        output.line(format!("      - filesystem: {{{parameters}}}"))?;
    }
    Ok(())
}
