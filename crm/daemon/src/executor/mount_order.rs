//! Tells systemd to leave the mounts of resources alone at a shutdown (I2), whichever agent made
//! them.

use crate::log;
use crm_agents::agents::systemd::shutdown_order;
use crm_agents::metadata::ClaimKind;
use crm_collections::SortedSet;
use crm_core::data::operation::{Action, OpOutcome, Operation};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The mount points that have their order, or are about to get it.
static ORDERED: Mutex<SortedSet<String>> = Mutex::new(SortedSet::new());

/// Registers the resource's mounts with systemd. A separate thread does the work, so that a slow
/// systemd delays no failover.
pub(super) fn after_call(operation: &Operation, outcome: OpOutcome) {
    if outcome != OpOutcome::Done || !matches!(operation.action, Action::Start | Action::Status) {
        return;
    }
    let claims = operation.spec.claims().into_iter();
    for at in claims.filter(|it| it.kind == Some(ClaimKind::MountPoint)).map(|it| it.value) {
        if !ordered().insert(at.clone()) {
            continue;
        }
        let (path, thread) = (at.clone(), std::thread::Builder::new().name("crmd-order".into()));
        let work = move || {
            if let Err(why) = shutdown_order::keep_mount(path.as_ref()) {
                let line = format_args!("{path} may be unmounted too early at a shutdown: {why}");
                log::text(log::Target::Daemon, tracing::Level::WARN, line);
                // The next status check tries again.
                ordered().remove(&path);
            }
        };
        if crate::realtime::spawn(thread, work).is_err() {
            ordered().remove(&at);
        }
    }
}

fn ordered() -> MutexGuard<'static, SortedSet<String>> {
    ORDERED.lock().unwrap_or_else(PoisonError::into_inner)
}
