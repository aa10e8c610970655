//! Converts colocation, order and ticket constraints to ties between units, and to their needs and roles.

mod colocations;
mod orders;
mod services;
mod wishes;

use super::cib::{Cib, Part};
use super::locations::Role;
use super::sets::{self, Budget, Member, TooMany};
use super::tree::Element;
use super::units::{Follow, Outcome, Unit, Units};
use crate::draft::Draft;
use crate::finding::{Finding, Origin};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use wishes::Wish;

/// Two units that keep apart.
pub(super) struct Apart {
    pub(super) one: usize,
    pub(super) other: usize,
    pub(super) at: Origin,
}

/// One of the two resources of a constraint.
#[derive(Clone, Copy)]
struct End<'a> {
    id: &'a str,
    /// `None` if the file does not define it.
    outcome: Option<Outcome>,
    /// The positions of the first and the last resource that it stands for.
    first: usize,
    last: usize,
    /// Resources of its group follow it.
    is_inner: bool,
}

impl End<'_> {
    /// The index in the draft's services.
    fn service(self) -> Option<usize> {
        match self.outcome? {
            Outcome::Everywhere(service) | Outcome::Managed(service) => Some(service),
            _ => None,
        }
    }
}

/// A colocation that keeps a `ping` or `ethmonitor` clone off some nodes.
struct CheckTie<'a> {
    check: End<'a>,
    base: End<'a>,
    /// It runs only beside a copy of a plain clone.
    needs_service: bool,
    at: Origin,
}

