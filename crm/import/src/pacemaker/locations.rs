//! Evaluates location constraints to a score for each node.

use super::cib::{Cib, Item, Primitive};
use super::pairs::{INFINITY, score, sum};
use super::pattern::Pattern;
use super::rules;
use super::sensors::Sensor;
use super::sets::{self, Budget, Member, TooMany};
use super::tree::Element;
use crate::finding::{Finding, Origin};
use crm_collections::SortedMap;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Any,
    Promoted,
    Unpromoted,
}

impl Role {
    /// `None` for `Stopped`, and for what is no role.
    pub(super) fn of(word: Option<&str>) -> Option<Role> {
        match word.map(str::to_lowercase).as_deref() {
            None | Some("started") => Some(Role::Any),
            Some("master" | "promoted") => Some(Role::Promoted),
            Some("slave" | "unpromoted") => Some(Role::Unpromoted),
            Some(_) => None,
        }
    }
}

/// A location constraint, or one rule of such a constraint.
struct Location {
    at: Origin,
    effect: Effect,
}

enum Effect {
    /// A score for each node to which it applies.
    Nodes(Vec<Option<i64>>),
    /// A score for each state of a sensor.
    Sensed(usize, Vec<Option<i64>>),
    /// The constraint bans the resource from nodes that cannot be determined.
    UnknownBan,
}

pub(super) struct Locations<'a> {
    by_resource: HashMap<&'a str, Vec<(Role, Rc<Location>)>>,
    /// `symmetric-cluster=false`: a resource runs only where a constraint allows it.
    opt_in: Option<Origin>,
    /// The same for single resources, by `resource-discovery=exclusive`.
    exclusive: HashSet<&'a str>,
    nodes: usize,
}

/// The scores that the location constraints give to one item.
pub(super) struct Scores {
    pub(super) nodes: Vec<i64>,
    pub(super) allowed: Vec<bool>,
    /// The first constraint with scores for nodes.
    pub(super) at: Option<Origin>,
    /// For each sensor, a score for each of its states.
    pub(super) sensed: SortedMap<usize, (Vec<i64>, Origin)>,
    /// A constraint with a finite negative score.
    pub(super) dislike: Option<Origin>,
    /// A member of a group has scores of its own.
    pub(super) of_member: bool,
    /// The item is colocated with a group, and that group with another resource.
    pub(super) through_group: bool,
    /// Why it may run nowhere.
    pub(super) lost: Option<Finding>,
}

