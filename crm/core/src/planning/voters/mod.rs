//! Which nodes vote, which have an armed watchdog, and how long a node waits in a tie.
//!
//! This folder keeps no state. It writes `voters`, `armed` and `tie_wait` in the record.

mod changes;
mod tie_wait;
mod watchdog_proof;

pub(crate) use changes::change_voters;
pub(crate) use tie_wait::{fencing_times, measure_tie_wait};
pub(crate) use watchdog_proof::{is_proved_reset, note_armed, wake_up_when_reset};
