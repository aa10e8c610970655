//! Notify scripts and routes, as the hooks of a group.

use super::commands::{Command, by_node, common_user, or_nothing, sequence};
use super::model::{State, Subject, Unit};
use super::shared::Shared;
use crate::draft::{Group, Named, Resource, Setting};
use crate::finding::Origin;
use crate::names::Names;
use crate::shell::quoted;
use crate::yaml::Value;

/// keepalived sets no limit, but a hook needs one.
const TIMEOUT: &str = "10m";

/// `is_weighted`: the group needs a check whose failure made a backup and no fault.
pub(super) fn translate(
    shared: &Shared<'_>,
    nodes: &[String],
    is_weighted: bool,
    group: &mut Group,
) {
    let units = shared.on(nodes);
    let notify = || shared.present().flat_map(|(_, unit)| &unit.notify);
    let routes = shared.present().flat_map(|(_, unit)| &unit.instances).flat_map(|it| &it.routes);
    let Some(at) = notify().map(|it| &it.at).chain(routes.map(|it| &it.at)).next() else { return };
    let mut add = |key, commands: &dyn Fn(&Unit) -> Vec<Command>| {
        let commands: Vec<(&str, Vec<Command>)> =
            units.iter().map(|(node, unit)| (*node, commands(unit))).collect();
        let user = common_user(commands.iter().flat_map(|(_, commands)| commands));
        let lines: Vec<_> =
            commands.iter().map(|(node, commands)| (*node, sequence(commands, user))).collect();
        group.settings.extend(hook(key, by_node(&lines), user, at));
    };
    add("after_start", &|unit| [route_commands(unit, true), scripts(unit, State::Master)].concat());
    add("before_stop", &|unit| route_commands(unit, false));
    add("on_standby", &|unit| scripts(unit, State::Backup));
    add("on_fault", &|unit| {
        if is_weighted { fault_or_backup(unit) } else { scripts(unit, State::Fault) }
    });

    group.notes.extend(notify().next().map(|first| {
        first.at.note(format!(
            "hooks run one script after the other, for at most {TIMEOUT}. A node that takes the addresses at once is not called as a backup first, and a takeover ends a backup script that still runs"
        ))
    }));
    if let Some(script) = notify().find(|it| is_weighted && it.state == State::Backup) {
        group.notes.push(script.at.changed(
            "it is also called when a weighted check fails or recovers on a node that already is a backup. A priority in its arguments is that of a healthy node",
        ));
    }
}

fn hook(key: &'static str, command: String, user: Option<&str>, at: &Origin) -> Option<Setting> {
    if command.is_empty() {
        return None;
    }
    let mut keys = vec![("command", Value::from(command))];
    keys.extend(user.map(|user| ("user", user.into())));
    keys.push(("timeout", TIMEOUT.into()));
    Some(Setting::new(key, Value::map(keys), at))
}

fn scripts(unit: &Unit, state: State) -> Vec<Command> {
    let priority = unit.healthy_priority();
    let scripts = unit.notify.iter().filter(|script| script.state == state);
    scripts
        .map(|script| match script.has_priority {
            true => Command {
                text: format!("{} {priority}", script.command.text),
                ..script.command.clone()
            },
            false => script.command.clone(),
        })
        .collect()
}

/// `after_start` may run twice, so it removes the routes before adding them.
fn route_commands(unit: &Unit, adds: bool) -> Vec<Command> {
    let routes = || unit.instances.iter().flat_map(|instance| &instance.routes);
    let added = routes().filter(|_| adds).map(|route| &route.add);
    routes().rev().map(|route| &route.remove).chain(added).cloned().map(Command::of_root).collect()
}

/// `on_fault` runs for every need, so the hook itself tests whether keepalived would have seen a fault.
fn fault_or_backup(unit: &Unit) -> Vec<Command> {
    let [backup, fault] = [State::Backup, State::Fault].map(|state| scripts(unit, state));
    let probes =
        unit.tracked.iter().filter(|tracked| tracked.weight == 0).map(|tracked| &tracked.probe);
    let tests: Vec<String> = probes
        .map(|probe| match probe.subject {
            Subject::Script => {
                format!("timeout {} sh -c {}", probe.timeout, quoted(&probe.command.under(None)))
            }
            _ => probe.command.text.clone(),
        })
        .collect();
    if backup == fault || tests.is_empty() {
        return backup;
    }
    let [backup, fault] = [backup, fault].map(|commands| sequence(&commands, None));
    let (backup, fault) = (or_nothing(&backup), or_nothing(&fault));
    vec![Command::of_root(format!("if {}; then {backup}; else {fault}; fi", tests.join(" && ")))]
}

/// keepalived calls `notify_stop` on every machine when it stops. No hook runs then, but a service on every node is stopped.
pub(super) fn stop_services(
    shared: &Shared<'_>,
    nodes: &[String],
    names: &mut Names,
) -> Vec<Named> {
    let mut variants: Vec<(Vec<Command>, Vec<String>, &Origin)> = Vec::new();
    for (index, (node, unit)) in shared.on(nodes).into_iter().enumerate() {
        let Some(first) = unit.notify.iter().find(|script| script.state == State::Stop) else {
            continue;
        };
        if matches!(shared.sides.get(index), Some(None)) {
            continue;
        }
        let commands = scripts(unit, State::Stop);
        match variants.iter_mut().find(|(known, ..)| *known == commands) {
            Some((_, nodes, _)) => nodes.push(node.to_owned()),
            None => variants.push((commands, vec![node.to_owned()], &first.at)),
        }
    }
    let service = |(commands, own, at): (Vec<Command>, Vec<String>, &Origin)| {
        let user = common_user(&commands);
        let command = format!("trap : TERM; sleep infinity & wait; {}", sequence(&commands, user));
        let mut process =
            Resource::new("process", at).with("shell", "true").with("command", command);
        process.params.extend(user.map(|user| ("user".to_owned(), user.into())));
        process.notes.push(
            at.note("the script runs when this service stops: with `crmd`, and at `crm standby`"),
        );
        let name = names.free(&format!("{}-notify-stop", shared.unit.name));
        let service = Named::service(name, "everywhere", process);
        if own.len() == nodes.len() { service } else { service.with("nodes", own) }
    };
    variants.into_iter().map(service).collect()
}
