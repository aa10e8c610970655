//! The golden corpus of placement: each file is a situation, a line of dashes, and the answer with
//! its reasons. `INSTA_UPDATE=always` rewrites the answers; read the difference.

#![allow(
    clippy::disallowed_methods,
    reason = "the corpus is files; only the core itself reads none"
)]

use crate::managed_service::managed_service;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::packet::{Eligibility, GroupPhase};
use crm_core::data::readiness::{Readiness, ReadinessFault};
use crm_core::data::record::{Failures, Grant, GrantState, Intents, Maintenance};
use crm_core::data::status::{NeedState, UnmetNeed};
use crm_core::model::*;
use crm_core::placement::{
    FaultDuration, NeedsSituation, NodeSituation, Placement, Situation, Steps, place,
};
use crm_core::types::id::{Epoch, GroupId, NodeId, ServiceId, Stamp};
use crm_core::types::time::Span;
use crm_test_support::assert_file;
use std::fmt::Write;
use std::path::PathBuf;

/// The least number of cases that counts as a corpus.
const CASES_LEAST: usize = 120;

#[derive(Default)]
struct World {
    nodes: Vec<NodeSpec>,
    situations: SortedMap<NodeId, NodeSituation>,
    groups: Vec<Group>,
    services: Vec<Service>,
    restarting: SortedSet<GroupId>,
    intents: Intents,
    failures: SortedMap<GroupId, SortedMap<NodeId, Failures>>,
    stale_marks: SortedMap<GroupId, SortedMap<NodeId, String>>,
    grants: SortedMap<GroupId, Grant>,
    phases: SortedMap<GroupId, GroupPhase>,
    eligible: SortedMap<GroupId, SortedMap<NodeId, Eligibility>>,
    external_faults: SortedMap<GroupId, FaultDuration>,
    unready: SortedMap<GroupId, SortedMap<NodeId, Readiness>>,
    retried: SortedMap<GroupId, SortedSet<NodeId>>,
    paused: SortedSet<NodeId>,
    needs: NeedsSituation,
    roles: SortedMap<ServiceId, SortedMap<NodeId, String>>,
    steps: Steps,
    /// The case says `fencing none`.
    unfenced: bool,
}

