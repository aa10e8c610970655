//! Converts the constraints that name a service.
//!
//! A group can need a service, but a service waits for nothing. So the groups that depend on a service also need the services on which that one depended.

use super::{End, Ties};
use crate::draft::Named;
use crate::finding::Origin;
use crate::pacemaker::clones;
use crate::pacemaker::sets::{Budget, TooMany};
use crate::pacemaker::units::Outcome;
use crate::yaml::Value;
use crm_collections::SortedSet;
use std::collections::HashMap;

impl<'a> Ties<'_, 'a> {
    /// Lets `unit` run only where the service `base` is healthy.
    pub(super) fn need(&mut self, unit: usize, (service, base): (usize, End<'a>), at: &Origin) {
        self.units[unit].need(&self.draft.services[service].name, true, at);
        self.report(base, at.other_default(
            &format!("a failure of `{}`", base.id),
            "Pacemaker restarted the copy, and moved nothing before its `migration-threshold`; now the groups that need it leave that node at once",
        ));
    }

    /// Says when a group that needs or follows the service `first` does not stop before it.
    pub(super) fn report_stop_order(&mut self, then: End<'a>, first: End<'a>, at: &Origin) {
        let (group, service) = (then.id, first.id);
        let difference = match first.outcome {
            Some(Outcome::Everywhere(_)) => format!(
                "`{group}` starts after `{service}` and stops without it. It stops first for a standby, a shutdown and `crm restart`. \
                 When `{service}` fails, is edited or gets `crm stop`, it does not wait for `{group}`"
            ),
            _ => format!(
                "`{group}` starts after `{service}` has its role, and stops when that is lost. But `{service}` may be demoted before `{group}` has stopped"
            ),
        };
        self.report(then, at.changed(match self.is_storage(first) {
            true => format!("DEPENDENCY LOST: {difference}. That can lose data, so stop `{group}` before you stop or edit its storage"),
            false => difference,
        }));
    }

    /// The service `one` had to run beside a copy of the service `base`.
    pub(super) fn service_beside(&mut self, one: End<'a>, base: End<'a>, at: &Origin) {
        let Some(other) = base.service() else { return };
        if self.is_storage(base) {
            return self.lose(one, at.left(clones::without_storage(base.id)));
        }
        self.depend(one, other);
        let members = self.services_of(one);
        self.services_beside.extend(members.map(|service| (service, other, at.clone())));
        self.report(
            one,
            at.changed(format!(
                "`{}` runs only on the nodes of `{}`, but keeps running where that has failed",
                one.id, base.id
            )),
        );
    }

    /// The service `then` had to start after `first`.
    pub(super) fn service_after(&mut self, then: End<'a>, first: End<'a>, at: &Origin) {
        let is_plain = matches!(then.outcome, Some(Outcome::Everywhere(_)));
        let is_harmful = match first.outcome {
            Some(Outcome::Unit(unit)) if !self.units[unit].is_intact() => {
                let why = format!(
                    "it must start after `{}`, which was left out wholly or in part",
                    first.id
                );
                return self.lose(then, at.left(why));
            }
            // Most copies of a plain clone ran on nodes that did not have the group's volume.
            Some(Outcome::Unit(_)) if is_plain => false,
            _ => self.is_storage(first),
        };
        if is_harmful {
            return self.lose(then, at.left(clones::without_storage(first.id)));
        }
        if let Some(base) = first.service() {
            self.depend(then, base);
        }
        self.report(then, at.changed(clones::without_order(then.id, first.id)));
    }

    fn depend(&mut self, end: End<'_>, base: usize) {
        let Some(service) = self.services_of(end).next() else { return };
        let name = self.draft.services[base].name.clone();
        self.draft.services[service].depends_on.push(name);
    }

    fn is_storage(&self, end: End<'_>) -> bool {
        let item = self.cib.targets.get(end.id).map(|target| &self.cib.items[target.item]);
        item.is_some_and(|item| item.members.iter().any(clones::is_storage))
    }

    /// Takes each service off the nodes that lack a service beside which it had to run.
    pub(super) fn restrict_services(&mut self, budget: &mut Budget) -> Result<(), TooMany> {
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            budget.spend(self.services_beside.len())?;
            for (service, base, at) in &self.services_beside {
                let own = self.nodes_of(&self.draft.services[*service]);
                let of_base = self.nodes_of(&self.draft.services[*base]);
                let shared = Vec::from_iter(own.iter().filter(|it| of_base.contains(it)).cloned());
                let service = &mut self.draft.services[*service];
                if shared.is_empty() {
                    service.gone.get_or_insert(at.left("no node may run both"));
                } else if shared != own {
                    let mut barred = service.lists("never_promote").unwrap_or_default().to_vec();
                    barred.retain(|node| shared.contains(node));
                    service.params.retain(|(key, _)| key != "nodes" && key != "never_promote");
                    if !barred.is_empty() {
                        service.params.push(("never_promote".to_owned(), barred.into()));
                    }
                    service.params.push(("nodes".to_owned(), shared.into()));
                    has_changed = true;
                }
            }
        }
        Ok(())
    }

    pub(super) fn nodes_of(&self, service: &Named) -> Vec<String> {
        let all = || self.cib.nodes.iter().map(|node| node.name.to_owned()).collect();
        service.lists("nodes").map_or_else(all, <[String]>::to_vec)
    }

    /// Gives each unit the needs of the services that it needs or follows.
    pub(super) fn pass_on_needs(&mut self, budget: &mut Budget) -> Result<(), TooMany> {
        let services = &self.draft.services;
        let by_name: HashMap<&String, &Named> = services.iter().map(|it| (&it.name, it)).collect();
        let is_plain = |it: &Named| {
            let is_kind = |(key, value): &(String, Value)| {
                key == "kind" && matches!(value, Value::Text(kind) if kind == "everywhere")
            };
            it.params.iter().any(is_kind)
        };
        for index in 0..self.units.len() {
            let unit = &self.units[index];
            let needs = unit.needs.iter().map(|(name, (binds, at))| (name, *binds, at));
            let follow = unit.follow.iter().map(|follow| (&follow.service, true, &follow.at));
            let known = needs
                .chain(follow)
                .filter_map(|(name, binds, at)| Some((*by_name.get(name)?, binds, at.clone())));
            let (mut open, mut seen) = (Vec::from_iter(known), SortedSet::new());
            while let Some((service, binds, at)) = open.pop() {
                budget.spend(service.depends_on.len())?;
                let nodes = self.nodes_of(service);
                for base in service.depends_on.iter().filter_map(|name| by_name.get(name)) {
                    // A need holds on the group's own node, and an order held for any node.
                    let of_base = self.nodes_of(base);
                    let is_local = nodes.iter().all(|node| of_base.contains(node));
                    if is_plain(base) && is_local && seen.insert((&base.name, binds)) {
                        self.units[index].need(&base.name, binds, &at);
                        open.push((base, binds, at.clone()));
                    }
                }
            }
        }
        Ok(())
    }
}
