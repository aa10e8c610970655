//! What depends on something that was left out is left out too.

use crate::draft::{Device, Draft, Group, Setting};
use crate::yaml::Value;
use std::collections::{HashMap, HashSet};

/// Turns into comments whatever cannot run as it did, because something else is a comment or is missing.
pub(crate) fn leave_out(draft: &mut Draft) {
    levels(&mut draft.devices);
    draft.groups.iter_mut().for_each(inside);
    across(draft);
    avoided(&mut draft.groups);
}

/// A level of which one device is missing would take half of the power for all of it.
fn levels(devices: &mut [Device]) {
    let level = |device: &Device| Some((device.node.clone(), device.level?));
    let broken: HashSet<_> =
        devices.iter().filter(|device| device.gone.is_some()).filter_map(level).collect();
    for device in devices.iter_mut().filter(|device| device.gone.is_none()) {
        if level(device).is_some_and(|level| broken.contains(&level)) {
            device.gone = Some(device.at.left(format!(
                "it switches `{}` off only together with another device, which was left out",
                device.node
            )));
        }
    }
}

/// A resource depends on the resources before it. The group depends on the settings that restrict
/// its placement.
fn inside(group: &mut Group) {
    if group.gone.is_some() {
        return;
    }
    let mut missing: Option<String> = None;
    for resource in &mut group.resources {
        match (&missing, &resource.gone) {
            (Some(words), None) => {
                let why = format!("it starts after `{words}`, which was left out");
                resource.gone = Some(resource.at.left(why));
            }
            (None, Some(_)) if !resource.dispensable => missing = Some(resource.at.words.clone()),
            _ => {}
        }
    }
    let restricted = group.settings.iter().any(|setting| setting.key == "only_preferred");
    let essential = |setting: &&Setting| {
        CONDITIONS.contains(&setting.key) || restricted && setting.key == "prefer"
    };
    if group.resources.iter().all(|resource| resource.gone.is_some()) {
        group.gone = Some(group.at.left("nothing of this group could be carried over"));
    } else if let Some(words) = missing.filter(|_| group.indivisible) {
        group.gone = Some(
            group.at.left(format!("the group does not run without `{words}`, which was left out")),
        );
    } else if let Some(lost) = group.settings.iter().filter(essential).find(|it| it.gone.is_some())
    {
        let why = format!("without `{}`, the group could run where or when it must not", lost.key);
        group.gone = Some(group.at.left(why));
    }
}

/// Groups, services and checks each have their own names.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Section {
    Groups,
    Services,
    Checks,
}
const ANY: &[Section] = &[Section::Groups, Section::Services, Section::Checks];

/// The names on which a group depends, each with the sections in which it is looked up and with the relation in words.
fn bases(group: &Group) -> Vec<(&str, &'static [Section], &'static str)> {
    let mut bases: Vec<_> =
        group.depends_on.iter().map(|name| (name.as_str(), ANY, "depends on")).collect();
    for setting in &group.settings {
        let (sections, relation): (&[Section], _) = match setting.key {
            "runs_with" => (&[Section::Groups], "must run with"),
            "requires" => (&[Section::Groups], "requires"),
            "starts_after" => (&[Section::Groups], "must start after"),
            "needs" => (&[Section::Services, Section::Checks], "needs"),
            "follow" => (&[Section::Services], "follows a role of"),
            _ => continue,
        };
        let names: Vec<&str> = match &setting.value {
            Value::Text(text) => text.split(' ').take(1).collect(),
            Value::List(names) => names.iter().map(String::as_str).collect(),
            Value::Map(_) => Vec::new(),
        };
        bases.extend(names.into_iter().map(|name| (name, sections, relation)));
    }
    bases
}

/// Follows the dependencies between groups, services and checks, visiting each once.
fn across(draft: &mut Draft) {
    let has_all = |group: &Group| {
        group.gone.is_none() && group.resources.iter().all(|it| it.gone.is_none() || it.dispensable)
    };
    let groups = draft.groups.iter().map(|it| (Section::Groups, &it.name, has_all(it), bases(it)));
    let services = draft.services.iter().map(|it| (Section::Services, it));
    let checks = draft.checks.iter().map(|it| (Section::Checks, it));
    let named = services.chain(checks).map(|(section, it)| {
        let bases = it.depends_on.iter().map(|name| (name.as_str(), ANY, "depends on"));
        (section, &it.name, it.gone.is_none(), bases.collect::<Vec<_>>())
    });
    let items: Vec<_> = groups.chain(named).collect();
    let intact: HashMap<(Section, &str), usize> = (items.iter().enumerate())
        .filter(|(_, (_, _, intact, _))| *intact)
        .map(|(index, (section, name, ..))| ((*section, name.as_str()), index))
        .collect();

    let mut dependents: Vec<Vec<(usize, &str, &str)>> = vec![Vec::new(); items.len()];
    let mut lost = Vec::new();
    for (index, (.., bases)) in items.iter().enumerate() {
        for &(name, sections, relation) in bases {
            match sections.iter().find_map(|section| intact.get(&(*section, name))) {
                Some(base) => dependents[*base].push((index, name, relation)),
                None => lost.push((index, name, relation)),
            }
        }
    }
    let mut reasons: Vec<Option<String>> = vec![None; items.len()];
    while let Some((index, name, relation)) = lost.pop() {
        if reasons[index].is_none() {
            reasons[index] =
                Some(format!("it {relation} `{name}`, which was left out wholly or in part"));
            lost.append(&mut dependents[index]);
        }
    }

    let groups = draft.groups.iter_mut().map(|it| (&it.at, &mut it.gone));
    let named = draft.services.iter_mut().chain(&mut draft.checks).map(|it| (&it.at, &mut it.gone));
    for ((at, gone), reason) in groups.chain(named).zip(reasons) {
        if gone.is_none() {
            *gone = reason.map(|why| at.left(why));
        }
    }
}