impl World {
    fn read(text: &str) -> World {
        let mut world = World::default();
        for line in text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#')) {
            let words: Vec<&str> = line.split_whitespace().collect();
            let rest = |from: usize| words[from..].join(" ");
            match words[0] {
                "node" => world.node(words[1], words[2]),
                "group" => world.group(words[1], &words[2..]),
                "primary" => world.primary(words[1], &words[2..]),
                "restarting" => drop(world.restarting.insert(words[1].into())),
                "removed" => drop(world.situations.insert(words[1].into(), situation(words[2]))),
                "grant" => {
                    let since = words.get(5).map_or(0, |word| word.parse().expect("a version"));
                    world.grant(words[1], words[2], words[3], words[4], since);
                }
                "fail" => world.fail(words[1], words[2], words[3] == "stop", rest(4)),
                "ban" => {
                    world
                        .stale_marks
                        .entry(words[1].into())
                        .or_default()
                        .insert(words[2].into(), rest(3));
                }
                "eligible" => {
                    let eligible = match words[3] {
                        "yes" => Some(true),
                        "no" => Some(false),
                        _ => None,
                    };
                    let word = Eligibility { eligible, reason: rest(4) };
                    world
                        .eligible
                        .entry(words[1].into())
                        .or_default()
                        .insert(words[2].into(), word);
                }
                "hindered" => {
                    let lasts = if words[2] == "long" {
                        FaultDuration::Long
                    } else {
                        FaultDuration::Awhile
                    };
                    world.external_faults.insert(words[1].into(), lasts);
                }
                "unready" => {
                    let fault = ReadinessFault::Invalid { resource: "app".into(), reason: rest(3) };
                    let state = match words[3] {
                        "pending" => Readiness::Pending,
                        "unsupported" => Readiness::Unsupported,
                        _ => Readiness::NotReady { faults: vec![fault] },
                    };
                    world
                        .unready
                        .entry(words[1].into())
                        .or_default()
                        .insert(words[2].into(), state);
                }
                "unmet" => {
                    let state = match words[4] {
                        "failed" => NeedState::Failed,
                        "pending" => NeedState::Pending,
                        _ => NeedState::Unknown,
                    };
                    let unmet = UnmetNeed { need: words[3].into(), state, reason: rest(5) };
                    let nodes = world.needs.unmet.entry(words[1].into()).or_default();
                    nodes.entry(words[2].into()).or_default().push(unmet);
                }
                "failback-due" => {
                    world.needs.failback_due.insert((words[1].into(), words[2].into()));
                }
                "role" => {
                    let roles = world.roles.entry(words[1].into()).or_default();
                    roles.insert(words[2].into(), words[3].to_owned());
                }
                // The lines so far are the situation of the previous placement.
                "later" => world.steps = world.place().steps().clone(),
                // Without a list of nodes, it had failed on all.
                "retried" => {
                    let nodes = match words.get(2) {
                        Some(nodes) => nodes.split(',').map(NodeId::new).collect(),
                        None => world.situations.keys().cloned().collect(),
                    };
                    world.retried.insert(words[1].into(), nodes);
                }
                "paused" => drop(world.paused.insert(words[1].into())),
                "released" => drop(world.grants.remove(&GroupId::new(words[1]))),
                "node-is" => drop(world.situations.insert(words[1].into(), situation(words[2]))),
                "standby" => drop(world.intents.standby.insert(words[1].into())),
                "leaving" => drop(world.intents.leaving.insert(words[1].into())),
                "stopped" => drop(world.intents.stopped.insert(words[1].into())),
                "pin" => drop(world.intents.pins.insert(words[1].into(), words[2].into())),
                "maintenance" => world.intents.maintenance = Some(Maintenance { lasts: None }),
                "fencing" => world.unfenced = words[1] == "none",
                "cluster-stopped" => world.intents.cluster_stopped = true,
                other => panic!("unknown word {other} in: {line}"),
            }
        }
        world
    }

    fn node(&mut self, name: &str, word: &str) {
        let spec = NodeSpec { id: name.into(), links: vec![], voter: true, watchdog: None };
        self.nodes.push(spec);
        self.situations.insert(name.into(), situation(word));
    }

    fn group(&mut self, name: &str, options: &[&str]) {
        let mut group = Group::new(name.into(), vec![]);
        for option in options {
            let (key, value) = option.split_once('=').unwrap_or((option, ""));
            let groups = || value.split(',').map(GroupId::new).collect();
            match key {
                "prefer" => group.prefer = value.split(',').map(NodeId::new).collect(),
                "only" => group.only_preferred = true,
                "stay" => group.on_disk_error = OnDiskError::Stay,
                "auto" => group.failback = Failback::Auto,
                "needs" => group.needs = value.split(',').map(str::to_owned).collect(),
                "strict" => group.stops_on_need_failure = true,
                "delay" => group.failback_delay = Span::secs(value.parse().expect("seconds")),
                "with" => group.runs_with = groups(),
                "avoids" => group.avoids = groups(),
                "after" => group.starts_after = groups(),
                "requires" => (group.requires, group.starts_after) = (groups(), groups()),
                "priority" => group.priority = value.parse().expect("a number"),
                "observed" => group.resources.push(resource(true, false)),
                "stateless" => group.resources.push(resource(false, true)),
                "unsafe" => group.unsafe_failover = true,
                "follow" => {
                    let (service, role) = value.split_once('/').expect("SERVICE/ROLE");
                    group.follow = Some(Follow {
                        service: service.into(),
                        role: role.into(),
                        otherwise: None,
                    });
                }
                "otherwise" => {
                    if let Some(follow) = &mut group.follow {
                        follow.otherwise = Some(value.to_owned());
                    }
                }
                other => panic!("unknown option {other}"),
            }
        }
        if group.resources.is_empty() {
            group.resources.push(resource(false, false));
        }
        self.groups.push(group);
    }

    /// The group of a managed service, whose role each of the nodes so far could take.
    fn primary(&mut self, name: &str, options: &[&str]) {
        self.group(name, options);
        let nodes = Vec::from_iter(self.situations.keys().cloned());
        self.services.push(managed_service(name, &nodes, RolePolicy::default()));
        let yes = Eligibility { eligible: Some(true), reason: String::new() };
        self.eligible.insert(name.into(), nodes.into_iter().map(|it| (it, yes.clone())).collect());
    }

    fn grant(&mut self, group: &str, owner: &str, state: &str, phase: &str, since: u64) {
        let state = if state == "held" { GrantState::Held } else { GrantState::Ending };
        let grant =
            Grant { state, ..Grant::held(owner.into(), Stamp { epoch: Epoch(1), version: since }) };
        self.grants.insert(group.into(), grant);
        let phase = match phase {
            "running" => GroupPhase::Running,
            "starting" => GroupPhase::Starting,
            "stopped" => GroupPhase::Stopped,
            "failed" => GroupPhase::Failed,
            "stop-failed" => GroupPhase::StopFailed,
            _ => GroupPhase::Unknown,
        };
        self.phases.insert(group.into(), phase);
    }

    fn fail(&mut self, group: &str, node: &str, stop_failed: bool, reason: String) {
        let failures = Failures { count: 1, reason, stop_failed };
        self.failures.entry(group.into()).or_default().insert(node.into(), failures);
    }

    fn place(&self) -> Placement {
        let cluster = Cluster {
            name: "corpus".into(),
            nodes: self.nodes.clone(),
            witness: None,
            witness_store: None,
            timing: Timing::default(),
            fencing: if self.unfenced {
                Fencing::None
            } else {
                Fencing::Devices {
                    devices: SortedMap::new(),
                    delay: Span::ZERO,
                    fixed: true,
                    longest_turn: Span::ZERO,
                }
            },
            tiebreak_ping: None,
            power_on_after_fencing: false,
            checks: Vec::new(),
            groups: self.groups.clone(),
            services: self.services.clone(),
            operators: vec![],
            everywhere: Vec::new(),
            operate_only: Vec::new(),
            reset_connections: Default::default(),
            planned: Default::default(),
            risks: Vec::new(),
            readiness: Default::default(),
        };
        place(&Situation {
            retried: &self.retried,
            to_reboot: &Default::default(),
            kept: &Default::default(),
            guarded: &Default::default(),
            held_up: &Default::default(),
            steps: &self.steps,
            paused: &self.paused,
            restarting: &self.restarting,
            needs: &self.needs,
            cluster: &cluster,
            nodes: &self.situations,
            intents: &self.intents,
            failures: &self.failures,
            stale_marks: &self.stale_marks,
            grants: &self.grants,
            retired: &SortedMap::new(),
            phases: &self.phases,
            eligible: &self.eligible,
            external_faults: &self.external_faults,
            unready: &self.unready,
            roles: &self.roles,
        })
    }

    /// Carries the choices out at once, as if every stop and start succeeded.
    fn follow_placement(&mut self, placement: &Placement) {
        self.steps = placement.steps().clone().clone();
        for (group, choice) in placement.groups() {
            match &choice.node {
                _ if choice.stops_after.is_some() => {}
                Some(node) if !choice.wait => {
                    let since = self.grants.get(group).map_or(0, |grant| grant.since.version);
                    self.grant(group.as_str(), node.as_str(), "held", "running", since);
                }
                // What moves and has to wait is down meanwhile.
                Some(node) if self.grants.get(group).is_some_and(|grant| grant.owner == *node) => {}
                _ => {
                    self.grants.remove(group);
                    self.phases.remove(group);
                }
            }
            if choice.pin_finished.is_some() {
                self.intents.pins.remove(group);
            }
        }
    }
}

