//! Decides which devices fence which node, in which levels. A level is carried over whole or not at all.

use super::cib::Cib;
use super::fence_device::{STAYS_OFF, Stonith};
use super::locations::Locations;
use super::pattern::Pattern;
use super::tree::Element;
use super::unused;
use crate::devices::device;
use crate::draft::{Device, Draft};
use crate::finding::Finding;
use crm_collections::SortedMap;
use crm_config::{AgentCatalog, DeviceKind};
use std::collections::HashMap;

/// Devices that must all succeed, by their positions.
struct Level {
    devices: Vec<usize>,
    /// Why it cannot be used, though each of its devices could.
    gone: Option<Finding>,
}

/// More outlets of one node on one device are a mistake.
const OUTLETS_MAX: usize = 8;

pub(super) fn translate(
    cib: &Cib<'_>,
    locations: &Locations<'_>,
    agents: &dyn AgentCatalog,
    draft: &mut Draft,
) {
    let mut devices = Vec::new();
    for item in &cib.items {
        for primitive in &item.devices {
            let mut device = Stonith::read(cib, item, primitive, locations, agents);
            unused::report(primitive.element, &mut device.notes);
            devices.push(device);
        }
    }
    if let Some(off) = cib.fencing_disabled() {
        cib.root.named("fencing-topology").for_each(|topology| {
            let why = "Pacemaker's fencing is disabled";
            draft
                .fencing_notes
                .extend(topology.children.iter().map(|it| it.mark_all().not_needed(why)));
            topology.mark();
        });
        for device in devices {
            let why = format!(
                "Pacemaker did not use it ({}): to use it, add it under `fencing`",
                off.words
            );
            draft.fencing_notes.push(device.at.not_needed(why));
        }
        return properties(cib, draft);
    }
    let mut levels = topology(cib, &devices, &mut draft.fencing_notes);
    levels_without_topology(cib, &mut devices, &mut levels);
    let mut targets = vec![Vec::new(); devices.len()];
    for (node, levels) in levels.iter().enumerate() {
        levels
            .iter()
            .flat_map(|level| &level.devices)
            .for_each(|device| targets[*device].push(node));
    }
    for (device, targets) in devices.iter_mut().zip(&mut targets) {
        targets.dedup();
        check_targets(device, targets);
        let unused = device.aliases.iter().enumerate().filter(|(node, _)| !targets.contains(node));
        for (node, alias) in
            unused.filter_map(|(node, alias)| Some((cib.nodes[node].name, (*alias)?)))
        {
            device.notes.push(
                device
                    .at
                    .not_needed(format!("the levels of `{node}` do not use its outlet `{alias}`")),
            );
        }
        if targets.is_empty() && device.powers_on {
            device.gone = Some(
                device
                    .at
                    .not_needed("it only switches the power back on, and a fenced node stays off"),
            );
        }
        if targets.is_empty() {
            let unused = "no node has it in its fencing levels, or in its list of hosts";
            draft
                .fencing_notes
                .push(device.gone.take().unwrap_or_else(|| device.at.not_needed(unused)));
            draft.fencing_notes.append(&mut device.notes);
        }
    }
    for (node, levels) in levels.into_iter().enumerate() {
        for (number, level) in levels.into_iter().enumerate() {
            let mut all = Vec::new();
            for index in level.devices {
                all.extend(outlets(cib, &mut devices[index], node));
            }
            let level_number = (all.len() > 1).then_some(number);
            for device in all {
                let gone = device.gone.clone().or_else(|| level.gone.clone());
                draft.devices.push(Device { level: level_number, gone, ..device });
            }
        }
    }
    properties(cib, draft);
    let is_fenced =
        |name: &&str| draft.devices.iter().any(|it| it.node == *name && it.gone.is_none());
    let unfenced: Vec<&str> =
        cib.nodes.iter().map(|node| node.name).filter(|it| !is_fenced(it)).collect();
    if !unfenced.is_empty() && cib.nodes.len() > 1 {
        let why = format!(
            "a fencing device for {}, because Pacemaker's fencing is enabled",
            unfenced.join(", ")
        );
        draft.fencing_notes.push(cib.root.at().to_fill_in(why));
    }
}

