//! A pair with three groups, each with a client. Both nodes run `crm web` and the alert service.

use super::faults::Fault;
use super::judge::RECORD_TOLERANCE;
use crate::support::{TWO, patient, with_device};
use crm_collections::{SortedMap, SortedSet};
use crm_tests::campaign::{self, Alerts, NAMES, Replication, Step, Times, Write};
use crm_tests::namespaces::{Answer, Disk, Laboratory, Options, Pager, Probe};
use crm_tests::prometheus::start_web;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

pub(super) const LIMIT: Duration = Duration::from_secs(90);
pub(super) const GROUPS: [&str; 3] = ["front", "app", "db"];
const SERVER: &str = env!("CARGO_BIN_EXE_lab-web");
const CLIENTS: [(&str, &str); 3] =
    [("front", "10.77.0.100:80"), ("app", "10.77.0.101:81"), ("db", "10.77.0.102:82")];

/// A stand-in for DRBD, which reports frozen I/O. Its stop takes three seconds.
const VOLUME: &str = r#"#!/bin/sh
state="$CRM_STATE_DIR/volume" disk="${0%/agents/volume}"
case "$1" in
meta-data)
    echo '{"name": "volume", "version": "1.0", "short_description": "A stand-in", "parameters": [],
        "actions": [{"name": "start"}, {"name": "stop"}, {"name": "status"}, {"name": "validate"},
        {"name": "meta-data"}]}' ;;
validate) ;;
start) [ ! -e "$disk/damaged" ] || { echo "reason it is damaged" >&3; exit 1; }; : >"$state" ;;
stop) [ ! -e "$state" ] || [ -e "$disk/damaged" ] || sleep 3; rm -f "$state" ;;
status)
    [ -e "$state" ] && [ ! -e "$disk/damaged" ] || exit 7
    [ ! -e "$disk/frozen" ] || echo "attribute frozen its disk does not answer" >&3 ;;
*) exit 3 ;;
esac
"#;

pub(super) struct Site {
    clients: SortedMap<&'static str, Probe>,
    /// How many answers of `db` the campaign has got.
    taken: usize,
    pub(super) lab: Laboratory,
    pager: Pager,
    /// How late a channel may be.
    pub(super) patience: Duration,
    /// The real disks of the nodes' state directories.
    pub(super) disks: SortedMap<&'static str, Disk>,
}

impl Site {
    pub(super) fn start(patience: Duration) -> Site {
        let mut lab = Laboratory::new(Options::new(TWO, 1));
        let mut disks = SortedMap::new();
        for name in TWO {
            let agent = lab.node(name).disk.join("agents/volume");
            std::fs::write(&agent, VOLUME).expect("the agent");
            std::fs::set_permissions(&agent, PermissionsExt::from_mode(0o755)).expect("its mode");
            let disk = Disk::ext4(&lab.node(name).disk, 32);
            mount_state(&lab, name, &disk);
            disks.insert(*name, disk);
        }
        lab.found(&configuration(&lab));

        let (period, timeout) = (Duration::from_millis(100), Duration::from_millis(500));
        let client = |(group, address): (&'static str, &str)| {
            let address = address.parse().expect("an address");
            (group, Probe::patient(lab.client_process(), address, period, timeout))
        };
        let clients = CLIENTS.map(client).into();
        let mut site = Site { clients, taken: 0, lab, pager: Pager::default(), patience, disks };
        TWO.iter().for_each(|name| site.start_services(name));
        site
    }

    /// `prepare` comes between the power and the daemon.
    pub(super) fn boot(&mut self, name: &str, prepare: impl FnOnce(&Laboratory)) {
        self.lab.power_on(name);
        prepare(&self.lab);
        mount_state(&self.lab, name, &self.disks[name]);
        self.lab.node_mut(name).start_daemon(&[]);
        self.start_services(name);
    }

