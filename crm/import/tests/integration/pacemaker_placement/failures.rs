//! Compares what stops and what starts again when a resource fails: in `crm_simulate`, and in our simulator.

use super::Places;
use super::generate::Cib;
use super::report::Report;
use crm_collections::{SortedMap, SortedSet};
use crm_core::types::time::Span;
use crm_sim::rehearse::{Subject, simulate};
use std::path::Path;
use std::process::Command;

/// The primitives that were stopped, each with whether it was started again.
type Effect = SortedMap<String, bool>;

/// The effects of each primitive's failure.
pub(super) struct Failures(SortedMap<String, [Effect; 2]>);

impl Failures {
    /// `folder` has Pacemaker's state with all nodes up. `running` has the primitives that run in both clusters.
    pub(super) fn of(cib: &Cib, yaml: &str, running: &Places, folder: &Path) -> Failures {
        // Heartbeats are most of the simulator's work.
        let subject = Subject::new(&format!("{yaml}heartbeat: {{keepalive: 1s}}\n")).unwrap();
        let mut failing: Vec<(&str, Vec<&String>)> =
            running.iter().map(|(id, node)| (id.as_str(), vec![node])).collect();
        if cib.has_service {
            failing.push(("proxy", cib.nodes.iter().collect()));
        }
        let effects = failing.into_iter().map(|(id, nodes)| {
            let mut both = [in_pacemaker(id, &nodes, folder), in_crm(id, &subject)];
            both.iter_mut().for_each(|effect| effect.retain(|id, _| running.contains_key(id)));
            (id.to_owned(), both)
        });
        Failures(effects.collect())
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn differing(&self) -> usize {
        self.0.values().filter(|[theirs, ours]| theirs != ours).count()
    }

    /// The differences that the report does not name.
    pub(super) fn unexplained(&self, report: &Report) -> Vec<String> {
        let mut found = Vec::new();
        for (failed, [theirs, ours]) in &self.0 {
            let all: SortedSet<&String> = theirs.keys().chain(ours.keys()).collect();
            let differing = || all.iter().filter(|id| theirs.get(**id) != ours.get(**id));
            // What restarts with a named resource differs for the same reason.
            let named = differing().filter(|id| report.explains_restart(id));
            let explained: SortedSet<&String> =
                named.flat_map(|id| &self.0[*id]).flat_map(Effect::keys).collect();
            let is_explained = |id: &&&String| {
                explained.contains(**id)
                    || ours.contains_key(**id) && report.explains_failure_of_clone(failed)
            };
            if !differing().all(|id| is_explained(&id)) {
                found.push(format!("{failed} fails: Pacemaker {theirs:?}, crm {ours:?}"));
            }
        }
        found
    }
}

fn in_pacemaker(id: &str, nodes: &[&String], folder: &Path) -> Effect {
    let code = if id == "drbd" { 9 } else { 1 };
    let (start, next) = (folder.join("cib.xml"), folder.join("failed.xml"));
    let transition = |state: &Path, failing: &[&String]| {
        let output = Command::new("crm_simulate")
            .args(["--simulate", "--output-as=xml", "--xml-file"])
            .args([state, Path::new("--save-output"), &next])
            .args(
                failing.iter().map(|node| format!("--op-inject={id}_monitor_10000@{node}={code}")),
            )
            .env("CIB_shadow_dir", folder)
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let mut printed = vec![transition(&start, nodes)];
    // The promotion may need a transition of its own.
    printed.extend((id == "drbd").then(|| transition(&next, &[])));

    let documents =
        Vec::from_iter(printed.iter().map(|it| roxmltree::Document::parse(it).unwrap()));
    let actions =
        documents.iter().flat_map(|it| it.descendants()).filter(|it| it.has_tag_name("rsc_action"));
    effect(actions.filter_map(|action| {
        let id = action.attribute("resource")?.split(':').next()?;
        // Of DRBD, only the Primary role is compared.
        match (id == "drbd", action.attribute("op")?) {
            (true, "demote") | (false, "stop") => Some((id, false)),
            (true, "promote") | (false, "start") => Some((id, true)),
            _ => None,
        }
    }))
}

fn in_crm(id: &str, subject: &Subject) -> Effect {
    // Each generated agent has the name of its primitive.
    let cluster = &subject.cluster;
    let primitives: SortedMap<String, &str> = (cluster.all_groups())
        .flat_map(|group| group.resources.iter().map(move |resource| (group, resource)))
        .map(|(group, it)| (format!("{}/{}", group.id, it.id), it.agent.name.as_str()))
        .collect();
    let (path, _) = primitives.iter().find(|(_, name)| **name == id).unwrap();
    let fail_at = |time: &str| {
        let dies = cluster.nodes.iter().map(|node| format!("{time} dies {} {path}\n", node.id));
        let lasts = Some(Span::secs(30).as_micros());
        let timeline = simulate(subject, &String::from_iter(dies), 1, lasts, false).unwrap();
        effect(timeline.iter().filter_map(|moment| {
            let (action, path) = moment.text.split_once(' ')?;
            let id = *primitives.get(path)?;
            matches!(action, "stop" | "start").then_some((id, action == "start"))
        }))
    };

    // The simulator lets no resource die during a status check.
    ["1s", "4s"].into_iter().map(fail_at).find(|it| it.contains_key(id)).unwrap_or_default()
}

/// Sums up stops and starts, which are given in their order.
fn effect<'a>(actions: impl Iterator<Item = (&'a str, bool)>) -> Effect {
    let mut effect = Effect::new();
    for (id, is_start) in actions {
        if !is_start || effect.contains_key(id) {
            effect.insert(id.to_owned(), is_start);
        }
    }
    effect
}
