//! Enters each edit into the history, puts it on probation, and reverts it (R42).

use super::apply::apply;
use crate::consensus::View;
use crate::data::command::{Outcome, refused};
use crate::data::record::{ConfigText, Record};
use crate::data::revision::{ApplyOptions, Probation, Revision};
use crate::data::status::event::EventData;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group, Resource, ResourceIndex};
use crate::placement::is_exclusive;
use crate::planning::edits::EditFailure;
use crate::planning::served::why_unserved;
use crate::planning::{Planner, Scene};
use crate::types::id::{Digest, GroupId};
use crm_collections::SortedSet;
use crm_metadata::ClaimKind;

/// The history travels with every record.
const CAUSE_CHARS_MAX: usize = 300;

pub(super) fn apply_with_options(
    view: View<'_>,
    local: &LocalGroups,
    planner: &Planner,
    next: &mut Record,
    cluster: &Cluster,
    (text, base): (&str, Option<Digest>),
    options: ApplyOptions,
) -> Result<String, Outcome> {
    check_options(next, &ConfigText::new(text), &options)?;
    if options.revert_after.is_some()
        && let Ok(new) = view.env.parser.parse(text)
    {
        refuse_untried_edit(next, cluster, &new)?;
        refuse_irreversible_move(cluster, &new)?;
        if !options.force {
            refuse_unnoticeable_loss(next, cluster, &new)?;
        }
    }
    let (previous, mut history) = (next.config.clone(), next.all_revisions());
    let message = apply(view, next, cluster, text, base)?;
    let is_changed = next.config.digest != previous.digest;
    if !is_changed && !options.force {
        return Ok(message);
    }

    if let Some(last) = history.last_mut() {
        last.ran |= planner.all_groups_run(Scene { view, local, cluster }, next);
        last.forced |= !is_changed;
    }
    next.revisions = history;
    if is_changed {
        let ApplyOptions { user, force: forced, revert_after } = options;
        next.add_revision(Revision { date: view.env.date, user, forced, ..Revision::default() });
        next.probation = revert_after.map(|limit| {
            let groups = groups_to_watch(view, local, next, cluster);
            Box::new(Probation { previous, groups, limit })
        });
    }
    Ok(message)
}

fn check_options(record: &Record, new: &ConfigText, options: &ApplyOptions) -> Result<(), Outcome> {
    if new.digest == record.config.digest {
        return Ok(());
    }

    let Some(probation) = &record.probation else {
        let is_deferred = record.intents.maintenance.is_some() && options.revert_after.is_some();
        return match is_deferred {
            true => Err(refused(
                "maintenance is on, so the edit would not be tried".to_owned(),
                "run `crm maintenance off` first",
            )),
            false => Ok(()),
        };
    };
    // A second probation would return to a configuration that has not proved itself.
    let is_rollback = probation.previous.file_digest() == new.file_digest();
    if options.revert_after.is_none() && (options.force || is_rollback) {
        return Ok(());
    }
    Err(refused(
        "the last edit was applied with `--revert-on-failure`, and is still being watched"
            .to_owned(),
        "wait until `crm config history` shows its result, or undo it with `crm apply --rollback`",
    ))
}

/// The probation would end before the maintenance, and pass an edit that has never run.
fn refuse_untried_edit(record: &Record, old: &Cluster, new: &Cluster) -> Result<(), Outcome> {
    let mut maintained = old.all_groups().filter(|it| record.intents.in_maintenance(&it.id));
    let is_edited =
        |old: &&Group| new.all_groups().any(|it| it.id == old.id && it.resources != old.resources);
    match maintained.find(is_edited) {
        Some(Group { id, .. }) => Err(refused(
            format!("{id} is in maintenance, so the edit would not be tried"),
            &format!("run `crm maintenance off {id}` first"),
        )),
        None => Ok(()),
    }
}

