//! Finds out whether a file was made from an earlier configuration, and so would undo newer edits.

use super::precheck::{Objection, ObjectionKind};
use super::revisions::revision_text;
use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::say;
use crm_api::formatting::names;
use crm_collections::SortedSet;
use crm_config::changed_values;
use crm_core::model::split_committed;
use crm_core::types::digest::digest;
use std::path::Path;

/// `file` has this `text`. The base of the node's own file is known, so an outdated one is an
/// objection. Any other return to earlier values may be deliberate, and only gets a note.
pub(super) fn check(
    place: &NodePaths,
    session: &mut Session,
    file: &Path,
    text: &str,
    in_force: &str,
) -> Option<Objection> {
    let (text, in_force) = (split_committed(text).0, split_committed(in_force).0);
    let revisions = session.revisions().unwrap_or_default().revisions;
    let mut earlier = revisions.iter().rev().skip(1).filter_map(|revision| {
        let text = revision_text(session, revision.number).ok()?;
        Some((revision.number, split_committed(&text).0.to_owned()))
    });

    let is_own = file.canonicalize().ok() == place.cluster_file().canonicalize().ok();
    let base = crm_daemon::base_of_edit(&place.state);
    let Some(base) = base.filter(|base| is_own && *base != digest(in_force.as_bytes())) else {
        let (number, nearest) = nearest(earlier, text, in_force)?;
        let keys = without_moved(undone_keys(&nearest, in_force, text), in_force, text);
        if !keys.is_empty() {
            let keys = names(&keys, 5);
            say(format!("note: this undoes what was changed after revision {number}: {keys}"));
        }
        return None;
    };

    let consequence = match earlier.find(|(_, text)| digest(text.as_bytes()) == base) {
        Some((number, base)) => match undone_keys(&base, in_force, text) {
            keys if keys.is_empty() => return None,
            keys => format!("undoes what was changed after revision {number}: {}", names(&keys, 5)),
        },
        None => "may undo newer changes".to_owned(),
    };
    let text = format!(
        "{} was edited while it was outdated, so it {consequence}; repeat the edit on what \
         `crm config` prints",
        file.display()
    );
    Some(Objection { kind: ObjectionKind::OutdatedFile, group: None, text })
}

/// The earlier revision that is more like `text` than the configuration in force is. They come
/// newest first, and are read only until the differences grow.
fn nearest(
    earlier: impl Iterator<Item = (u32, String)>,
    text: &str,
    in_force: &str,
) -> Option<(u32, String)> {
    let (mut found, mut least) = (None, changed_values(in_force, text).len());
    for (number, revision) in earlier {
        let differences = changed_values(&revision, text).len();
        if differences > least {
            break;
        }
        if differences < least {
            (found, least) = (Some((number, revision)), differences);
        }
    }
    found
}

/// The keys that were changed after `base`, and that `text` changes again.
fn undone_keys(base: &str, in_force: &str, text: &str) -> Vec<String> {
    let keys =
        |old, new| SortedSet::from_iter(changed_values(old, new).into_iter().map(|it| it.key));
    Vec::from_iter(&keys(base, in_force) & &keys(in_force, text))
}

/// Leaves out the keys whose values reappear in another group, as they do after a rename.
fn without_moved(mut keys: Vec<String>, in_force: &str, text: &str) -> Vec<String> {
    let changes = changed_values(in_force, text);
    let within_group = |key: &str| key.splitn(3, '.').nth(2).map(str::to_owned);
    let added = changes.iter().filter(|change| change.old.is_none());
    let added = SortedSet::from_iter(added.map(|change| (within_group(&change.key), &change.new)));

    for removed in changes.iter().filter(|change| change.new.is_none()) {
        let key = within_group(&removed.key);
        if key.is_some() && added.contains(&(key, &removed.old)) {
            keys.retain(|key| *key != removed.key);
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rename_undoes_only_what_it_leaves_out() {
        let base = "groups: {old: {restarts: 1}}";
        let in_force = "groups: {old: {restarts: 1, priority: 2}}";
        let undone = |text| without_moved(undone_keys(base, in_force, text), in_force, text);
        assert_eq!(undone("groups: {new: {restarts: 1}}"), ["groups.old.priority"]);
        assert!(undone("groups: {new: {restarts: 1, priority: 2}}").is_empty());
    }

    #[test]
    fn only_an_edit_of_an_earlier_text_undoes_something() {
        let [first, second, in_force] = ["a: 1\n", "a: 1\nb: 1\n", "a: 1\nb: 1\nc: 1\n"];
        for (edited, base, undone) in [
            (in_force, None, vec![]),
            (second, Some(2), vec!["c"]),
            (first, Some(1), vec!["b", "c"]),
        ] {
            let text = edited.replace("a: 1", "a: 2");
            let earlier = [(2, second.to_owned()), (1, first.to_owned())].into_iter();
            assert_eq!(nearest(earlier, &text, in_force).map(|it| it.0), base, "{text}");
            assert_eq!(undone_keys(edited, in_force, &text), undone);
        }

        // The operator has merged the newer changes by hand.
        assert!(undone_keys(first, in_force, "a: 2\nb: 1\nc: 1\n").is_empty());
    }
}
