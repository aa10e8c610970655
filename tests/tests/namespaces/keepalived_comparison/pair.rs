//! Two nodes that run a scenario, under keepalived or under `crmd`.

use super::scenario::{Fault, NODES, Scenario, Step};
use crm_collections::SortedMap;
use crm_tests::namespaces::{Laboratory, Options};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The kernel reports the exit of a process only to the host's namespaces. So keepalived starts there, and enters the node's network itself.
/// `$0` is the node's first process, and `$1` its file.
const KEEPALIVED: &str = "mount -t tmpfs none /run && mkdir /run/netns && touch /run/netns/node && \
    mount --bind /proc/$0/ns/net /run/netns/node && exec setpriv --pdeathsig TERM /usr/sbin/keepalived \
    --namespace node --vrrp --dont-fork --log-console --no-syslog -f $1 >>$1.log 2>&1";
/// It fails unless it gets its arguments as keepalived passes them.
const HEALTH: &str = "#!/bin/sh\n[ \"$2|$3|$#\" = 'a&b|c d|3' ] || exit 1\nread -r result <\"$0-$1\"\n\
    [ \"$result\" != hang ] || exec sleep 30\nexit \"$result\"\n";
const NOTIFY: &str = "#!/bin/sh\nIFS='|'\necho \"$*\" >>\"$0.calls\"\n";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Observation {
    /// The nodes that have each address on a working link.
    holders: Vec<Vec<&'static str>>,
    /// The arguments of this step's calls, for each node and script.
    calls: SortedMap<String, Vec<String>>,
}

struct Keepalived(Child);

impl Keepalived {
    fn pid(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }
}

impl Drop for Keepalived {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = killpg(self.pid(), Signal::SIGKILL);
            let _ = self.0.wait();
        }
    }
}

pub(super) struct Pair {
    /// `None` under `crmd`.
    keepalived: Option<SortedMap<&'static str, Keepalived>>,
    lab: Laboratory,
    scenario: Scenario,
    place: PathBuf,
    /// keepalived sees the processes of all laboratories, so their names differ.
    number: u32,
    /// The tracked process of each node, as the node numbers it.
    processes: SortedMap<&'static str, String>,
    unplugged: Vec<&'static str>,
    /// How many calls belong to earlier steps.
    calls_before: usize,
    /// How many calls there were when each node last booted.
    boots: SortedMap<&'static str, usize>,
}

impl Pair {
    pub(super) fn of_keepalived(scenario: &Scenario) -> Pair {
        assert!(fs::exists("/usr/sbin/keepalived").unwrap_or(false), "keepalived is not installed");
        let pair = Pair { keepalived: Some(SortedMap::new()), ..Pair::new(scenario) };
        NODES.iter().for_each(|node| pair.lab.power_off(node));
        pair
    }

    /// Imports the files and founds the cluster. Then both nodes are off, as for keepalived.
    pub(super) fn of_crm(scenario: &Scenario) -> Pair {
        let mut pair = Pair::new(scenario);
        let [hosts, alpha, beta] = ["hosts", "alpha.conf", "beta.conf"].map(|name| pair.path(name));
        fs::write(&hosts, "10.77.0.1 alpha\n10.77.0.2 beta\n").expect("a file");
        let yaml =
            pair.lab.node("alpha").crm(&["import", "keepalived", &alpha, &beta, "--hosts", &hosts]);
        fs::write(pair.path("cluster.yaml"), &yaml).expect("a file");
        pair.lab.found(&yaml);
        NODES.iter().for_each(|node| pair.lab.power_off(node));
        pair.end_step();
        pair
    }

    fn new(scenario: &Scenario) -> Pair {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let lab = Laboratory::new(Options::new(&NODES, 2));
        let pair = Pair {
            keepalived: None,
            place: lab.directory.join("files"),
            lab,
            scenario: scenario.clone(),
            number: NUMBER.fetch_add(1, Ordering::Relaxed),
            processes: SortedMap::new(),
            unplugged: Vec::new(),
            calls_before: 0,
            boots: SortedMap::new(),
        };
        fs::create_dir(&pair.place).expect("a directory");
        for (name, text) in [("health", HEALTH), ("notify", NOTIFY)] {
            pair.write(name, text);
            fs::set_permissions(pair.path(name), fs::Permissions::from_mode(0o755))
                .expect("a script");
        }
        for (index, node) in NODES.into_iter().enumerate() {
            let process = pair.process_name(node);
            pair.write(&format!("{node}.conf"), &scenario.file(index, &pair.place, &process));
            pair.write(&format!("drain-{node}"), "0\n");
            pair.set_health(node, true);
            std::os::unix::fs::symlink("/bin/sleep", pair.path(&process)).expect("a link");
        }
        pair
    }

    fn path(&self, name: &str) -> String {
        self.place.join(name).display().to_string()
    }