/// For each node, the levels that the topology gives it.
fn topology(cib: &Cib<'_>, devices: &[Stonith<'_>], notes: &mut Vec<Finding>) -> Vec<Vec<Level>> {
    let positions: HashMap<&str, usize> =
        devices.iter().enumerate().map(|(at, it)| (it.id, at)).collect();
    let elements =
        cib.section("fencing-topology").into_iter().filter(|it| it.name == "fencing-level");
    let elements: Vec<(&Element, Vec<Option<Match>>)> =
        elements.map(|it| (it.mark(), matches(cib, it))).collect();
    for (element, _) in elements.iter().filter(|(_, nodes)| nodes.iter().all(Option::is_none)) {
        notes.push(element.mark_all().not_needed("it applies to none of these nodes"));
    }
    let levels_of = |node: usize| {
        let closest = elements.iter().filter_map(|(_, nodes)| nodes[node]).min();
        let mut levels: SortedMap<u32, Level> = SortedMap::new();
        for (element, nodes) in elements.iter().filter(|(_, nodes)| nodes[node].is_some()) {
            let (index, ids) = (
                element.read("index", |it| it.parse().ok()),
                element.take("devices").unwrap_or_default(),
            );
            let (at, name) = (element.at(), cib.nodes[node].name);
            if nodes[node] != closest {
                notes.push(at.not_needed(format!("other levels name `{name}` more exactly")));
                continue;
            }
            // Pacemaker joins levels with the same index.
            let index = index.unwrap_or(u32::MAX);
            let level = levels.entry(index).or_insert(Level { devices: Vec::new(), gone: None });
            if closest == Some(Match::Unknown) {
                level.gone = Some(at.left(format!(
                    "the import cannot tell whether this level applies to `{name}`"
                )));
            }
            for id in ids.split([',', ' ']).filter(|id| !id.is_empty()) {
                let why = match positions.get(id).map(|at| (*at, &devices[*at])) {
                    Some((_, device)) if device.powers_on => continue,
                    Some((position, _)) if level.devices.contains(&position) => continue,
                    Some(_) if level.devices.len() == OUTLETS_MAX => {
                        "it has too many devices".to_owned()
                    }
                    Some((position, device)) => {
                        level.devices.push(position);
                        if device.is_open || device.listed.as_ref().is_some_and(|it| it[node]) {
                            continue;
                        }
                        format!("`{id}` does not list `{name}`, so this level fails in Pacemaker")
                    }
                    None => format!("there is no fencing device `{id}`"),
                };
                level.gone = Some(at.left(why));
            }
            if level.devices.is_empty() {
                notes.extend(level.gone.clone());
            }
        }
        levels.into_values().collect()
    };
    (0..cib.nodes.len()).map(levels_of).collect()
}

/// How a level names a node, from the most exact way to the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Name,
    Unknown,
    Pattern,
    Attribute,
}

fn matches(cib: &Cib<'_>, level: &Element) -> Vec<Option<Match>> {
    let (target, pattern) =
        (level.take("target"), level.take("target-pattern").map(Pattern::parse));
    let attribute = level.take("target-attribute").zip(level.take("target-value"));
    let nodes = cib.nodes.iter().map(|node| match (target, &pattern, attribute) {
        (Some(name), ..) => node.name.eq_ignore_ascii_case(name).then_some(Match::Name),
        (_, Some(Some(pattern)), _) => pattern.matches(node.name).then_some(Match::Pattern),
        (_, None, Some((name, value))) => {
            node.attributes.take(name).filter(|it| it.value == value).map(|_| Match::Attribute)
        }
        _ => Some(Match::Unknown),
    });
    nodes.collect()
}

/// For a node without levels, Pacemaker tries each device that can fence it.
fn levels_without_topology(cib: &Cib<'_>, devices: &mut [Stonith<'_>], levels: &mut [Vec<Level>]) {
    let free: Vec<usize> = (0..levels.len()).filter(|node| levels[*node].is_empty()).collect();
    let mut in_topology = vec![false; devices.len()];
    levels.iter().flatten().flat_map(|level| &level.devices).for_each(|it| in_topology[*it] = true);
    let mut order: Vec<usize> = (0..devices.len()).collect();
    // A BMC comes first, because it cannot answer once its outlets are off.
    order.sort_by_key(|device| devices[*device].kind != DeviceKind::Bmc);
    for index in order.into_iter().filter(|_| !free.is_empty()) {
        let device = &mut devices[index];
        if device.powers_on {
            continue;
        }
        for node in targets(cib, device, &free, in_topology[index]) {
            levels[node].push(Level { devices: vec![index], gone: None });
        }
    }
    for node in free {
        let all = levels[node].iter().flat_map(|level| &level.devices);
        let bars: Vec<usize> = all
            .copied()
            .filter(|it| devices[*it].kind == DeviceKind::Pdu && devices[*it].gone.is_none())
            .collect();
        if let [_, second, ..] = bars[..] {
            let device = &mut devices[second];
            device.notes.push(device.at.guess(format!(
                "as in Pacemaker, one power bar is enough to fence `{}`; if each feeds one of its power supplies, put them under `all`",
                cib.nodes[node].name
            )));
        }
    }
}

