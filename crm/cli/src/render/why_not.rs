//! Why a group is not on a node.

use super::status::state;
use crate::group_state::GroupState;
use crm_core::data::readiness::Readiness;
use crm_core::data::status::{GroupStatus, NodeStatus, Status, Verdict};

pub(crate) fn draw(group: &GroupStatus, node: &NodeStatus, status: &Status) -> String {
    let (id, name) = (&group.id, &node.id);
    if group.owner.as_ref() == Some(name) {
        let state = match crm_api::runs(group, status) {
            true => String::new(),
            false => format!(", where its state is: {}", GroupState::of(group, status).word()),
        };
        return format!("{id} is on {name}{state}\n  {}\n", group.reason);
    }
    let verdict = group.verdicts.iter().find(|verdict| verdict.node == *name);
    let readiness = group.readiness.get(name);
    match verdict {
        Some(Verdict { exclusion: None, .. })
            if readiness.and_then(Readiness::obstacle).is_some() =>
        {
            let faults = readiness.into_iter().flat_map(Readiness::faults);
            let faults: String = faults.map(|fault| format!("  {fault}\n")).collect();
            format!("{name} is not ready to run {id}, so it is tried last\n{faults}")
        }
        Some(verdict @ Verdict { exclusion: None, .. }) => {
            let place = match &group.owner {
                Some(owner) => format!("{id} is on {owner}, and {name} could run it too"),
                None => format!("{id} runs nowhere, though {name} could run it"),
            };
            let next = match group.owner {
                Some(_) if crm_api::is_safe_target(group, name) => {
                    format!("  `crm migrate {id} {name}` moves it there\n")
                }
                Some(_) => {
                    "  its data are not known to be safe for a move; see `crm status`\n".to_owned()
                }
                None => String::new(),
            };
            let ready = readiness.map(|it| format!("; {it}")).unwrap_or_default();
            let (merits, reason) = (&verdict.reason, &group.reason);
            format!("{place}\n  of {name}: {merits}{ready}\n  of {id}: {reason}\n{next}")
        }
        Some(Verdict { exclusion: Some(exclusion), .. }) => {
            let next = crm_api::steps_to_allow(group, exclusion, status).join(", then ");
            format!("{id} cannot run on {name}: {exclusion}\n  next: {next}\n")
        }
        None if !status.complete => {
            let hint = "`crm status` shows what is missing";
            format!("no coordinator answers, so {id} is not placed; {hint}\n")
        }
        None => format!("{id} is not on {name}, which is {}: {}\n", state(node), group.reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::{NodeState, Obstacle};

    #[test]
    fn why_not_shows_the_nodes_reason_and_a_command_to_fix_it() {
        let mut group = GroupStatus {
            owner: Some("alpha".into()),
            verdicts: vec![Verdict::excluded("beta".into(), Obstacle::Standby, None)],
            ..GroupStatus::new("web".into())
        };
        let mut beta =
            NodeStatus { standby: true, ..NodeStatus::new("beta".into(), NodeState::Online) };
        let status = Status { nodes: vec![beta.clone()], ..Status::default() };
        let said = draw(&group, &beta, &status);
        assert_eq!(said, "web cannot run on beta: beta is in standby\n  next: `crm online beta`\n");
        beta.standby = false;
        group.verdicts = vec![Verdict::possible("beta".into(), String::new())];
        assert!(draw(&group, &beta, &status).ends_with("`crm migrate web beta` moves it there\n"));
    }
}
