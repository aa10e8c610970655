//! Checks which changes a new configuration may make while groups run.

use super::reachability::{CutOff, cut_off};
use super::stale_data::{
    data_dropped_in_maintenance, data_moved_in_maintenance, mark_left_behind, stale_copy_at_stake,
};
use crate::consensus::View;
use crate::data::command::{Outcome, refused};
use crate::data::record::{ConfigText, Record};
use crate::model::{Cluster, Group, ResourceIndex, WITNESS};
use crate::placement::removed_resources;
use crate::planning::edits::check_change;
use crate::types::id::{Digest, GroupId, NodeId, ResourceId};
use crm_collections::SortedMap;

/// The most resources of earlier definitions that the record keeps for one group.
const LEFT_MAX: usize = 64;

pub(super) fn apply(
    view: View<'_>,
    next: &mut Record,
    cluster: &Cluster,
    text: &str,
    base: Option<Digest>,
) -> Result<String, Outcome> {
    let new = ConfigText::new(text);
    // This comes before the check of `base`: a command is repeated if its coordinator dies, and
    // may already have been carried out.
    if new.digest == next.config.digest {
        return Ok("this configuration is in force".to_owned());
    }
    if base.is_some_and(|base| base != next.config.digest && base != next.config.file_digest()) {
        return Err(refused(
            "the configuration in force is not the one this was edited from".to_owned(),
            "compare with `crm config` and apply again",
        ));
    }

    let parsed =
        view.env.parser.parse(text).map_err(|reason| refused(reason, "see `crm check FILE`"))?;
    if parsed.name != cluster.name {
        return Err(refused(
            format!("this file is for cluster {}, not {}", parsed.name, cluster.name),
            "a cluster keeps its name",
        ));
    }

    if parsed.node(&view.env.id).is_none() {
        return Err(refused(
            format!("this file removes node {}, which is the coordinator", view.env.id),
            "stop crmd there first, then apply from another node",
        ));
    }
    for node in cluster.nodes.iter().filter(|node| parsed.node(&node.id).is_none()) {
        let id = &node.id;
        if next.grants.values().any(|grant| grant.owner == *id) {
            return Err(refused(
                format!("node {id} still owns groups and cannot be removed"),
                &format!("`crm standby {id}` moves them away"),
            ));
        }
    }

    // A node that is still alone has no contact to lose, so it may replace all of its addresses.
    let is_alone = !has_company(view, next, cluster);
    let joined = |node: &NodeId| !is_alone && may_have_joined(view, next, node);
    if let Some(cut_off) = cut_off(cluster, &parsed, joined) {
        return Err(refuse_to_cut_off(&cut_off));
    }
    // The new configuration is used at once, so the present witness could not vote for it (R31).
    let witness_votes = next.voters.contains_key(&NodeId::new(WITNESS));
    if parsed.witness_store != cluster.witness_store && witness_votes && !view.nodes_are_a_quorum()
    {
        return Err(refused(
            "the witness cannot be changed while the quorum depends on its vote".to_owned(),
            "bring the missing nodes back, then apply again",
        ));
    }

    if let Some(Group { id, .. }) = parsed.everywhere.iter().find(|it| next.owner(&it.id).is_some())
    {
        return Err(refused(
            format!("group {id} would become a service of the same name while it may run"),
            &format!(
                "give the service another name; or `crm stop {id}`, apply, then `crm start {id}`"
            ),
        ));
    }
    let later = ResourceIndex::among(&parsed.groups);
    let moved = moved_resources(cluster, &parsed, &later, next);
    if let Some((resource, from, to)) = moved.first() {
        let for_each = |verb: &str| {
            let commands = moved.iter().map(|(_, from, _)| format!("`crm {verb} {from}`"));
            commands.collect::<Vec<_>>().join(" and ")
        };
        return Err(refused(
            format!(
                "resource {resource} would move from group {from} to group {to} while {from} may \
                 run"
            ),
            &format!("{}, apply, then {}", for_each("stop"), for_each("start")),
        ));
    }

    let had = removed_resources::may_run(next, cluster);
    if let Some((resource, from, to)) = inherited_resource(&had, &parsed, &later) {
        return Err(refused(
            format!(
                "resource {resource}, which group {from} no longer has, would be in group {to} \
                 while {from} may still run it"
            ),
            &format!(
                "apply again when {from} has stopped it; `crm status` shows that, and `crm stop \
                 {from}` stops all of it"
            ),
        ));
    }
    if let Some((group, resource, node)) = stale_copy_at_stake(cluster, &parsed, next) {
        return Err(refused(
            format!(
                "resource {resource} of group {group} cannot be changed while its copy on node \
                 {node} is stale, because the cluster would then take that copy for a good one"
            ),
            &format!(
                "bring that copy up to date first (`crm drbd status`); or keep {group}, and any \
                 group that gets its data, off {node} with `only_preferred: true` and a `prefer` \
                 without {node}"
            ),
        ));
    }
    if let Some((group, node)) = mark_left_behind(cluster, &parsed, next) {
        return Err(refused(
            format!(
                "the copy of group {group} on node {node} is stale, and another group could use \
                 it after this edit"
            ),
            &format!(
                "bring that copy up to date first; if it is no longer needed, keep {group} \
                 without its replicated resources, and run `crm clear {group} --node {node} \
                 --resynced`"
            ),
        ));
    }
    if let Some((from, to)) = data_moved_in_maintenance(&had, &parsed, next) {
        return Err(refused(
            format!(
                "replicated data cannot move from group {from} to group {to} during a maintenance, \
                 because a copy that falls behind meanwhile would not be marked as stale"
            ),
            "run `crm maintenance off` first",
        ));
    }
    if let Some(group) = data_dropped_in_maintenance(cluster, &parsed, next) {
        return Err(refused(
            format!(
                "group {group} would go on writing its replicated data during the maintenance, \
                 and a copy that falls behind meanwhile would not be marked as stale"
            ),
            "run `crm maintenance off` first",
        ));
    }
    if let Some((group, left)) = overfull(had, &parsed, next) {
        return Err(refused(
            format!(
                "earlier edits have removed or changed {left} resources of group {group} that have \
                 not stopped yet, and the cluster cannot keep track of more"
            ),
            &format!(
                "let them stop first (`crm maintenance off`, `crm clear {group}`), and apply again"
            ),
        ));
    }
    check_change(view, next, cluster, &parsed)?;

    next.config = new;
    Ok("the configuration is in force".to_owned())
}

