//! Translates the objects that a unit tracks into `checks` and `needs`.
//!
//! Without a weight, a failure is a fault: the machine gives the addresses up, even if it is the last one. That is `on_need_failure: stop`. With a
//! weight, the addresses move only if another machine then has a higher priority and preempts. That is `stay`, if the numbers make it happen.
//! A weight that only keeps a machine from taking the addresses becomes a need too, or they would
//! return to a machine whose check fails.

use super::commands::{by_node, common_user};
use super::model::{Probe, State, Subject, Tracked, Unit};
use super::shared::Shared;
use crate::draft::{Group, Named, Setting};
use crate::finding::Finding;
use crate::names::Names;
use crate::yaml::Value;
use std::collections::{HashMap, HashSet};

/// The checks of all groups. Groups that track the same thing in the same way share one.
pub(super) struct Checks<'a> {
    pub(super) names: &'a mut Names,
    pub(super) all: Vec<Named>,
    /// The name of each, by its wish for a name and its settings.
    pub(super) known: HashMap<(String, String), String>,
}

/// A tracked object, with one entry for each node; `None` if the node does not track it.
type Row<'m> = Vec<Option<&'m Tracked>>;

/// Whether a failure on the master moves the addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Always,
    Sometimes,
    /// It never does, but a failure on a backup keeps that machine from becoming the master.
    OnlyOnBackup,
    Never,
}

/// The scripts that keepalived calls when a master loses its link and gets it back.
const OF_A_CUT_OFF_MASTER: &[State] = &[State::Master, State::Fault];

/// How the scripts of these states are called differently if a weight keeps the link from being checked.
const WITH_A_WEIGHT: [(&[State], &str); 2] = [
    (
        OF_A_CUT_OFF_MASTER,
        "because the instance has a weight, a master that loses all its `links` keeps the group: it is not called for the fault, nor as a master again when they return",
    ),
    (
        &[State::Backup, State::Fault],
        "because the instance has a weight, a backup that gets its only link back may be called for a fault first, and then as a backup again",
    ),
];

/// `service` is needed too. Returns whether a weighted check is among the needs.
pub(super) fn translate(
    shared: &Shared<'_>,
    nodes: &[String],
    service: Option<&str>,
    checks: &mut Checks<'_>,
    group: &mut Group,
) -> bool {
    let mut needs: Vec<String> = service.map(str::to_owned).into_iter().collect();
    let sides: Vec<(usize, &Unit, i32)> =
        shared.present().map(|(index, unit)| (index, unit, unit.total())).collect();
    let has_unseen = nodes.len() > shared.sides.len();
    let (mut faults, mut weighted) = (Vec::new(), Vec::new());
    let mut idle = vec![0; nodes.len()];
    for row in rows(shared, nodes) {
        let Some(first) = row.iter().flatten().next().copied() else { continue };
        let name = checks.add(&row, nodes, &mut group.notes);
        let own = || sides.iter().filter_map(|(index, ..)| row[*index]);
        faults.extend(own().find(|it| it.weight == 0));
        let Some(light) = own().find(|it| it.weight != 0) else {
            needs.push(name);
            continue;
        };
        let effect = match sides.as_slice() {
            [(_, unit, _)] if has_unseen && unit.election.preempts => Effect::Always,
            _ => effect(&sides, |index| row[index].map(|it| it.weight.abs())),
        };
        let mut weights: Vec<String> = own().map(|it| it.weight.to_string()).collect();
        weights.dedup();
        let weights = weights.join(" or ");
        let at = if light.at.file == first.at.file { &first.at } else { &light.at };
        let moves = format!(
            "the weight {weights} moves the addresses to a node where the check passes. While it fails on all nodes, they stay where they are"
        );
        let stays = format!(
            "with these priorities and this preemption, the weight {weights} moves no address. The check still runs; name it in `needs` to act on it"
        );
        let guess =
            |text: &str| at.guess(format!("if the other machines' files fit this one, {text}"));
        group.notes.push(match effect {
            Effect::Always if has_unseen => guess(&moves),
            Effect::Never if has_unseen => guess(&stays),
            Effect::Always => at.note(moves),
            Effect::Never => at.note(stays),
            Effect::OnlyOnBackup => at.changed(format!(
                "the weight {weights} only kept the addresses from moving to a machine where the \
                 check fails; here they also leave a node where it begins to fail"
            )),
            Effect::Sometimes => at.changed(format!(
                "the weight {weights} moved the addresses only between some machines; here they leave every node where the check fails"
            )),
        });
        if effect == Effect::Never {
            idle.iter_mut()
                .zip(&row)
                .for_each(|(sum, it)| *sum += it.map_or(0, |it| it.weight.abs()));
        } else {
            needs.push(name);
            weighted.push(light);
        }
    }
    if effect(&sides, |index| Some(idle[index]).filter(|sum| *sum > 0)) != Effect::Never {
        group.notes.push(shared.unit.at.left(
            "several weighted checks that failed together moved the addresses: write one check that combines them",
        ));
    }
    if sides.iter().flat_map(|(_, unit, _)| &unit.tracked).any(|tracked| tracked.weight != 0) {
        for (states, why) in WITH_A_WEIGHT {
            let script = sides.iter().find_map(|(_, unit, _)| unit.script(states));
            group.notes.extend(script.map(|it| it.at.changed(why)));
        }
    }
    differences(&faults, &weighted, &sides, &mut group.notes);
    if !needs.is_empty() {
        group.settings.push(Setting::new("needs", needs, &shared.unit.at));
    }
    if let (Some(fault), []) = (faults.first(), weighted.as_slice()) {
        group.settings.push(Setting::new("on_need_failure", "stop", &fault.at));
    }
    !weighted.is_empty()
}