/// A resource does not pass from a running group to another one, so the revert would be refused.
fn refuse_irreversible_move(old: &Cluster, new: &Cluster) -> Result<(), Outcome> {
    let earlier = ResourceIndex::among(&old.groups);
    let later = ResourceIndex::among(&new.groups);
    for Group { id: to, resources, .. } in &new.groups {
        let previous = old.group(to);
        for resource in resources.iter().filter(|it| later.new_since(&earlier, it).contains(&to)) {
            let mut givers = earlier.new_since(&later, resource).into_iter();
            if let Some(from) = givers.find(|it| previous.is_some() || new.group(it).is_some()) {
                return Err(refused(
                    format!(
                        "this edit could not be reverted automatically, because it moves resource \
                         {} from group {from} to group {to}",
                        resource.id
                    ),
                    "apply that move by itself, without `--revert-on-failure`",
                ));
            }
        }
    }
    Ok(())
}

/// A group that has lost its last address or its last server runs without a fault, and serves
/// nobody.
fn refuse_unnoticeable_loss(record: &Record, old: &Cluster, new: &Cluster) -> Result<(), Outcome> {
    let has_address =
        |group: &Group| group.resources.iter().any(|it| it.claims_a(ClaimKind::Address));
    let is_server =
        |it: &Resource| !(it.claims_a(ClaimKind::Address) || it.is_storage() || it.is_hook());
    let has_server = |it: &Group| {
        it.resources.iter().any(is_server) || it.follow.is_some() || !it.needs.is_empty()
    };

    let is_last_entrance = |removed: &Group| {
        let follow = removed
            .follow
            .as_ref()
            .filter(|it| is_exclusive(&it.role) && new.service(&it.service).is_some());
        let mut needs = removed.needs.iter().filter(|it| new.everywhere_service(it).is_some());
        (follow.is_some() && new.groups.iter().all(|it| it.follow.as_ref() != follow))
            || needs.any(|it| new.dependents(it).next().is_none())
    };

    for before in old.groups.iter().filter(|it| record.owner(&it.id).is_some() && has_address(it)) {
        let lost = match new.group(&before.id) {
            Some(after) if !has_address(after) => "address",
            Some(after) if has_server(before) && !has_server(after) => "server",
            None if is_last_entrance(before) => {
                let why = format!("without group {}, its service would have no address", before.id);
                return Err(refused(why, "if that is intended, leave out `--revert-on-failure`"));
            }
            _ => continue,
        };
        return Err(refused(
            format!("group {} would be left without any {lost}, so nobody is served", before.id),
            "if that is intended, leave out `--revert-on-failure`",
        ));
    }
    Ok(())
}

/// The groups that are served now. If one of them is removed, any new group may be its successor.
fn groups_to_watch(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    old: &Cluster,
) -> SortedSet<GroupId> {
    let scene = Scene { view, local, cluster: old };
    let served = old.groups.iter().filter(|it| why_unserved(scene, next, it).is_none());
    let mut groups = SortedSet::from_iter(served.map(|it| it.id.clone()));
    let Ok(new) = view.env.parser.parse(&next.config.text) else { return groups };
    if groups.iter().any(|id| new.group(id).is_none()) {
        let added = new.groups.iter().filter(|group| old.group(&group.id).is_none());
        groups.extend(added.map(|group| group.id.clone()));
    }

    let affected = new.affected_since(old);
    groups.retain(|id| affected.contains(id.as_str()));
    groups
}

/// Restores the previous configuration. Returns `None` if that has to wait, as any edit may.
pub(crate) fn revert(view: View<'_>, next: &mut Record, failure: EditFailure) -> Option<EventData> {
    let previous = next.probation.as_ref()?.previous.clone();
    let mut reason: String = failure.cause.chars().take(CAUSE_CHARS_MAX).collect();
    if reason != failure.cause {
        reason.push('…');
    }
    let applied = apply(view, next, view.env.config.as_ref()?, &previous.text, None);
    match &applied {
        Err(_) if !failure.is_last_attempt => return None,
        Err(Outcome::Refused { reason: why, .. }) => {
            reason += &format!("; the previous one cannot be restored: {why}");
        }
        _ => {}
    }

    next.probation = None;
    if let Some(failed) = next.revisions.last_mut() {
        failed.error = Some(reason.clone());
    }
    if applied.is_err() {
        return Some(EventData::ConfigNotReverted { reason });
    }
    next.add_revision(Revision { date: view.env.date, is_revert: true, ..Revision::default() });
    Some(EventData::ConfigReverted { reason })
}
