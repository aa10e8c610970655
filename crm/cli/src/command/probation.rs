//! `crm apply --revert-on-failure`: waits for the cluster's verdict on the edit.

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::{Failure, say};
use crate::steps::script_result::ScriptResult;
use crm_api::{Exit, RevisionsReport};
use crm_collections::SortedMap;
use crm_core::model::{Cluster, Group};
use crm_core::types::id::{Digest, GroupId};
use std::time::{Duration, Instant};

/// The time that a restart needs in addition to its starts.
const TRIAL_AND_STOP: Duration = Duration::from_secs(30);

const POLL: Duration = Duration::from_millis(100);
/// For an election, after which the time limit counts anew.
const MARGIN: Duration = Duration::from_secs(60);

/// The edit has this digest, and a higher number than `after`.
pub(super) fn await_verdict(
    place: &NodePaths,
    (digest, after): (Digest, u32),
    limit: Duration,
    result: &mut ScriptResult,
) -> Result<(), Failure> {
    say("  watching the groups; the cluster goes on with that if this command is interrupted");
    let until = Instant::now() + limit * 2 + MARGIN;
    while Instant::now() < until {
        std::thread::sleep(POLL);
        // The daemon may restart meanwhile.
        let Ok(mut session) = Session::open(place) else { continue };
        let Ok(RevisionsReport { revisions, on_probation }) = session.revisions() else { continue };
        let mut later = revisions.iter().skip_while(|it| it.number <= after || it.digest != digest);
        let (Some(own), next) = (later.next(), later.next()) else { continue };

        let hint = format!("`crm config show {}` prints the edited file", own.number);
        let reason = match (&own.error, next) {
            (None, None) if on_probation => continue,
            (None, Some(next)) if !own.ran => format!("{} has replaced the edit", next.user),
            (None, _) => return Ok(()),
            (Some(cause), Some(next)) if next.is_revert => {
                result.reverted = true;
                say("  the edit has failed, and the previous configuration is restored");
                if let Err(failure) = super::apply_wait::until_running(&mut session, limit) {
                    say(format!("warning: {}", failure.reason));
                }
                format!("the edit was reverted: {cause}")
            }
            (Some(cause), _) => format!("the edit has failed, and was not reverted: {cause}"),
        };
        return Err(Failure::new(Exit::Failed, reason, hint));
    }
    let hint = "`crm status` shows the cluster, and `crm config history` the result";
    Err(Failure::new(Exit::TimedOut, "the cluster has not judged the edit yet", hint))
}

/// The longest time that the starts after an edit may take, by their timeouts: the groups that
/// start after each other, and each service node by node.
pub(super) fn time_to_start(old: &Cluster, new: &Cluster) -> Duration {
    let affected = new.affected_since(old);
    let own_time = |group: &Group| {
        let starts = group.resources.iter().map(|it| it.timeouts.start.as_micros());
        let time = Duration::from_micros(starts.sum()) + TRIAL_AND_STOP;
        if affected.contains(group.id.as_str()) { time } else { Duration::ZERO }
    };
    let services = new.all_groups().filter(|group| new.service_group(&group.id).is_some());
    let rollouts: Duration = services.map(|it| own_time(it) * new.nodes.len() as u32).sum();

    // A valid configuration has no cycle, so this ends.
    let mut ends: SortedMap<&GroupId, Duration> = SortedMap::new();
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for group in &new.groups {
            let bases = group.starts_after.iter().filter_map(|base| ends.get(base));
            let end = bases.max().copied().unwrap_or_default() + own_time(group);
            has_changed |= ends.insert(&group.id, end) != Some(end);
        }
    }
    rollouts + ends.values().max().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_limit_covers_the_starts_of_the_edited_group_and_of_those_after_it() {
        let cluster = |command: &str| {
            let process = |command, time| {
                format!("resources: [process: {{command: {command}, timeouts: {{start: {time}}}}}]")
            };
            let (db, app, other) =
                (process(command, "10m"), process("b", "5m"), process("c", "1h"));
            let text = format!(
                "cluster: a\nnodes: {{a: {{links: [10.0.0.1]}}}}\nfencing: none\ngroups:\n  \
                 db: {{{db}}}\n  app: {{starts_after: [db], {app}}}\n  other: {{{other}}}\n"
            );
            crm_config::parse(&text).expect("a configuration")
        };
        let expected = Duration::from_secs(15 * 60) + TRIAL_AND_STOP * 2;
        assert_eq!(time_to_start(&cluster("old"), &cluster("new")), expected);
    }
}
