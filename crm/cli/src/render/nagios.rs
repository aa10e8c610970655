//! One line for monitoring, in the format of Nagios and Icinga plug-ins: the problems, and
//! performance data.

use crm_api::{ClusterProblem, Gravity, is_served};
use crm_core::data::status::{NodeState, Status};

/// Exit codes of such plug-ins.
pub(crate) const OK: u8 = 0;
pub(crate) const WARNING: u8 = 1;
pub(crate) const CRITICAL: u8 = 2;
pub(crate) const UNKNOWN: u8 = 3;

/// The line and the exit code.
pub(crate) fn draw(status: &Status, problems: &[ClusterProblem]) -> (String, u8) {
    let count = |gravity| problems.iter().filter(|problem| problem.urgency() == gravity).count();
    let (word, code) = match (count(Gravity::Down), count(Gravity::Risk)) {
        (0, 0) => ("OK", OK),
        (0, _) => ("WARNING", WARNING),
        _ => ("CRITICAL", CRITICAL),
    };
    let online = status.nodes.iter().filter(|node| node.state == NodeState::Online).count();
    let running = status.groups.iter().filter(|group| is_served(group, status)).count();
    let (nodes, groups) = (status.nodes.len(), status.groups.len());
    let said = match problems.iter().find(|problem| problem.urgency() != Gravity::Note) {
        Some(first) => {
            let more = count(Gravity::Down) + count(Gravity::Risk) - 1;
            let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
            format!("{}{more}", first.line(None))
        }
        None => format!("{running} of {groups} groups run, {online} of {nodes} nodes are online"),
    };
    let gaps = status.nodes.iter().flat_map(|node| &node.links).map(|link| link.longest_gap);
    let gap = gaps.max().unwrap_or_default().as_secs_f64();
    let loss = status.nodes.iter().flat_map(|node| &node.links).map(|link| link.loss_per_mille);
    let loss = f64::from(loss.max().unwrap_or_default()) / 10.0;
    let line = format!(
        "CRM {word} - {}: {} | groups_running={running};;;0;{groups} nodes_online={online};;;0;{nodes} \
         down={} risks={} longest_gap={gap:.3}s link_loss={loss:.1}%",
        status.cluster,
        // A bar would begin the performance data, and only the first line is shown.
        said.replace('|', "/").replace('\n', " "),
        count(Gravity::Down),
        count(Gravity::Risk),
    );
    (line, code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_api::{DownSince, ProblemInput, problems};
    use crm_core::data::status::GroupStatus;
    use std::time::Duration;

    #[test]
    fn exit_code_follows_the_worst_problem_and_performance_data_follow_one_bar() {
        let mut status = Status { cluster: "shop".to_owned(), quorum: true, ..Status::default() };
        let drawn = |status: &Status| {
            let down_since = DownSince::new();
            let (background, now) = (&crm_api::Annotations::default(), Duration::ZERO);
            draw(
                status,
                &problems(ProblemInput {
                    status,
                    devices: &[],
                    down_since: &down_since,
                    background,
                    now,
                }),
            )
        };
        assert_eq!(drawn(&status).1, OK);
        status.warn(crm_core::data::status::Warning::Other { text: "a | b\nc".to_owned() });
        let (line, code) = drawn(&status);
        assert_eq!(
            (code, line.matches('|').count(), line.lines().count()),
            (WARNING, 1, 1),
            "{line}"
        );
        status.groups.push(GroupStatus::new("db".into()));
        let (line, code) = drawn(&status);
        assert_eq!(code, CRITICAL);
        assert!(line.starts_with("CRM CRITICAL - shop: db is down"), "{line}");
        assert!(line.contains(" (and 1 more) | groups_running=0;;;0;1 "), "{line}");
    }
}