/// Selects the `free` nodes that a device can fence.
fn targets(
    cib: &Cib<'_>,
    device: &mut Stonith<'_>,
    free: &[usize],
    in_topology: bool,
) -> Vec<usize> {
    let is_listed = |node: &usize| device.listed.as_ref().is_some_and(|listed| listed[*node]);
    let listed: Vec<usize> = free.iter().copied().filter(is_listed).collect();
    if !device.is_open {
        return listed;
    }
    let at = device.at.clone();
    if !device.has_one_machine()
        && device.kind != DeviceKind::Other
        && device.host_argument.is_some()
    {
        if listed != free && device.kind != DeviceKind::Sbd && device.gone.is_none() {
            device.notes.push(
                at.guess("no list names the nodes; assumed that the device knows each by its name"),
            );
        }
        return free.to_vec();
    }
    if device.listed.is_some() || in_topology {
        return listed;
    }
    // A device for a single machine is usually named after that machine, or banned from running
    // there.
    let id = device.id.to_lowercase();
    let is_named = |node: &usize| {
        let name = cib.nodes[*node].name.to_lowercase();
        let short = name.split('.').next().unwrap_or_default();
        let bounded = |(start, _): (usize, &str)| {
            let is_edge = |letter: Option<char>| letter.is_none_or(|it| !it.is_alphanumeric());
            is_edge(id[..start].chars().last()) && is_edge(id[start + short.len()..].chars().next())
        };
        id.match_indices(short).any(bounded)
            || device.fixed_plug.is_some_and(|it| it.eq_ignore_ascii_case(&name))
    };
    let named: Vec<usize> = (0..cib.nodes.len()).filter(is_named).collect();
    let banned: Vec<usize> = (0..cib.nodes.len()).filter(|node| !device.users[*node]).collect();
    let node = match (&named[..], &banned[..]) {
        ([node], []) | ([], [node]) => *node,
        ([node], banned) if banned.contains(node) => *node,
        _ => {
            let why = "the file does not say which node it switches off (`pcmk_host_list`): write it under `fencing` for that node";
            device.gone.get_or_insert_with(|| at.left(why));
            return Vec::new();
        }
    };
    device.notes.push(at.guess(format!(
        "no list names its node; assumed from its name or its ban that it switches `{}` off. Check that with `crm fence-drill`",
        cib.nodes[node].name
    )));
    free.iter().copied().filter(|it| *it == node).collect()
}

/// A device that switches the same machine for two nodes would report a running node as dead.
fn check_targets(device: &mut Stonith<'_>, targets: &[usize]) {
    let has_own_plugs = device.fixed_plug.is_none()
        && device.host_argument.is_some()
        && !device.params.iter().any(|(name, _)| matches!(name.as_str(), "ip" | "ipaddr"))
        && targets.iter().all(|node| device.aliases[*node].is_some());
    if targets.len() > 1 && device.has_one_machine() && !has_own_plugs {
        let why = "it switches one machine, but is listed for several nodes: write it under the right one";
        device.gone.get_or_insert_with(|| device.at.left(why));
    }
}

/// One device for each outlet of `node`.
fn outlets(cib: &Cib<'_>, stonith: &mut Stonith<'_>, node: usize) -> Vec<Device> {
    let (name, at) = (cib.nodes[node].name, &stonith.at);
    let (mut notes, mut gone) = (std::mem::take(&mut stonith.notes), stonith.gone.clone());
    let others = || {
        stonith.users.iter().enumerate().filter(|(other, _)| *other != node).map(|(_, may)| *may)
    };
    if others().count() > 0 && !others().any(|may| may) {
        gone = gone.or(Some(
            at.left(format!("Pacemaker's constraints let no other node use it against `{name}`")),
        ));
    } else if !others().all(|may| may) {
        notes.push(at.changed(format!("every node may use it against `{name}`, also those that Pacemaker's constraints excluded")));
    }
    // A BMC needs no name of its machine.
    let by_name = (stonith.kind != DeviceKind::Bmc).then_some(name);
    let plugs = stonith
        .fixed_plug
        .or(stonith.aliases[node])
        .or(by_name)
        .filter(|_| stonith.host_argument.is_some());
    let mut plugs: Vec<Option<&str>> =
        plugs.map_or(vec![None], |it| it.split(',').map(|it| Some(it.trim())).collect());
    if plugs.len() > OUTLETS_MAX {
        gone =
            gone.or(Some(at.left(format!("it has more than {OUTLETS_MAX} outlets for `{name}`"))));
        plugs.truncate(1);
    }
    if stonith.agent == "fence_sbd" && gone.is_none() {
        notes.push(at.to_fill_in(format!(
            "set up sbd on `{name}` to run without Pacemaker: docs/reference/fence-agents.md"
        )));
    }
    let outlet = |plug: Option<&str>| {
        let mut params = stonith.params.clone();
        params.extend(
            stonith.host_argument.zip(plug).map(|(key, plug)| (key.to_owned(), plug.into())),
        );
        let made = device(name, &stonith.agent, params, stonith.has_password, at);
        Device { notes: std::mem::take(&mut notes), gone: gone.clone(), ..made }
    };
    plugs.into_iter().map(outlet).collect()
}

/// The properties that concern all devices.
fn properties(cib: &Cib<'_>, draft: &mut Draft) {
    let (action, timeout) = (cib.fencing_property("action"), cib.fencing_property("timeout"));
    if draft.devices.is_empty() {
        let unused = action.into_iter().chain(timeout);
        draft
            .fencing_notes
            .extend(unused.map(|it| it.at().not_needed("there is no fencing device")));
    } else if let Some(action) = action.filter(|it| !matches!(it.value, "off" | "poweroff")) {
        draft.fencing_notes.push(action.at().changed(STAYS_OFF));
    }
}
