//! Start: become Primary, if this copy is the newest and no other node is Primary.

use std::time::Duration;

use crm_drbd::refusal::Kind;
use crm_drbd::state::{Connection, Disk, Role};
use crm_drbd::{Resource, conf};

use super::history::History;
use super::tools::{ToolError, Tools};
use super::{
    await_peer, config_findings, dead_peer, early_takeover, file_faults, peers, recorded_freshness,
    rollback,
};
use crate::contract::deadline::Pause;
use crate::contract::{Call, DataHistory, EarlyTakeover, Failure, Outcome};

pub(super) fn start(call: &Call, tools: &Tools, name: &str) -> Outcome {
    if call.context.data_history == DataHistory::RolledBack {
        return Err(Failure::generic(format!("{}: {}", cannot(name), rollback::REASON)).outside());
    }

    let mut why = None;
    let outcome = promote(call, tools, name, &mut why);
    if outcome.is_err() {
        dead_peer::reconnect(call, tools, name);
    }
    // After a success the next status check reconnects, so that the rest of the group starts
    // sooner.
    outcome.map_err(|failure| match why {
        // The deadline passed during a call. The earlier error is more informative.
        Some(why) if call.context.deadline.passed() => Failure::generic(why).outside(),
        _ => failure,
    })
}

/// Stores the latest reason for a retry in `why`.
fn promote(call: &Call, tools: &Tools, name: &str, why: &mut Option<String>) -> Outcome {
    let deadline = call.context.deadline;
    let mut resource = match tools.resource(name)? {
        Some(resource) => resource,
        None => bring_up(call, tools, name, why)?,
    };
    // DRBD notices a dead peer within seconds. A live one stays Primary, so limit the wait.
    let mut ended = false;
    let other_primary_deadline = deadline.at_most(OTHER_PRIMARY_WAIT);
    let mut pause = Pause::slow();
    loop {
        if resource.role == Role::Primary {
            return Ok(());
        }
        if let Some(generation) = early_takeover::awaited_generation(call) {
            early_takeover::cut_off_former_owner(call, tools, generation)?;
            ended = true;
        } else if !ended {
            // A copy that was the newest just before the disconnect still is.
            may_promote(call, tools, name, &resource)?;
            ended = dead_peer::disconnect_if_dead(call, tools, name, &resource)?;
        }
        mark_outdated_peer(call, tools, &resource)?;
        let refusal = match tools.promote(name, &resource) {
            Ok(()) => {
                await_peer::note(call, &resource, ended);
                verify(tools, name, &resource)?;
                peers::report_as_primary(call, &promoted(resource, ended));
                return Ok(());
            }
            Err(ToolError::Refused(refusal)) => refusal,
            Err(ToolError::Failed(failure)) => return Err(failure),
        };
        let until = match refusal.kind {
            Kind::OtherPrimary => other_primary_deadline,
            _ if refusal.is_passing() => deadline,
            _ => return Err(ToolError::Refused(refusal).into_failure(&cannot(name))),
        };
        let now = format!("{}: {refusal}", cannot(name));
        if why.as_ref() != Some(&now) {
            call.channel.progress(format!("{now}; trying again"));
        }
        *why = Some(now);
        if !pause.sleep(until) {
            // This depends on the peers and is temporary, so it is an external fault.
            return Err(ToolError::Refused(refusal).into_failure(&cannot(name)).outside());
        }
        resource = tools.resource(name)?.ok_or_else(|| gone(name))?;
    }
}

/// Rechecks eligibility just before the promotion (I8). An outdated copy is an external fault,
/// because it recovers by resynchronising with its peer.
fn may_promote(call: &Call, tools: &Tools, name: &str, resource: &Resource) -> Outcome {
    let mut history = History::load(call);
    history.observe_copy(Some(resource));
    history.resync_end.check_before_promotion(call, tools, resource);
    let answer = history.eligibility(resource, recorded_freshness(call));
    match answer.is_yes() {
        true => Ok(()),
        false => Err(Failure::generic(format!("{}: {}", cannot(name), answer.reason())).outside()),
    }
}

