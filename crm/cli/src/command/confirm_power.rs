//! R20: `crm confirm-dead` shows what the node's fencing devices report, and offers to switch a
//! running machine off. The daemon asks them again before it takes the confirmation.

use crate::args::ConfirmDead;
use crate::daemon_client::Session;
use crate::output::{Failure, say};
use crate::steps::confirm::agreed;
use crm_api::{DeviceCheck, Reply, Request};
use crm_core::types::id::NodeId;
use std::io::IsTerminal;

/// Whether the machine has to be switched off first. Refuses if a device reports "on", unless the
/// operator has chosen what to do about that. `can_go_on`: the confirmation can give this side a
/// quorum. Otherwise a power-off would only stop the side that serves.
pub(super) fn needs_switching_off(
    session: &mut Session,
    node: &NodeId,
    args: &ConfirmDead,
    can_go_on: bool,
) -> Result<bool, Failure> {
    if args.ignore_device {
        say(format!("warning: the fencing devices of node {node} are not asked"));
        return Ok(false);
    }

    let devices = read_power(session, node)?;
    for device in &devices {
        if let Some(problem) = &device.problem {
            say(format!("warning: {} cannot confirm that it is off: {problem}", device.name()));
        }
    }
    let Some(finding) = devices.iter().find_map(DeviceCheck::reports_on) else { return Ok(false) };

    let may_ask = args.i_am_certain.is_none() && std::io::stdin().is_terminal();
    let offer = format!("{finding}. Switch {node} off, with everything that runs there?");
    if can_go_on && (args.switch_off || (may_ask && agreed(&offer)?)) {
        return Ok(true);
    }
    let options = if can_go_on { "--switch-off" } else { "--override-quorum --switch-off" };
    Err(Failure::refused(
        format!("{finding}, so {node} may still run its groups"),
        format!(
            "if {node} is running, repair the network instead. To switch it off and go on, add \
             `{options}`. Only if you have seen that it is off and the device is wrong, add \
             `--ignore-device`"
        ),
    ))
}

/// Takes a new reading from each device that can report a power state.
fn read_power(session: &mut Session, node: &NodeId) -> Result<Vec<DeviceCheck>, Failure> {
    if devices_of(node, session.ask(Request::Devices)?)?.is_empty() {
        return Ok(Vec::new());
    }

    say(format!("asking the fencing devices of node {node} for its power state"));
    devices_of(node, session.ask(Request::ReadPower { node: node.clone() })?)
}

fn devices_of(node: &NodeId, reply: Reply) -> Result<Vec<DeviceCheck>, Failure> {
    let Reply::Devices(report) = reply else {
        return Err(Failure::failed("the daemon sent no report of its fencing devices"));
    };
    Ok(report.devices.into_iter().filter(|it| it.node == *node && it.checkable).collect())
}
