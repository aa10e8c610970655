//! Many groups at once: whatever a daemon has to do for them, its heartbeats come in time.

use super::support::{THREE, say, wait_whole};
use crm_api::{Client, Reply, Request};
use crm_collections::SortedSet;
use crm_core::data::packet::GroupPhase;
use crm_core::types::time::Span;
use crm_tests::namespaces::{Busy, Laboratory, Metronome, Options};
use std::time::{Duration, Instant};

/// Groups of four small services, unless `CRM_LOAD_GROUPS` says another number.
const GROUPS: usize = 200;
/// What a node may wait for a heartbeat of another one, beside the time in which the machine gave nobody a processor.
const GAP: Duration = Duration::from_millis(100);

fn wanted() -> usize {
    std::env::var("CRM_LOAD_GROUPS").map_or(GROUPS, |text| text.parse().expect("a number"))
}

/// Each node is preferred by a third of them.
fn configuration(lab: &Laboratory, deadtime: u32, groups: usize, service: &str) -> String {
    let mut text = format!(
        "cluster: lab\n{}heartbeat: {{keepalive: 50ms, warntime: {}ms, deadtime: {deadtime}ms, initdead: 12s}}\n\
         {}groups:\n",
        lab.nodes_yaml(),
        deadtime / 2,
        lab.fencing_yaml("5s", "300ms"),
    );
    for number in 0..groups {
        let prefer: Vec<&str> = (0..3).map(|at| THREE[(number + at) % 3]).collect();
        text += &format!("  g{number}:\n    prefer: [{}]\n    resources:\n", prefer.join(", "));
        for part in 0..4 {
            text += &format!(
                "      - process: {{name: p{part}, command: {service} 100000{part}, settle: 1ms}}\n"
            );
        }
    }
    text
}

/// The longest silence between two heartbeats of a living node that any of these nodes has seen.
fn longest_gap(lab: &Laboratory, nodes: &[&str]) -> Duration {
    let status = nodes.iter().map(|name| lab.node(name).status());
    let links = status.flat_map(|status| status.nodes).flat_map(|node| node.links);
    let gap = links.map(|link| link.longest_gap).max().unwrap_or(Span::ZERO);
    Duration::from_micros(gap.as_micros())
}

/// How long the event loop of a node was busy at the longest.
fn longest_turn(lab: &Laboratory, node: &str) -> Option<Duration> {
    let mut client = Client::connect(lab.node(node).disk.join("run/crm.sock")).ok()?;
    match client.request(Request::Version).ok()? {
        Reply::Version(version) => Some(Duration::from_micros(version.longest_turn_us?)),
        _ => None,
    }
}

/// Does something to all groups, waits until they run again, and judges what the nodes have heard meanwhile.
/// `judged`: the longest gap of the steps before, which stays the longest until there is a longer one.
fn step(
    lab: &mut Laboratory,
    metronome: &Metronome,
    judged: &mut Duration,
    what: &str,
    nodes: &[&str],
    act: impl FnOnce(&mut Laboratory) -> usize,
) {
    let _ = metronome.longest_stall();
    let begun = Instant::now();
    let count = act(lab);
    lab.wait(what, Duration::from_secs(180), |lab| {
        // As often as `crm` asks while it waits.
        std::thread::sleep(Duration::from_millis(230));
        lab.view().is_some_and(|status| {
            let runs = |group: &crm_core::data::status::GroupStatus| {
                let owner = group.owner.as_ref().map_or("", |owner| owner.as_str());
                group.phase == GroupPhase::Running && !group.ending && nodes.contains(&owner)
            };
            status.groups.len() == count && status.groups.iter().all(runs)
        })
    });
    let took = begun.elapsed();
    let (gap, stall) = (longest_gap(lab, nodes), metronome.longest_stall());
    let turns: Vec<_> = nodes.iter().filter_map(|node| longest_turn(lab, node)).collect();
    say(format!(
        "{count} groups of 4, {what}: {took:.1?}; longest gap {gap:.0?}, turns {turns:.0?}, the machine stood still for {stall:.0?}"
    ));
    assert!(
        gap <= *judged || gap <= GAP + stall,
        "{what}: a living node was silent for {gap:?}\n{}",
        lab.logs()
    );
    *judged = gap.max(*judged);
}

