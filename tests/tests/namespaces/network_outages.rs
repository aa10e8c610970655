//! Switches that restart, ports that flap, interfaces that are set down, in any order: when the network is back, so are the
//! groups, and no operator was needed.

use super::support::{HEARTBEAT, THREE, TWO, WEB, bring_home, holds, say, web_group};
use crm_collections::SortedSet;
use crm_core::data::packet::GroupPhase;
use crm_tests::namespaces::{Answer, Laboratory, Options, Outage, Part, Probe, draw_outages};
use crm_tests::random::Rng;
use std::time::{Duration, Instant};

const MAIL: &str = "10.77.0.101";
const LINKS: u8 = 2;
/// `CRM_OUTAGE_ROUNDS=100` draws that many in each test.
const ROUNDS: usize = 5;
/// After the network is back.
const LIMIT: Duration = Duration::from_secs(10);
/// A service that answers for this long is there again.
const STEADY: Duration = Duration::from_millis(500);

fn number(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// One group that may move on silence, and one with data that may not.
fn found(names: &[&str], device: bool) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(names, LINKS));
    let stateless = web_group("web", "alpha, beta", WEB, 80)
        .replace("      - filesystem: {device: none, at: /run/lock/web, type: tmpfs}\n", "")
        .replace("ready_tcp", "stateless: true, ready_tcp");
    let fencing =
        if device { lab.fencing_yaml("5s", "300ms") } else { "fencing: none\n".to_owned() };
    let config = format!(
        "cluster: lab\n{}{HEARTBEAT}{fencing}groups:\n{stateless}{}",
        lab.nodes_yaml(),
        web_group("mail", "beta, alpha", MAIL, 80)
    );
    lab.found(&config);
    lab.wait_running("web", "alpha");
    bring_home(&lab, "mail", "beta");
    lab
}

/// Lets it all happen. Whoever was shot meanwhile boots again, as machines do. Gives when the last part was back.
fn happen(lab: &mut Laboratory, names: &[&str], outages: &[Outage]) -> Instant {
    let begun = Instant::now();
    let mut away: SortedSet<&Part> = SortedSet::new();
    loop {
        let now = begun.elapsed();
        let over = outages.iter().all(|outage| outage.ends <= now);
        for name in names {
            if !lab.node(name).is_up() {
                lab.power_on(name);
                lab.node_mut(name).spawn_daemon(&[]);
                // Its cables are plugged in anew.
                away.retain(|part| !matches!(part, Part::Port { node, .. } | Part::Interface { node, .. } if node.as_str() == *name));
            }
        }
        let wanted: SortedSet<&Part> = outages
            .iter()
            .filter(|outage| outage.begins <= now && now < outage.ends)
            .map(|outage| &outage.part)
            .collect();
        away.difference(&wanted).for_each(|part| lab.set_part(part, true));
        wanted.difference(&away).for_each(|part| lab.set_part(part, false));
        away = wanted;
        if over {
            return Instant::now();
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Since when a client has been answered without a pause.
fn answered_since(probe: &Probe) -> Option<Instant> {
    let answers = probe.answers();
    let silent = answers.iter().rposition(|answer: &Answer| answer.from.is_none());
    let first = answers.get(silent.map_or(0, |at| at + 1))?;
    let last = answers.last()?;
    (last.done.duration_since(first.at) >= STEADY).then_some(first.at)
}

fn come_back(names: &[&str], device: bool, seed: u64) {
    let mut lab = found(names, device);
    let probes =
        [WEB, MAIL].map(|address| lab.probe(&format!("{address}:80"), Duration::from_millis(20)));
    let mut rng = Rng::with_seed(seed + number("CRM_OUTAGE_SEED", 0) as u64);
    let mut took = Vec::new();
    let rounds = number("CRM_OUTAGE_ROUNDS", ROUNDS);
    for round in 1..=rounds {
        let mut outages = Vec::new();
        let mut told = Vec::new();
        for _ in 0..rng.u64(1..=3) {
            let link = rng.u8(..2);
            let (what, drawn) = draw_outages(&mut rng, names, link);
            told.push(format!("{what} on link {link}"));
            outages.extend(drawn);
        }
        let back = happen(&mut lab, names, &outages);
        let what = format!("round {round} of {rounds}, {}: {outages:?}", told.join(", "));
        let mut answered = [None; 2];
        lab.wait(&what, LIMIT + STEADY, |_| {
            answered = probes.each_ref().map(answered_since);
            answered.iter().all(Option::is_some)
        });
        let since = answered.into_iter().flatten().max().expect("both answer");
        took.push(since.saturating_duration_since(back));
        // Sometimes the next one comes before the nodes have settled what happened.
        if rng.u64(0..=1) == 0 {
            settled(&lab, &what);
        }
    }
    settled(&lab, "the end");
    took.sort();
    say(format!(
        "{} nodes, {}: {rounds} rounds; answered again after {:.1?} at the most, {:.1?} in the middle; {} shot",
        names.len(),
        if device { "a device" } else { "fencing: none" },
        took.last().copied().unwrap_or_default(),
        took.get(took.len() / 2).copied().unwrap_or_default(),
        lab.fenced().len(),
    ));
}

/// Each group runs on one node, and nothing is held against any.
fn settled(lab: &Laboratory, after: &str) {
    lab.wait(&format!("all is well after {after}"), Duration::from_secs(30), |lab| {
        lab.view().is_some_and(|status| {
            let well = |group: &crm_core::data::status::GroupStatus| {
                group.phase == GroupPhase::Running && !group.ending && group.failures.is_empty()
            };
            status.groups.iter().all(well)
                && [WEB, MAIL].iter().all(|address| {
                    lab.nodes.values().filter(|node| holds(node, address)).count() == 1
                })
        })
    });
}

#[test]
fn of_two_nodes_groups_run_again_by_themselves_when_the_network_is_back() {
    come_back(TWO, false, 1);
}

#[test]
fn of_three_nodes_groups_run_again_by_themselves_when_the_network_is_back() {
    come_back(THREE, false, 2);
}

#[test]
fn of_two_nodes_with_a_device_groups_run_again_by_themselves_when_the_network_is_back() {
    come_back(TWO, true, 3);
}

#[test]
fn of_three_nodes_with_a_device_groups_run_again_by_themselves_when_the_network_is_back() {
    come_back(THREE, true, 4);
}
