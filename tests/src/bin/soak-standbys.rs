//! I11 as a property: the standby of a pair is broken at random. Whenever the status
//! has been clean for a readiness period, the owner is killed, and the takeover must succeed.
//!
//!     soak-standbys [--minutes N] [--seed N] [--short]
//!
//! It runs for that time, and until each breakage has had its turn. `--short` checks every five seconds
//! instead of every minute. The course goes to standard error, and a summary as JSON to standard output.

use crm_collections::SortedMap;
use crm_tests::namespaces::{Disk, Laboratory};
use crm_tests::random::Rng;
use crm_tests::readiness::{ADDRESS, BREAKAGES, Breakage, SETUP_BREAKAGES};
use serde_json::Value;
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

const NODES: [&str; 2] = ["alpha", "beta"];
/// The time in which a node confirms a finding and reports it. With the default interval it is part
/// of the minute.
const CONFIRMATION: Duration = Duration::from_secs(6);
/// For a repair to show, and for a takeover.
const PATIENCE: Duration = Duration::from_secs(60);

struct Plan {
    time: Duration,
    seed: u64,
    short: bool,
}

struct Run {
    lab: Laboratory,
    /// A status that has been clean for this long promises a takeover.
    period: Duration,
    broken: SortedMap<&'static str, u64>,
    takeovers: u64,
}

fn main() -> ExitCode {
    let Some(plan) = plan() else {
        say("usage: soak-standbys [--minutes N] [--seed N] [--short]");
        return ExitCode::from(2);
    };
    run(&plan);
    ExitCode::SUCCESS
}

fn plan() -> Option<Plan> {
    let mut plan = Plan { time: Duration::ZERO, seed: 1, short: false };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        match word.as_str() {
            "--minutes" => {
                plan.time = Duration::from_secs(60) * words.next()?.parse::<u32>().ok()?
            }
            "--seed" => plan.seed = words.next()?.parse().ok()?,
            "--short" => plan.short = true,
            _ => return None,
        }
    }
    Some(plan)
}

fn say(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// Panics if I11 is broken.
fn run(plan: &Plan) {
    let own = std::env::current_exe().expect("this program's path");
    let (server, crm) = (own.with_file_name("lab-web"), own.with_file_name("crm"));
    let mut lab = Laboratory::with_software(&NODES, &server, Some(&crm));
    let interval = Duration::from_secs(if plan.short { 6 } else { 60 });
    let spare = Disk::ext4(&lab.directory, 16);
    lab.found(&lab.prepare_setup(interval, "prefer: [alpha, beta]", &spare));
    let period = if plan.short { interval + CONFIRMATION } else { interval };
    let mut run = Run { lab, period, broken: SortedMap::new(), takeovers: 0 };
    let (begun, mut rng, mut deck) = (Instant::now(), Rng::with_seed(plan.seed), Vec::new());
    let breakages = [BREAKAGES, SETUP_BREAKAGES].concat();
    run.wait_clean();
    while begun.elapsed() < plan.time || run.broken.len() < breakages.len() {
        for _ in 0..rng.u64(2..=7) {
            if deck.is_empty() {
                deck.clone_from(&breakages);
            }
            let drawn = rng.u64(..deck.len() as u64);
            run.break_and_repair(deck.swap_remove(drawn as usize));
        }
        let problems = run.problems_within_a_period(|_| true);
        assert_eq!(problems, None, "a healthy pair has problems\n{}", run.lab.logs());
        run.kill_owner();
    }
    let summary = serde_json::json!({"broken": run.broken, "takeovers": run.takeovers});
    let _ = writeln!(std::io::stdout().lock(), "{summary}");
}

impl Run {
    fn owner_and_standby(&self) -> (&'static str, &'static str) {
        let on_alpha = self.lab.node("alpha").has_address(ADDRESS);
        if on_alpha { ("alpha", "beta") } else { ("beta", "alpha") }
    }

    /// What the owner's status lists, without notes on the past.
    fn problems(&self) -> Vec<Value> {
        std::thread::sleep(Duration::from_millis(200));
        let problems = self.lab.node(self.owner_and_standby().0).problem_list();
        let mut problems = problems.unwrap_or_else(|| vec!["no answer".into()]);
        problems.retain(|it| it["code"] != "group-recovered" && it["code"] != "node-restarted");
        problems
    }

    /// The first alarm that `is_meant`; `None` once the status has been clean for a whole period.
    fn problems_within_a_period(&self, is_meant: impl Fn(&[Value]) -> bool) -> Option<Vec<Value>> {
        let (begun, mut clean_since) = (Instant::now(), Instant::now());
        loop {
            let is_over = clean_since.elapsed() >= self.period;
            let problems = self.problems();
            if problems.iter().any(|it| it["gravity"] != "note") && is_meant(&problems) {
                return Some(problems);
            } else if !problems.is_empty() {
                clean_since = Instant::now();
            } else if is_over {
                return None;
            }
            let limit = self.period + PATIENCE;
            assert!(begun.elapsed() < limit, "unexpected: {problems:?}\n{}", self.lab.logs());
        }
    }

    fn wait_clean(&self) {
        self.lab.wait("a clean status", PATIENCE, |_| self.problems().is_empty());
    }

    fn break_and_repair(&mut self, breakage: Breakage) {
        let (standby, begun) = (self.owner_and_standby().1, Instant::now());
        self.lab.node(standby).script(breakage.script);
        *self.broken.entry(breakage.name).or_default() += 1;
        if self.problems_within_a_period(|problems| breakage.is_among(problems)).is_none() {
            say(&format!("{} on {standby} was not reported", breakage.name));
            self.kill_owner();
            panic!("the takeover succeeded, but `{}` must be reported", breakage.name);
        }
        let reported = begun.elapsed();
        self.lab.node(standby).script(breakage.repair);
        self.wait_clean();
        let clean = begun.elapsed() - reported;
        let line = format!(
            "{} on {standby}: reported after {reported:.1?}, clean {clean:.1?} after the repair",
            breakage.name
        );
        say(&line);
    }

    /// The client's answer is the judge of the takeover.
    fn kill_owner(&mut self) {
        let (owner, standby) = self.owner_and_standby();
        let begun = Instant::now();
        self.lab.power_off(owner);
        let url = format!("http://{ADDRESS}/");
        self.lab.wait("I11: the takeover after a clean status", PATIENCE, |lab| {
            let answer = lab.client("curl").args(["-fsm1", "--noproxy", "*", &url]).output();
            answer.is_ok_and(|it| it.status.success()) && lab.node(standby).has_address(ADDRESS)
        });
        self.takeovers += 1;
        say(&format!("{owner} killed; {standby} serves after {:.1?}", begun.elapsed()));
        self.lab.power_on(owner);
        self.lab.node(owner).mount_software();
        self.lab.node(owner).mount_drbd_conf();
        self.lab.node_mut(owner).start_daemon(&[]);
        self.wait_clean();
    }
}
