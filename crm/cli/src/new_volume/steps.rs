//! The steps that both nodes take. Each one is short, and can be repeated after an interruption.

use super::inspect::{Inspection, Wish, check_before_writing, check_unused, inspect};
use super::progress::{Plan, Progress, Stage, resource_file, write};
use super::{file, handler_timeout};
use crm_agents::agents::drbd::VolumeFile;
use crm_linux::deadline::{Deadline, Pause};
use serde::{Deserialize, Serialize};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;

const DRBDADM_TIMEOUT: Duration = Duration::from_secs(100);
const PORT_TEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Step {
    Inspect(Wish),
    /// Both nodes take this step at the same time.
    TestPort {
        own: SocketAddr,
        peer: SocketAddr,
    },
    Begin(Box<Progress>),
    /// Writes the next part of the volume's file, for a device of this many bytes.
    WriteFile(String, u64),
    /// Tells the node that has the volume about the other node's new disk.
    Replan(Box<Plan>),
    /// Writes the resource file and the metadata of the volume with this name.
    CreateMetadata(String),
    BringUp(String),
    Reach(String, Stage),
}

impl Step {
    pub(crate) fn run(&self, state: &Path) -> Result<Option<Inspection>, String> {
        match self {
            Step::Inspect(wish) => return inspect(state, wish).map(Some),
            Step::WriteFile(name, bytes) => {
                let unwritten = file::write_part(&Progress::begun(state, name)?, *bytes)?;
                return Ok(Some(Inspection { unwritten, ..Inspection::default() }));
            }
            Step::TestPort { own, peer } => test_port(*own, *peer),
            Step::Begin(progress) => begin(state, Progress::clone(progress)),
            Step::Replan(plan) => replan(state, Plan::clone(plan)),
            Step::CreateMetadata(name) => create_metadata(state, Progress::begun(state, name)?),
            Step::BringUp(name) => drbdadm(&["adjust", name]),
            Step::Reach(name, stage) => Progress::begun(state, name)?.reach(state, *stage),
        }?;
        Ok(None)
    }
}

pub(crate) fn drbdadm(arguments: &[&str]) -> Result<(), String> {
    crm_agents::agents::drbd::ask(arguments, DRBDADM_TIMEOUT).map(drop)
}

fn test_port(own: SocketAddr, peer: SocketAddr) -> Result<(), String> {
    let listener = TcpListener::bind(own).and_then(|it| it.set_nonblocking(true).map(|()| it));
    let listener = listener.map_err(|error| format!("DRBD could not listen at {own}: {error}"))?;

    let (deadline, mut pause) = (Deadline::after(PORT_TEST_TIMEOUT), Pause::slow());
    let connect = || TcpStream::connect_timeout(&peer, Duration::from_secs(1));
    let (mut outgoing, mut incoming) = (connect(), listener.accept());
    while (outgoing.is_err() || incoming.is_err()) && pause.sleep(deadline) {
        outgoing = outgoing.or_else(|_| connect());
        incoming = incoming.or_else(|_| listener.accept());
    }

    // The other node reports the other direction.
    outgoing.map(drop).map_err(|error| {
        format!(
            "cannot connect to {peer} ({error}); open TCP port {} in the firewalls",
            peer.port()
        )
    })
}

fn begin(state: &Path, mut new: Progress) -> Result<(), String> {
    match Progress::load(state, &new.plan.name)?.filter(|old| !file::is_lost(old)) {
        Some(old) if old.plan == new.plan => Ok(()),
        Some(old) => Err(format!("another run has begun to create {}", old.plan.name)),
        None => {
            // Only a node that returns with its former copy begins at a later stage.
            let (path, returns) = (&new.disk().path, new.stage > Stage::Planned);
            if VolumeFile::behind(path).is_none_or(|file| file.check().is_ok()) {
                check_unused(path, returns.then_some(&new))?;
            }
            new.reach(state, Stage::Planned)
        }
    }
}

fn replan(state: &Path, plan: Plan) -> Result<(), String> {
    let old = Progress::begun(state, &plan.name)?;
    let (is_source, stage) = (plan.disks[0].node == old.disk().node, old.stage);
    let file = resource_file(&plan.name);
    if !std::fs::read_to_string(&file).is_ok_and(|text| text == plan.resource_file) {
        write_resource_file(&plan)?;
    }
    Progress { plan, is_source, stage }.reach(state, stage)
}

fn write_resource_file(plan: &Plan) -> Result<(), String> {
    let mode = if plan.resource_file.contains("shared-secret") { 0o600 } else { 0o644 };
    write(&resource_file(&plan.name), &plan.resource_file, mode)
}

fn create_metadata(state: &Path, mut progress: Progress) -> Result<(), String> {
    if progress.stage >= Stage::HasMetadata {
        return Ok(());
    }
    let has_metadata = check_before_writing(&progress)?.iter().any(|kind| kind == "drbd");
    progress.reach(state, Stage::Filled)?;

    // drbdadm takes the disk from this file.
    let (plan, file) = (&progress.plan, resource_file(&progress.plan.name));
    if file.symlink_metadata().is_err() {
        write_resource_file(plan)?;
    } else if !std::fs::read_to_string(&file).is_ok_and(|text| text == plan.resource_file) {
        return Err(format!("{} is not the planned file; move it away", file.display()));
    }

    // The file of a reinstalled node is the other node's, with all of its edits.
    let named = crm_agents::agents::drbd::ask(&["sh-ll-dev", &plan.name], DRBDADM_TIMEOUT)?;
    if named.trim() != progress.disk().path {
        let (file, planned) = (file.display(), &progress.disk().path);
        return Err(format!("{file} names the disk {}, and not {planned}", named.trim()));
    }
    handler_timeout::remove()?;

    if !has_metadata {
        drbdadm(&["create-md", "--force", &plan.name])?;
    }
    progress.reach(state, Stage::HasMetadata)
}
