//! Begins and cancels a run of `crm reboot`.

use super::{Effect, refused};
use crate::consensus::View;
use crate::data::command::Outcome;
use crate::data::reboot::{RebootRun, RebootStep};
use crate::data::record::Record;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::planning::Planner;
use crate::planning::runs::{begin_step, dismiss, why_indispensable};
use crate::planning::served::holder;
use crate::types::id::NodeId;

pub(super) fn begin(
    view: View<'_>,
    planner: &Planner,
    next: &mut Record,
    cluster: &Cluster,
    only: Option<NodeId>,
) -> Result<String, Outcome> {
    let (all, intents) = (|| cluster.nodes.iter().map(|it| &it.id), &next.intents);
    if let Some(run) = next.reboot.as_ref().filter(|it| !it.has_ended()) {
        let hint = "`crm reboot --wait` follows it, and `crm reboot --cancel` ends it";
        return Err(refused(format!("a reboot is under way: {run}"), hint));
    }
    if let Some(node) = all().find(|it| !view.members.is_reachable(view.env, it)) {
        return Err(refused(format!("node {node} is not online"), "bring it back first"));
    }
    if intents.cluster_stopped {
        let why = "the cluster is stopped, so no group can be moved for a reboot";
        return Err(refused(why.to_owned(), "run `crm start --all` first, or reboot by hand"));
    }
    if intents.maintenance.is_some() || !intents.maintained.is_empty() {
        let why = "a maintenance is on, so groups cannot be moved for a reboot";
        return Err(refused(
            why.to_owned(),
            "end it with `crm maintenance off`, or reboot by hand",
        ));
    }

    let remaining = only.map_or_else(|| all().cloned().collect(), |node| vec![node]);
    // A node may be needed only because another one is sick, which that one's reboot may cure.
    let is_sick = |node: &NodeId| {
        next.groups_run_by(node) == 0 && next.failures.values().any(|on| on.contains_key(node))
    };
    let begins_with_cure = remaining.iter().any(is_sick);
    let mut judged = remaining.iter().filter(|node| !begins_with_cure || is_sick(node));
    if let Some(why) =
        judged.find_map(|node| why_indispensable(planner.last(), cluster, next, node))
    {
        return Err(refused(
            why,
            "see `crm why`; if it may be down meanwhile, run `crm stop` for it first",
        ));
    }
    let groups = next.grants.keys().filter(|it| holder(next, it).is_some()).cloned().collect();
    next.reboot =
        Some(Box::new(RebootRun { remaining, groups, since: next.stamp, ..RebootRun::default() }));
    Ok("the reboot has begun".to_owned())
}

pub(super) fn cancel(next: &mut Record, out: &mut Outbox<Effect>) -> &'static str {
    let Some(mut run) = next.reboot.take_if(|it| !it.has_ended()) else {
        dismiss(next);
        return "no reboot is under way";
    };
    // A node that is about to go down must not get groups, or count as redundancy.
    let is_busy = matches!(run.step, RebootStep::Updating | RebootStep::Rebooting);
    if is_busy && !std::mem::replace(&mut run.is_cancelled, true) {
        next.reboot = Some(run);
        return "the reboot ends after its present step; to end it at once, cancel again";
    }
    out.event(begin_step(next, run, RebootStep::Cancelled));
    "the reboot is cancelled; a stop or a command that has begun goes on"
}
