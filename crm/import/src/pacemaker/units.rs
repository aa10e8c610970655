//! Converts each top-level resource: to a service, or to a unit, which is a group whose constraints are still to be resolved.

use super::cib::{Cib, Item, Primitive};
use super::locations::{Locations, Scores};
use super::operations::Form;
use super::pairs::{INFINITY, Time, score, sum, time};
use super::sensors::{Sensor, Source};
use super::{clones, postgresql, promotable, resources, unused};
use crate::draft::{Draft, Resource};
use crate::finding::{Finding, Origin};
use crate::names::{Names, valid_name};
use crm_collections::{SortedMap, SortedSet};

/// The result of importing a top-level resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// An index into the units.
    Unit(usize),
    /// An index into the draft's services. A cloned group has a service for each member, and the
    /// index is that of the last.
    Everywhere(usize),
    Managed(usize),
    /// `restricted`: the clone did not run on all nodes.
    Check {
        restricted: bool,
    },
    Device,
}

pub(super) struct Units {
    pub(super) units: Vec<Unit>,
    /// For each item of the CIB.
    pub(super) outcomes: Vec<Outcome>,
}

pub(super) struct Unit {
    pub(super) name: String,
    pub(super) at: Origin,
    pub(super) resources: Vec<Resource>,
    pub(super) notes: Vec<Finding>,
    pub(super) gone: Option<Finding>,
    /// The unit was a group in the CIB.
    pub(super) is_group: bool,
    /// The unit consists only of DRBD's promoted role.
    pub(super) is_drbd: bool,
    pub(super) scores: Scores,
    /// The sum over its resources.
    pub(super) stickiness: i64,
    pub(super) priority: Option<(i64, Origin)>,
    /// `migration-threshold` and `failure-timeout` of each resource.
    pub(super) thresholds: Vec<Option<(i64, Origin)>>,
    pub(super) expiries: Vec<Option<(Time, Origin)>>,
    /// Checks and services, each with whether the group must stop without it.
    pub(super) needs: SortedMap<String, (bool, Origin)>,
    /// The clones whose attribute its rules read, by their position in the CIB's items.
    pub(super) sensed: Vec<usize>,
    pub(super) follow: Option<Follow>,
    /// The units on whose node it must run.
    pub(super) together: SortedMap<usize, Origin>,
    /// The units after which it starts, each with whether it must also stop when that one stops.
    pub(super) after: SortedMap<usize, (bool, Origin)>,
}

#[derive(Clone)]
pub(super) struct Follow {
    pub(super) service: String,
    pub(super) role: &'static str,
    /// The follower runs with the primary while there is no standby.
    pub(super) otherwise: bool,
    pub(super) at: Origin,
}

pub(super) fn of<'a>(
    cib: &Cib<'a>,
    locations: &Locations<'_>,
    sensors: &[Sensor],
    confined: &SortedSet<usize>,
    names: &mut Names,
    draft: &mut Draft,
) -> Units {
    let (mut units, mut outcomes) = (Vec::new(), Vec::new());
    let mut sources = sensors.iter().peekable();
    for (index, item) in cib.items.iter().enumerate() {
        let source = sources.next_if(|sensor| sensor.item == index).map(|sensor| &sensor.source);
        let is_single = item.is_single_copy() || confined.contains(&index);
        outcomes.push(match (source, item.cloned()) {
            _ if item.members.is_empty() && !item.devices.is_empty() => Outcome::Device,
            (Some(Source::Check { .. }), _) => {
                let scores = locations.scores(item, &item.members, false, &mut draft.notes);
                let is_disabled = item.cloned().and_then(resources::disabled).is_some();
                let restricted =
                    scores.allowed.contains(&false) || scores.lost.is_some() || is_disabled;
                draft.notes.extend(scores.at.map(|at| match restricted {
                    true => at.changed("a check runs on every node"),
                    false => at.not_needed("a check runs on every node"),
                }));
                Outcome::Check { restricted }
            }
            (Some(Source::Replication(name)), Some(primitive)) => {
                draft.services.push(postgresql::service(cib, item, primitive, locations, name));
                Outcome::Managed(draft.services.len() - 1)
            }
            (Some(Source::Readable(name)), Some(primitive)) => {
                let name = name.clone();
                draft.services.push(promotable::service(cib, item, primitive, locations, name));
                Outcome::Managed(draft.services.len() - 1)
            }
            (_, Some(primitive)) if item.is_promotable() && !clones::is_drbd(item) => {
                let name = names.free(item.id());
                draft.services.push(promotable::service(cib, item, primitive, locations, name));
                Outcome::Managed(draft.services.len() - 1)
            }
            _ if item.is_clone()
                && !item.is_promotable()
                && !is_single
                && !item.members.is_empty() =>
            {
                draft.services.extend(clones::services(cib, item, locations, names));
                Outcome::Everywhere(draft.services.len() - 1)
            }
            _ => {
                units.push(unit(cib, item, locations, sensors, names.free(item.id())));
                Outcome::Unit(units.len() - 1)
            }
        });
    }
    Units { units, outcomes }
}

