//! A coordinator whose knowledge a test sets directly.

use crate::consensus::coordinator::Coordinator;
use crate::consensus::tests::short_configs::parse;
use crate::consensus::{Consensus, View};
use crate::data::operation::{OpOutcome, OpResult};
use crate::data::packet::{GroupPhase, GroupReport, Heartbeat, Report};
use crate::data::record::{Failures, Grant, GrantState, Record, Stored};
use crate::env::Env;
use crate::execution::{ExecuteInput, ExecuteOutput};
use crate::local_groups::LocalGroups;
use crate::membership::Membership;
use crate::membership::peer::{Peer, Proof, ProofBy};
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::planning::{Planner, Scene};
use crate::types::id::{Epoch, Incarnation, LinkId, Stamp, StoreId};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;

pub(super) const START: Time = Time(1_000_000);
/// The shortest time there is.
pub(super) const TICK: Span = Span(1);
pub(super) const COMMITTED: Stamp = Stamp { epoch: Epoch(2), version: 8 };
/// The last record of the coordinator before.
pub(super) const EARLIER: Stamp = Stamp { epoch: Epoch(1), version: 7 };
const RUN: Incarnation = Incarnation(1);
const DISK: StoreId = StoreId(1);

/// Something that a test changes, and its description.
pub(super) type Case = (&'static str, fn(&mut Fixture));

/// Node `a` started and was elected at [`START`]. All nodes vote, are reachable, have applied
/// [`COMMITTED`] and run nothing.
pub(super) struct Fixture {
    pub(super) base: Base,
    pub(super) local: LocalGroups,
    pub(super) planner: Planner,
    /// The record that is being planned.
    pub(super) next: Record,
    /// The configuration of `next`.
    pub(super) cluster: Cluster,
}

/// The components that make a [`View`].
pub(super) struct Base {
    pub(super) env: Env,
    pub(super) members: Membership,
    pub(super) consensus: Consensus,
}

impl Base {
    pub(super) fn view(&self) -> View<'_> {
        self.consensus.view(&self.env, &self.members)
    }
}

impl Fixture {
    pub(super) fn new(config: &str) -> Fixture {
        let cluster = parse(config).unwrap();
        let base = elected(config, &cluster, |_| {});
        let next = base.view().record().unwrap().successor(COMMITTED.epoch);
        let (local, planner) = (idle(base.view()), Planner::new(COMMITTED.epoch));
        let mut fixture = Fixture { base, local, planner, next, cluster: cluster.clone() };
        for name in cluster.nodes.iter().map(|node| node.id.as_str()) {
            if name != "a" {
                fixture.meet(name, RUN);
            }
            fixture.report(name).applied = COMMITTED;
            for group in &cluster.groups {
                fixture.says(name, group.id.as_str(), GroupPhase::Stopped);
            }
        }
        fixture
    }

    /// Replaces the committed record. All nodes understand the protocol version that it needs.
    pub(super) fn commit(&mut self, config: &str, prepare: fn(&mut Record)) {
        self.base.consensus = elected(config, &self.cluster, prepare).consensus;
    }

    /// This instance of a peer sends its first packets.
    pub(super) fn meet(&mut self, name: &str, run: Incarnation) {
        let now = self.base.env.now;
        let peer = self.peer(name);
        for number in [1, 2] {
            peer.session.judge(RUN, 1, run, number, Some(RUN), 1);
        }
        peer.session.admit(run, 1);
        assert_eq!(peer.session.live(), Some(run));
        peer.forget_instance(now);
        peer.hear(now, LinkId(0));
        peer.heartbeat = Some(heartbeat(now));
    }

    pub(super) fn coordinator(&mut self) -> &mut Coordinator {
        self.base.consensus.term_mut().unwrap()
    }

    pub(super) fn peer(&mut self, name: &str) -> &mut Peer {
        self.base.members.peers_mut().get_mut(&name.into()).unwrap()
    }

    pub(super) fn beat(&mut self, name: &str) -> &mut Heartbeat {
        self.peer(name).heartbeat.as_mut().unwrap()
    }

    pub(super) fn report(&mut self, name: &str) -> &mut Report {
        if name == "a" {
            self.local.report_mut()
        } else {
            self.peer(name).report.get_or_insert_default()
        }
    }

    pub(super) fn says(&mut self, name: &str, group: &str, phase: GroupPhase) {
        let state = GroupReport {
            is_unprepared: false,
            connections_cut: None,
            withheld: Vec::new(),
            frozen: None,
            data: None,
            phase,
            reason: None,
            restarts_done: 0,
            redefining: false,
            in_use: None,
            awaits_disk: false,
            deferred: None,
            can_resume: false,
            move_fault: None,
            check_fault: None,
            validation: None,
            data_owners: Default::default(),
            extended_from: None,
            address_unusable: false,
        };
        self.report(name).groups.insert(group.into(), state);
    }

