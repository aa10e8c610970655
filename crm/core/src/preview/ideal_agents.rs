//! Agents that carry out every change of a group at once, and never fail.

use crate::execution::{Change, GroupOrders, Present, next_change};

#[derive(Clone, Copy, Default)]
pub(super) struct Calls {
    pub(super) stops: bool,
    /// The group comes up, or is whole again after the stop of a part.
    pub(super) starts: bool,
}

/// The calls that the executor would make. `length` is the number of resources in the newest
/// definition. `None` if it would leave the group alone.
pub(super) fn carry_out(
    mut orders: GroupOrders,
    mut present: Present,
    length: usize,
) -> Option<Calls> {
    let mut stops = false;
    loop {
        match next_change(&orders, &present) {
            Change::Wait => return None,
            Change::Keep => return Some(Calls { stops, starts: stops }),
            Change::Start { .. } => return Some(Calls { stops, starts: true }),
            Change::Stop => return Some(Calls { stops: present.stopped_from > 0, starts: false }),
            Change::Repair { from } | Change::Restart { from } => {
                stops |= from < present.stopped_from;
                let first_down = present.first_down.map_or(from, |first| first.min(from));
                present.first_down = (first_down < length).then_some(first_down);
                present.stopped_from = present.stopped_from.min(from);
                present.is_blocked = false;
                orders = GroupOrders { restarts: false, edited_from: None, ..orders };
            }
        }
    }
}
