//! A node connects the components. It passes each input to the component that it is for, and each
//! effect of one component to the others. The decisions are in the components.

mod coordinate;
mod dry_run;
mod effects;
mod heartbeats;
mod inputs;
mod packets;
mod prechecks;
mod queries;
mod state_hash;

use crate::commands::Commands;
use crate::consensus::fence_waits::OwnState;
use crate::consensus::{Consensus, View};
use crate::data::command::Command;
use crate::data::input::Input;
use crate::data::output::Output;
use crate::data::record::Stored;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::fencing::Fences;
use crate::leaving::Leaving;
use crate::local_groups::LocalGroups;
use crate::maintenance::{MaintenanceSeen, MaintenanceTimer};
use crate::membership::Membership;
use crate::membership::peer::Peer;
use crate::model::ParseConfig;
use crate::planning::Planner;
use crate::readiness::schedule::ReadinessChecks;
use crate::rules::invariant;
use crate::status::draft::Draft;
use crate::status::service_roles::RoleChanges;
use crate::types::id::{Epoch, Incarnation, NodeId};
use crate::types::time::Time;
use crate::watchdog::Watchdog;
use crate::witness_store::client::StoreClient;
use std::collections::VecDeque;

/// The parameters with which a node starts.
#[derive(Clone, Debug)]
pub struct Start {
    pub id: NodeId,
    /// Fresh random bits that identify this daemon instance.
    pub incarnation: Incarnation,
    /// Seeds the small generator that spreads timers; any number.
    pub seed: u64,
    /// The state read from the disk.
    pub stored: Stored,
    pub parse: ParseConfig,
    /// A daemon that is to join sends to its contact until it knows the record.
    pub joining: bool,
    /// An earlier daemon instance in this boot armed the watchdog and did not disarm it, so the
    /// kernel's timer is still running (H16).
    pub watchdog_left_armed: bool,
    /// This is the first daemon instance since the machine booted.
    pub first_since_boot: bool,
    /// The previous instance's view of the maintenance, if the machine has not rebooted since.
    pub maintenance_seen: Option<MaintenanceSeen>,
}

/// One node of the cluster.
#[derive(Clone)]
pub struct Node {
    base: Base,
    watchdog: Watchdog,
    witness_store: StoreClient,
    fences: Fences,
    local: LocalGroups,
    readiness: ReadinessChecks,
    planner: Planner,
    maintenance: MaintenanceTimer,
    commands: Commands,
    leaving: Leaving,
    draft: Draft,
    role_changes: RoleChanges,
    outputs: VecDeque<Output>,
    halted: bool,
}

/// The lowest layers. They are one field, so that they can be read while a higher one changes.
#[derive(Clone)]
struct Base {
    env: Env,
    members: Membership,
    consensus: Consensus,
}

impl Base {
    fn view(&self) -> View<'_> {
        self.consensus.view(&self.env, &self.members)
    }
}

impl Node {
    #[must_use]
    pub fn new(now: Time, start: Start) -> Node {
        let base = Base {
            env: Env::new(now, start.id, start.incarnation, start.parse),
            members: Membership::new(now, start.joining),
            consensus: Consensus::new(start.stored, start.seed ^ start.incarnation.0 as u64),
        };

        let mut node = Node {
            base,
            watchdog: Watchdog::new(start.watchdog_left_armed),
            witness_store: StoreClient::default(),
            fences: Fences::default(),
            local: LocalGroups::new(start.first_since_boot),
            readiness: ReadinessChecks::default(),
            planner: Planner::new(Epoch::default()),
            maintenance: MaintenanceTimer::new(start.maintenance_seen),
            commands: Commands::default(),
            leaving: Leaving::default(),
            draft: Draft::default(),
            role_changes: RoleChanges::default(),
            outputs: VecDeque::new(),
            halted: false,
        };

        node.start();
        node
    }

    fn start(&mut self) {
        self.base.members.set_refused_for(self.base.view().stored().refused_for);
        self.run(|node, out| node.base.consensus.load(&node.base.env, &node.base.members, out));
        self.local.probe_running_groups(self.base.view());
        self.local.recall_restarts(self.base.view());
        self.base.consensus.schedule_first_election(&self.base.env, &self.base.members);
    }

    /// Takes one input. Drain [`Node::poll_output`] after each call.
    pub fn handle(&mut self, now: Time, input: Input) {
        if self.halted {
            return;
        }

        let now = now.max(self.base.env.now);
        if let Some(gap) = self.base.members.detect_stall(&self.base.env, now) {
            self.run(|node, out| {
                node.base.consensus.after_stall(&node.base.env, &node.base.members, now, gap, out)
            });
            self.local.silence_after_stall(&self.base.env, now, gap);
        }
        self.base.env.now = now;

        self.base.members.begin_input();
        self.on_input(input);
        self.pass();

        self.base.consensus.check_invariants(&self.base.env);
        invariant!(
            self.base.view().coordinating().is_some() || !self.commands.has_queued(),
            "commands are queued on a follower"
        );
    }

