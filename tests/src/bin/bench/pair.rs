//! The ordinary pair, under crm and under Pacemaker: one address, a dead time of 1 s,
//! `fence_ipmilan` and an `ipmi_sim` for each node. All pairs run at the same time, so each meets
//! the same load.

use crate::pacemaker::{self, Settings};
use crate::setup::{self, ADDRESS, PORT, TWO};
use crate::table::{Table, median};
use crate::udp_client::Echo;
use crm_tests::namespaces::{IpmiBoards, Laboratory, Options};
use std::io::Write;
use std::process::Stdio;
use std::time::{Duration, Instant};

const DEADTIME: Duration = Duration::from_secs(1);
const NO_PAUSE: &str = "heartbeat: {tolerated_pause: 0s}\n";

#[derive(Clone, Copy, Debug)]
enum Manager {
    /// With this line in its configuration.
    Crm(&'static str),
    Pacemaker(Settings),
}

const fn pacemaker(priority_fencing_delay: u32, power_wait: u32) -> Manager {
    Manager::Pacemaker(Settings { priority_fencing_delay, power_wait, token: 1 })
}

/// Each Pacemaker is compared with the crm before it. `power_wait=0` is what crm tells the agent; 2
/// is the agent's default.
const MANAGERS: [(&str, Manager); 5] = [
    ("crm, tolerated_pause: 0s", Manager::Crm(NO_PAUSE)),
    ("Pacemaker, no delay", pacemaker(0, 2)),
    ("Pacemaker, delay 2 s, power_wait=0", pacemaker(2, 0)),
    ("crm, fencing_delay: 0s", Manager::Crm("fencing_delay: 0s\n")),
    ("Pacemaker, no delay, power_wait=0", pacemaker(0, 0)),
];

/// What strikes the node that serves.
#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerLost,
    Hangs,
    /// From the other node, the clients and the boards.
    CutOff,
}

const FAULTS: [(&str, Fault); 3] =
    [("power lost", Fault::PowerLost), ("hangs", Fault::Hangs), ("cut off", Fault::CutOff)];

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    assert!(
        pacemaker::is_installed(),
        "expected Pacemaker: apt-get install pacemaker pacemaker-cli-utils corosync"
    );
    let hidden = std::env::temp_dir().starts_with("/dev/shm");
    assert!(!hidden, "expected a TMPDIR outside of /dev/shm, for each Pacemaker gets its own");
    let pairs = MANAGERS.map(|(_, manager)| std::thread::spawn(move || outages(manager, rounds)));
    let (status, off) = agent_alone(rounds);
    let pairs = pairs.map(|pair| pair.join().expect("a pair that comes through"));
    // A new pair each time, because a fault measures the board. Founding them would disturb the
    // other pairs.
    let untried: Vec<Duration> =
        (0..rounds).map(|_| Pair::found(Manager::Crm(NO_PAUSE)).outage(Fault::Hangs)).collect();
    table.times("fence_ipmilan alone: status", &status, None);
    table.times("fence_ipmilan alone: off, power_wait=0", &off, None);
    let goal = |fault| match fault {
        Fault::PowerLost => DEADTIME + Duration::from_millis(600) + median(&status),
        Fault::Hangs | Fault::CutOff => DEADTIME + Duration::from_secs(3) + median(&off),
    };
    for (at, (what, fault)) in FAULTS.into_iter().enumerate() {
        let mut ours = Duration::ZERO;
        for ((name, manager), times) in MANAGERS.iter().zip(&pairs) {
            let (what, times) = (format!("{what}: {name}"), &times[at]);
            if let Manager::Crm(_) = manager {
                ours = median(times);
                table.times(&what, times, Some(goal(fault)));
            } else {
                table.times(&what, times, None);
                let ratio = ours.div_duration_f64(median(times));
                table.values("  crm / Pacemaker", &[ratio], "", Some(1.0));
            }
        }
    }
    table.times("hangs: crm, boards never drilled", &untried, Some(goal(Fault::Hangs)));
}

/// Both are set to survive a pause of 10 s. Corosync also waits for `consensus`, which is 1.2 times
/// its token, so the shorter token is the least that Pacemaker needs.
pub(crate) fn measure_patient(rounds: usize, table: &mut Table) {
    assert!(pacemaker::is_installed(), "expected pacemaker, pacemaker-cli-utils and corosync");
    let token =
        |token| Manager::Pacemaker(Settings { priority_fencing_delay: 2, power_wait: 0, token });
    let managers = [
        ("crm, tolerated_pause: 10s", Manager::Crm("heartbeat: {tolerated_pause: 10s}\n")),
        ("Pacemaker, token 11 s", token(11)),
        ("Pacemaker, token 5 s", token(5)),
        ("crm, the default for BMCs", Manager::Crm("")),
    ];
    let pairs = managers.map(|(_, manager)| std::thread::spawn(move || outages(manager, rounds)));
    let pairs = pairs.map(|pair| pair.join().expect("a pair that comes through"));

    for (at, (what, fault)) in FAULTS.into_iter().enumerate() {
        for ((name, manager), times) in managers.iter().zip(&pairs) {
            table.times(&format!("{what}: {name}"), &times[at], None);
            if let Manager::Pacemaker(_) = manager {
                let ratio = median(&pairs[0][at]).div_duration_f64(median(&times[at]));
                let goal = if let Fault::PowerLost = fault { 0.1 } else { 1.0 };
                table.values("  crm / Pacemaker", &[ratio], "", Some(goal));
            }
        }
    }
}

