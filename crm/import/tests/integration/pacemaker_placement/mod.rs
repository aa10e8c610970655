//! Compares our placement of an imported configuration with Pacemaker's own scheduler,
//! `crm_simulate`.
//!
//! Both place generated configurations with all nodes up, with each node down or unable to ping,
//! and after its return. Each resource also fails once, and the same resources must stop and start
//! again.
//!
//! A resource may differ only if the import's report warns of it. Where the report has only noted
//! equal scores, the same resources must run.
//!
//! `SEEDS=FIRST..END` chooses the configurations.

mod failures;
mod generate;
mod report;

use crm_collections::SortedMap;
use crm_config::NoCatalog;
use crm_core::data::packet::{Eligibility, GroupPhase};
use crm_core::data::record::{Grant, Intents};
use crm_core::data::status::{NeedState, UnmetNeed};
use crm_core::model::Cluster;
use crm_core::placement::{NeedsSituation, NodeSituation, Situation, place};
use crm_core::types::id::{Epoch, GroupId, Stamp};
use crm_import::{File, Known, pacemaker};
use crm_test_support::TempDir;
use failures::Failures;
use fastrand::Rng;
use generate::{Cib, Random, ping_attribute};
use report::Report;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The node of each primitive that runs.
type Places = SortedMap<String, String>;
type Grants = SortedMap<GroupId, Grant>;