impl<'a> Locations<'a> {
    pub(super) fn read(
        cib: &Cib<'a>,
        sensors: &[Sensor],
        budget: &mut Budget,
        notes: &mut Vec<Finding>,
    ) -> Result<Locations<'a>, TooMany> {
        let mut by_resource: HashMap<_, Vec<_>> = HashMap::new();
        let mut exclusive = HashSet::new();
        for constraint in cib.constraints("rsc_location") {
            if constraint.id().starts_with("drbd-fence-by-") {
                notes.push(constraint.mark_all().left(
                    "DRBD's handler added it while a copy was stale, and crm queries DRBD directly; let the resync finish before you switch to crm",
                ));
                continue;
            }
            let at = constraint.mark().at();
            if constraint.id().starts_with("cli-") {
                notes.push(at.note("a command left it behind, and it still applies; remove it from the result if it should not"));
            }
            let members = resources(cib, constraint, budget, notes)?;
            match constraint.take("resource-discovery") {
                None | Some("always") => {}
                Some("exclusive") => exclusive.extend(members.iter().map(|member| member.id)),
                Some(mode) => {
                    notes.push(constraint.at_attribute("resource-discovery", mode).changed(
                        "a node checks whether a resource runs there whatever the constraints say",
                    ))
                }
            }
            for (role, effect) in effects(cib, constraint, sensors, notes) {
                budget.spend(members.len())?;
                let location = Rc::new(Location { at: at.clone(), effect });
                for member in &members {
                    match Role::of(role.or(member.qualifier).or(constraint.take("role"))) {
                        Some(role) => {
                            by_resource
                                .entry(member.id)
                                .or_default()
                                .push((role, location.clone()));
                        }
                        None => notes.push(at.left("it applies to a role in which nothing runs")),
                    }
                }
            }
        }
        let opt_in = cib.properties.is("symmetric-cluster", false);
        Ok(Locations { by_resource, opt_in, exclusive, nodes: cib.nodes.len() })
    }

    /// Computes the scores of these members of an item. With `promoted`, the scores are for the
    /// promoted role.
    pub(super) fn scores(
        &self,
        item: &Item<'_>,
        members: &[Primitive<'_>],
        promoted: bool,
        notes: &mut Vec<Finding>,
    ) -> Scores {
        let mut scores = Scores {
            nodes: vec![0; self.nodes],
            allowed: vec![true; self.nodes],
            at: None,
            sensed: SortedMap::new(),
            dislike: None,
            of_member: false,
            through_group: false,
            lost: None,
        };
        let mut parents: Vec<&Element> = [item.element].into_iter().chain(item.group).collect();
        parents.retain(|parent| parent.name != "primitive");
        parents.dedup_by_key(|parent| parent.id());
        let mut ids =
            parents.iter().map(|parent| parent.id()).chain(members.iter().map(Primitive::id));
        let is_open = self.opt_in.is_none() && !ids.any(|id| self.exclusive.contains(id));
        let mut named = vec![is_open; self.nodes];
        for parent in parents {
            self.add(parent.id(), promoted, &mut scores, &mut named, notes);
        }
        for (position, member) in members.iter().enumerate() {
            let usable = |scores: &Scores| -> Vec<bool> {
                let nodes = scores.allowed.iter().zip(&scores.nodes);
                nodes.map(|(allowed, score)| *allowed && *score > -INFINITY).collect()
            };
            let (before, sensed, mut named) = (usable(&scores), scores.sensed.len(), named.clone());
            let of_group = scores.nodes.clone();
            self.add(member.id(), promoted, &mut scores, &mut named, notes);
            let mut changes = of_group.iter().zip(&scores.nodes);
            scores.of_member |=
                members.len() > 1 && changes.any(|(old, new)| old != new && *new > -INFINITY);
            scores.allowed.iter_mut().zip(named).for_each(|(allowed, named)| *allowed &= named);
            if position > 0 && (before != usable(&scores) || sensed != scores.sensed.len()) {
                notes.push(member.element.at().changed(
                    "where it must not run, the resources before it in the group do not run either",
                ));
            }
        }
        // Pacemaker uses no node with a negative score.
        scores.allowed.iter_mut().zip(&scores.nodes).for_each(|(it, score)| *it &= *score >= 0);
        scores.at = scores.at.take().or_else(|| self.opt_in.clone());
        if !scores.allowed.contains(&true) && scores.lost.is_none() {
            let why = "Pacemaker's constraints let it run on none of these nodes";
            scores.lost = Some(item.element.at().left(why));
        }
        scores
    }

    /// Adds the constraints of one id. `named` becomes true for the nodes to which they apply.
    fn add(
        &self,
        id: &str,
        promoted: bool,
        scores: &mut Scores,
        named: &mut [bool],
        notes: &mut Vec<Finding>,
    ) {
        for (role, location) in self.by_resource.get(id).into_iter().flatten() {
            let Location { at, effect } = location.as_ref();
            let is_ban = match effect {
                Effect::Nodes(all) | Effect::Sensed(_, all) => all.contains(&Some(-INFINITY)),
                Effect::UnknownBan => true,
            };
            // An instance is unpromoted before it is promoted, so a ban of that role is a ban of both.
            if *role == Role::Promoted && !promoted || *role == Role::Unpromoted && !is_ban {
                notes.push(at.left(format!("it applies to a role that `{id}` does not have here")));
                continue;
            }
            let add = |totals: &mut [i64], own: &[Option<i64>]| {
                totals.iter_mut().zip(own).for_each(|(it, own)| *it = sum(*it, own.unwrap_or(0)));
            };
            match effect {
                Effect::Nodes(own) => {
                    add(&mut scores.nodes, own);
                    named.iter_mut().zip(own).for_each(|(named, own)| *named |= own.is_some());
                    scores.at.get_or_insert_with(|| at.clone());
                    if own.iter().flatten().any(|score| (1 - INFINITY..0).contains(score)) {
                        scores.dislike = Some(at.clone());
                    }
                }
                Effect::Sensed(sensor, own) => {
                    let new = || (vec![0; own.len()], at.clone());
                    add(&mut scores.sensed.entry(*sensor).or_insert_with(new).0, own);
                    if own.iter().flatten().any(|score| *score >= 0) {
                        named.fill(true);
                    }
                }
                Effect::UnknownBan => {
                    let why = format!(
                        "without this constraint, `{id}` could run where or when it must not"
                    );
                    scores.lost = Some(at.left(why));
                }
            }
        }
    }
}

/// The resources to which a constraint applies.
fn resources<'a>(
    cib: &Cib<'a>,
    constraint: &'a Element,
    budget: &mut Budget,
    notes: &mut Vec<Finding>,
) -> Result<Vec<Member<'a>>, TooMany> {
    let sets = sets::of(cib, constraint, &["rsc"], "role", budget)?;
    let mut members: Vec<Member<'a>> = sets.into_iter().flat_map(|set| set.members).collect();
    if let Some(text) = constraint.take("rsc-pattern") {
        budget.spend(cib.items.len())?;
        let inverted = text.strip_prefix('!');
        let pattern = Pattern::parse(inverted.unwrap_or(text));
        let ids = cib.items.iter().map(Item::id);
        match pattern {
            Some(pattern) => members.extend(
                ids.filter(|id| pattern.matches(id) != inverted.is_some())
                    .map(|id| Member { id, qualifier: None }),
            ),
            None => notes.push(constraint.at().left(
                "the import cannot evaluate this pattern: set `prefer` and `only_preferred` in each affected group",
            )),
        }
    }
    for member in members.iter().filter(|member| !cib.targets.contains_key(member.id)) {
        notes.push(constraint.at().left(format!("there is no resource `{}`", member.id)));
    }
    Ok(members)
}