fn situation(word: &str) -> NodeSituation {
    match word {
        "online" => NodeSituation::Online,
        "joining" => NodeSituation::Joining,
        "awaited" => NodeSituation::Awaited,
        "lost" => NodeSituation::Lost,
        "gone" => NodeSituation::Gone,
        other => panic!("unknown situation {other}"),
    }
}

fn resource(observe_everywhere: bool, stateless: bool) -> Resource {
    Resource {
        id: "one".into(),
        agent: AgentRef { class: AgentClass::Own, name: "any".into() },
        params: SortedMap::new(),
        args: vec![],
        timeouts: Timeouts::default(),
        interval: Span::secs(10),
        may_rest: false,
        options: Default::default(),
        check: None,
        described_claims: Vec::new(),
        on_fail: OnFail::Restart,
        stateless,
        observe_everywhere,
    }
}

fn draw(placement: &Placement) -> String {
    let mut text = String::new();
    for (group, choice) in placement.groups() {
        let node = choice.node.as_ref().map_or("nowhere", NodeId::as_str);
        let wait = if choice.wait { " (waits)" } else { "" };
        writeln!(text, "{group}: {node}{wait}: {}", choice.reason).expect("a string");
        for verdict in &choice.verdicts {
            let can = if verdict.possible { "can" } else { "cannot" };
            writeln!(text, "    {} {can}: {}", verdict.node, verdict.reason).expect("a string");
        }
        if let Some(finished) = &choice.pin_finished {
            writeln!(text, "    the migrate is over: {finished}").expect("a string");
        }
        if let Some(given_up) = choice.given_up.as_ref().filter(|_| choice.pin_finished.is_none()) {
            writeln!(text, "    {given_up}").expect("a string");
        }
        if let Some(first) = &choice.stops_after {
            writeln!(text, "    stays until {first} has stopped").expect("a string");
        }
    }
    text
}