#[derive(Clone, Copy, Debug)]
enum Fault<'n> {
    Down(&'n str),
    NoPing(&'n str),
}

/// Lets Pacemaker settle from the saved `state`, and returns the new one.
fn simulate(cib: &Cib, state: &str, arguments: &[String], folder: &Path) -> (String, Places) {
    let path = folder.join("cib.xml");
    fs::write(&path, state).unwrap();
    let mut printed = String::new();
    // A promotion may need a transition of its own.
    for round in 0..if cib.has_drbd { 3 } else { 1 } {
        let output = Command::new("crm_simulate")
            .args(["--simulate", "--output-as=xml", "--xml-file"])
            .args([&path, Path::new("--save-output"), &path])
            .args(if round == 0 { arguments } else { &[] })
            .env("CIB_shadow_dir", folder)
            .output()
            .expect("crm_simulate, from the package pacemaker-cli-utils");
        printed = String::from_utf8(output.stdout).unwrap();
        // Pacemaker 2.1.5 may schedule the monitor of a resource whose start is blocked, and then
        // reject its own transition. It has carried out the other actions and saved the result, so
        // the places are still compared.
        let is_blocked = printed.contains("An invalid transition was produced")
            && printed.contains(r#"blocked="true""#);
        assert!(output.status.success() || is_blocked, "{printed}\n{state}");
        if !printed.contains("<rsc_action") {
            break;
        }
    }
    let document = roxmltree::Document::parse(&printed).unwrap();
    let status = document.descendants().find(|it| it.has_tag_name("revised_cluster_status"));
    let running = status.unwrap().descendants().filter(|it| {
        it.has_tag_name("resource") && matches!(it.attribute("role"), Some("Started" | "Promoted"))
    });
    let places = running.filter_map(|resource| {
        let id = resource.attribute("id").filter(|id| cib.primitives.iter().any(|it| it == id))?;
        Some((id.to_owned(), resource.first_element_child()?.attribute("name")?.to_owned()))
    });
    (fs::read_to_string(&path).unwrap(), places.collect())
}

/// Carries out our placement until nothing changes, as if every start and stop succeeded.
fn settle(cluster: &Cluster, grants: &mut Grants, fault: Option<Fault<'_>>) -> Places {
    let is_down = |name: &str| matches!(fault, Some(Fault::Down(node)) if node == name);
    let ids = || cluster.nodes.iter().map(|node| node.id.clone());
    let situation =
        |name: &str| if is_down(name) { NodeSituation::Gone } else { NodeSituation::Online };
    let nodes = ids().map(|id| (id.clone(), situation(id.as_str()))).collect();
    let (mut eligible, mut needs) = (SortedMap::new(), NeedsSituation::default());
    for group in &cluster.groups {
        let yes = Eligibility { eligible: Some(true), reason: String::new() };
        eligible.insert(group.id.clone(), ids().map(|id| (id, yes.clone())).collect());
        needs.failback_due.extend(ids().map(|id| (group.id.clone(), id)));
        if let Some(Fault::NoPing(node)) = fault
            && group.needs.iter().any(|need| need == "pings")
        {
            let unmet =
                UnmetNeed { need: "pings".into(), state: NeedState::Failed, reason: String::new() };
            needs.unmet.insert(group.id.clone(), [(node.into(), vec![unmet])].into());
        }
    }
    grants.retain(|_, grant| !is_down(grant.owner.as_str()));
    let mut steps = Default::default();
    for _ in 0..20 {
        let placement = place(&Situation {
            retried: &Default::default(),
            to_reboot: &Default::default(),
            kept: &Default::default(),
            guarded: &Default::default(),
            held_up: &Default::default(),
            steps: &steps,
            paused: &Default::default(),
            restarting: &Default::default(),
            cluster,
            nodes: &nodes,
            intents: &Intents::default(),
            failures: &SortedMap::new(),
            stale_marks: &SortedMap::new(),
            grants,
            retired: &SortedMap::new(),
            phases: &grants.keys().map(|group| (group.clone(), GroupPhase::Running)).collect(),
            eligible: &eligible,
            external_faults: &SortedMap::new(),
            needs: &needs,
            unready: &SortedMap::new(),
            roles: &SortedMap::new(),
        });
        steps = placement.steps().clone();
        for (group, choice) in
            placement.groups().clone().into_iter().filter(|(_, it)| it.stops_after.is_none())
        {
            let owner = grants.get(&group).map(|grant| &grant.owner);
            match choice.node {
                node if node.as_ref() == owner && choice.stops_for.is_none() => {}
                Some(node) if !choice.wait && choice.stops_for.is_none() => {
                    grants.insert(group, Grant::held(node, Stamp { epoch: Epoch(1), version: 1 }));
                }
                _ => _ = grants.remove(&group),
            }
        }
    }
    let mut places = Places::new();
    for group in &cluster.groups {
        let Some(grant) = grants.get(&group.id) else { continue };
        for resource in &group.resources {
            // Each generated agent has the name of its primitive.
            let agent = resource.agent.to_string();
            places.insert(agent.rsplit(':').next().unwrap().to_owned(), grant.owner.to_string());
        }
    }
    places
}

/// Both results for each step.
fn steps(cib: &Cib, cluster: &Cluster, folder: &Path) -> Vec<(String, Places, Places)> {
    let all_up: Vec<String> = cib.nodes.iter().map(|node| format!("--node-up={node}")).collect();
    let (start, theirs) = simulate(cib, &cib.xml(true), &all_up, folder);
    let mut first_grants = Grants::new();
    let mut steps = vec![("all up".to_owned(), theirs, settle(cluster, &mut first_grants, None))];
    let cut_off = cib.nodes.iter().filter(|_| cib.has_ping).map(|node| Fault::NoPing(node));
    for fault in cib.nodes.iter().map(|node| Fault::Down(node)).chain(cut_off) {
        let (mut state, mut grants) = (start.clone(), first_grants.clone());
        for is_over in [false, true] {
            let mut arguments = Vec::new();
            match fault {
                Fault::Down(node) if is_over => arguments.push(format!("--node-up={node}")),
                Fault::Down(node) => arguments.push(format!("--node-down={node}")),
                Fault::NoPing(node) => {
                    assert!(state.contains(&ping_attribute(node, !is_over)), "{state}");
                    state = state
                        .replace(&ping_attribute(node, !is_over), &ping_attribute(node, is_over));
                }
            }
            let theirs;
            (state, theirs) = simulate(cib, &state, &arguments, folder);
            let ours = settle(cluster, &mut grants, (!is_over).then_some(fault));
            steps.push((
                format!("{} {fault:?}", if is_over { "after" } else { "with" }),
                theirs,
                ours,
            ));
        }
    }
    steps
}

/// The effects of failures, for the primitives that run in both clusters.
fn failures(cib: &Cib, yaml: &str, cluster: &Cluster, folder: &Path) -> Failures {
    let all_up: Vec<String> = cib.nodes.iter().map(|node| format!("--node-up={node}")).collect();
    let (_, mut running) = simulate(cib, &cib.xml(true), &all_up, folder);
    let ours = settle(cluster, &mut Grants::new(), None);
    running.retain(|id, _| ours.contains_key(id));
    Failures::of(cib, yaml, &running, folder)
}

/// Whether the report allows for the two results.
fn is_explained(cib: &Cib, report: &Report, theirs: &Places, ours: &Places) -> bool {
    cib.primitives.iter().all(|id| match (theirs.get(id), ours.get(id)) {
        (theirs, ours) if theirs == ours => true,
        (Some(_), Some(_)) if report.has_equal_scores() => true,
        _ => report.explains_place(cib, id),
    })
}

#[test]
#[ignore = "needs Pacemaker's crm_simulate; in the level `imports`"]
fn placement_agrees_with_crm_simulate() {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "0..300".to_owned());
    let (first, end) = seeds.split_once("..").expect("SEEDS=FIRST..END");
    let seeds: std::ops::Range<u64> = first.parse().unwrap()..end.parse().unwrap();
    let folder = TempDir::new();
    let (mut exact, mut tied, mut reported, mut differing) = (0, 0, 0, 0);
    let (mut failed, mut failed_otherwise, mut wrong) = (0, 0, Vec::new());
    for seed in seeds.clone() {
        let cib = Cib::generate(&mut Random(Rng::with_seed(seed)));
        let xml = cib.xml(false);
        let imported =
            pacemaker(&File::new("cib.xml", xml.clone()), &Known::default(), &NoCatalog).unwrap();
        let (yaml, report) = (&imported.yaml, Report::of(&xml, &imported.findings));
        let cluster = crm_config::parse(yaml).unwrap();
        match (report.allows_differences(&cib), report.has_equal_scores()) {
            (true, _) => reported += 1,
            (false, true) => tied += 1,
            (false, false) => exact += 1,
        }

        let failures = failures(&cib, yaml, &cluster, &folder);
        failed += failures.count();
        failed_otherwise += failures.differing();
        let mut unexplained = failures.unexplained(&report);

        let steps = steps(&cib, &cluster, &folder);
        differing +=
            usize::from(report.allows_differences(&cib) && steps.iter().any(|it| it.1 != it.2));
        for (step, theirs, ours) in steps {
            if !is_explained(&cib, &report, &theirs, &ours) {
                unexplained.push(format!("{step}: Pacemaker {theirs:?}, crm {ours:?}"));
            }
        }
        if let Some(first) = unexplained.first() {
            wrong.push(format!("--- seed {seed}, {first}\n{xml}{yaml}"));
        }
    }
    println!(
        "{exact} configurations without a finding, {tied} with equal scores, {reported} with a finding, of which {differing} are placed differently; \
         {failed} failures, of which {failed_otherwise} have another effect"
    );
    assert!(wrong.is_empty(), "{} differ without a finding:\n{}", wrong.len(), wrong.join("\n"));
    assert!(
        exact * 4 >= seeds.end - seeds.start || seeds.end - seeds.start < 100,
        "too few were compared exactly"
    );
}