/// For each fault.
fn outages(manager: Manager, rounds: usize) -> [Vec<Duration>; 3] {
    let mut pair = Pair::found(manager);
    if let Manager::Crm(_) = manager {
        pair.drill();
    }
    let mut times: [Vec<Duration>; 3] = Default::default();
    for _ in 0..rounds {
        for ((what, fault), times) in FAULTS.iter().zip(&mut times) {
            let took = pair.outage(*fault);
            eprintln!("  {manager:?}, {what}: {took:.2?}");
            times.push(took);
        }
    }
    times
}

/// The agent's own times for `status` and for `off`.
fn agent_alone(rounds: usize) -> (Vec<Duration>, Vec<Duration>) {
    let lab = Laboratory::new(Options::new(TWO, 1));
    let boards = IpmiBoards::start(&lab, TWO);
    let time = |action: &str| {
        let begun = Instant::now();
        let mut agent = lab.node("alpha").command("fence_ipmilan");
        agent.stderr(Stdio::null());
        let mut agent = agent.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("agent");
        let mut input = agent.stdin.take().expect("its input");
        for (name, value) in boards.parameters("beta") {
            writeln!(input, "{name}={value}").expect("a parameter");
        }
        writeln!(input, "power_wait=0\naction={action}").expect("the action");
        drop(input);
        assert!(agent.wait().expect("its end").success(), "fence_ipmilan: {action} fails");
        begun.elapsed()
    };
    let round = |_| {
        let times = (time("status"), time("off"));
        boards.set_power("beta", true);
        lab.power_on("beta");
        times
    };
    (0..rounds).map(round).unzip()
}

struct Pair {
    manager: Manager,
    lab: Laboratory,
    boards: IpmiBoards,
    servers: Vec<setup::Server>,
}

impl Pair {
    fn found(manager: Manager) -> Pair {
        let mut lab = Laboratory::new(Options::new(TWO, 1));
        let boards = IpmiBoards::start(&lab, TWO);
        match manager {
            Manager::Crm(line) => {
                let (nodes, fencing) = (lab.nodes_yaml(), boards.fencing_yaml());
                let group = setup::address_group("web");
                lab.found(&format!("cluster: bench\n{nodes}{line}{fencing}groups:\n{group}"));
                // What each daemon does by itself after ten seconds.
                for node in TWO {
                    lab.node(setup::other(node)).crm(&["fence-drill", node]);
                }
            }
            Manager::Pacemaker(settings) => pacemaker::found(&lab, &boards, settings),
        }
        let servers = TWO.iter().map(|node| setup::serve(&lab, node)).collect();
        Pair { manager, lab, boards, servers }
    }

    /// Each board ends its machine once, as `crm check` advises.
    fn drill(&mut self) {
        for node in TWO {
            let other = setup::other(node);
            self.lab.node(other).crm(&["standby", node]);
            self.lab.wait_running("web", other);
            self.lab.node(other).crm(&["fence-drill", node, "--cycle", "--yes"]);
            self.boot(node);
            self.lab.node(other).crm(&["online", node]);
            setup::wait_until_well(&self.lab, "web");
        }
    }

    /// From the fault until the address answers from the other node.
    fn outage(&mut self, fault: Fault) -> Duration {
        let lab = &self.lab;
        let owner = match self.manager {
            Manager::Crm(_) => {
                setup::wait_until_well(lab, "web");
                lab.beats("alpha", 5);
                setup::wait_until_well(lab, "web")
            }
            Manager::Pacemaker(_) => pacemaker::wait_until_well(lab),
        };
        let echo = Echo::start(lab.client_process(), setup::asked(PORT));
        echo.wait(ADDRESS, |answer| answer.from == owner);
        match fault {
            Fault::PowerLost => {
                self.boards.set_power(&owner, false);
                lab.power_off(&owner);
            }
            Fault::Hangs => lab.freeze(&owner, true),
            Fault::CutOff => lab.isolate(&owner, 0, true),
        }
        let back = echo.wait(ADDRESS, |answer| answer.from != owner).at;
        let last = echo.last_before(back, |answer| answer.from == owner).expect("an answer").at;
        drop(echo);
        assert!(!lab.node(&owner).is_up(), "{owner} was taken over alive");
        if let Fault::Hangs = fault {
            lab.freeze(&owner, false);
        }
        self.boot(&owner);
        back - last
    }

    fn boot(&mut self, node: &str) {
        self.boards.set_power(node, true);
        self.lab.power_on(node);
        match self.manager {
            Manager::Crm(_) => self.lab.node_mut(node).start_daemon(&[]),
            Manager::Pacemaker(it) => pacemaker::boot_with(&self.lab, node, 1, it.token),
        }
        self.servers.push(setup::serve(&self.lab, node));
    }
}
