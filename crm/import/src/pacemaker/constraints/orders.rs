//! Converts order constraints.

use super::{End, Ties};
use crate::finding::Origin;
use crate::pacemaker::pairs::{boolean, score};
use crate::pacemaker::sets::{self, Budget, TooMany};
use crate::pacemaker::tree::Element;
use crate::pacemaker::units::{Outcome, is_address};
use std::collections::{HashMap, HashSet};

const KINDS: [&str; 3] = ["mandatory", "optional", "serialize"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Strength {
    /// The order applies only if both actions happen anyway.
    Optional,
    /// `then` cannot start without `first`.
    Start,
    /// `then` also stops when `first` stops.
    StartAndStop,
}

/// An order of two starts: then, first, and its strength.
type Order<'a> = (End<'a>, End<'a>, Strength, Origin);

impl<'a> Ties<'_, 'a> {
    pub(super) fn all_orders(&mut self, budget: &mut Budget) -> Result<(), TooMany> {
        let mut orders = Vec::new();
        for constraint in self.cib.constraints("rsc_order") {
            orders.extend(self.orders(constraint.mark(), budget)?);
        }
        orders.extend(through_services(&orders, budget)?);
        // An optional order may be implied by a mandatory one.
        orders.sort_by_key(|(_, _, strength, _)| *strength == Strength::Optional);
        self.drop_addresses_before_drbd(&mut orders);
        for (then, first, strength, at) in orders {
            self.order(then, first, strength, &at);
        }
        Ok(())
    }

    /// The pairs of an order constraint as orders of starts.
    fn orders(
        &mut self,
        constraint: &'a Element,
        budget: &mut Budget,
    ) -> Result<Vec<Order<'a>>, TooMany> {
        let sets = sets::of(self.cib, constraint, &["first", "then"], "action", budget)?;
        let (at, is_plain) = (constraint.at(), constraint.peek("first").is_some());
        let kind = constraint.read("kind", |kind| {
            Some(kind.to_lowercase()).filter(|it| KINDS.contains(&it.as_str()))
        });
        let is_advisory = constraint.read("score", score).is_some_and(|score| score <= 0);
        let is_mandatory = kind.as_deref().map_or(!is_advisory, |kind| kind == "mandatory");
        let is_symmetrical = constraint.read("symmetrical", boolean) != Some(false);
        let pairs = sets::ordered(&sets, budget)?;
        if pairs.is_empty() {
            self.draft
                .notes
                .push(constraint.mark_all().not_needed("it has no effect in Pacemaker either"));
        } else if kind.as_deref() == Some("serialize") {
            self.draft
                .notes
                .push(constraint.mark_all().left("independent groups may start at the same time; to keep them apart, give one `starts_after`, which also waits for a group that cannot start"));
            return Ok(Vec::new());
        } else if sets.iter().rev().skip(1).any(|set| set.any) {
            self.draft
                .notes
                .push(at.changed("what follows a set waits for all of its members, not for one"));
        }
        let starts = |action: Option<&str>| match action.map(str::to_lowercase).as_deref() {
            None | Some("start" | "promote") => Some(true),
            Some("stop" | "demote") => Some(false),
            Some(_) => None,
        };
        let mut orders = Vec::new();
        for (then, first) in pairs {
            if !self.are_defined(constraint, self.end(&then), self.end(&first)) {
                continue;
            }
            let action = then.qualifier.or(first.qualifier.filter(|_| is_plain));
            let is =
                |action: Option<&str>, name| action.is_some_and(|it| it.eq_ignore_ascii_case(name));
            if !is_mandatory
                && then.id == first.id
                && is(first.qualifier, "demote")
                && is(action, "promote")
            {
                let why = "the old primary is always demoted before another one is promoted";
                self.report(self.end(&then), at.not_needed(why));
                continue;
            }
            let (starts, then, first) =
                ((starts(first.qualifier), starts(action)), self.end(&then), self.end(&first));
            let strength = match (is_mandatory, is_symmetrical) {
                (true, true) => Strength::StartAndStop,
                (true, false) if starts.0 == Some(true) => Strength::Start,
                _ => Strength::Optional,
            };
            match starts {
                (Some(true), Some(true)) => orders.push((then, first, strength, at.clone())),
                // The resource that stops first starts last.
                (Some(false), Some(false)) => {
                    if strength == Strength::StartAndStop {
                        self.report(first, at.changed(format!(
                            "Pacemaker could restart `{1}` because `{0}` restarted. Now only `{0}` restarts with `{1}`",
                            first.id, then.id
                        )));
                    }
                    orders.push((first, then, strength, at.clone()));
                }
                _ => self.report(
                    then,
                    at.left("a start cannot wait for a stop, nor a stop for a start"),
                ),
            }
        }
        Ok(orders)
    }

    /// A promotion may be ordered between a group's leading addresses and its mount. DRBD will be the first of that group, so one order has to go.
    fn drop_addresses_before_drbd(&mut self, orders: &mut Vec<Order<'a>>) {
        let unit = |end: &End<'_>| match end.outcome {
            Some(Outcome::Unit(unit)) => Some(unit),
            _ => None,
        };
        let later: HashSet<_> = orders.iter().map(|it| (unit(&it.0), unit(&it.1))).collect();
        orders.retain(|(then, first, _, at)| {
            let Some((drbd, group)) = unit(then).zip(unit(first)) else { return true };
            let is_dropped = self.units[drbd].is_drbd
                && first.is_inner
                && later.contains(&(Some(group), Some(drbd)))
                && self.units[group].resources.iter().take(first.last + 1).all(is_address);
            if is_dropped {
                let why =
                    format!("DRBD is promoted before `{}` starts, and not after it", first.id);
                self.report(*first, at.changed(why));
            }
            !is_dropped
        });
    }

    fn order(&mut self, then: End<'a>, first: End<'a>, strength: Strength, at: &Origin) {
        if let (Some(Outcome::Unit(unit)), Some(Outcome::Everywhere(_) | Outcome::Managed(_))) =
            (then.outcome, first.outcome)
            && strength == Strength::StartAndStop
            && !self.units[unit].has_only_addresses()
        {
            self.report_stop_order(then, first, at);
        }

        let finding = match (then.outcome, first.outcome) {
            (
                Some(Outcome::Device | Outcome::Check { .. }),
                Some(Outcome::Unit(_) | Outcome::Everywhere(_) | Outcome::Managed(_)),
            ) if strength != Strength::Optional => at.changed(format!(
                "`{}` is in use from the start of the daemon, so neither it nor what starts after it waits for `{}`",
                then.id, first.id
            )),
            (Some(Outcome::Device | Outcome::Check { .. }), _)
            | (_, Some(Outcome::Device | Outcome::Check { .. })) => {
                at.not_needed("fencing devices and checks are in use from the start of the daemon")
            }
            (Some(Outcome::Unit(unit)), Some(Outcome::Unit(other))) if unit == other => {
                match first.last < then.first {
                    true => at.not_needed("the resources of a group start in order"),
                    false => at.left("it contradicts the order of the group"),
                }
            }
            (Some(Outcome::Unit(unit)), Some(base @ Outcome::Managed(_)))
                if strength != Strength::Optional
                    && self.is_implied(unit, base, strength)
                    && self.units[unit].follow.as_ref().is_some_and(|it| it.role == "standby") =>
            {
                at.changed("the group waits only for the standby that it follows, and not for a primary")
            }
            (Some(Outcome::Unit(unit)), Some(base)) if self.is_implied(unit, base, strength) => {
                at.note("the group starts after what it needs, follows or starts after")
            }
            (Some(Outcome::Unit(unit)), Some(Outcome::Unit(other)))
                if strength != Strength::Optional || self.units[unit].together.contains_key(&other) =>
            {
                let stops = strength == Strength::StartAndStop;
                self.units[unit].after.entry(other).or_insert((stops, at.clone())).0 |= stops;
                if !first.is_inner && then.first == 0 {
                    return;
                }
                at.changed("it applies to the whole groups of these resources")
            }
            (Some(Outcome::Managed(_)), Some(Outcome::Unit(unit)))
                if strength == Strength::Optional && self.units[unit].follow.is_some() =>
            {
                at.not_needed("the group follows the role, and replication does not use its address")
            }
            (Some(Outcome::Everywhere(_)), Some(Outcome::Unit(unit))) if self.units[unit].has_only_addresses() => {
                at.changed(format!(
                    "the service starts before `{}`, and is not restarted when that moves; if it binds to the address, set the sysctl `ip_nonlocal_bind`",
                    first.id
                ))
            }
            _ if strength == Strength::Optional => {
                at.left("an order that applies only to stops, or only when both start anyway, is not supported")
            }
            (Some(Outcome::Unit(unit)), Some(Outcome::Everywhere(service))) => {
                self.need(unit, (service, first), at);
                let name = &self.draft.services[service].name;
                at.changed(format!("the group needs `{name}` on its own node, and not on any node"))
            }
            (Some(Outcome::Unit(unit)), Some(Outcome::Managed(service))) => {
                self.follow(unit, service, "primary", at);
                at.changed("a group can wait for a database only by running beside it")
            }
            _ => return self.service_after(then, first, at),
        };
        self.report(then, finding);
    }

    /// Whether `unit` waits for `base` already.
    fn is_implied(&self, unit: usize, base: Outcome, strength: Strength) -> bool {
        let unit = &self.units[unit];
        let name = |service: usize| &self.draft.services[service].name;
        match base {
            Outcome::Unit(other) => {
                strength == Strength::Optional && unit.after.contains_key(&other)
            }
            Outcome::Everywhere(service) => unit
                .needs
                .get(name(service))
                .is_some_and(|(binds, _)| *binds || strength == Strength::Optional),
            Outcome::Managed(service) => {
                unit.follow.as_ref().is_some_and(|follow| follow.service == *name(service))
            }
            Outcome::Check { .. } | Outcome::Device => false,
        }
    }
}