/// Waits until both standbys of each group have been reported as ready. That need not be at the same moment: on busy processors,
/// the first results of a round may expire before its last ones arrive.
fn wait_each_checked(lab: &Laboratory, groups: usize) {
    let mut ready = SortedSet::new();
    lab.wait("each standby has been ready", Duration::from_secs(180), |lab| {
        std::thread::sleep(Duration::from_secs(1));
        for group in lab.view().into_iter().flat_map(|status| status.groups) {
            let nodes = group.readiness.into_iter().filter(|(_, readiness)| readiness.is_ready());
            ready.extend(nodes.map(|(node, _)| (group.id.clone(), node)));
        }
        ready.len() == 2 * groups
    });
}

/// Measures whole `crm` commands on a node that does not coordinate. Each of them affects many groups.
fn measure_previews(lab: &Laboratory, changed_config: &str) {
    let coordinator = lab.node("alpha").status().coordinator.expect("a coordinator");
    let node = lab.node(if coordinator.as_str() == "beta" { "gamma" } else { "beta" });
    let file = node.etc("new.yaml");
    std::fs::write(&file, changed_config).expect("a file");

    for words in [
        &["plan", &file.to_string_lossy()][..],
        &["plan", "--without", "alpha"],
        &["standby", "alpha", "--dry-run"],
        &["stop", "--all", "--dry-run"],
    ] {
        let mut times = [(); 5].map(|()| {
            // The coordinator rests after a preview for as long as it took.
            lab.beats("alpha", 10);
            let begun = Instant::now();
            let printed = node.crm(words);
            let took = begun.elapsed();
            assert!(printed.matches("\n  g").count() >= wanted() / 4, "{printed}");
            took
        });
        times.sort();
        say(format!("crm {}: median {:.0?}, longest {:.0?}", words.join(" "), times[2], times[4]));
    }
}

#[test]
#[ignore = "keeps every processor busy: tests/run load"]
fn daemon_with_hundreds_of_pending_calls_sends_heartbeats_on_time() {
    let groups = wanted();
    let mut lab = Laboratory::new(Options::new(THREE, 1));
    let patient = configuration(&lab, 4000, 1, "sleep");
    lab.found(&patient);
    // What a node waited for before it knew the configuration does not count.
    for name in THREE {
        lab.node_mut(name).kill_daemon();
        lab.node_mut(name).start_daemon(&[]);
    }
    wait_whole(&lab);
    let _busy = Busy::start();
    let (metronome, mut judged) = (Metronome::start(), GAP);
    let apply = |service: &'static str| {
        move |lab: &mut Laboratory| {
            let text = configuration(lab, 300, groups, service);
            std::fs::write(lab.node("alpha").etc("cluster.yaml"), text).expect("a file");
            lab.node("alpha").crm(&["apply", "--yes"]);
            groups
        }
    };
    step(&mut lab, &metronome, &mut judged, "applied", THREE, apply("sleep"));
    step(&mut lab, &metronome, &mut judged, "all restarted", THREE, apply("/bin/sleep"));
    let starts: usize =
        lab.nodes.values().map(|node| node.log().matches("kind=\"group-starting\"").count()).sum();
    say(format!("{starts} events of starts"));
    assert!(starts <= 3 * groups, "a start is announced again and again");
    step(&mut lab, &metronome, &mut judged, "previewed", THREE, |lab| {
        measure_previews(lab, &configuration(lab, 300, groups, "sleep"));
        groups
    });
    // I11: each node checks all groups of the two others.
    step(&mut lab, &metronome, &mut judged, "readiness checked twice", THREE, |lab| {
        let text = configuration(lab, 300, groups, "/bin/sleep") + "readiness: {interval: 30s}\n";
        std::fs::write(lab.node("alpha").etc("cluster.yaml"), text).expect("a file");
        lab.node("alpha").crm(&["apply", "--yes"]);
        wait_whole(lab);
        wait_each_checked(lab, groups);
        // The second round also looks for second copies.
        let until = Instant::now() + Duration::from_secs(40);
        lab.wait("the first results expire", Duration::from_secs(60), |_| Instant::now() > until);
        wait_each_checked(lab, groups);
        groups
    });
    assert!(lab.fenced().is_empty(), "{:?}\n{}", lab.fenced(), lab.logs());
    step(&mut lab, &metronome, &mut judged, "a third failed over", &["alpha", "beta"], |lab| {
        lab.power_off("gamma");
        groups
    });
    let lost = |name: &&str| !lab.node(name).log().contains("kind=\"peer-lost\" node=\"gamma\"");
    assert_eq!(lab.fenced(), [""; 0], "{}", lab.logs());
    assert!(!THREE[..2].iter().any(lost), "{}", lab.logs());
    for name in &THREE[..2] {
        let told = lab.node(name).log().matches("kind=\"peer-lost\"").count();
        assert_eq!(told, 1, "only the dead node is called lost\n{}", lab.logs());
    }
}
