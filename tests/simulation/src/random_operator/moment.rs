//! The cluster at rest between two steps. The status only says what operators have asked for,
//! whether a failback is pending, and which stale marks no check can lift.

use super::Instance;
use super::draft::{Agent, Draft, Role, Tie, Unit};
use crm_collections::SortedSet;
use crm_core::data::status::{Reason, Status};
use crm_core::types::id::GroupId;
use crm_sim::models::agent_log::{PRIMARY, STANDBY};

pub(super) fn is_stopped(unit: &Unit, status: &Status) -> bool {
    status.cluster_stopped
        || status.groups.iter().any(|it| it.id.as_str() == unit.name && it.stopped_by_operator)
        || status.everywhere.iter().any(|it| it.name == unit.name && it.stopped_by_operator)
}

#[derive(Clone)]
pub(super) struct Moment {
    pub(super) draft: Draft,
    pub(super) status: Status,
    pub(super) running: Vec<Instance>,
    /// The copies of data that may lack writes.
    pub(super) stale: Vec<Instance>,
    pub(super) bad_link: Option<&'static str>,
    /// The units of earlier configurations, as which resources may still run in a maintenance.
    pub(super) earlier: Vec<Unit>,
    /// The units that have got another name or other resources during a maintenance.
    pub(super) edited: SortedSet<u64>,
    /// The units whose move or restart was accepted, and has not happened yet.
    pub(super) requested: SortedSet<u64>,
}

impl Moment {
    /// Takes over what earlier steps have not put into effect yet.
    pub(super) fn following(mut self, before: &Moment) -> Moment {
        self.bad_link = before.bad_link;
        self.requested.clone_from(&before.requested);
        if self.has_maintenance() {
            self.earlier.clone_from(&before.earlier);
            let changed =
                before.draft.units().filter(|it| self.draft.units().all(|new| new != *it));
            self.earlier.extend(changed.cloned());

            self.edited.clone_from(&before.edited);
            let edited = self.draft.units().filter(|new| {
                let old = before.draft.unit(new.id);
                old.is_none_or(|old| old.name != new.name || old.resources != new.resources)
            });
            self.edited.extend(edited.map(|unit| unit.id));
        }
        self
    }

    /// Whether something is configured that cannot start.
    pub(super) fn is_troubled(&self) -> bool {
        self.draft.units().any(Unit::is_broken)
    }

    pub(super) fn has_maintenance(&self) -> bool {
        self.status.maintenance.is_some() || !self.status.maintained.is_empty()
    }

    pub(super) fn is_maintained(&self, unit: &Unit) -> bool {
        self.status.in_maintenance(&GroupId::new(&unit.name))
    }

    pub(super) fn awaits_failback(&self) -> bool {
        let mut reasons = self.status.groups.iter().flat_map(|it| &it.reasons.0);
        reasons.any(|it| matches!(it, Reason::FailbackDelayed { .. }))
    }

    pub(super) fn survives_a_loss(&self) -> bool {
        let is_complete = self.draft.setup.is_pair() || !self.draft.lacks_last_node;
        !self.is_troubled() && !self.has_maintenance() && is_complete
    }

    /// The nodes on which all of it runs, as it is configured.
    pub(super) fn places(&self, unit: &Unit) -> Vec<&'static str> {
        let is_whole =
            |node: &&str| unit.resources.iter().all(|it| self.runs(node, it.id, it.version));
        self.draft.nodes().iter().copied().filter(is_whole).collect()
    }

    pub(super) fn runs(&self, node: &str, resource: u64, version: u64) -> bool {
        self.running.contains(&Instance { node: node.to_owned(), resource, version })
    }

    pub(super) fn place(&self, group: &Unit) -> Option<&'static str> {
        self.places(group).pop()
    }

    /// The nodes on which the configuration and the operators allow it.
    pub(super) fn allowed(&self, unit: &Unit) -> Vec<&'static str> {
        let is_emptied =
            |node: &str| self.status.nodes.iter().any(|it| it.id.as_str() == node && it.standby);
        let nodes = self.draft.nodes().iter().copied().filter(|_| !is_stopped(unit, &self.status));
        nodes.filter(|node| unit.may_run_on(node) && !is_emptied(node)).collect()
    }

    /// Whether the node has the role that the group follows, if it follows one.
    pub(super) fn has_role(&self, group: &Unit, node: &str) -> bool {
        let has_standby = || self.allowed(group).iter().any(|node| self.runs(node, STANDBY, 0));
        match group.follows {
            None => true,
            Some(_) if self.running.iter().all(|it| it.resource != PRIMARY) => false,
            Some(Role::Standby) if has_standby() => self.runs(node, STANDBY, 0),
            Some(_) => self.runs(node, PRIMARY, 0),
        }
    }

    pub(super) fn is_stale(&self, group: &Unit, node: &str) -> bool {
        self.stale.iter().any(|it| it.node == node && group.has(it))
            || self.has_lasting_mark(group, node)
    }

    /// A mark is lifted only by a check of the disk while its link works. For a disk that is no
    /// longer configured it takes `crm clear --resynced`, which this operator never runs.
    fn has_lasting_mark(&self, group: &Unit, node: &str) -> bool {
        let status = self.status.groups.iter().find(|it| it.id.as_str() == group.name);
        let has_disk = group.resources.iter().any(|it| it.agent == Agent::Disk);
        (!has_disk || self.bad_link.is_some())
            && status.is_some_and(|it| it.stale_marks.keys().any(|id| id.as_str() == node))
    }

    pub(super) fn can_run(&self, group: &Unit) -> bool {
        let has_ties = |node: &str| {
            group.ties.iter().all(|(tie, other)| {
                let places = self.draft.unit(*other).map(|it| self.places(it)).unwrap_or_default();
                match tie {
                    Tie::RunsWith | Tie::Needs => places.contains(&node),
                    Tie::StartsAfter | Tie::Requires => !places.is_empty(),
                    Tie::Avoids => true,
                }
            })
        };
        let suits =
            |node| has_ties(node) && self.has_role(group, node) && !self.is_stale(group, node);
        !group.is_broken() && self.allowed(group).into_iter().any(suits)
    }
}
