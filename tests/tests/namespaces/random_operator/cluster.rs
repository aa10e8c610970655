//! Real daemons as the random operator's cluster. Every preview and change goes through `crm`.

use super::agents::Agents;
use crm_api::{Client, Reply, Request, describe_command};
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::preview::Preview;
use crm_core::data::status::{NodeState, Status};
use crm_sim::random::Random;
use crm_simulation::random_operator::{Call, Instance, NODES, Operated, is_at_rest, trial_seconds};
use crm_tests::namespaces::{Laboratory, Options};
use serde_json::Value;
use std::thread::sleep;
use std::time::{Duration, Instant};

const HEARTBEAT: &str = "heartbeat: {keepalive: 250ms, warntime: 1s, deadtime: 2s, initdead: 12s}";
/// Longer than any of the coordinator's short waits.
const QUIET: Duration = Duration::from_secs(3);
const SETTLING_MAX: Duration = Duration::from_secs(180);
/// Long enough for the first retry of a failed group.
const IDLE: Duration = Duration::from_secs(35);
const REFUSED: i32 = 3;

pub(super) struct RealCluster {
    lab: Laboratory,
    agents: Agents,
    /// The text that was in force before the present one.
    previous: Option<String>,
    /// A node may be fenced until the cluster has settled again.
    has_fault: bool,
    pub(super) counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) steps: usize,
    pub(super) refused: usize,
    pub(super) rollbacks: usize,
    pub(super) faults: usize,
    pub(super) calls: usize,
}

impl RealCluster {
    pub(super) fn new() -> RealCluster {
        let lab = Laboratory::new(Options::new(&NODES, 1));
        let agents = Agents::new(&lab);
        assert!(lab.nodes.values().all(|node| agents.install(node)));
        let counts = Counts::default();
        let mut cluster = RealCluster { lab, agents, previous: None, has_fault: false, counts };
        let config = cluster.header(&NODES) + "groups: {}\n";
        cluster.lab.found(&config);
        cluster
    }

    /// The last two configurations, the last commands and calls, and the status.
    pub(super) fn describe(&self) -> String {
        let log = self.agents.log();
        let lines: Vec<&str> = log.lines().collect();
        let last = lines[lines.len().saturating_sub(40)..].join("\n");
        let status = self.lab.node(NODES[0]).try_run("crm", &["status"]).map(|done| done.stdout);
        let previous = self.previous.as_deref().unwrap_or_default();
        let (config, status) = (self.config(), status.unwrap_or_default());
        format!(
            "--- previous\n{previous}--- in force\n{config}--- calls\n{last}\n--- status\n{status}"
        )
    }

    fn ask(&self, node: &str, request: Request) -> Option<Reply> {
        Client::connect(self.lab.node(node).disk.join("run/crm.sock")).ok()?.request(request).ok()
    }

    /// The coordinator's view. Asking the socket costs less than starting `crm`.
    fn status(&self) -> Option<Status> {
        NODES.iter().find_map(|node| match self.ask(node, Request::Status)? {
            Reply::Status(status) if status.quorum => Some(*status),
            _ => None,
        })
    }

    /// What an operator types for this command.
    fn command_line(&self, node: &str, command: &Command) -> String {
        let line = describe_command(command);
        let force = if matches!(command, Command::Apply { options: Some(_), .. }) {
            " --force"
        } else {
            ""
        };
        match command {
            Command::Apply { text, .. } if self.previous.as_ref() == Some(text) => {
                format!("crm apply --rollback --yes{force}")
            }
            Command::Apply { text, .. } => {
                self.agents.add_scripts(text);
                let file = self.lab.node(node).etc("new.yaml");
                std::fs::write(&file, text).expect("the new configuration");
                format!("crm apply --yes{force} {}", file.display())
            }
            Command::Maintenance { .. } | Command::Maintain { .. } | Command::Clear { .. } => line,
            _ => line + " --yes --no-wait",
        }
    }

    /// The JSON that the command prints, or `None` if it is refused.
    fn run(&self, node: &str, line: &str) -> Option<Value> {
        let words: Vec<&str> = line.split(' ').skip(1).chain(["--json"]).collect();
        self.agents.note(&format!("# step {} on {node}: {line}", self.counts.steps));
        let done = self.lab.node(node).run("crm", &words);
        let printed = serde_json::from_str::<Value>(&done.stdout).ok();
        let printed = printed.filter(|_| [0, REFUSED].contains(&done.code));
        let printed = printed.unwrap_or_else(|| panic!("{line}: {done:?}\n{}", self.describe()));

        let result = if done.code == 0 { &printed["preview"] } else { &printed["error"] };
        self.agents.note(&format!("# {result}"));
        (done.code == 0).then_some(printed)
    }

    fn run_for_preview(&self, node: &str, line: &str) -> Option<Preview> {
        let preview = serde_json::from_value(self.run(node, line)?["preview"].take());
        Some(preview.unwrap_or_else(|error| panic!("{line}: {error}\n{}", self.describe())))
    }

    fn power_off(&self, node: &str) {
        self.lab.power_off(node);
        self.agents.note(&format!("{node} off"));
    }