    pub(super) fn owner(&self, group: &str) -> &'static str {
        let (owner, _) = self.lab.place(group).expect("an owner");
        TWO.iter().find(|name| **name == owner).expect("a node")
    }

    /// When the group's client was last answered.
    pub(super) fn last_answer(&self, group: &str) -> Option<Instant> {
        let mut answers = self.clients[group].answers().into_iter();
        answers.rfind(|answer| answer.from.is_some()).map(|answer| answer.done)
    }

    /// The periods since `since` in which the client went without an answer.
    pub(super) fn gaps(&self, group: &str, since: Instant) -> Vec<Range<Instant>> {
        let (mut gaps, mut last, mut has_missed) = (Vec::new(), since, false);
        for answer in self.clients[group].answers().iter().filter(|answer| answer.done > since) {
            if answer.from.is_none() {
                has_missed = true;
                continue;
            }
            gaps.extend(std::mem::take(&mut has_missed).then_some(last..answer.done));
            last = answer.done;
        }
        gaps
    }

    pub(super) fn time_unserved(&self, group: &str, since: Instant) -> Duration {
        self.gaps(group, since).iter().map(|gap| gap.end - gap.start).sum()
    }

    fn start_services(&mut self, name: &str) {
        start_web(self.lab.node(name), &[]);
        self.pager.keep_running(&self.lab);
    }
}

impl campaign::Site for Site {
    const GROUPS: &[&str] = &["db"];
    const OVERLAPS: usize = 0;
    const HAS_READABLE_STANDBY: bool = false;

    fn steps(&self) -> Vec<Step<Self>> {
        Fault::ALL.map(Fault::step).into()
    }

    fn times(&self) -> Times {
        Times {
            detection: Duration::from_secs(5),
            initdead: Duration::from_secs(12),
            resources: LIMIT / 6,
            poll: Duration::from_millis(400),
            record_tolerance: RECORD_TOLERANCE,
        }
    }

    fn replication(&self) -> Replication {
        Replication::Stateless
    }

    fn is_on(&self, node: usize) -> bool {
        self.lab.node(NAMES[node]).is_up()
    }

    fn power_on(&mut self, node: usize) {
        self.boot(NAMES[node], |_| {});
    }

    fn power_off(&mut self, node: usize) {
        self.lab.power_off(NAMES[node]);
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        let done = self.lab.node(NAMES[node]).try_run("sh", &["-c", script])?;
        Some((done.code, done.stdout))
    }

    fn take_writes(&mut self) -> Vec<Write> {
        let new = self.clients["db"].answers().split_off(self.taken);
        self.taken += new.len();
        let write = |answer: Answer| {
            let node = NAMES.iter().position(|name| answer.from.as_deref() == Some(name))?;
            Some(Write { row: 0, node, instance: String::new(), at: answer.done })
        };
        new.into_iter().filter_map(write).collect()
    }

    fn rows(&mut self, _: usize) -> Option<SortedSet<u64>> {
        Some(SortedSet::new())
    }

    fn alerts(&mut self) -> Alerts {
        Pager::alerts(&self.lab)
    }

    fn log(&self, node: usize) -> String {
        self.lab.node(NAMES[node]).log()
    }
}

fn mount_state(lab: &Laboratory, name: &str, disk: &Disk) {
    lab.node(name).script(&format!("mount {} \"$CRM_STATE\"", disk.device.display()));
}

/// The proxy starts only while its node has no file `mistyped`.
fn configuration(lab: &Laboratory) -> String {
    let (script, disks) = (lab.directory.join("proxy"), lab.directory.display());
    let text = format!("test ! -e {disks}/$(uname -n)/mistyped && exec {SERVER} 0.0.0.0:80\n");
    std::fs::write(&script, text).expect("a script");

    let groups = format!(
        r#"  front: {{needs: [proxy], failback: manual, resources: [vip: 10.77.0.100/24]}}
  app:
    failback: manual
    resources:
      - vip: 10.77.0.101/24
      - process:
          command: {SERVER} 0.0.0.0:81
          check: {{http: "http://127.0.0.1:81/", interval: 500ms, timeout: 1s, fall: 2}}
          on_fail: ignore
  db:
    failback: manual
    resources:
      - volume: {{interval: 500ms}}
      - vip: 10.77.0.102/24
      - process: {SERVER} 0.0.0.0:82
services:
  proxy:
    {{agent: process, kind: everywhere, command: /bin/sh {}, ready_tcp: "127.0.0.1:80"}}
{}"#,
        script.display(),
        // The recipient stands beside the clients.
        Pager::yaml(lab).replace("'echo", "'ping -c 1 -W 1 10.77.0.250 && echo")
    );
    patient(&with_device(lab, &groups))
}
