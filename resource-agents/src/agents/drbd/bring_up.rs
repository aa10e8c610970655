//! Brings the resource up after a boot, without waiting for the peer (AS6).
//!
//! A disk or an address may appear late, and `drbdadm up` then leaves the resource half configured.
//! So the attempt is repeated until the resource has been complete once. After that, whatever the
//! operator takes down stays down.

use std::path::Path;
use std::time::Duration;

use crm_collections::SortedSet;
use crm_drbd::Resource;
use crm_drbd::state::{Disk, Role};
use serde::{Deserialize, Serialize};

use super::history::since_boot;
use super::rollback;
use super::tools::{ToolError, Tools};
use crate::contract::{Call, Failure};
use crate::shared::state_files;

const FILE: &str = "up";
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// After a split brain every connection ends at once. The operator then needs the resource left alone.
const ACCEPTED_ATTEMPTS_MAX: u32 = 8;
/// How often an attempt that was killed is repeated without a pause.
const QUICK_REPEATS: u32 = 3;

/// The content of the state file while the bring-up is incomplete. Afterwards the file holds the
/// name of the resource.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Incomplete {
    attempts: u32,
    /// The attempts that drbdadm did not refuse.
    accepted: u32,
    next_at: Duration,
    pub(super) refusal: Option<String>,
}

impl Incomplete {
    pub(super) fn next_attempt_in(&self) -> Duration {
        self.next_at.saturating_sub(since_boot())
    }
}

/// Makes an attempt if one is due, and updates `found`.
pub(super) fn advance(
    call: &Call,
    tools: &Tools,
    name: &str,
    found: &mut Option<Resource>,
) -> Result<Option<Incomplete>, Failure> {
    if call.parameters.text("up") != Some("boot") || rollback::is_isolated(call) {
        return Ok(None);
    }
    let file = || state_files::path(&call.context, FILE);
    let store = |text: &str| {
        let stored = file().and_then(|file| state_files::store(&file, text));
        stored.map_err(|error| {
            Failure::system("cannot record that the resource was brought up", &error)
        })
    };

    let (mut state, is_needed) = match file().and_then(|file| state_files::load(&file)) {
        Ok(Some(text)) => match serde_json::from_str::<Incomplete>(&text) {
            Ok(state) => (state, is_incomplete(found.as_ref(), true)),
            Err(_) => return Ok(None),
        },
        // The init system may have failed halfway too. But a disconnect may be the operator's.
        _ => (Incomplete::default(), is_incomplete(found.as_ref(), false)),
    };
    if !is_needed || state.accepted >= ACCEPTED_ATTEMPTS_MAX {
        // A full disk must not fail a resource that works.
        let _ = store(name);
        return Ok(None);
    }
    if since_boot() < state.next_at {
        return Ok(Some(state));
    }

    // An attempt that hangs is repeated late, because the disk may only have stalled. But a check
    // that is killed has usually just made way for a start, which may then be called off.
    let late = since_boot() + call.context.deadline.remaining() + PAUSE_MAX;
    let store_unfinished = |next_at: Duration| {
        let (attempts, accepted) = (state.attempts, state.accepted + 1);
        let unfinished = Incomplete { attempts, accepted, next_at, refusal: None };
        store(&serde_json::json!(unfinished).to_string())
    };
    store_unfinished(if state.accepted < QUICK_REPEATS { since_boot() } else { late })?;

    call.channel.progress(format!("bringing up {name} after this boot"));
    let outcome = tools.drbdadm(if found.is_some() { "adjust" } else { "up" }, name);
    let what = format!("cannot bring up {name}");
    state.refusal = match outcome {
        Ok(()) => None,
        Err(ToolError::Failed(failure)) => {
            store_unfinished(late)?;
            return Err(Failure::not_running(failure.reason));
        }
        Err(refused) => Some(refused.into_failure(&what).reason),
    };
    *found = tools.resource(name)?;
    if !is_incomplete(found.as_ref(), true) {
        let _ = store(name);
        return Ok(None);
    }

    // The pauses are 0, 1, 3, 7, 15 and then 30 seconds.
    let pause = Duration::from_secs((1 << state.attempts.min(5)) - 1).min(PAUSE_MAX);
    state.next_at = since_boot() + pause;
    state.attempts = state.attempts.saturating_add(1);
    state.accepted += u32::from(state.refusal.is_none());
    store(&serde_json::json!(state).to_string())?;
    Ok(Some(state))
}

/// The resources with `up: boot` whose bring-up is over.
pub(super) fn managed_resources(state_dir: &Path) -> SortedSet<String> {
    let files = std::fs::read_dir(state_dir).into_iter().flatten().flatten().map(|it| it.path());
    let files = files.filter(|file| file.extension().is_some_and(|it| it == FILE));
    let texts = files.filter_map(|file| state_files::load(&file).ok()?);
    texts.filter(|text| serde_json::from_str::<Incomplete>(text).is_err()).collect()
}

/// Whether the resource is down, or a volume that should have a disk has none.
pub(super) fn lacks_disk(found: Option<&Resource>) -> bool {
    found.is_none_or(|resource| {
        let mut volumes = resource.volumes.values();
        resource.volumes.is_empty()
            || volumes.any(|it| it.disk == Disk::Diskless && !it.is_diskless_by_design())
    })
}

fn is_incomplete(found: Option<&Resource>, needs_connection: bool) -> bool {
    let Some(resource) = found else { return true };
    resource.role == Role::Secondary
        && (lacks_disk(found) || (needs_connection && resource.stands_alone()))
}
