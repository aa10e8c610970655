//! Translates an agent's result into a role, or into the reason why the role is unknown.

use super::debounce::RoleAnswer;
use crm_core::data::operation::{OpOutcome, OpResult};
use crm_core::model::{AgentClass, Service};
use crm_core::types::id::is_valid_name;

/// OCF exit codes, as keys of the `roles` mapping.
const STARTED: &str = "0";
const PROMOTED: &str = "8";

/// The role that a check reported.
pub(super) fn of(service: &Service, result: &OpResult) -> RoleAnswer {
    let attribute = |name: &str| result.attributes.get(name).map(String::as_str);
    match result.outcome {
        OpOutcome::Done | OpOutcome::RunningPromoted => {}
        OpOutcome::TimedOut => return Err(format!("no answer within {}", service.timeouts.status)),
        outcome => {
            return Err(result.reason.clone().unwrap_or_else(|| match outcome {
                OpOutcome::NotRunning => "it does not run".to_owned(),
                OpOutcome::Missing => "its agent is missing".to_owned(),
                _ => "its agent failed".to_owned(),
            }));
        }
    }
    if let (Some(output), Some(code)) = (attribute("said"), attribute("code")) {
        return program(service, output, code);
    }
    if let Some(role) = attribute("role") {
        return role_of_word(service, role);
    }
    // A promotable agent, built-in or OCF, reports its role by its exit code.
    let promoted = result.outcome == OpOutcome::RunningPromoted;
    if matches!(service.agent.class, AgentClass::Ocf { .. } | AgentClass::Own) {
        let (code, role) = if promoted { (PROMOTED, "primary") } else { (STARTED, "standby") };
        return Ok(service.roles.get(code).map_or_else(|| role.to_owned(), Clone::clone));
    }
    Err("its agent reports no role".to_owned())
}

/// A command reports the role by an exit code listed in `roles`, or by printing it and exiting 0.
fn program(service: &Service, output: &str, code: &str) -> RoleAnswer {
    match service.roles.get(code) {
        Some(role) => Ok(role.clone()),
        None if code == "0" => role_of_word(service, output),
        None if output.is_empty() => Err(format!("its command exited with {code}")),
        None => Err(format!("its command exited with {code}: {output}")),
    }
}

/// Maps a word through `roles`, or accepts it as it is if it is a valid role name.
pub(super) fn role_of_word(service: &Service, output: &str) -> RoleAnswer {
    match service.roles.get(output) {
        Some(role) => Ok(role.clone()),
        None if output.is_empty() => Err("it printed nothing".to_owned()),
        None if is_valid_name(output) && output != "unknown" => Ok(output.to_owned()),
        None => Err(format!("expected a role, found: {output}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::services::tests::service;

    fn result(outcome: OpOutcome, attributes: &[(&str, &str)]) -> OpResult {
        let attributes = attributes.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned()));
        OpResult { attributes: attributes.collect(), ..OpResult::of(outcome) }
    }

    fn role_of(roles: &[(&str, &str)], text: &str, code: &str) -> RoleAnswer {
        let roles = roles.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
        let service = Service { roles, ..service() };
        of(&service, &result(OpOutcome::Done, &[("said", text), ("code", code)]))
    }

    #[test]
    fn a_command_reports_roles_by_output_or_exit_code() {
        assert_eq!(role_of(&[], "primary", "0").as_deref(), Ok("primary"));
        assert_eq!(
            role_of(&[("0", "primary"), ("1", "standby")], "", "1").as_deref(),
            Ok("standby")
        );
        for (text, code) in [("primary", "1"), ("", "0"), ("unknown", "0"), ("ORA-01034: no", "0")]
        {
            assert!(role_of(&[], text, code).is_err(), "{text} {code}");
        }
        // A shell script tried to exit with sqlplus's output, which was not a number.
        assert!(role_of(&[("0", "primary")], "numeric argument required", "255").is_err());
    }

    #[test]
    fn the_configuration_maps_words_to_roles() {
        let roles = [("PHYSICAL STANDBY", "standby"), ("SNAPSHOT STANDBY", "none")];
        assert_eq!(role_of(&roles, "PHYSICAL STANDBY", "0").as_deref(), Ok("standby"));
        assert_eq!(role_of(&roles, "SNAPSHOT STANDBY", "0").as_deref(), Ok("none"));
        assert!(role_of(&roles, "LOGICAL STANDBY", "0").is_err());
    }

    #[test]
    fn a_promotable_agent_reports_its_role_by_exit_code() {
        let ocf = AgentClass::Ocf { provider: "heartbeat".to_owned() };
        let mut service = service();
        service.agent.class = ocf;
        let of = |service: &Service, outcome| of(service, &result(outcome, &[]));
        assert_eq!(of(&service, OpOutcome::RunningPromoted).as_deref(), Ok("primary"));
        assert_eq!(of(&service, OpOutcome::Done).as_deref(), Ok("standby"));
        assert!(of(&service, OpOutcome::NotRunning).is_err());
        assert!(of(&service, OpOutcome::TimedOut).is_err());
        service.roles.insert("0".to_owned(), "replica".to_owned());
        assert_eq!(of(&service, OpOutcome::Done).as_deref(), Ok("replica"));
    }
}
