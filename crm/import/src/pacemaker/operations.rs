//! Converts the operations of a primitive to the `timeouts`, `interval` and `on_fail` of a resource.

use super::cib::{Cib, Primitive};
use super::locations::Role;
use super::pairs::{Pairs, Time, boolean, time};
use super::tree::Element;
use crate::draft::Resource;
use crate::finding::{Finding, Origin};
use crate::yaml::Value;
use crm_config::ocf_agents::CHECK_LEVEL;

/// Our actions for Pacemaker's operations. DRBD is promoted by a start and demoted by a stop.
const ACTIONS: [(&str, &[&str]); 3] =
    [("start", &["start", "promote"]), ("stop", &["stop", "demote"]), ("status", &["monitor"])];

const ONE_LEVEL: &str = "only the most frequent monitor of an OCF agent keeps its check level";
const ALWAYS_RECOVERED: &str = "every copy is monitored, and one that fails is restarted, or replaced as the primary; its node stays in service";
const MONITORED: &str = "Pacemaker does not monitor it, but crm does, and restarts it if it fails";
const START_IGNORED: &str = "`on_fail: ignore` also applies to a failed start, after which the \
    group runs without this resource; remove it to have the group moved";

/// The form into which a primitive is imported. Each form reacts differently to failures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Group,
    Everywhere,
    Managed,
}

/// An operation, or the defaults for one that is not configured.
struct Operation<'a> {
    name: &'a str,
    element: Option<&'a Element>,
    pairs: Pairs<'a>,
}

impl<'a> Operation<'a> {
    fn option(&self, name: &str) -> Option<(&'a str, Origin)> {
        let own = self.element.and_then(|it| {
            let value = it.take(name)?;
            Some((value, it.at_attribute(name, value)))
        });
        own.or_else(|| self.pairs.take(name).map(|pair| (pair.value, pair.at())))
    }

    fn check_level(&self) -> Option<(&'a str, Origin)> {
        self.option("OCF_CHECK_LEVEL").or(self.option("depth")).filter(|(level, _)| *level != "0")
    }

    fn time(&self, name: &str, notes: &mut Vec<Finding>) -> Option<(Time, Origin)> {
        let (value, at) = self.option(name)?;
        let time = time(value);
        if time.is_none() {
            notes.push(at.left("this is not a time"));
        }
        time.filter(|time| time.micros > 0).zip(Some(at))
    }
}

/// The primitive's operations, and the defaults for those that it lacks.
fn all<'a>(
    cib: &Cib<'a>,
    primitive: &Primitive<'a>,
    notes: &mut Vec<Finding>,
) -> Vec<Operation<'a>> {
    let mut operations: Vec<Operation<'a>> =
        primitive.operations.iter().filter_map(|element| read(cib, element, notes)).collect();
    for name in ["start", "stop", "monitor"] {
        if !operations.iter().any(|operation| operation.name == name) {
            operations.push(Operation {
                name,
                element: None,
                pairs: cib.operation_defaults.clone(),
            });
        }
    }
    operations
}

/// Reports the operations of a check or a fencing device, whose failures never take a node out of service.
pub(super) fn skip<'a>(
    cib: &Cib<'a>,
    primitive: &Primitive<'a>,
    why: &str,
    notes: &mut Vec<Finding>,
) {
    for operation in all(cib, primitive, &mut Vec::new()).iter().filter(|it| it.name != "stop") {
        let reaction = operation.option("on-fail");
        let reaction =
            reaction.filter(|(it, _)| matches!(&*it.to_lowercase(), "fence" | "standby"));
        notes.extend(reaction.map(|(_, at)| {
            at.changed(format!("a node stays in service when `{}` fails there", primitive.id()))
        }));
    }
    notes.extend(primitive.operations.iter().map(|it| it.mark_all().not_needed(why)));
}

/// Reports the operations of a managed service whose agent is replaced by a built-in one.
pub(super) fn replace<'a>(cib: &Cib<'a>, primitive: &Primitive<'a>, notes: &mut Vec<Finding>) {
    let mut first_time = None;
    for operation in all(cib, primitive, notes) {
        let times = ["interval", "timeout", "start-delay"].map(|name| operation.time(name, notes));
        first_time = first_time.or(times.into_iter().flatten().next());
        match operation.name {
            "monitor" => _ = on_fail(&operation, Form::Managed, notes),
            _ => notes.extend(failure_of_a_step(cib, &operation, Form::Managed)),
        }
    }
    notes.dedup();
    notes.extend(first_time.map(|(_, at)| {
        at.changed(format!(
            "the times of all operations of `{}` were meant for the old agent, so the service has crm's default `interval` and `timeouts`",
            primitive.id()
        ))
    }));
}