/// The effects of a constraint, each with the role that its rule names.
fn effects<'a>(
    cib: &Cib<'a>,
    constraint: &'a Element,
    sensors: &[Sensor],
    notes: &mut Vec<Finding>,
) -> Vec<(Option<&'a str>, Effect)> {
    let mut effects = Vec::new();
    if let Some(name) = constraint.take("node") {
        let (at, node) = (constraint.at(), cib.node(name));
        match (constraint.take("score").and_then(score), node) {
            (Some(score), Some(_)) => {
                let scores = (0..cib.nodes.len()).map(|it| (Some(it) == node).then_some(score));
                effects.push((None, Effect::Nodes(scores.collect())));
            }
            (Some(..0), None) => notes.push(at.not_needed(format!("there is no node `{name}`"))),
            (Some(_), None) => notes.push(at.left(format!("there is no node `{name}`"))),
            (None, _) => notes.push(at.left("it has no valid score")),
        }
    }
    for rule in constraint.named("rule") {
        let rule = cib.index.resolve(rule).unwrap_or(rule);
        let (role, fixed) = (rule.take("role"), rule.take("score").and_then(score));
        // A ban with `or` is one ban for each part, and each part may read another sensor.
        let is_split = fixed == Some(-INFINITY) && rules::is_disjunction(rule);
        let parts = if is_split { &rule.mark().children } else { std::slice::from_ref(rule) };
        for part in parts {
            if let Some(effect) = evaluate(cib, part, fixed, sensors, notes) {
                effects.push((role, effect));
                continue;
            }
            part.mark_all();
            let finding = constraint.at().left(
                "a rule can be converted only if it reads node names, attributes that the file sets, or the result of one ping, ethmonitor, diskd, pgsql or mysql clone",
            );
            if notes.last() != Some(&finding) {
                notes.push(finding);
            }
            // A command's ban with a lifetime ends by itself.
            if fixed.is_some_and(|score| score < 0) && !constraint.id().starts_with("cli-") {
                effects.push((role, Effect::UnknownBan));
            }
        }
    }
    effects
}

/// `fixed` is the rule's score, unless it has a `score-attribute`.
fn evaluate(
    cib: &Cib<'_>,
    rule: &Element,
    fixed: Option<i64>,
    sensors: &[Sensor],
    notes: &mut Vec<Finding>,
) -> Option<Effect> {
    let by_attribute = if fixed.is_none() { Some(rule.take("score-attribute")?) } else { None };
    let mut names = rules::attributes(rule)?;
    names.extend(by_attribute);
    let score_of = |value: Option<&str>| fixed.or(value.map_or(Some(-INFINITY), score));
    let is_sensor = |sensor: &Sensor| names.contains(&sensor.attribute.as_str());
    if let Some((index, sensor)) = sensors.iter().enumerate().find(|(_, it)| is_sensor(it)) {
        names.iter().all(|name| *name == sensor.attribute).then_some(())?;
        let scores = sensor.states.iter().map(Option::as_deref);
        let scores = scores.map(|state| score_of(state).filter(|_| rules::holds(rule, &|_| state)));
        return Some(Effect::Sensed(index, scores.collect()));
    }
    let custom: Vec<&str> =
        names.into_iter().filter(|name| !matches!(*name, "#uname" | "#kind")).collect();
    // An attribute that the file sets on no node comes from a program at run time.
    let is_set = |name: &&str| cib.nodes.iter().any(|node| node.attributes.peek(name).is_some());
    custom.iter().all(is_set).then_some(())?;
    for name in custom {
        let values =
            cib.nodes.iter().map(|node| node.attributes.peek(name).map_or("none", |it| it.value));
        let values = values.collect::<Vec<_>>().join(", ");
        notes.push(
            rule.at()
                .guess(format!("assumed that the nodes keep their values of `{name}`: {values}")),
        );
    }
    let scores = cib.nodes.iter().map(|node| {
        let attribute = |name: &str| match name {
            "#uname" => Some(node.name),
            "#kind" => Some("cluster"),
            _ => node.attributes.take(name).map(|pair| pair.value),
        };
        score_of(by_attribute.and_then(attribute)).filter(|_| rules::holds(rule, &attribute))
    });
    let scores: Vec<Option<i64>> = scores.collect();
    if scores.iter().all(Option::is_none) {
        notes.push(rule.at().not_needed("it holds on none of these nodes"));
    }
    Some(Effect::Nodes(scores))
}
