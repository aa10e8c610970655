//! Formats a command as the operator typed it, for the history. Omits any configuration text.

use crm_core::commands::operator::{Command, ServiceStep};

pub(crate) fn describe(command: &Command) -> String {
    match command {
        Command::Apply { text, .. } => format!("crm apply, {} bytes", text.len()),
        Command::Start { group } => format!("crm start {group}"),
        Command::Stop { group } => format!("crm stop {group}"),
        Command::Restart { group } => format!("crm restart {group}"),
        Command::Migrate { group, to: Some(node) } => format!("crm migrate {group} {node}"),
        Command::Migrate { group, to: None } => format!("crm migrate {group}"),
        Command::Standby { node } => format!("crm standby {node}"),
        Command::Online { node } => format!("crm online {node}"),
        Command::Maintenance { on: true, lasts: Some(lasts) } => {
            format!("crm maintenance on --for {lasts}")
        }
        Command::Maintenance { on, .. } => {
            format!("crm maintenance {}", if *on { "on" } else { "off" })
        }
        Command::Clear { group, node } => {
            let group = group.as_ref().map(|group| format!(" {group}")).unwrap_or_default();
            let node = node.as_ref().map(|node| format!(" --node {node}")).unwrap_or_default();
            format!("crm clear{group}{node}")
        }
        Command::Fence { node } => format!("crm fence {node}"),
        Command::ConfirmDead { node } => format!("crm confirm-dead {node}"),
        Command::Service { group, node, step } => match step {
            ServiceStep::Init => format!("crm service init {group}"),
            ServiceStep::Adopt => format!("crm service adopt {group} {node}"),
            ServiceStep::Restart => format!("crm service restart {group} (the standby on {node})"),
            ServiceStep::Renew => format!("crm service rejoin {group} {node}"),
            ServiceStep::Promote => format!("crm service promote {group} {node}"),
        },
        Command::StopCluster => "crm stop --all".to_owned(),
        Command::StartCluster => "crm start --all".to_owned(),
        other => {
            let text = format!("{other:?}");
            text.chars().take(200).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_configuration_stays_out_of_the_log() {
        let command = Command::Apply { text: "password: hunter2".to_owned(), base: None };
        assert!(!describe(&command).contains("hunter2"));
        let command = Command::Migrate { group: "web".into(), to: Some("beta".into()) };
        assert_eq!(describe(&command), "crm migrate web beta");
    }
}
