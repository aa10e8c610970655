//! `crm keygen`: the key file, and the rotation of keys: `--rotate` does it on all nodes of a running cluster. By hand it takes
//! three steps: `--add` on every node, then `--send-with KEY` on every node, then `--drop KEY` on every node.

use crate::args::{Keygen, NodePaths};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, read_file, say};
use crate::steps::key_file::{create, random, replace};
use crm_api::{Exit, Reply, Request};
use crm_core::data::command::Outcome;
use crm_core::types::id::NodeId;
use crm_wire::KeyId;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

/// How long all nodes together may take for a rotation.
const PATIENCE: Duration = Duration::from_secs(60);
/// Time between two polls of the rotation's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) fn run(place: &NodePaths, args: Keygen, output: &mut Output) -> Result<Exit, Failure> {
    if args.rotate {
        let key = rotate(place, false)?;
        output.line(format!("all nodes have key {key} and no other"))?;
        return Ok(Exit::Done);
    }
    if args.witness {
        return for_witness(place, output);
    }
    let path = args.file.clone().unwrap_or_else(|| place.authkeys());
    let name = path.display().to_string();
    if !args.add && args.send_with.is_none() && args.drop.is_none() {
        create(&path)?;
        output.line(format!("wrote {name}; copy it to every node, mode 0600"))?;
        return Ok(Exit::Done);
    }
    let mode = std::fs::metadata(&path).map(|file| file.mode())?;
    crm_wire::check_mode(&name, mode).map_err(|error| Failure::refused(error.to_string(), ""))?;
    let text = read_file(&path)?;
    let refused = |error: crm_wire::RotationError| Failure::refused(error.to_string(), "");
    let (changed, next) = if args.add {
        let (free, text) = crm_wire::add_key(&name, &text, random()?).map_err(refused)?;
        (
            text,
            format!(
                "key {free} is accepted from now on. Copy this file to every node, then run `crm keygen --send-with {free}` on each. (`crm keygen --rotate` does all of it, on all nodes)"
            ),
        )
    } else if let Some(key) = args.send_with {
        let key = KeyId(key);
        let text = crm_wire::switch_sending(&name, &text, key).map_err(refused)?;
        (
            text,
            format!(
                "this node sends with key {key}. When every node does, run `crm keygen --drop OLD` on each"
            ),
        )
    } else {
        let key = KeyId(args.drop.unwrap_or_default());
        let text = crm_wire::drop_key(&name, &text, key).map_err(refused)?;
        (text, format!("key {key} is no longer accepted here"))
    };
    replace(&path, changed.as_bytes())?;
    output.line(next)?;
    Ok(Exit::Done)
}

/// Creates a key that can only vote, and prints how to install it on the witness.
fn for_witness(place: &NodePaths, output: &mut Output) -> Result<Exit, Failure> {
    rotate(place, true)?;
    let cluster = Session::open(place)?.status()?.cluster;
    let file = place.witness_authkeys();
    let file = file.display();
    let copy = format!("copy it to /etc/crm/witness/{cluster}.authkeys there, with mode 0600");
    let in_force = crm_config::parse(&crate::config_file::in_force(place)).ok();

    output.line(match in_force {
        Some(cluster) if cluster.witness_store.is_some() => {
            format!("all nodes have {file}, and seal the value in the witness store with it")
        }
        Some(cluster) if cluster.witness.is_some() => format!(
            "all nodes have a new {file}. The witness votes again when you {copy}.\n\
             If the witness had the keys of the nodes before, run `crm keygen --rotate` \
             afterwards: until then the witness can act as any node"
        ),
        _ => format!(
            "all nodes have {file}\n\
             for a witness in etcd or S3: do not copy it anywhere\n\
             for a witness on a third machine: {copy}"
        ),
    })?;
    Ok(Exit::Done)
}

/// Polls the local daemon, which advances the rotation whenever all nodes have finished a step. Returns the new key's number.
fn rotate(place: &NodePaths, witness: bool) -> Result<u8, Failure> {
    let mut session = Session::open(place)?;
    let again = "all nodes can still communicate. Run the same command again";
    let begun = Instant::now();
    let mut key = None;
    let mut said = None;
    loop {
        let report = match session.ask(Request::RotateKeys { to: key, witness })? {
            Reply::Rotation(report) => report,
            Reply::Outcome(Outcome::Refused { reason, hint }) if key.is_none() => {
                return Err(Failure::refused(reason, hint));
            }
            Reply::Outcome(Outcome::Refused { reason, hint }) => {
                return Err(Failure::refused(
                    format!("not finished: {reason}"),
                    format!("{hint}; {again}"),
                ));
            }
            _ => return Err(Failure::failed("the daemon sent an unexpected reply")),
        };
        key = Some(report.key);
        let Some(step) = report.step else {
            return Ok(report.key);
        };
        let nodes: Vec<&str> = report.waits_for.iter().map(NodeId::as_str).collect();
        if begun.elapsed() > PATIENCE {
            let reason = format!("not finished: {} did not {step} in time", nodes.join(", "));
            let hint = format!("see the log of crmd there; {again}");
            return Err(Failure::new(Exit::TimedOut, reason, hint));
        }
        if said.as_ref() != Some(&step) {
            say(format!("key {}: asking all nodes to {step}", report.key));
            said = Some(step);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
