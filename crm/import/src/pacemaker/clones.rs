//! Converts plain clones to services on every node, and says why another clone cannot be converted.

use super::cib::{Cib, Item, Primitive};
use super::locations::{Locations, Role, Scores};
use super::operations::Form;
use super::pairs::{INFINITY, boolean, score};
use super::sets::{self, Budget, Member, TooMany};
use super::{operations, resources, unused};
use crate::agents::external;
use crate::draft::{Named, Resource};
use crate::finding::Finding;
use crate::names::Names;
use crm_collections::SortedSet;
use crm_config::ocf_agents::INSTANCE;
use std::cmp::Reverse;

/// The options that every clone has.
pub(super) const OPTIONS: [&str; 7] = [
    "clone-max",
    "clone-node-max",
    "clone-min",
    "globally-unique",
    "interleave",
    "notify",
    "ordered",
];
/// The options that control when a resource moves.
pub(super) const GROUP_OPTIONS: [&str; 5] =
    ["resource-stickiness", "priority", "migration-threshold", "failure-timeout", "requires"];

/// Filesystems that several nodes can mount without a lock manager.
const SHAREABLE: [&str; 8] = ["nfs", "nfs4", "cifs", "smbfs", "glusterfs", "ceph", "tmpfs", "none"];

/// OCF agents that provide a volume.
const STORAGE: [&str; 8] =
    ["Filesystem", "LVM", "LVM-activate", "Raid1", "ZFS", "drbd", "iscsi", "rbd"];

/// Why an item that has not become a service cannot be a group.
pub(super) fn unsupported(item: &Item<'_>) -> Option<Finding> {
    let why = if item.element.name == "bundle" {
        "bundles are not supported: run the container by its unit, or by `ocf:heartbeat:docker` or `ocf:heartbeat:podman`"
    } else if item.is_promotable() && !is_drbd(item) {
        "a managed service has one agent, so a group cannot be promoted"
    } else if is_drbd(item)
        && count(item, &["promoted-max", "master-max"]).is_some_and(|it| it != 1)
    {
        "only one node is Primary at a time: crm never mounts a filesystem on two"
    } else if !is_drbd(item) && item.members.iter().any(|it| it.is_ocf(&["drbd"])) {
        "without a promotable clone, Pacemaker keeps DRBD Secondary, and `drbd` would promote it"
    } else {
        return None;
    };
    Some(item.element.at().left(why))
}

/// The plain clones that must run beside something that is on one node, so that only one copy of them runs.
pub(super) fn confined(cib: &Cib<'_>) -> Result<SortedSet<usize>, TooMany> {
    let (mut confined, budget) = (SortedSet::new(), &mut Budget::default());
    let item = |it: &Member<'_>| cib.targets.get(it.id).map(|it| (it.item, &cib.items[it.item]));
    for constraint in cib.constraints("rsc_colocation") {
        let of_set = || constraint.named("resource_set").find_map(|set| set.peek("score"));
        if constraint.peek("score").or_else(of_set).and_then(score) != Some(INFINITY) {
            continue;
        }
        let sets = sets::of(cib, constraint, &["rsc", "with-rsc"], "role", budget)?;
        for (dependent, with) in sets::colocated(&sets, false, budget)? {
            let Some(((index, clone), (_, base))) = item(&dependent).zip(item(&with)) else {
                continue;
            };
            let is_promoted =
                base.is_promotable() && Role::of(with.qualifier) == Some(Role::Promoted);
            let is_on_one_node = !base.is_clone() || base.is_single_copy() || is_promoted;
            let has_one_there = clone.meta.peek("clone-node-max").is_none_or(|it| it.value == "1");
            if clone.is_clone() && !clone.is_promotable() && has_one_there && is_on_one_node {
                confined.insert(index);
            }
        }
    }
    Ok(confined)
}

pub(super) fn is_drbd(item: &Item<'_>) -> bool {
    item.is_promotable() && item.cloned().is_some_and(|it| it.is_standard(&["drbd"]))
}

pub(super) fn count(item: &Item<'_>, names: &[&str]) -> Option<i64> {
    item.meta.take_any(names).map(|pair| score(pair.value).unwrap_or(-1))
}

/// Reports the options of a clone that has not become a service.
pub(super) fn skip_options(item: &Item<'_>, notes: &mut Vec<Finding>) {
    let names = OPTIONS.iter().chain(&PROMOTED_COUNTS).filter(|name| **name != "notify");
    for pair in names.filter_map(|name| item.meta.take(name)) {
        notes.push(pair.at().not_needed("a group has one copy"));
    }
}

