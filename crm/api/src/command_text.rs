//! Operators' commands and agents' outcomes as text, for the history and for `crm simulate`.

use crm_core::data::command::{Command, ServiceStep};
use crm_core::data::operation::OpOutcome;

/// A client may send a reason of any length.
const REASON_CHARS: usize = 200;

/// A command as the operator typed it, without any configuration text.
#[must_use]
pub fn describe_command(command: &Command) -> String {
    match command {
        Command::Apply { text, .. } => format!("crm apply, {} bytes", text.len()),
        Command::Start { group } => format!("crm start {group}"),
        Command::Stop { group } => format!("crm stop {group}"),
        Command::Restart { group } => format!("crm restart {group}"),
        Command::Migrate { group, to: Some(node) } => format!("crm migrate {group} {node}"),
        Command::Migrate { group, to: None } => format!("crm migrate {group}"),
        Command::Standby { node } => format!("crm standby {node}"),
        Command::Reboot { node } => {
            format!("crm reboot {}", node.as_ref().map_or("--all", |it| it.as_str()))
        }
        Command::CancelReboot => "crm reboot --cancel".to_owned(),
        Command::Online { node } => format!("crm online {node}"),
        Command::Maintenance { on: true, lasts: Some(lasts) } => {
            format!("crm maintenance on --for {lasts}")
        }
        Command::Maintenance { on, .. } => {
            format!("crm maintenance {}", if *on { "on" } else { "off" })
        }
        Command::Maintain { group, on: true, lasts: Some(lasts) } => {
            format!("crm maintenance on {group} --for {lasts}")
        }
        Command::Maintain { group, on, .. } => {
            format!("crm maintenance {} {group}", if *on { "on" } else { "off" })
        }
        Command::Clear { group, node } => {
            let group = group.as_ref().map(|group| format!(" {group}")).unwrap_or_default();
            let node = node.as_ref().map(|node| format!(" --node {node}")).unwrap_or_default();
            format!("crm clear{group}{node}")
        }
        Command::Resynced { group, node } => format!("crm clear {group} --node {node} --resynced"),
        Command::Fence { node } => format!("crm fence {node}"),
        Command::ConfirmDead { node } => format!("crm confirm-dead {node}"),
        Command::SwitchOff { node } => format!("crm confirm-dead {node} --switch-off"),
        Command::OverrideQuorum { node } => format!("crm confirm-dead {node} --override-quorum"),
        Command::Service { group, node, step } => match step {
            ServiceStep::Init => format!("crm service init {group}"),
            ServiceStep::Adopt => format!("crm service adopt {group} {node}"),
            ServiceStep::Restart => format!("crm service restart {group} (the standby on {node})"),
            ServiceStep::Renew => format!("crm service rejoin {group} {node}"),
            ServiceStep::Promote => format!("crm service promote {group} {node}"),
        },
        Command::RestartServers { group, .. } => format!("crm service restart {group}"),
        Command::StopCluster => "crm stop --all".to_owned(),
        Command::StartCluster => "crm start --all".to_owned(),
        Command::PromoteStale { group, node, .. } => format!("crm promote --stale {node} {group}"),
        Command::Remove { node } => format!("remove node {node}"),
        Command::Leave { node } => format!("let node {node} leave"),
        Command::MarkStale { group, node, by, reason } => {
            let reason: String = reason.chars().take(REASON_CHARS).collect();
            let reason = reason.replace(char::is_control, " ");
            format!("mark the copy of {group} on {node} as stale, as {by} reports: {reason}")
        }
        Command::LiftStaleMark { group, node, .. } => {
            format!("mark the copy of {group} on {node} as up to date")
        }
    }
}

/// How an agent's call has ended.
#[must_use]
pub fn describe_outcome(outcome: OpOutcome) -> String {
    match outcome {
        OpOutcome::Done => "succeeded".to_owned(),
        OpOutcome::NotRunning => "not running".to_owned(),
        OpOutcome::RunningPromoted => "running as the primary".to_owned(),
        OpOutcome::Failed { code } => format!("failed with exit code {code}"),
        OpOutcome::Signalled { signal } => format!("killed by signal {signal}"),
        OpOutcome::TimedOut => "timed out".to_owned(),
        OpOutcome::Cancelled => "cancelled".to_owned(),
        OpOutcome::Missing => "the agent is not installed".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_outcomes_are_described_in_words() {
        let (group, node) = (|| "db".into(), || "beta".into());
        let (by, reason) = ("alpha".into(), "link\nlost".to_owned());
        for (command, text) in [
            (
                Command::MarkStale { group: group(), node: node(), by, reason },
                "mark the copy of db on beta as stale, as alpha reports: link lost",
            ),
            (
                Command::LiftStaleMark { group: group(), node: node(), mark: String::new() },
                "mark the copy of db on beta as up to date",
            ),
            (
                Command::PromoteStale { group: group(), node: node(), mark: None },
                "crm promote --stale beta db",
            ),
            (Command::Leave { node: node() }, "let node beta leave"),
            (Command::Remove { node: node() }, "remove node beta"),
        ] {
            assert_eq!(describe_command(&command), text);
        }
        assert_eq!(describe_outcome(OpOutcome::Failed { code: 3 }), "failed with exit code 3");
    }

    #[test]
    fn the_text_of_a_configuration_stays_out_of_the_log() {
        let command =
            Command::Apply { text: "password: hunter2".to_owned(), base: None, options: None };
        assert!(!describe_command(&command).contains("hunter2"));
        let command = Command::Migrate { group: "web".into(), to: Some("beta".into()) };
        assert_eq!(describe_command(&command), "crm migrate web beta");
    }
}
