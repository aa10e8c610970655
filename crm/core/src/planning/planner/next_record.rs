//! Completes the next record, and decides whether it is worth a proposal.

use crate::consensus::View;
use crate::data::record::Record;
use crate::planning::copies::{forget_written_copies, note_displaced_owners};
use crate::planning::databases::ledgers_differ;
use crate::planning::edits::{drop_finished_edits, reserve_resources};
use crate::rules::invariant;

/// Completes `next`. Returns whether it has to be proposed even if no command waits for it.
pub(crate) fn finish_plan(view: View<'_>, next: &mut Record) -> bool {
    reserve_resources(view, next);
    note_displaced_owners(next);
    forget_written_copies(view, next);
    drop_finished_edits(next);

    invariant!(!next.voters.is_empty(), "the next record has no voter");
    invariant!(
        next.grants.values().all(|grant| grant.since <= next.stamp),
        "a grant is newer than its record"
    );
    view.record()
        .is_some_and(|current| differs(current, next) || current.old_voters != current.voters)
}

/// Whether two records differ in more than their stamps and history.
pub(super) fn differs(current: &Record, next: &Record) -> bool {
    let Record {
        voters,
        config,
        intents,
        failures,
        failures_counted,
        stale_marks,
        grants,
        roles,
        armed,
        retired,
        tie_wait,
        rollouts,
        handovers,
        revisions,
        probation,
        moves,
        reboot,
        second_copies,
        last_ran,
        guards,
        complete_copies,
        primaries,
        // Compared below, without the parts that need no new record.
        ledgers: _,
        // These follow from the other fields and from the previous record.
        stamp: _,
        old_voters: _,
        history: _,
        needs: _,
        seal: _,
    } = next;

    current.config.digest != config.digest
        || current.voters != *voters
        || current.intents != *intents
        || current.failures != *failures
        || current.failures_counted != *failures_counted
        || current.stale_marks != *stale_marks
        || current.grants != *grants
        || current.roles != *roles
        || current.armed != *armed
        || current.retired != *retired
        || current.tie_wait != *tie_wait
        || current.rollouts != *rollouts
        || current.handovers != *handovers
        || current.revisions != *revisions
        || current.probation != *probation
        || current.moves != *moves
        || current.reboot != *reboot
        || current.second_copies != *second_copies
        || current.last_ran != *last_ran
        || current.guards != *guards
        || current.complete_copies != *complete_copies
        || current.primaries != *primaries
        || ledgers_differ(current, next)
}