struct Ties<'t, 'a> {
    cib: &'t Cib<'a>,
    units: &'t mut Vec<Unit>,
    outcomes: &'t [Outcome],
    draft: &'t mut Draft,
    apart: Vec<Apart>,
    check_ties: Vec<CheckTie<'a>>,
    /// What must run beside each check, by the check's position in the CIB's items.
    beside_checks: HashMap<usize, Vec<(End<'a>, Role)>>,
    /// A service, and one beside which it must run.
    services_beside: Vec<(usize, usize, Origin)>,
    wishes: Vec<Wish<'a>>,
    /// The pairs of a set often have the same finding.
    reported: HashSet<Finding>,
}

pub(super) fn tie(
    cib: &Cib<'_>,
    units: &mut Units,
    budget: &mut Budget,
    draft: &mut Draft,
) -> Result<Vec<Apart>, TooMany> {
    let Units { units, outcomes } = units;
    let mut ties = Ties {
        cib,
        units,
        outcomes,
        draft,
        apart: Vec::new(),
        check_ties: Vec::new(),
        beside_checks: HashMap::new(),
        services_beside: Vec::new(),
        wishes: Vec::new(),
        reported: HashSet::new(),
    };
    for constraint in cib.constraints("rsc_ticket") {
        let sets = sets::of(cib, constraint, &["rsc"], "role", budget)?;
        let why =
            constraint.mark_all().left("it may run only with a ticket, and a cluster has one site");
        sets.iter()
            .flat_map(|set| &set.members)
            .for_each(|it| ties.lose(ties.end(it), why.clone()));
    }
    for constraint in cib.constraints("rsc_colocation") {
        ties.colocation(constraint.mark(), budget)?;
    }
    ties.pass_on_ties_of_checks(budget)?;
    ties.restrict_services(budget)?;
    ties.grant_wishes();
    ties.all_orders(budget)?;
    ties.pass_on_needs(budget)?;
    ties.put_drbd_first();
    ties.resolve_mutual_colocations();
    ties.report_needs_of_dependents();
    ties.mark_chains_through_groups();
    Ok(ties.apart)
}

impl<'a> Ties<'_, 'a> {
    fn end(&self, member: &Member<'a>) -> End<'a> {
        let mut end = End { id: member.id, outcome: None, first: 0, last: 0, is_inner: false };
        let Some(target) = self.cib.targets.get(member.id) else { return end };
        let last = self.cib.items[target.item].members.len().saturating_sub(1);
        end.outcome = Some(self.outcomes[target.item]);
        match target.part {
            Part::Whole => end.last = last,
            Part::Member(at) => (end.first, end.last, end.is_inner) = (at, at, at < last),
            Part::Device => end.outcome = Some(Outcome::Device),
        }
        end
    }

    /// Writes a finding beside the resource that it concerns.
    fn report(&mut self, end: End<'_>, finding: Finding) {
        if !self.reported.insert(finding.clone()) {
            return;
        }
        match end.outcome {
            Some(Outcome::Unit(unit)) => self.units[unit].notes.push(finding),
            Some(Outcome::Everywhere(service) | Outcome::Managed(service)) => {
                self.draft.services[service].notes.push(finding);
            }
            _ => self.draft.notes.push(finding),
        }
    }

    /// Whether both resources of a pair exist. If not, it reports that the pair is ignored.
    fn are_defined(&mut self, constraint: &Element, one: End<'_>, other: End<'_>) -> bool {
        let (missing, rest) = match (one.outcome, other.outcome) {
            (None, _) => (one, other),
            (_, None) => (other, one),
            _ => return true,
        };
        let ignored = match constraint.named("resource_set").next() {
            Some(_) => {
                "only the ties between the other members are kept; Pacemaker may ignore some of those too"
            }
            None => "the constraint is ignored, as in Pacemaker",
        };
        let why = format!("there is no resource `{}`, so {ignored}", missing.id);
        self.report(rest, constraint.at().left(why));
        false
    }

    /// The services that a clone has become: one for each of its members.
    fn services_of(&self, end: End<'_>) -> Range<usize> {
        let Some((last, target)) = end.service().zip(self.cib.targets.get(end.id)) else {
            return 0..0;
        };
        (last + 1).saturating_sub(self.cib.items[target.item].members.len())..last + 1
    }

    /// Leaves out a resource whose constraint cannot be kept.
    fn lose(&mut self, end: End<'_>, why: Finding) {
        let why = why.at.left(format!("`{}` is left out: {}", end.id, why.why));
        let gone = match end.outcome {
            Some(Outcome::Unit(unit)) => Some(&mut self.units[unit].gone),
            // The later members of a clone depend on the first.
            _ => self.services_of(end).next().map(|first| &mut self.draft.services[first].gone),
        };
        match gone {
            Some(gone @ None) => *gone = Some(why),
            _ => self.report(end, why),
        }
    }

    fn follow(&mut self, unit: usize, service: usize, role: &'static str, at: &Origin) {
        let service = self.draft.services[service].name.clone();
        self.units[unit].follow(Follow { service, role, otherwise: false, at: at.clone() });
    }

    /// DRBD's Primary is often colocated with the group that starts after it. It is that group's base all the same.
    fn put_drbd_first(&mut self) {
        for drbd in 0..self.units.len() {
            let is_user =
                |unit: &usize| self.units[*unit].after.get(&drbd).is_some_and(|(stops, _)| *stops);
            let users = self.units[drbd].together.keys().copied().filter(is_user);
            for user in Vec::from_iter(users.filter(|_| self.units[drbd].is_drbd)) {
                if let Some(at) = self.units[drbd].together.remove(&user) {
                    self.units[user].together.entry(drbd).or_insert(at);
                }
            }
        }
    }

    /// Pacemaker does not move a base to where its dependent finds a clone.
    fn report_needs_of_dependents(&mut self) {
        let services = self.draft.services.iter();
        let partial = services.filter(|service| service.lists("nodes").is_some());
        let partial: HashSet<&String> = partial.map(|service| &service.name).collect();
        for unit in self.units.iter_mut().filter(|unit| !unit.together.is_empty()) {
            for (name, (_, at)) in unit.needs.iter().filter(|(name, _)| partial.contains(name)) {
                unit.notes.push(at.changed(format!(
                    "the groups that it runs with also move to a node that has `{name}`"
                )));
            }
        }
    }

    /// Pacemaker 2.1.5 does not pass the scores of a group's dependents on to the group's base. If a dependent names a member, they may count twice.
    fn mark_chains_through_groups(&mut self) {
        let is_link: Vec<bool> =
            self.units.iter().map(|unit| unit.is_group && !unit.together.is_empty()).collect();
        for unit in self.units.iter_mut() {
            unit.scores.through_group = unit.together.keys().any(|base| is_link[*base]);
        }
    }

    /// `runs_with` has one direction. Of two units that name each other, the one that starts first becomes the base.
    fn resolve_mutual_colocations(&mut self) {
        for unit in 0..self.units.len() {
            let others: Vec<usize> = self.units[unit].together.keys().copied().collect();
            for other in others {
                if self.units[other].together.contains_key(&unit)
                    && !self.units[unit].after.contains_key(&other)
                {
                    let base = &mut self.units[unit];
                    let at = base.together.remove(&other);
                    base.notes.extend(at.map(|at| {
                        at.changed("the two name each other; now this one keeps running if the other cannot")
                    }));
                }
            }
        }
    }
}