const PROMOTED_COUNTS: [&str; 4] =
    ["promoted-max", "master-max", "promoted-node-max", "master-node-max"];

/// Reads the options that a promotable clone of one primary needs.
pub(super) fn promotable_options(cib: &Cib<'_>, item: &Item<'_>, notes: &mut Vec<Finding>) {
    let single = PROMOTED_COUNTS.iter().chain(&["clone-node-max"]);
    for pair in single.filter_map(|name| item.meta.take(name)).filter(|it| it.value != "1") {
        notes
            .push(pair.at().changed("there is one copy on each node, and one of them is promoted"));
    }
    let others = ["clone-max", "notify", "interleave", "ordered", "globally-unique"];
    for pair in others.iter().filter_map(|name| item.meta.take(name)) {
        let is_fewer = pair.value.parse().is_ok_and(|most: usize| most < cib.nodes.len());
        notes.push(match (pair.name, boolean(pair.value)) {
            ("clone-max", _) if is_fewer => pair.at().changed(
                "the copies are not counted: each node that the constraints allow may have one",
            ),
            ("ordered", Some(true)) => pair.at().changed("the copies may start at the same time"),
            ("globally-unique", Some(true)) => pair.at().changed("the copies are not numbered"),
            _ => pair.at().not_needed("crm coordinates the copies itself"),
        });
    }
}

/// Reports options that mean nothing for something that never moves.
pub(super) fn skip_placement_options(
    primitive: &Primitive<'_>,
    names: &[&str],
    notes: &mut Vec<Finding>,
) {
    // Most of them are defaults of the cluster, which need no remark here.
    let own = names.iter().filter_map(|name| primitive.meta.take_own(name));
    notes.extend(own.map(|pair| pair.at().not_needed("it does not move between nodes")));
}

/// The names of the `allowed` nodes, unless all are.
pub(super) fn restricted_to(cib: &Cib<'_>, allowed: &[bool]) -> Option<Vec<String>> {
    let nodes = cib.nodes.iter().zip(allowed).filter(|(_, allowed)| **allowed);
    allowed.contains(&false).then(|| nodes.map(|(node, _)| node.name.to_owned()).collect())
}

/// Whether other resources may keep their data on this primitive.
pub(super) fn is_storage(primitive: &Primitive<'_>) -> bool {
    primitive.is_ocf(&STORAGE) || primitive.kind.ends_with(".mount")
}

/// What differs for a service that had to start after `first`.
pub(super) fn without_order(then: &str, first: &str) -> String {
    format!(
        "DEPENDENCY LOST: a service waits for nothing, so `{then}` may start before `{first}`, and does not stop or restart with it. \
         A start that fails is repeated after a pause"
    )
}

/// Why a service that had to wait for `storage` is left out.
pub(super) fn without_storage(storage: &str) -> String {
    format!(
        "a service waits for nothing, so it could write data while `{storage}` is missing: let a systemd unit require its storage, and make that unit the service"
    )
}

/// The services for a plain clone: one for each member, which depends on the one before it.
pub(super) fn services<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    locations: &Locations<'_>,
    names: &mut Names,
) -> Vec<Named> {
    let (at, mut notes) = (item.element.at(), Vec::new());
    let mut scores = locations.scores(item, &item.members, false, &mut notes);
    let lost = copies(cib, item, &mut scores, &mut notes);
    let nodes = restricted_to(cib, &scores.allowed);

    let mut services: Vec<Named> = Vec::new();
    for (position, primitive) in item.members.iter().enumerate() {
        let name = names.free(if item.cloned().is_some() { item.id() } else { primitive.id() });
        let mut service = service(cib, item, primitive, name);
        service.params.extend(nodes.clone().map(|it| ("nodes".to_owned(), it.into())));
        if let Some(before) = services.last() {
            service.depends_on.push(before.name.clone());
            if is_storage(&item.members[position - 1]) && !is_storage(primitive) {
                service.gone.get_or_insert(at.left(without_storage(&before.name)));
            } else {
                service.notes.push(at.changed(without_order(&service.name, &before.name)));
            }
        }
        services.push(service);
    }

    unused::report(item.element, &mut notes);
    if let Some(first) = services.first_mut() {
        first.notes.append(&mut notes);
        first.gone = first.gone.take().or(scores.lost).or(lost);
    }
    services
}