pub(super) fn translate<'a>(
    cib: &Cib<'a>,
    primitive: &Primitive<'a>,
    form: Form,
    resource: &mut Resource,
) {
    let notes = &mut resource.notes;
    let operations = all(cib, primitive, notes);
    let mut timeouts = Vec::new();
    for (action, names) in ACTIONS {
        let own = operations.iter().filter(|operation| names.contains(&operation.name));
        let times = own.filter_map(|operation| {
            let default = || cib.properties.read("default-action-timeout", time);
            operation.time("timeout", notes).or_else(default)
        });
        let times: Vec<(Time, Origin)> = times.collect();
        let Some(longest) = times.iter().map(|(time, _)| time).max() else { continue };
        for (_, at) in times.iter().filter(|(time, _)| time.micros < longest.micros) {
            notes.push(at.note(format!("the longest timeout counts for `{action}`")));
        }
        timeouts.push((action, Value::from(longest.text.as_str())));
    }
    if !timeouts.is_empty() {
        resource.params.push(("timeouts".to_owned(), Value::map(timeouts)));
    }
    let mut monitors = Vec::new();
    for operation in &operations {
        if let Some((_, at)) = operation.time("start-delay", notes) {
            notes.push(at.changed(
                "nothing is delayed: the agent's `start` must return only when the service works",
            ));
        }
        let interval = operation.element.and_then(|_| operation.time("interval", notes));
        match interval {
            Some((interval, at)) if operation.name == "monitor" => {
                monitors.push((interval, at, operation))
            }
            Some((_, at)) => notes.push(at.not_needed("Pacemaker repeats only `monitor`")),
            None => notes.extend(failure_of_a_step(cib, operation, form)),
        }
    }
    monitors.sort_by_key(|(interval, ..)| interval.micros);
    let Some(((interval, _, first), others)) = monitors.split_first() else {
        // `on_fail: ignore` would also excuse a failed start, which Pacemaker does not.
        let difference = if form == Form::Managed { ALWAYS_RECOVERED } else { MONITORED };
        return notes.push(resource.at.changed(difference));
    };
    resource.params.push(("interval".to_owned(), interval.text.as_str().into()));
    if let Some((level, at)) = first.check_level().filter(|_| resource.agent.starts_with("ocf:")) {
        notes.retain(|note| *note != at.left(ONE_LEVEL));
        resource.params.push((CHECK_LEVEL.to_owned(), level.into()));
    }
    let reaction = on_fail(first, form, notes);
    for (_, at, other) in others {
        let mut differences = Vec::new();
        let is_same = on_fail(other, form, &mut differences) == reaction;
        notes.extend(differences.into_iter().filter(|_| is_same));
        notes.push(match is_same {
            true => at.note("a resource has one `interval`, and the shortest counts"),
            false => at.changed("a resource has one `interval` and one `on_fail`: those of the most frequent monitor"),
        });
    }
    resource.params.extend(reaction.map(|reaction| ("on_fail".to_owned(), reaction.into())));
}

/// `None` for an operation that has no counterpart.
fn read<'a>(
    cib: &Cib<'a>,
    element: &'a Element,
    notes: &mut Vec<Finding>,
) -> Option<Operation<'a>> {
    let pairs = |set| cib.index.pairs(&[element], set);
    let pairs =
        pairs("instance_attributes").or(&pairs("meta_attributes")).or(&cib.operation_defaults);
    let name = element.mark().take("name").unwrap_or_default();
    let operation = Operation { name, element: Some(element), pairs };
    let skipped = if !ACTIONS.iter().any(|(_, names)| names.contains(&name)) {
        element.mark_all().not_needed("crm only starts, stops and checks a resource")
    } else if operation.option("enabled").is_some_and(|(value, _)| boolean(value) == Some(false)) {
        element.mark_all().not_needed("the operation is disabled")
    } else if element.peek("role").is_some_and(|role| role.eq_ignore_ascii_case("stopped")) {
        element.mark_all().left("a stopped resource is not polled")
    } else {
        element.read("role", |role| Role::of(Some(role)));
        notes.extend(operation.check_level().map(|(_, at)| at.left(ONE_LEVEL)));
        return Some(operation);
    };
    notes.push(skipped);
    None
}

/// Our reaction to a failed monitor, unless it is the default.
fn on_fail(monitor: &Operation<'_>, form: Form, notes: &mut Vec<Finding>) -> Option<&'static str> {
    let (value, at) = monitor.option("on-fail")?;
    let (reaction, difference) = match value.to_lowercase().as_str() {
        "restart" => return None,
        _ if form == Form::Managed => (None, ALWAYS_RECOVERED),
        "fence" | "standby" if form == Form::Everywhere => {
            (None, "the copy is restarted, and its node stays in service")
        }
        "ignore" if form == Form::Group => (Some("ignore"), START_IGNORED),
        "ignore" => return Some("ignore"),
        "block" => return Some("block"),
        "stop" => (Some("block"), "the resource is not restarted, but it is not stopped either"),
        "fence" | "standby" => (Some("move"), "the group moves, but its node stays in service"),
        _ => (None, "after a failure the resource is restarted"),
    };
    notes.push(at.changed(difference));
    reaction
}

/// The finding for an `on-fail` of a start, stop or probe that differs from what crm does.
fn failure_of_a_step(cib: &Cib<'_>, operation: &Operation<'_>, form: Form) -> Option<Finding> {
    let (value, at) = operation.option("on-fail")?;
    let is_fenced = cib.fencing_disabled().is_none();
    match (operation.name, value.to_lowercase().as_str()) {
        ("stop", "block") if form == Form::Everywhere => None,
        ("stop", _) if form == Form::Everywhere => {
            Some(at.changed("a failed stop is reported, and the node is not fenced for it"))
        }
        ("stop" | "demote", "fence") if is_fenced => None,
        ("stop" | "demote", "block") if !is_fenced => None,
        ("stop" | "demote", _) => Some(at.changed(
            "after a failed stop the node is fenced; without fencing, the cluster waits for the operator",
        )),
        (_, "restart") => None,
        ("monitor", _) => Some(at.not_needed("this monitor is not repeated")),
        _ => Some(at.changed(match form {
            Form::Group => "after a failed start, the group moves to another node",
            Form::Everywhere => "a start that fails is repeated after a pause",
            Form::Managed => ALWAYS_RECOVERED,
        })),
    }
}
