//! The serving node of an active/passive pair dies: with a device that answers at once and no `fencing_delay`, and without
//! fencing. Also how soon a daemon that restarts is a member again. `CRM_RELEASED` adds the same rows for a release.

use crate::setup::{self, Beat, FAST, PORT, QUICK, SHORTEST, SLOW, TWO};
use crate::table::Table;
use crate::udp_client::Echo;
use crm_tests::namespaces::{Laboratory, Options};
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    measure_program(rounds, table, None);
    if let program @ Some(_) = setup::released() {
        measure_program(rounds, table, program);
    }
}

fn measure_program(rounds: usize, table: &mut Table, program: Option<PathBuf>) {
    let (pair, has_goals) = if program.is_none() { ("pair", true) } else { ("release", false) };
    let goal = |ms| has_goals.then(|| Duration::from_millis(ms));
    let lab = || Laboratory::new(Options { program: program.clone(), ..Options::new(TWO, 1) });
    for (beat, most) in [(SLOW, 1_030), (FAST, 330)] {
        let what = format!("{pair}, the device says off, deadtime {} ms", beat.deadtime);
        table.times(&what, &deaths(with_device(lab(), beat, true), beat, rounds), goal(most));
    }
    let times = deaths(with_device(lab(), SLOW, false), SLOW, rounds);
    table.times(
        &format!("{pair}, a device without `check`, used once before"),
        &times,
        // Such a device cannot tell a pause from a death, so the tolerated 10 s pass first.
        goal(10_000 + 2_000),
    );
    let times = restarts(with_device(lab(), SLOW, true), rounds);
    table.times(&format!("{pair}, the follower's daemon restarts"), &times, None);
    for (beat, most) in [(SLOW, 1_030), (QUICK, 130), (SHORTEST, 44)] {
        let mut lab = lab();
        setup::found_unfenced(&mut lab, beat);
        let what = format!("{pair}, no fencing, deadtime {} ms", beat.deadtime);
        table.times(&what, &deaths(lab, beat, rounds), goal(most));
    }
}

/// `tells`: the device can be asked for the power.
fn with_device(mut lab: Laboratory, beat: Beat, tells: bool) -> Laboratory {
    let mut text = format!("cluster: bench\n{}{}fencing:\n", lab.nodes_yaml(), beat.yaml());
    for node in TWO {
        let (switch, off) = (crm_sandbox::script(&lab.directory), lab.node(node).disk.join("off"));
        let check = format!(", check: 'test ! -e {} || exit 2'", off.display());
        let check = if tells { check.as_str() } else { "" };
        text += &format!("  {node}: {{agent: command, command: {}{check}}}\n", switch.display());
    }
    lab.found(&format!("{text}groups:\n{}", setup::address_group("web")));
    for node in TWO.iter().filter(|_| !tells) {
        setup::make_follower(&mut lab, node);
        lab.node(setup::other(node)).crm(&["fence", node, "--yes"]);
        lab.wait("it is off", Duration::from_secs(40), |lab| !lab.node(node).is_up());
        lab.wait_running("web", setup::other(node));
        lab.power_on(node);
        lab.node_mut(node).start_daemon(&[]);
        setup::wait_until_well(&lab, "web");
    }
    lab
}

fn deaths(mut lab: Laboratory, beat: Beat, rounds: usize) -> Vec<Duration> {
    let mut servers: Vec<_> = TWO.iter().map(|node| setup::serve(&lab, node)).collect();
    let echo = Echo::start(lab.client_process(), setup::asked(PORT));
    let mut times = Vec::new();
    for round in 0..rounds as u64 {
        setup::wait_until_well(&lab, "web");
        // Anywhere between two heartbeats.
        std::thread::sleep(Duration::from_millis(400 + beat.keepalive * round / rounds as u64));
        echo.clear();
        let owner = echo.wait("the address", |_| true).from;
        let off = lab.node(&owner).disk.join("off");
        std::fs::write(&off, "").expect("a file");
        let killed = Instant::now();
        lab.power_off(&owner);
        times.push(echo.wait("the address", |answer| answer.from != owner).at - killed);
        std::fs::remove_file(off).expect("the file");
        lab.power_on(&owner);
        lab.node_mut(&owner).start_daemon(&[]);
        servers.push(setup::serve(&lab, &owner));
    }
    times
}

/// From the start of a daemon that was killed until it has applied the cluster state.
fn restarts(mut lab: Laboratory, rounds: usize) -> Vec<Duration> {
    let restart = |round: u64| {
        setup::wait_until_well(&lab, "web");
        // Anywhere between two heartbeats.
        std::thread::sleep(Duration::from_millis(400 + SLOW.keepalive * round / rounds as u64));
        lab.node_mut("beta").kill_daemon();
        let begun = Instant::now();
        lab.node_mut("beta").start_daemon(&[]);
        lab.wait("it is a member", Duration::from_secs(40), |lab| {
            lab.node("beta").status().applied != Default::default()
        });
        begun.elapsed()
    };
    (0..rounds as u64).map(restart).collect()
}