/// Reports the behaviour that a group's weighted needs cannot express.
fn differences(
    faults: &[&Tracked],
    weighted: &[&Tracked],
    sides: &[(usize, &Unit, i32)],
    notes: &mut Vec<Finding>,
) {
    let Some((first, others)) = weighted.split_first() else { return };
    let why = "beside a check with a weight, it counts as one: if it fails on every node, or each node fails another check, the addresses stay where they are";
    notes.extend(faults.iter().map(|fault| fault.at.changed(why)));
    let why = "weights are not compared: if each node fails another check, the addresses stay where they are";
    notes.extend(others.iter().map(|other| other.at.changed(why)));
    if sides.iter().any(|(_, unit, _)| unit.election.delay > 0) {
        notes.push(first.at.changed("a failure moves the addresses at once, without `preempt_delay`: raise `fall` for a delay"));
    }
}

/// The tracked things. A `vip` monitors its own interface, but an owner that is cut off with it keeps the group and runs no hook. So if there is a
/// script for faults or for the master, that interface is checked too, unless a weight keeps the group from stopping.
fn rows<'m>(shared: &Shared<'m>, nodes: &[String]) -> Vec<Row<'m>> {
    let units = || shared.present().map(|(_, unit)| unit);
    let checks_every_link = units().any(|unit| unit.script(OF_A_CUT_OFF_MASTER).is_some())
        && units().flat_map(|unit| &unit.tracked).all(|tracked| tracked.weight == 0);
    let mut rows: Vec<Row<'m>> = Vec::new();
    let mut places: HashMap<(Subject, &str), usize> = HashMap::new();
    for (index, (_, unit)) in shared.on(nodes).into_iter().enumerate() {
        let devices = unit.addresses().filter_map(|it| it.device.as_deref());
        let monitored: HashSet<&str> = devices.filter(|_| !checks_every_link).collect();
        for tracked in &unit.tracked {
            let Probe { subject, name, .. } = &*tracked.probe;
            if *subject == Subject::Interface && monitored.contains(name.as_str()) {
                continue;
            }
            let place = *places.entry((*subject, name)).or_insert(rows.len());
            if place == rows.len() {
                rows.push(vec![None; nodes.len()]);
            }
            rows[place][index] = Some(tracked);
        }
    }
    rows
}