    /// The next output, in order.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Node::handle`] with [`Input::Wake`] if nothing else happens before.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        if self.halted {
            return None;
        }
        let deadlines = [
            Some(self.base.members.deadline(&self.base.env)),
            self.base.view().deadline(),
            self.watchdog.deadline(&self.base.env),
            self.witness_store.deadline(),
            self.fences.deadline(self.base.env.now),
            self.local.deadline(&self.base.env),
            self.planner.deadline(self.base.view(), self.commands.has_queued()),
            self.commands.deadline(),
            self.leaving.deadline(),
        ];
        deadlines.into_iter().flatten().min().map(|at| at.max(self.base.env.now))
    }

    /// One pass of the control loop: compares the wanted state with the actual one. Cheap when
    /// nothing is due.
    fn pass(&mut self) {
        if !self.halted
            && self.base.members.is_restart_due(&self.base.env, self.base.consensus.record())
        {
            self.halt(
                "this daemon was resumed from a snapshot, and must be restarted".into(),
                true,
            );
        }
        if !self.halted {
            self.run(|node, out| {
                node.base.consensus.watch_store(&node.base.env, &node.base.members, out)
            });
        }
        if self.halted {
            return;
        }

        // Find out which nodes are there.
        self.maintenance.note_maintenance(self.base.view());
        self.run(|node, out| {
            node.base.members.detect(&node.base.env, node.base.consensus.record(), out)
        });
        let has_applied = self.base.view().applied().is_some();
        self.run(|node, out| node.base.members.review_history(&node.base.env, has_applied, out));
        self.review_own_standing();
        self.note_own_state();
        self.run(|node, out| {
            node.base.consensus.probe_addresses(&node.base.env, &node.base.members, out)
        });
        for target in self.fences.targets() {
            self.run(|node, out| node.fences.advance_attempt(node.base.view(), &target, out));
        }
        self.run(|node, out| node.fences.check_power_while_waiting(node.base.view(), out));
        self.send_heartbeats();

        // Decide for the cluster.
        self.run(|node, out| {
            node.base.consensus.stand_if_due(
                &node.base.env,
                &node.base.members,
                &node.fences.powered_off(),
                out,
            )
        });
        self.coordinate();

        // Carry the decisions out here.
        self.run(|node, out| node.local.take_on_silence(node.base.view(), out));
        self.run(|node, out| node.readiness.review(node.base.view(), &node.local, out));
        self.run_groups();
        self.run(|node, out| node.local.run_reboot_command(node.base.view(), out));
        if self.watchdog.is_in_use(&self.base.env) {
            self.run(|node, out| {
                let (view, report) = (node.base.view(), node.local.report());
                node.watchdog.update(
                    view,
                    node.local.nothing_runs(&node.base.env),
                    crate::fencing::is_frozen_for_good(view, &view.env.id, report),
                    report,
                    node.local.executor().active_resources(),
                    out,
                )
            });
        }

        self.run(|node, out| node.commands.settle(node.base.view(), out));
        if self.commands.has_queued() && self.base.view().may_propose() {
            self.coordinate();
        }
        self.run(|node, out| {
            node.leaving.leave_if_done(node.base.view(), &node.local, &node.commands, out)
        });
        if !self.halted {
            self.run(|node, out| {
                node.witness_store.request_if_due(node.base.view(), &node.watchdog, out)
            });
        }
    }

    /// Ends a divergence or a refusal that an operator has settled, and stores one that lasts.
    fn review_own_standing(&mut self) {
        if self.base.members.refused_for().is_some() && self.base.view().is_sole_survivor() {
            self.base.members.set_refused_for(None);
            self.local.reconsider();
        }
        self.run(|node, out| {
            node.base.consensus.review_divergence(&node.base.env, &node.base.members, out)
        });
        self.run(|node, out| {
            node.base.consensus.persist_faults(&node.base.env, &node.base.members, out)
        });
    }

    /// Collects what decides whether this node waits before it fences (R40).
    fn note_own_state(&mut self) {
        let view = self.base.view();
        let is_silent = |(name, peer): (_, &Peer)| !peer.alive && !view.env.is_witness_store(name);
        let own = view.peers().iter().any(is_silent).then(|| OwnState {
            lacks_network: self.local.lacks_network(view),
            needs_decision: self.local.needs_decision(view),
            is_out_of_service: self.local.is_out_of_service(view),
            has_command: self.commands.waiting().any(|it| !matches!(it, Command::Leave { .. })),
            starts_cluster: self.commands.waiting().any(|it| *it == Command::StartCluster),
        });
        if self.base.consensus.note_own_state(&self.base.env, &self.base.members, own) {
            self.planner.replan();
        }
    }

    fn run_groups(&mut self) {
        if self.base.view().lease_has_expired() {
            self.run(|node, out| node.base.consensus.lapse_lease(out));
            let event = match self.base.env.is_witness() {
                true => EventData::CoordinatorLost,
                false => EventData::LeaseLapsed {
                    stops_groups: self.watchdog.lease_protects(self.base.view()),
                },
            };
            self.outputs.push_back(Output::Event(event.into()));
        }

        self.run(|node, out| {
            node.local.execute(node.base.view(), &node.watchdog, node.readiness.report(), out)
        });
        if self.run(|node, out| node.local.publish_report(node.base.view(), out)) {
            // A coordinator's own report is evidence like any other, so it acts on it now.
            self.planner.replan();
            self.coordinate();
        }
    }

    /// Ends the daemon; nothing is answered after this.
    fn halt(&mut self, reason: String, failed: bool) {
        self.halted = true;
        self.run(|node, out| {
            node.watchdog.disarm_at_the_end(
                node.base.view(),
                node.local.nothing_runs(&node.base.env),
                out,
            )
        });
        self.outputs.push_back(Output::Halt { reason, failed });
    }
}