    /// No reader sees it half written.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.path("new"), text).expect("a file");
        fs::rename(self.path("new"), self.path(name)).expect("a file");
    }

    fn process_name(&self, node: &str) -> String {
        format!("{}{}-{}", &node[..1], std::process::id(), self.number)
    }

    fn set_health(&self, node: &str, is_healthy: bool) {
        self.write(
            &format!("health-{node}"),
            if is_healthy == self.scenario.is_reversed { "1\n" } else { "0\n" },
        );
    }

    fn start_process(&mut self, node: &'static str) {
        let start =
            format!("{} 3600 >/dev/null 2>&1 & echo $!", self.path(&self.process_name(node)));
        let pid = self.lab.node(node).run("sh", &["-c", &start]).stdout;
        self.processes.insert(node, pid.trim().to_owned());
    }

    fn signal(&self, node: &str, pid: &str) {
        assert_eq!(self.lab.node(node).run("sh", &["-c", &format!("kill {pid}")]).code, 0);
    }

    pub(super) fn apply(&mut self, Step { node, fault, begins }: Step) {
        match (fault, begins) {
            (Fault::ScriptHangs, true) => self.write(&format!("health-{node}"), "hang\n"),
            (Fault::ScriptFails | Fault::ScriptHangs, _) => self.set_health(node, !begins),
            (Fault::ProcessEnds, true) => self.signal(node, &self.processes[node]),
            (Fault::ProcessEnds, false) => self.start_process(node),
            (Fault::FileSet, _) => {
                self.write(&format!("drain-{node}"), if begins { "1\n" } else { "0\n" })
            }
            (Fault::UplinkDown, _) => self.lab.cable(node, 1, !begins),
            (Fault::LinkDown, _) => {
                self.lab.cable(node, 0, !begins);
                self.unplugged.retain(|other| *other != node);
                self.unplugged.extend(begins.then_some(node));
            }
            (Fault::Death, true) => self.power_off(node),
            (Fault::Shutdown, true) => {
                self.stop_daemon(node);
                self.power_off(node);
            }
            (Fault::Death | Fault::Shutdown, false) => self.boot(node),
        }
    }

    fn boot(&mut self, node: &'static str) {
        self.lab.power_on(node);
        self.boots.insert(node, self.calls().len());
        // The node has a new MAC address, which a real machine would not.
        for other in NODES {
            self.lab.node(other).try_run("ip", &["neigh", "flush", "all"]);
        }
        self.start_process(node);
        let file = self.path(&format!("{node}.conf"));
        let Some(daemons) = &mut self.keepalived else {
            return self.lab.node_mut(node).start_daemon(&[]);
        };
        // A link gets its carrier a moment after it is set up, and keepalived would begin with a fault.
        self.lab.wait("the links are up", Duration::from_secs(20), |lab| {
            lab.node(node).run("ip", &["link"]).stdout.matches("state UP").count() == 2
        });
        let mut command = Command::new("unshare");
        command.args([
            "--mount",
            "sh",
            "-c",
            KEEPALIVED,
            &self.lab.process_of(node).to_string(),
            &file,
        ]);
        let child =
            command.stdin(Stdio::null()).process_group(0).spawn().expect("unshare (util-linux)");
        daemons.insert(node, Keepalived(child));
    }

    fn stop_daemon(&mut self, node: &str) {
        if let Some(daemon) = self.keepalived.as_mut().and_then(|daemons| daemons.get_mut(node)) {
            kill(daemon.pid(), Signal::SIGTERM).expect("keepalived runs");
            daemon.0.wait().expect("keepalived ends");
            return;
        }
        let pid = self.lab.node(node).daemon_pid().expect("crmd runs").to_string();
        self.signal(node, &pid);
        self.lab.wait("crmd ends", Duration::from_secs(60), |lab| {
            lab.node(node).run("test", &["-e", &format!("/proc/{pid}/exe")]).code != 0
        });
    }

    fn power_off(&mut self, node: &str) {
        if let Some(daemons) = &mut self.keepalived {
            daemons.remove(node);
        }
        self.lab.power_off(node);
    }

    fn calls(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.path("notify.calls")).unwrap_or_default();
        calls.lines().map(str::to_owned).collect()
    }

    pub(super) fn end_step(&mut self) {
        self.calls_before = self.calls().len();
    }

    /// Leaves out the differences that the import names: a node that becomes the master need not be called as a backup first; and with a weight, a
    /// backup may be called again, the priority is that of a healthy node, and a node that is cut off may not be called.
    pub(super) fn observe(&self) -> Observation {
        let is_reachable =
            |node: &&str| self.lab.node(node).is_up() && !self.unplugged.contains(node);
        let holders = |address: &String| {
            NODES
                .into_iter()
                .filter(is_reachable)
                .filter(|node| self.lab.node(node).has_address(address))
                .collect()
        };
        let mut last: SortedMap<String, String> = SortedMap::new();
        let mut calls: SortedMap<String, Vec<String>> = SortedMap::new();
        for (number, call) in self.calls().iter().enumerate() {
            let words: Vec<&str> = call.split('|').collect();
            if self.boots.get(words[0]).is_none_or(|boot| number < *boot) {
                continue;
            }
            let (script, mut arguments) = (words[..2].join(" "), words[2..].join("|"));
            if self.scenario.is_weighted {
                arguments
                    .truncate(arguments.trim_end_matches(|it: char| it.is_ascii_digit()).len());
            }
            let is_repeated =
                last.insert(script.clone(), arguments.clone()).as_ref() == Some(&arguments);
            let is_cut_off = self.scenario.is_weighted && self.unplugged.contains(&words[0]);
            if number < self.calls_before
                || is_cut_off
                || (self.scenario.is_weighted && is_repeated && arguments.contains("BACKUP"))
            {
                continue;
            }
            let own = calls.entry(script).or_default();
            own.pop_if(|before| before.contains("BACKUP") && arguments.contains("MASTER"));
            own.push(arguments);
        }
        Observation { holders: self.scenario.addresses().iter().map(holders).collect(), calls }
    }

    pub(super) fn report(&self) -> String {
        let read = |name: &str| {
            format!("--- {name}\n{}", fs::read_to_string(self.path(name)).unwrap_or_default())
        };
        match self.keepalived {
            Some(_) => {
                ["alpha.conf", "beta.conf", "alpha.conf.log", "beta.conf.log"].map(read).concat()
            }
            None => read("cluster.yaml") + &self.lab.logs(),
        }
    }
}