/// False if the node is configured to vote, has no vote yet and has never reported a record.
/// Such a node knows no configuration of this cluster.
fn may_have_joined(view: View<'_>, record: &Record, node: &NodeId) -> bool {
    let to_vote = view.env.config.as_ref().is_some_and(|cluster| cluster.is_voter(node));
    let heard = view.peers().get(node).and_then(|peer| peer.heartbeat.as_ref());
    *node == view.env.id
        || !to_vote
        || record.voters.contains_key(node)
        || record.old_voters.contains_key(node)
        || view.stored().company.contains_key(node)
        || heard.is_some_and(|beat| beat.stamp != Default::default())
}

/// Whether another node has joined. One without a vote counts once it has sent a packet.
fn has_company(view: View<'_>, record: &Record, cluster: &Cluster) -> bool {
    let mut others = cluster.nodes.iter().filter(|node| node.id != view.env.id);
    others.any(|node| {
        may_have_joined(view, record, &node.id)
            && (node.voter
                || record.voters.contains_key(&node.id)
                || view.members.versions().contains_key(&node.id))
    })
}

fn refuse_to_cut_off(cut_off: &CutOff) -> Outcome {
    match cut_off {
        CutOff::Everybody => refused(
            "the port of the heartbeats would change, and the nodes would lose contact during the \
             change"
                .to_owned(),
            "a running cluster keeps its port",
        ),
        CutOff::Node(node) => refused(
            format!(
                "node {node} would keep none of its addresses, and would be unreachable during \
                 the change"
            ),
            "change one of its `links` after the other; or remove the node, apply, and let it \
             join again",
        ),
    }
}

/// Finds a group with too many removed resources that have not stopped yet, to keep the record
/// bounded (I10). The configuration's own limits bound what a single change can remove.
fn overfull(
    had: SortedMap<GroupId, Group>,
    after: &Cluster,
    record: &Record,
) -> Option<(GroupId, usize)> {
    let again = had.into_iter().filter(|(id, _)| record.retired.contains_key(id));
    again
        .map(|(id, old)| (removed_resources::left(&old, after.group(&id)).count(), id))
        .find(|(left, _)| *left > LEFT_MAX)
        .map(|(left, id)| (id, left))
}

/// Finds in each group with an owner a resource that moves to another group. Two nodes could run
/// it.
fn moved_resources(
    before: &Cluster,
    after: &Cluster,
    later: &ResourceIndex,
    record: &Record,
) -> Vec<(ResourceId, GroupId, GroupId)> {
    let earlier = ResourceIndex::among(&before.groups);
    let owned = before.groups.iter().filter(|group| record.grants.contains_key(&group.id));
    let moved = owned.filter_map(|old| {
        removed_resources::left(old, Some(after.group(&old.id)?)).find_map(|resource| {
            // A group that had it before may keep it.
            let to = later.new_since(&earlier, resource).pop_first()?;
            Some((resource.id.clone(), old.id.clone(), to.clone()))
        })
    });
    moved.collect()
}

/// Finds a resource that was removed from a granted group, may still run, and now appears in
/// another granted group. A group without a grant is safe: it waits for the resource to stop.
fn inherited_resource(
    had: &SortedMap<GroupId, Group>,
    after: &Cluster,
    later: &ResourceIndex,
) -> Option<(ResourceId, GroupId, GroupId)> {
    let earlier = ResourceIndex::among(had.values());
    had.values().find_map(|old| {
        removed_resources::left(old, after.group(&old.id)).find_map(|resource| {
            let to =
                later.new_since(&earlier, resource).into_iter().find(|id| had.contains_key(id))?;
            Some((resource.id.clone(), old.id.clone(), to.clone()))
        })
    })
}