fn cases() -> Vec<PathBuf> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/placement");
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder)
        .expect("the corpus")
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|e| e == "txt"))
        .collect();
    files.sort();
    files
}

#[test]
fn every_case_of_the_corpus_is_placed_as_written() {
    let files = cases();
    assert!(files.len() >= CASES_LEAST, "only {} cases", files.len());
    for file in files {
        let text = std::fs::read_to_string(&file).expect("a case");
        let (input, _) = text.split_once("\n----\n").unwrap_or((text.trim_end(), ""));
        let found = draw(&World::read(input).place());
        assert_file(&file, &format!("{input}\n----\n{found}"));
    }
}

#[test]
fn placing_again_after_the_choices_are_carried_out_changes_nothing() {
    for file in cases() {
        let text = std::fs::read_to_string(&file).expect("a case");
        let mut world = World::read(text.split("\n----\n").next().unwrap_or_default());
        // What waits for another group starts a round later; no chain here is longer than this.
        for _ in 0..6 {
            let placement = world.place();
            world.follow_placement(&placement);
        }
        let before: Vec<_> =
            world.grants.iter().map(|(g, grant)| (g.clone(), grant.owner.clone())).collect();
        let placement = world.place();
        world.follow_placement(&placement);
        let after: Vec<_> =
            world.grants.iter().map(|(g, grant)| (g.clone(), grant.owner.clone())).collect();
        assert_eq!(before, after, "{}", file.display());
    }
}

#[test]
fn runs_with_chain_stops_at_a_failed_member() {
    let world = World::read(
        "node a online
         group db
         group web with=app
         group app with=db
         fail app a start it crashed",
    );
    let groups = world.place().groups().clone();
    let placed = ["db", "app", "web"].map(|group| groups[&group.into()].node.is_some());
    assert_eq!(placed, [true, false, false]);
}
