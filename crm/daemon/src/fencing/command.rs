//! `agent: command`: fencing by the operator's own program. Exit code 0 proves the target off.

use super::device::{DeviceRequest, Program};
use crm_collections::SortedMap;
use crm_core::model::FenceDevice;

/// Passes the target in `CRM_FENCE_TARGET`, the action (`off`) in `CRM_FENCE_ACTION` and the
/// device's other parameters in `CRM_FENCE_<NAME>`.
pub(super) async fn power_off(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
) -> Result<(), String> {
    let Some(command) = device.params.get("command").filter(|text| !text.trim().is_empty()) else {
        return Err("the device has no `command`".to_owned());
    };
    let program = shell(command, variables(request.target(), device, "off"));
    let Some(answer) = request.run_in_turn(program).await? else {
        return Err("`command` did not finish within this node's fencing turn".to_owned());
    };
    let answer = answer.redact_secrets(&device.params);
    match answer.code {
        Some(0) => Ok(()),
        _ => Err(answer.summary()),
    }
}

/// Runs the device's `check` command. Exit code 0 means that the target is on and the device is
/// ready, 2 that the target is off.
pub(super) async fn check(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
) -> Result<bool, String> {
    let Some(command) = device.params.get("check") else {
        return Err("the device has no `check`".to_owned());
    };
    let variables = variables(request.target(), device, "status");
    let answer = request.run(shell(command, variables)).await?.redact_secrets(&device.params);
    match answer.code {
        Some(0) => Ok(true),
        Some(2) => Ok(false),
        _ => Err(answer.summary()),
    }
}

fn shell(command: &str, variables: SortedMap<String, String>) -> Program {
    let arguments = vec!["-c".to_owned(), command.to_owned()];
    Program { file: "/bin/sh".into(), arguments, variables, input: None }
}

fn variables(target: &str, device: &FenceDevice, action: &str) -> SortedMap<String, String> {
    let mut all = SortedMap::new();
    let own = |name: &str| name == "command" || name == "check";
    for (name, value) in device.params.iter().filter(|(name, _)| !own(name)) {
        let name: String = name
            .chars()
            .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' })
            .collect();
        if !value.contains('\0') {
            all.insert(format!("CRM_FENCE_{name}"), value.clone());
        }
    }
    all.insert("CRM_FENCE_TARGET".to_owned(), target.to_owned());
    all.insert("CRM_FENCE_ACTION".to_owned(), action.to_owned());
    all
}