    /// Its device has switched it off, and the dead time is not over yet.
    pub(super) fn fence(&mut self, name: &str) {
        self.peer(name).proof =
            Some(Proof { incarnation: Some(RUN), mark: 0, by: ProofBy::Device });
    }

    pub(super) fn grant(&mut self, group: &str, owner: &str, state: GrantState) {
        self.next
            .grants
            .insert(group.into(), Grant { state, ..Grant::held(owner.into(), COMMITTED) });
    }

    pub(super) fn grant_of(&self, group: &str) -> Option<(&str, GrantState)> {
        self.next.grants.get(&group.into()).map(|grant| (grant.owner.as_str(), grant.state))
    }

    /// What a step of planning reads, the record that it writes, and the planner.
    pub(super) fn parts(&mut self) -> (Scene<'_>, &mut Record, &mut Planner) {
        let Fixture { base, local, planner, next, cluster } = self;
        (Scene { view: base.view(), local, cluster }, next, planner)
    }

    pub(super) fn change_grants(&mut self) {
        let (scene, next, planner) = self.parts();
        let (readiness, out) = (&Default::default(), &mut Outbox::new());
        let survey = planner.survey(scene, next, out);
        let placed = planner.place_groups(scene, readiness, next, &survey, out);
        planner.change_grants(scene, next, &survey, placed, out);
    }

    /// Counts one more failure of a group on a node.
    pub(super) fn fail(&mut self, group: &str, name: &str) -> &mut Failures {
        let nodes = self.next.failures.entry(group.into()).or_default();
        let failures = nodes.entry(name.into()).or_default();
        failures.count += 1;
        failures
    }

    pub(super) fn failed_on(&self, group: &str) -> Vec<&str> {
        let nodes = self.next.failures.get(&group.into()).into_iter().flatten();
        nodes.map(|(name, _)| name.as_str()).collect()
    }
}

fn elected(config: &str, cluster: &Cluster, prepare: fn(&mut Record)) -> Base {
    let all: SortedSet<_> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    let mut record = Record { stamp: EARLIER, ..Record::founding(config, &"a".into(), DISK) };
    record.voters = all.iter().map(|name| (name.clone(), DISK)).collect();
    record.old_voters = record.voters.clone();
    prepare(&mut record);
    record.note_needs();
    let stored =
        Stored { epoch: COMMITTED.epoch, record: Some(record.clone()), ..Stored::new(DISK) };

    let mut env = Env::new(START, "a".into(), RUN, parse);
    env.configure(cluster.clone().into());
    let mut members = Membership::new(START, false);
    members.keep_configured_peers(&env, Some(&record));

    let (mut consensus, out) = (Consensus::new(stored, 1), &mut Outbox::new());
    let (epoch, dead) = (COMMITTED.epoch, SortedSet::new());
    consensus.become_coordinator(&env, &members, epoch, record, &all, &dead, START, out);
    let coordinator = consensus.term_mut().unwrap();
    (coordinator.proposal, coordinator.committed) = (None, Some(COMMITTED));
    Base { env, members, consensus }
}

/// The first status checks find nothing running here.
fn idle(view: View<'_>) -> LocalGroups {
    let mut local = LocalGroups::new(false);
    local.probe_running_groups(view);
    let executor = local.executor_mut();
    while let Some(output) = executor.poll_output() {
        if let ExecuteOutput::Run(operation) = output {
            let (op, result) = (operation.op, OpResult::of(OpOutcome::NotRunning));
            executor.handle(START, ExecuteInput::Finished { op, result });
        }
    }
    local
}

fn heartbeat(sent: Time) -> Heartbeat {
    Heartbeat {
        counters: None,
        writes_alone: Vec::new(),
        beat: 1,
        sent,
        heard: None,
        epoch: COMMITTED.epoch,
        stamp: COMMITTED,
        applied: COMMITTED,
        store: DISK,
        writes: 1,
        config: Default::default(),
        coordinator: Some("a".into()),
        leading: None,
        report: 0,
        report_seen: 0,
        hears: Vec::new(),
        taken: Vec::new(),
        duplicate: None,
        progress: Default::default(),
        receiving_you: Vec::new(),
        keys: Default::default(),
        miswired: Vec::new(),
        config_differs: false,
        config_outdated: false,
        serving: Vec::new(),
        witness_store: None,
    }
}
