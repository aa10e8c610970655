//! A planned move of an address: how long no node has it, and whether two ever do.

use crate::kernel_events::{Change, Watch};
use crate::setup::{self, ADDRESS, PORT, SLOW, TWO};
use crate::table::Table;
use crate::timeline::{self, Timeline};
use crate::udp_client::Echo;
use crm_collections::SortedMap;
use crm_tests::namespaces::{Laboratory, Options};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

const GOAL: Duration = Duration::from_millis(10);

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    for nodes in [TWO, &["alpha", "beta", "gamma"]] {
        let lab = Laboratory::new(Options::new(nodes, 1));
        moves(rounds, table, lab, &format!("{} nodes", nodes.len()), Some(GOAL));
    }
    if let program @ Some(_) = setup::released() {
        let lab = Laboratory::new(Options { program, ..Options::new(TWO, 1) });
        moves(rounds, table, lab, "the release", None);
    }
    // Logging each step takes time of its own.
    let steps = moves(rounds, table, setup::laboratory(TWO), "steps logged", None);
    table.text(steps.table("Planned move, 2 nodes"));
}

fn moves(
    rounds: usize,
    table: &mut Table,
    mut lab: Laboratory,
    about: &str,
    goal: Option<Duration>,
) -> Timeline {
    let nodes: Vec<String> = lab.nodes.keys().cloned().collect();
    let groups = setup::address_group("address");
    let config = setup::configuration(&lab, SLOW, "300ms", &groups);
    lab.found(&config);
    let _servers: Vec<setup::Server> = nodes.iter().map(|node| setup::serve(&lab, node)).collect();
    let ip: Ipv4Addr = ADDRESS.parse().expect("an address");
    let echo = Echo::start(lab.client_process(), SocketAddr::from((ip, PORT)));
    let watches: SortedMap<String, Watch> =
        nodes.iter().map(|node| (node.clone(), Watch::address(lab.process_of(node), ip))).collect();
    let mut owner = setup::wait_until_well(&lab, "address");
    let first = owner.clone();
    let begun = Instant::now();
    let (mut gaps, mut unheld, mut commands) = (Vec::new(), Vec::new(), Vec::new());
    let mut timeline = Timeline::default();
    for _ in 0..rounds {
        let to = nodes.iter().find(|node| **node != owner).expect("another node").clone();
        let (from_watch, to_watch) = (&watches[&owner], &watches[&to]);
        std::thread::sleep(Duration::from_millis(137));
        echo.clear();
        let asked = Instant::now();
        lab.node(&to).crm(&["migrate", "address", &to]);
        commands.push(asked.elapsed());
        let gone = from_watch.wait(asked, false);
        let there = to_watch.wait(asked, true);
        let answered = echo.wait("the address", |answer| answer.from == to).at;
        let last = echo.last_before(answered, |answer| answer.from == owner);
        let last = last.map_or(asked, |answer| answer.at);
        gaps.push(answered - last);
        unheld.push(there.saturating_duration_since(gone));
        let mut writes = SortedMap::new();
        let lines = timeline::lines(&lab, asked);
        let mut moments: Vec<(String, Duration)> = lines
            .iter()
            .filter_map(|line| {
                let who = match &line.node {
                    node if *node == owner => "old owner",
                    node if *node == to => "new owner",
                    _ => "third node",
                };
                Some((format!("{who}: {}", timeline::moment(line, &mut writes)?), line.at))
            })
            .collect();
        moments.push(("THE ADDRESS IS GONE from the old owner".to_owned(), gone - asked));
        moments.push(("THE ADDRESS IS THERE on the new owner".to_owned(), there - asked));
        moments.push(("the address answers".to_owned(), answered - asked));
        moments.push(("last answer of the old owner".to_owned(), last - asked));
        timeline.round(moments);
        owner = to;
        setup::wait_until_well(&lab, "address");
    }
    table.times(&format!("planned move, no answer for, {about}"), &gaps, goal);
    table.times(&format!("planned move, nobody has the address, {about}"), &unheld, None);
    table.times(&format!("`crm migrate` from call to return, {about}"), &commands, None);
    let changes: SortedMap<&str, Vec<Change>> =
        watches.iter().map(|(node, watch)| (node.as_str(), watch.changes())).collect();
    let twice = both(&changes, &first, begun);
    table.times(
        &format!("planned moves, two owners at once, sum, {about}"),
        &[twice],
        Some(Duration::ZERO),
    );
    timeline
}

/// How long two nodes had it, all in all.
fn both(changes: &SortedMap<&str, Vec<Change>>, first: &str, begun: Instant) -> Duration {
    let mut all: Vec<(Instant, &str, bool)> = vec![(begun, first, true)];
    for (node, changes) in changes {
        let later = changes.iter().filter(|(at, _)| *at > begun);
        all.extend(later.map(|(at, there)| (*at, *node, *there)));
    }
    all.sort();
    let mut holders: crm_collections::SortedSet<&str> = Default::default();
    let (mut twice, mut since) = (Duration::ZERO, begun);
    for (at, node, there) in all {
        if holders.len() > 1 {
            twice += at - since;
        }
        since = at;
        if there {
            holders.insert(node)
        } else {
            holders.remove(node)
        };
    }
    twice
}