/// Reads the options of a plain clone, and takes the nodes beyond `clone-max` out of `scores`. Returns why the clone is left out.
fn copies(
    cib: &Cib<'_>,
    item: &Item<'_>,
    scores: &mut Scores,
    notes: &mut Vec<Finding>,
) -> Option<Finding> {
    let (at, mut lost) = (item.element.at(), None);
    let mut nodes = Vec::from_iter((0..cib.nodes.len()).filter(|node| scores.allowed[*node]));
    let most = count(item, &["clone-max"]).and_then(|most| usize::try_from(most).ok());
    match most.filter(|most| *most < nodes.len()) {
        Some(0) => lost = Some(at.left("Pacemaker runs no copy of it (`clone-max`)")),
        Some(most) => {
            let is_standby = |node: usize| {
                cib.nodes[node]
                    .attributes
                    .peek("standby")
                    .is_some_and(|it| boolean(it.value) == Some(true))
            };
            nodes.sort_by_key(|node| (is_standby(*node), Reverse(scores.nodes[*node])));
            nodes[most..].iter().for_each(|node| scores.allowed[*node] = false);
            notes.push(at.changed(format!(
                "Pacemaker ran {most} copies (`clone-max`), and replaced a lost one on another node. Now they stay on `nodes`, \
                 which are the first by score and name; check that list, or add the other nodes to it"
            )));
        }
        None if scores.nodes.iter().any(|score| *score > 0) => {
            notes.extend(scores.at.as_ref().map(|at| {
                at.not_needed("a service runs on all of its nodes, whatever their scores")
            }))
        }
        None => {}
    }

    let is_unique =
        item.meta.take("globally-unique").is_some_and(|it| boolean(it.value) == Some(true));
    if count(item, &["clone-node-max"]).is_some_and(|most| most != 1) {
        lost = lost.or(Some(at.left("a service has one copy on each node (`clone-node-max`)")));
    } else if is_unique {
        notes.push(
            at.changed("the copies are not numbered, and one does not move when its node fails"),
        );
    }
    if let Some(at) = item.meta.is("ordered", true) {
        notes.push(at.changed("the copies start at the same time"));
    }
    if let Some(at) = item.meta.is("interleave", false).or(item.meta.is("interleave", true)) {
        notes.push(at.not_needed("a group waits only for the copy on its own node"));
    }
    lost
}

/// The service for one member of a plain clone.
fn service<'a>(cib: &Cib<'a>, item: &Item<'a>, primitive: &Primitive<'a>, name: String) -> Named {
    let (at, mut resource) =
        (item.element.at(), resources::translate(cib, primitive, Form::Everywhere));
    let mut lost = None;
    if primitive.is_ocf(&["Filesystem"]) {
        // The built-in agent refuses to run on several nodes.
        let params = primitive.params.effective();
        let params: Vec<_> =
            params.iter().map(|it| (it.name.to_owned(), it.value.to_owned())).collect();
        let mut mount = external("ocf:heartbeat:Filesystem", &params, &resource.at);
        mount.params.insert(0, (INSTANCE.to_owned(), primitive.id().into()));
        operations::translate(cib, primitive, Form::Everywhere, &mut mount);
        resource = Resource { gone: resource.gone, ..mount };
        if !primitive.params.peek("fstype").is_some_and(|it| SHAREABLE.contains(&it.value)) {
            lost = Some(at.left(
                "this filesystem cannot be mounted on several nodes without Corosync's locks",
            ));
        }
    } else if primitive.is_ocf(&["LVM", "LVM-activate", "Raid1", "drbd"]) {
        lost = Some(at.left("a volume is active on one node at a time"));
    }
    let mut service = Named::service(name, "everywhere", resource);
    let notes = &mut service.notes;
    if cib.fencing_disabled().is_none() {
        notes.push(at.other_default(
            "a failed stop of a plain clone",
            "its node was fenced; now the failure is only reported",
        ));
    }
    skip_placement_options(primitive, &["resource-stickiness", "priority"], notes);
    let retried = ["migration-threshold", "failure-timeout"].map(|name| primitive.meta.take(name));
    for pair in
        retried.into_iter().flatten().filter(|it| !matches!(score(it.value), Some(0 | INFINITY)))
    {
        notes.push(
            pair.at().changed(
                "a copy that fails is started again after a pause, however often it fails",
            ),
        );
    }
    unused::report(primitive.element, notes);
    service.gone = service.gone.or(lost);
    service
}
