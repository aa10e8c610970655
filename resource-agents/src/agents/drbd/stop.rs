//! Stop: become Secondary. Succeeds only once this node is verified not to be Primary.

use super::lvm;
use crm_drbd::Resource;
use crm_drbd::refusal::Kind;
use crm_drbd::state::Role;

use super::history::History;
use super::tools::{ToolError, Tools};
use super::{device_holders, peers};
use crate::contract::deadline::Pause;
use crate::contract::{Call, EarlyTakeover, Failure, Outcome};

pub(super) fn stop(call: &Call, tools: &Tools, name: &str) -> Outcome {
    let mut why = None;
    demote(call, tools, name, &mut why).map_err(|failure| match why {
        // The deadline passed during a call. The earlier error is more informative, because it
        // names the device's users.
        Some(why) if call.context.deadline.passed() => Failure::generic(why),
        _ => failure,
    })
}

/// Stores the latest reason for a retry in `why`.
fn demote(call: &Call, tools: &Tools, name: &str, why: &mut Option<String>) -> Outcome {
    let mut pause = Pause::slow();
    loop {
        // A resource that is down cannot be Primary. If the query fails it may be, so we fail.
        let Some(resource) = tools.resource(name)? else {
            call.channel.progress(format!("{name} is not up"));
            return Ok(());
        };
        match resource.role {
            Role::Secondary => return Ok(()),
            Role::Primary => {}
            Role::Unseen | Role::Unknown(_) => {
                return Err(Failure::generic(format!(
                    "expected {name} to be Primary or Secondary here, found {}",
                    resource.role
                )));
            }
        }
        let now = match tools.drbdadm("secondary", name) {
            Ok(()) if is_secondary(tools, name)? => {
                // The link may have broken while the resources above this one were stopping.
                peers::report_as_primary(call, &resource);
                trust_copy(call, tools, &resource);
                rejoin(call, tools, &resource);
                return Ok(());
            }
            Ok(()) => format!("{name} is still Primary after `drbdadm secondary`"),
            Err(ToolError::Refused(refusal)) if refusal.kind == Kind::InUse => {
                let why = in_use(&resource);
                for minor in resource.volumes.values().filter_map(|volume| volume.minor) {
                    lvm::deactivate_idle_volumes(call, &format!("drbd{minor}"));
                }
                why
            }
            Err(ToolError::Refused(refusal)) if refusal.is_passing() => {
                format!("{}: {refusal}", cannot(name))
            }
            Err(refused) => return Err(refused.into_failure(&cannot(name))),
        };
        if why.as_ref() != Some(&now) {
            call.channel.progress(format!("{now}; trying again"));
        }
        *why = Some(now.clone());
        if !pause.sleep(call.context.deadline) {
            return Err(Failure::generic(now));
        }
    }
}

/// Lets the group return at once, although resyncs have changed the copy's identifiers.
fn trust_copy(call: &Call, tools: &Tools, resource: &Resource) {
    let mut history = History::load(call);
    history.resync_end.note_demotion(call, tools, resource);
    history.store(call);
}

/// A former owner that has met the new one stands alone. It is usually reset, but one that has
/// nothing to write can stop.
fn rejoin(call: &Call, tools: &Tools, found: &Resource) {
    let was_cut_off = found.stands_alone() && !found.suspended.is_empty();
    if was_cut_off && call.context.early_takeover != EarlyTakeover::Off {
        // The status reports a copy that stays disconnected.
        let _ = tools.drbdadm("connect", &found.name);
    }
}

fn is_secondary(tools: &Tools, name: &str) -> Result<bool, Failure> {
    Ok(tools.resource(name)?.is_none_or(|resource| resource.role == Role::Secondary))
}

fn cannot(name: &str) -> String {
    format!("cannot make this node Secondary of {name}")
}

/// Names the users of the device, because the operator has to stop them first.
fn in_use(resource: &Resource) -> String {
    let minors: Vec<u32> = resource.volumes.values().filter_map(|volume| volume.minor).collect();
    let users = device_holders::of(&minors);
    let who = if users.is_empty() {
        "no user is visible from here; it may be an NFS export, another mount namespace or the \
         kernel"
            .to_owned()
    } else {
        users.join("; ")
    };
    format!("{}: it is still in use: {who}", cannot(&resource.name))
}