/// Compares each machine that can be the master with each that can be a healthy backup then. `sides` has each machine's index and total priority.
/// `loss` is the priority that a machine loses, 0 for a fault, or `None` if it does not track the thing.
fn effect(sides: &[(usize, &Unit, i32)], loss: impl Fn(usize) -> Option<i32>) -> Effect {
    let (mut moves, mut stays) = (false, false);
    for (index, master, total) in sides {
        let Some(loss) = loss(*index) else { continue };
        for (_, backup, other) in sides.iter().filter(|(other, ..)| other != index) {
            let takes_over = |total: i32| {
                backup.election.preempts && backup.announced(*other) > master.announced(total)
            };
            if !takes_over(*total) {
                let moved = loss == 0 || takes_over(total - loss);
                (moves, stays) = (moves || moved, stays || !moved);
            }
        }
    }
    match (moves, stays) {
        (false, _) if holds_a_backup_back(sides, loss) => Effect::OnlyOnBackup,
        (false, _) => Effect::Never,
        (true, false) => Effect::Always,
        (true, true) => Effect::Sometimes,
    }
}

/// Whether a failure keeps a backup from preempting a master, or from succeeding a dead master
/// before another backup.
fn holds_a_backup_back(sides: &[(usize, &Unit, i32)], loss: impl Fn(usize) -> Option<i32>) -> bool {
    sides.iter().any(|(index, backup, total)| {
        let Some(loss) = loss(*index) else { return false };
        let (healthy, failing) = (backup.announced(*total), backup.announced(total - loss));
        let mut others = sides.iter().filter(|(other, ..)| other != index);
        others.any(|(_, rival, rival_total)| {
            let rival = rival.announced(*rival_total);
            let loses_preemption = backup.election.preempts && healthy > rival && failing <= rival;
            let loses_election = sides.len() > 2 && healthy >= rival && failing < rival;
            loses_preemption || loses_election
        })
    })
}

impl Checks<'_> {
    /// Returns the check's name. It passes on a node that does not track the thing.
    fn add(&mut self, row: &Row<'_>, nodes: &[String], notes: &mut Vec<Finding>) -> String {
        let probes = || row.iter().flatten().map(|tracked| &*tracked.probe);
        let Some(first) = probes().next() else { return String::new() };
        let times = |it: &Probe| (it.interval, it.timeout, it.fall, it.rise);
        for other in probes().filter(|other| times(other) != times(first)) {
            notes.push(other.at.changed(format!(
                "interval {}, timeout {}, fall {} and rise {} differ from {}, whose values apply to all nodes",
                other.interval, other.timeout, other.fall, other.rise, first.at.file
            )));
        }
        let user = common_user(probes().map(|probe| &probe.command));
        let line = |tracked: &Option<&Tracked>| {
            tracked.map(|it| it.probe.command.under(user)).unwrap_or_default()
        };
        let lines: Vec<(&str, String)> =
            nodes.iter().map(String::as_str).zip(row.iter().map(line)).collect();
        let mut check = Named::new(String::new(), &first.at).with("command", by_node(&lines));
        if let Some(user) = user {
            check = check.with("user", user);
        }
        let mut check = check
            .with("interval", format!("{}s", first.interval))
            .with("timeout", format!("{}s", first.timeout))
            .with("fall", first.fall.to_string())
            .with("rise", first.rise.to_string());
        let wish = match first.subject {
            Subject::Interface => format!("link-{}", first.name),
            _ => first.name.clone(),
        };
        let key = (wish, Value::Map(check.params.clone()).flow());
        if let Some(name) = self.known.get(&key) {
            return name.clone();
        }
        check.name = self.names.free(&key.0);
        if first.subject == Subject::Script {
            check.notes.push(first.at.note(
                "it must exist on every node. If it is missing or exits with 126 or 127 from the start, it has no result: `crm status` reports that, and meanwhile the addresses may start on a backup and stay there. keepalived ignored a missing script",
            ));
        }
        let name = check.name.clone();
        self.known.insert(key, name.clone());
        self.all.push(check);
        name
    }
}
