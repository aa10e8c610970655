//! A filesystem stores uids, not names. If a user has another uid on the standby, its server cannot
//! read its own data after a failover.
//!
//! The volume is read only at the start. During a status check its I/O may be suspended.

use crm_collections::SortedSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::{Uid, User};

use super::MountSpec;
use super::source::Source;
use crate::contract::absent_parts::DATA_OWNERS;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::state_files;

const FILE: &str = "owners";
/// Clients are waiting, so only the top of the tree is read.
const ENTRIES_MAX: usize = 64;
const USERS_MAX: usize = 8;

pub(super) fn record(call: &Call, spec: &MountSpec) {
    // A file server may hang, or map the uids.
    if matches!(spec.source, Source::Network(_)) {
        return;
    }
    let uids = uids(&spec.at).into_iter().filter(|uid| *uid != 0).take(USERS_MAX);
    let users = uids.filter_map(|uid| User::from_uid(Uid::from_raw(uid)).ok().flatten());
    let words: Vec<String> = users.map(|user| format!("{}={}", user.name, user.uid)).collect();
    if !words.is_empty() {
        // The mount works without the record.
        let _ = state_files::path(&call.context, FILE)
            .and_then(|file| state_files::store(&file, &words.join(" ")));
    }
}

fn uids(root: &Path) -> SortedSet<u32> {
    let (mut paths, mut uids) = (vec![root.to_owned()], SortedSet::new());
    for next in 0..ENTRIES_MAX {
        let Some(path) = paths.get(next) else { break };
        let Ok(about) = path.symlink_metadata() else { continue };
        uids.insert(about.uid());
        // What is inside a user's directory usually belongs to that user.
        if about.is_dir()
            && about.uid() == 0
            && let Ok(entries) = path.read_dir()
        {
            paths.extend(entries.take(ENTRIES_MAX).flatten().map(|entry| entry.path()));
        }
    }
    uids
}

pub(super) fn report(call: &Call) {
    if let Ok(Some(words)) =
        state_files::path(&call.context, FILE).and_then(|it| state_files::load(&it))
    {
        call.channel.attribute("data_owners", words);
    }
}

pub(super) fn forget(call: &Call) {
    let _ = state_files::path(&call.context, FILE).and_then(|file| state_files::remove(&file));
}

/// A user that does not exist here is left to the checks of the server that needs it.
pub(super) fn compare(spec: &MountSpec) -> Outcome {
    let owners = std::env::var(DATA_OWNERS).unwrap_or_default();
    for (name, uid) in owners.split_whitespace().filter_map(|word| word.split_once('=')) {
        if let Ok(Some(user)) = User::from_name(name)
            && user.uid.to_string() != uid
        {
            return Err(Failure::configured(format!(
                "the user {name} has uid {} here, but its data in {} belong to uid {uid}; give it the same uid on every node",
                user.uid,
                spec.at.display()
            )));
        }
    }
    Ok(())
}