/// A service waits for nothing. So a unit that starts after one gets its own order after the units for which the service had to wait.
fn through_services<'a>(
    orders: &[Order<'a>],
    budget: &mut Budget,
) -> Result<Vec<Order<'a>>, TooMany> {
    let mandatory = || orders.iter().filter(|order| order.2 != Strength::Optional);
    let mut of_service: HashMap<usize, Vec<&Order<'a>>> = HashMap::new();
    for order in mandatory() {
        if let Some(service) = order.0.service() {
            of_service.entry(service).or_default().push(order);
        }
    }

    let mut added = Vec::new();
    for (then, first, strength, _) in mandatory() {
        let (Some(Outcome::Unit(_)), Some(service)) = (then.outcome, first.service()) else {
            continue;
        };
        let (mut open, mut seen) = (vec![(service, *strength)], HashSet::new());
        while let Some((service, so_far)) = open.pop() {
            let earlier = of_service.get(&service).filter(|_| seen.insert((service, so_far)));
            for (_, base, strength, at) in earlier.into_iter().flatten() {
                budget.spend(1)?;
                let strength = so_far.min(*strength);
                open.extend(base.service().map(|base| (base, strength)));
                if matches!(base.outcome, Some(Outcome::Unit(_))) && base.outcome != then.outcome {
                    added.push((*then, *base, strength, at.clone()));
                }
            }
        }
    }
    Ok(added)
}
