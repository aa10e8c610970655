//! Many groups of four processes on two nodes: until all run, at first and after a death.

use crate::setup::{self, SLOW, TWO};
use crate::table::Table;
use crm_api::{Client, Reply, Request};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::GroupStatus;
use crm_tests::namespaces::{Laboratory, Options};
use std::time::{Duration, Instant};

/// Each round founds a cluster and keeps all processors busy.
const ROUNDS_MAX: usize = 3;

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let ms = Duration::from_millis;
    for (groups, goal, after_death) in [(50, ms(1_000), Some(ms(1_500))), (200, ms(5_000), None)] {
        let (mut started, mut moved, mut lost) = (Vec::new(), Vec::new(), 0);
        for _ in 0..rounds.min(ROUNDS_MAX) {
            let mut lab = Laboratory::new(Options::new(TWO, 1));
            lab.found(&configuration(&lab, 1));
            let alpha = lab.node("alpha");
            std::fs::write(alpha.etc("cluster.yaml"), configuration(&lab, groups)).expect("a file");
            std::thread::scope(|scope| {
                scope.spawn(|| alpha.crm(&["apply", "--yes"]));
                wait(&lab, groups, |_| true);
                started.push(wait(&lab, groups, |group| group.phase == GroupPhase::Running));
            });
            lost += setup::count(&lab, "peer-lost");
            let died = Instant::now();
            lab.power_off("beta");
            wait(&lab, groups, |group| {
                group.phase == GroupPhase::Running && group.owner == Some("alpha".into())
            });
            moved.push(died.elapsed());
        }
        table.times(&format!("{groups} groups of 4 committed -> all run"), &started, Some(goal));
        table.values("  healthy nodes called lost", &[lost as f64], "", Some(0.0));
        table.times("  the node with half of them dies -> all run", &moved, after_death);
    }
}

fn configuration(lab: &Laboratory, groups: usize) -> String {
    let mut text = String::new();
    for number in 0..groups {
        let first = TWO[number % 2];
        let second = setup::other(first);
        text += &format!("  g{number}:\n    prefer: [{first}, {second}]\n    resources:\n");
        for part in 0..4 {
            text += &format!("      - process: {{name: p{part}, command: sleep 100000{part}}}\n");
        }
    }
    setup::configuration(lab, SLOW, "300ms", &text)
}

/// How long it took until there were so many groups and each passed.
fn wait(lab: &Laboratory, groups: usize, passes: impl Fn(&GroupStatus) -> bool) -> Duration {
    let begun = Instant::now();
    let socket = lab.node("alpha").disk.join("run/crm.sock");
    let mut client = Client::connect(socket).expect("the control socket");
    lab.wait("all groups", Duration::from_secs(120), |_| {
        // A status of hundreds of groups takes processor time from what is measured.
        std::thread::sleep(Duration::from_micros(500) * groups.saturating_sub(50) as u32);
        matches!(client.request(Request::Status), Ok(Reply::Status(status))
            if status.groups.len() == groups && status.groups.iter().all(&passes))
    });
    begun.elapsed()
}
