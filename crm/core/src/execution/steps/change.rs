//! Decides how a group has to change next. The executor and the preview both follow this decision.

use crate::execution::Want;

/// What a node is to do with a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupOrders {
    pub(crate) want: Want,
    pub(crate) in_maintenance: bool,
    /// An operator has asked for a restart.
    pub(crate) restarts: bool,
    /// The first resource that a new definition replaces, removes or appends.
    pub(crate) edited_from: Option<usize>,
}

/// The state of a group's resources on a node. Numbers are positions in the group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Present {
    pub(crate) first_down: Option<usize>,
    /// All resources from this one on are proved stopped.
    pub(crate) stopped_from: usize,
    /// A stop has failed (R21), or it is not known what runs.
    pub(crate) is_stuck: bool,
    /// A failure is left for the operator.
    pub(crate) is_blocked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// All of it runs as it should.
    Keep,
    /// Nothing may be started or stopped now.
    Wait,
    Start {
        from: usize,
    },
    /// This resource does not work. It and those after it stop, and then start again (I2).
    Repair {
        from: usize,
    },
    /// The resources from this one on stop for an edit or a restart, and then start again.
    Restart {
        from: usize,
    },
    Stop,
}

impl GroupOrders {
    /// The first resource that has to stop once, even if it works.
    pub(crate) fn restarts_from(&self) -> Option<usize> {
        if self.restarts { Some(0) } else { self.edited_from }
    }
}

pub(crate) fn next_change(orders: &GroupOrders, present: &Present) -> Change {
    if orders.in_maintenance || present.is_stuck || orders.want == Want::Hold {
        return Change::Wait;
    }
    if orders.want == Want::Stop {
        return Change::Stop;
    }
    if let Some(from) = orders.restarts_from() {
        return Change::Restart { from };
    }

    match present.first_down {
        _ if present.is_blocked => Change::Wait,
        None => Change::Keep,
        Some(from) if from >= present.stopped_from => Change::Start { from },
        Some(from) => Change::Repair { from },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_change_follows_from_the_orders_and_the_state() {
        let run = GroupOrders {
            want: Want::Run,
            in_maintenance: false,
            restarts: false,
            edited_from: None,
        };
        let stop = GroupOrders { want: Want::Stop, ..run };
        let edit = GroupOrders { edited_from: Some(2), ..run };
        let whole =
            Present { first_down: None, stopped_from: 3, is_stuck: false, is_blocked: false };
        let damaged = Present { first_down: Some(1), ..whole };
        let blocked = Present { is_blocked: true, ..damaged };

        let table = [
            (run, whole, Change::Keep),
            (run, Present { stopped_from: 1, ..damaged }, Change::Start { from: 1 }),
            (run, damaged, Change::Repair { from: 1 }),
            (run, blocked, Change::Wait),
            (edit, blocked, Change::Restart { from: 2 }),
            (GroupOrders { restarts: true, ..edit }, whole, Change::Restart { from: 0 }),
            (GroupOrders { want: Want::Hold, ..edit }, damaged, Change::Wait),
            (GroupOrders { restarts: true, ..stop }, blocked, Change::Stop),
            (GroupOrders { in_maintenance: true, ..stop }, whole, Change::Wait),
            (stop, Present { is_stuck: true, ..whole }, Change::Wait),
        ];
        for (orders, present, change) in table {
            assert_eq!(next_change(&orders, &present), change, "{orders:?} {present:?}");
        }
    }
}