/// DRBD promotes without its handler if it believes that the peer is behind. After a resync that
/// was cut at its end, that peer calls itself up to date, so it needs a mark before any write.
fn mark_outdated_peer(call: &Call, tools: &Tools, resource: &Resource) -> Outcome {
    let name = &resource.name;
    let is_behind =
        resource.peer_copies().any(|copy| matches!(copy.disk, Disk::Inconsistent | Disk::Outdated));
    if call.context.freshest || !is_behind || !tools.is_8_4() {
        return Ok(());
    }

    // The status reports a file without crm's handler. An early takeover presupposes it.
    let has_handler = match config_findings::check(tools, name) {
        (Some((file, era)), _) => conf::waits_for_our_handler(&file, era),
        (None, _) => call.context.early_takeover != EarlyTakeover::Off,
    };
    if !has_handler {
        return Ok(());
    }
    let what = format!("cannot have the peer's copy of {name} marked as stale");
    tools.call_handler(name).map_err(|error| error.into_failure(&what).outside())
}

/// The state after the promotion. Asking DRBD for it would delay the takeover.
fn promoted(mut resource: Resource, disconnected: bool) -> Resource {
    resource.role = Role::Primary;
    for peer in resource.peers.values_mut().filter(|_| disconnected) {
        peer.connection = Connection::StandAlone;
    }
    resource
}

fn verify(tools: &Tools, name: &str, found: &Resource) -> Outcome {
    match tools.role(name, found)?.ok_or_else(|| gone(name))? {
        Role::Primary => Ok(()),
        role => Err(Failure::generic(format!(
            "expected {name} to be Primary after its promotion, found {role}"
        ))),
    }
}

/// Brings the resource up and waits for the peer: until then, a stale copy may look up to date.
fn bring_up(
    call: &Call,
    tools: &Tools,
    name: &str,
    why: &mut Option<String>,
) -> Result<Resource, Failure> {
    call.channel.progress(format!("{name} is not up; bringing it up"));
    if let Some(reason) = file_faults::attach_files(call, tools, name) {
        return Err(Failure::generic(format!("cannot bring up {name}: {reason}")).outside());
    }
    tools
        .drbdadm("up", name)
        .map_err(|refused| refused.into_failure(&format!("cannot bring up {name}")))?;
    let no_peer = format!(
        "{}: it was just brought up and has not met its peer, so its copy may be outdated. Bring \
         the peer back, or promote it by hand if the peer is permanently lost",
        cannot(name)
    );
    *why = Some(no_peer.clone());
    let deadline = call.context.deadline.at_most(PEER_WAIT);
    let mut pause = Pause::slow();
    loop {
        let resource = tools.resource(name)?.ok_or_else(|| gone(name))?;
        if has_met_its_peer(&resource) || (call.context.freshest && is_attached(&resource)) {
            *why = None;
            return Ok(resource);
        }
        if !pause.sleep(deadline) {
            return Err(Failure::generic(no_peer).outside());
        }
    }
}

fn has_met_its_peer(resource: &Resource) -> bool {
    resource.is_connected() && is_attached(resource)
}

fn is_attached(resource: &Resource) -> bool {
    let settled =
        |disk: &Disk| !matches!(disk, Disk::Attaching | Disk::Negotiating | Disk::Unknown(_));
    resource.volumes.values().all(|volume| settled(&volume.disk))
}

fn cannot(name: &str) -> String {
    format!("cannot make this node Primary of {name}")
}

fn gone(name: &str) -> Failure {
    Failure::generic(format!("{name} was taken down meanwhile"))
}

/// With its defaults, DRBD notices a dead peer within 16 s (10 s ping interval + 6 s timeout).
const OTHER_PRIMARY_WAIT: Duration = Duration::from_secs(20);
const PEER_WAIT: Duration = Duration::from_secs(20);