fn unit<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    locations: &Locations<'_>,
    sensors: &[Sensor],
    name: String,
) -> Unit {
    let mut notes = Vec::new();
    let mut scores = locations.scores(item, &item.members, item.is_promotable(), &mut notes);
    let sensed = std::mem::take(&mut scores.sensed);
    let mut unit = Unit {
        name,
        at: item.element.at(),
        resources: Vec::new(),
        notes,
        gone: clones::unsupported(item).or(scores.lost.take()),
        is_group: item.group.is_some(),
        is_drbd: clones::is_drbd(item),
        scores,
        stickiness: 0,
        priority: None,
        thresholds: Vec::new(),
        expiries: Vec::new(),
        needs: SortedMap::new(),
        sensed: sensed.keys().map(|sensor| sensors[*sensor].item).collect(),
        follow: None,
        together: SortedMap::new(),
        after: SortedMap::new(),
    };
    for (sensor, (scores, at)) in sensed {
        sensors[sensor].apply(&scores, &at, &mut unit);
    }
    if unit.is_drbd {
        clones::promotable_options(cib, item, &mut unit.notes);
    } else if item.is_clone() {
        clones::skip_options(item, &mut unit.notes);
    }
    if item.is_shared_address() {
        unit.notes.push(unit.at.changed(
            "the nodes shared the clients of this address; now one node has the address, and serves them all",
        ));
    }
    if let Some(group) = item.group {
        let meta = cib.index.pairs(&[group], "meta_attributes");
        let ordered = meta
            .is("ordered", false)
            .map(|at| at.changed("the resources of a group start in order"));
        let colocated = meta
            .is("collocated", false)
            .map(|at| at.changed("the resources of a group run on one node"));
        unit.notes.extend(ordered.into_iter().chain(colocated));
    }
    for member in &item.members {
        let mut resource = resources::translate(cib, member, Form::Group);
        // An OCF resource is named after its instance.
        if !resource.agent.starts_with("ocf:") {
            resource = resource.with("name", valid_name(member.id()));
        }
        unit.read_options(cib, member, item.is_clone());
        unused::report(member.element, &mut resource.notes);
        unit.resources.push(resource);
    }

    unused::report(item.element, &mut unit.notes);
    unit
}

impl Unit {
    fn read_options(&mut self, cib: &Cib<'_>, member: &Primitive<'_>, is_cloned: bool) {
        fn option<T>(
            member: &Primitive<'_>,
            name: &str,
            read: fn(&str) -> Option<T>,
            notes: &mut Vec<Finding>,
        ) -> Option<(T, Origin)> {
            let pair = member.meta.take(name)?;
            let value = read(pair.value);
            if value.is_none() {
                notes.push(pair.at().left("the import cannot read this value"));
            }
            value.zip(Some(pair.at()))
        }
        let notes = &mut self.notes;
        if self.is_drbd {
            let own = member.meta.take_own("resource-stickiness");
            notes.extend(
                own.map(|it| it.at().not_needed("it holds the copies, and not the Primary role")),
            );
        } else {
            let stickiness = option(member, "resource-stickiness", score, notes)
                .or_else(|| cib.properties.read("default-resource-stickiness", score));
            // Clones have a stickiness of 1 by default.
            self.stickiness =
                sum(self.stickiness, stickiness.map_or(is_cloned.into(), |(it, _)| it));
        }
        let priority = option(member, "priority", score, notes).filter(|(it, _)| *it != 0);
        self.priority = self.priority.take().into_iter().chain(priority).max_by_key(|(it, _)| *it);
        let threshold = option(member, "migration-threshold", score, notes);
        self.thresholds.push(threshold.map(|(it, at)| (if it > 0 { it } else { INFINITY }, at)));
        let expiry = option(member, "failure-timeout", time, notes);
        if let Some((_, at)) = expiry.as_ref().filter(|(time, _)| time.micros == 0) {
            notes.push(at.changed("a failure is forgotten after an hour (`failure_expiry`)"));
        }
        self.expiries.push(expiry.filter(|(time, _)| time.micros > 0));
    }

    /// Leaves the unit out.
    pub(super) fn lose(&mut self, why: Finding) {
        match self.gone {
            None => self.gone = Some(why),
            Some(_) => self.notes.push(why),
        }
    }

    pub(super) fn need(&mut self, name: &str, is_binding: bool, at: &Origin) {
        self.needs.entry(name.to_owned()).or_insert((is_binding, at.clone())).0 |= is_binding;
    }

    /// All constraints hold at once, so only the roles that each of them allows remain.
    pub(super) fn follow(&mut self, follow: Follow) {
        let Some(known) = &mut self.follow else { return self.follow = Some(follow) };
        let is_same = known.service == follow.service;
        if is_same && known.role == follow.role {
            if known.otherwise != follow.otherwise {
                let why = "another constraint keeps the group off the primary, so it stops while there is no standby";
                let at = if known.otherwise { &known.at } else { &follow.at };
                self.notes.push(at.note(why));
            }
            known.otherwise &= follow.otherwise;
        } else if is_same && known.otherwise {
            *known = follow;
        } else if !(is_same && follow.otherwise) {
            let why = format!("`{}` is left out: a group can follow only one role", self.name);
            self.lose(follow.at.left(why));
        }
    }

    pub(super) fn has_only_addresses(&self) -> bool {
        self.resources.iter().all(is_address)
    }

    pub(super) fn is_intact(&self) -> bool {
        self.gone.is_none() && self.resources.iter().all(|resource| resource.gone.is_none())
    }
}

pub(super) fn is_address(resource: &Resource) -> bool {
    matches!(resource.agent.rsplit(':').next(), Some("vip" | "IPaddr" | "IPaddr2" | "IPv6addr"))
}