/// A group that does not run need not be avoided.
fn avoided(groups: &mut [Group]) {
    let live: HashSet<String> =
        groups.iter().filter(|group| group.gone.is_none()).map(|it| it.name.clone()).collect();
    for group in groups.iter_mut().filter(|group| group.gone.is_none()) {
        for setting in
            group.settings.iter_mut().filter(|it| it.key == "avoids" && it.gone.is_none())
        {
            let Value::List(names) = &mut setting.value else { continue };
            let (kept, missing): (Vec<String>, Vec<String>) =
                names.iter().cloned().partition(|name| live.contains(name));
            if missing.is_empty() {
                continue;
            }
            let note =
                setting.at.left(format!("it avoids what was left out: {}", missing.join(", ")));
            if kept.is_empty() {
                setting.gone = Some(note);
            } else {
                *names = kept;
                group.notes.push(note);
            }
        }
    }
}

/// Settings without which a group would run where or when the old cluster did not let it.
const CONDITIONS: [&str; 7] = [
    "runs_with",
    "requires",
    "starts_after",
    "needs",
    "on_need_failure",
    "follow",
    "only_preferred",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::devices::device;
    use crate::draft::{Named, Node, Resource};
    use crate::finding::Origin;
    use crate::validate_result::accept;
    use crm_config::NoCatalog;
    use crm_core::model::Cluster;

    fn at() -> Origin {
        Origin::new(&"old".into(), 1, "line")
    }

    /// The result for a pair of nodes, as the configuration's reader sees it.
    fn accepted(mut draft: Draft) -> Cluster {
        let node = |(name, link): (&str, &str)| Node {
            name: name.to_owned(),
            links: vec![link.to_owned()],
            watchdog: None,
            notes: Vec::new(),
        };
        draft.cluster = "x".to_owned();
        draft.nodes = [("a", "10.0.0.1"), ("b", "10.0.0.2")].map(node).to_vec();
        crm_config::parse(&accept(draft, &NoCatalog).unwrap().yaml).unwrap()
    }

    /// `crm check` refuses the unit `-`.
    fn group(name: &str, units: &[&str], settings: &[(&'static str, &str)]) -> Group {
        let mut group = Group::new(name.to_owned(), &at());
        group
            .resources
            .extend(units.iter().map(|it| Resource::new(format!("systemd:{it}"), &at())));
        group.settings.extend(settings.iter().map(|(key, value)| Setting::new(key, *value, &at())));
        group
    }

    #[test]
    fn what_is_refused_takes_all_its_dependents_along() {
        let mut mail = group("mail", &["-", "m"], &[]);
        mail.resources[0].dispensable = true;
        let groups = vec![
            group("chained", &["c"], &[("starts_after", "with")]),
            group("required", &["q"], &[("requires", "chained")]),
            group("with", &["w"], &[("runs_with", "base")]),
            group("base", &["first", "-", "later"], &[]),
            group("needy", &["n"], &[("needs", "proxy")]),
            group("checked", &["k"], &[("needs", "uplink")]),
            group("writer", &["r"], &[("follow", "absent primary")]),
            group("confined", &["o"], &[("prefer", "absent"), ("only_preferred", "true")]),
            mail,
            group("after_mail", &["a"], &[("starts_after", "mail"), ("priority", "high")]),
        ];
        let mut proxy =
            Named::service("proxy".into(), "everywhere", Resource::new("systemd:p", &at()));
        proxy.depends_on.push("chained".to_owned());
        let checks = vec![Named::new("uplink".into(), &at()).with("ping", "router")];
        let cluster = accepted(Draft { groups, checks, services: vec![proxy], ..Draft::default() });
        let left: Vec<_> =
            cluster.groups.iter().map(|it| (it.id.as_str(), it.resources.len())).collect();
        assert_eq!(left, [("base", 1), ("mail", 1), ("after_mail", 1)]);
        assert!(cluster.everywhere.is_empty() && cluster.checks.is_empty());
    }

    #[test]
    fn a_level_is_kept_whole_or_not_at_all_and_each_device_has_its_password_file() {
        let outlet = |node, ip: &str, plug: &str, timeout: &str| {
            let params = [("ip", ip), ("plug", plug), ("timeout", timeout)];
            let params = params.map(|(name, value)| (name.to_owned(), value.into())).to_vec();
            Device { level: Some(1), ..device(node, "fence_apc", params, true, &at()) }
        };
        let devices = vec![
            outlet("a", "10.1.0.1", "1", "9s"),
            outlet("b", "10.1.0.1", "2", "9s"),
            outlet("a", "10.1.0.2", "1", "9s"),
            outlet("b", "10.1.0.2", "2", "soon"),
        ];
        let cluster = accepted(Draft { devices, ..Draft::default() });
        let files = cluster.fencing.all_devices().map(|device| &device.params["password_file"]);
        assert_eq!(files.collect::<Vec<_>>(), ["/etc/crm/a.password", "/etc/crm/a-2.password"]);
        assert!(!cluster.has_device(&cluster.nodes[1].id));
    }
}