    fn boot_what_is_down(&mut self) {
        for node in NODES {
            if self.lab.node(node).is_up() {
                continue;
            }
            assert!(self.has_fault, "{node} was fenced without a fault\n{}", self.describe());
            self.agents.note(&format!("{node} off"));
            self.lab.power_on(node);
            if self.agents.install(self.lab.node(node)) {
                self.lab.node_mut(node).spawn_daemon(&[]);
            }
        }
    }

    /// Waits until neither the agents nor the coordinator have done anything for a while.
    fn wait_for_rest(
        &mut self,
        mut is_ready: impl FnMut(&mut RealCluster, Option<&Status>) -> bool,
    ) -> Option<Status> {
        let (begun, mut since, mut seen) = (Instant::now(), Instant::now(), None);
        while begun.elapsed() < SETTLING_MAX {
            let status = self.status();
            let phases = |status: &Status| -> Vec<GroupPhase> {
                status.groups.iter().map(|group| group.phase).collect()
            };
            let activity =
                status.as_ref().map(|it| (it.stamp, phases(it), self.agents.log().len()));
            let trial = Duration::from_secs(status.as_ref().map_or(0, trial_seconds));
            if !is_ready(self, status.as_ref()) || activity != seen {
                (since, seen) = (Instant::now(), activity);
            } else if since.elapsed() >= QUIET + trial {
                return status;
            }
            sleep(Duration::from_millis(300));
        }
        None
    }
}

impl Operated for RealCluster {
    fn header(&self, nodes: &[&str]) -> String {
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        let fencing = self.lab.fencing_yaml_of(&names, "10s", "3s").replace(
            &*crm_sandbox::script(&self.lab.directory).to_string_lossy(),
            &self.agents.fencing_device().to_string_lossy(),
        );
        format!("cluster: lab\n{}{HEARTBEAT}\n{fencing}", self.lab.nodes_yaml_of(&names))
    }

    fn config(&self) -> String {
        match self.ask(NODES[0], Request::Config) {
            Some(Reply::Config(report)) => report.text.unwrap_or_default(),
            _ => String::new(),
        }
    }

    fn preview(&mut self, node: &str, command: &Command) -> Option<Preview> {
        self.counts.steps += 1;
        self.run_for_preview(node, &(self.command_line(node, command) + " --dry-run"))
    }

    fn execute(&mut self, node: &str, command: &Command) -> bool {
        let (before, line) = (self.config(), self.command_line(node, command));
        let is_applied = self.run(node, &line).is_some_and(|result| result["applied"] == true);
        if let (Command::Apply { text, .. }, true) = (command, is_applied) {
            self.counts.rollbacks += usize::from(self.previous.as_ref() == Some(text));
            self.previous = Some(before);
        }
        self.counts.refused += usize::from(!is_applied);
        is_applied
    }

    fn disturb(&mut self, node: &str, dice: &mut Random) {
        let (kind, lasts) = (dice.below(4), Duration::from_millis(dice.spread(100, 12_000)));
        sleep(Duration::from_millis(dice.spread(1, 3000)));
        (self.has_fault, self.counts.faults) = (true, self.counts.faults + 1);
        let name =
            ["a power cut", "a crash of the daemon", "a freeze", "a cut link"][kind as usize];
        self.agents.note(&format!("# {name} on {node}, for {lasts:?}"));

        match kind {
            0 => self.power_off(node),
            1 => self.lab.node_mut(node).kill_daemon(),
            2 => self.lab.freeze(node, true),
            _ => self.lab.isolate(node, 0, true),
        }
        sleep(lasts);
        match kind {
            0 => {}
            1 => _ = self.lab.node_mut(node).spawn_daemon(&[]),
            2 => self.lab.freeze(node, false),
            // The port is gone if the node has been fenced.
            _ => {
                let port = format!("p0{node}");
                _ = self.lab.switch("ip").args(["link", "set", &port, "master", "br0"]).output();
            }
        }
    }

    fn lose(&mut self, node: &str) -> Option<(Preview, Vec<Instance>)> {
        let preview = self.run_for_preview(node, &format!("crm plan --without {node}"))?;
        (self.has_fault, self.counts.faults) = (true, self.counts.faults + 1);
        self.power_off(node);

        // A node without groups is not fenced.
        let is_replaced = |status: &Status| {
            let mut owners = status.groups.iter().filter_map(|group| group.owner.as_ref());
            owners.all(|owner| owner.as_str() != node)
                && status
                    .nodes
                    .iter()
                    .any(|it| it.id.as_str() == node && it.state != NodeState::Online)
        };
        let settled = self.wait_for_rest(|_, status| status.is_some_and(is_replaced));
        assert!(settled.is_some(), "no takeover from {node}\n{}", self.describe());
        Some((preview, self.running()))
    }

    fn hesitate(&mut self, dice: &mut Random) {
        sleep(Duration::from_millis(dice.spread(1, 1000)));
    }

    fn idle(&mut self) {
        self.agents.note("# idle");
        sleep(IDLE);
    }

    fn settle(&mut self) -> Option<Status> {
        let status = self.wait_for_rest(|cluster, status| {
            cluster.boot_what_is_down();
            status.is_some_and(is_at_rest)
        });
        self.has_fault = false;
        status
    }

    fn running(&self) -> Vec<Instance> {
        self.agents.replay().1
    }

    fn take_calls(&mut self) -> Vec<Call> {
        let (mut calls, _) = self.agents.replay();
        let taken = std::mem::replace(&mut self.counts.calls, calls.len());
        calls.split_off(taken)
    }
}
