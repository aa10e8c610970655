//! A node holds the state, takes inputs and produces outputs. The logic is in the other modules.

pub(crate) mod compiled_once;
pub(crate) mod input;
pub(crate) mod output;
pub(crate) mod state_hash;

use crate::commands::Commands;
use crate::commands::timed_maintenance::MaintenanceSeen;
use crate::consensus::authority::Authority;
use crate::consensus::election_state::ElectionState;
use crate::consensus::record::{Record, Stored};
use crate::consensus::stored_state::Store;
use crate::execution::local_state::Local;
use crate::fencing::Fences;
use crate::fencing::unfenced_takeover::Silence;
use crate::fencing::watchdog::Watchdog;
use crate::membership::leave_progress::Leaving;
use crate::membership::peer::Peers;
use crate::membership::unknown_nodes::UnknownNodes;
use crate::model::{Cluster, ParseConfig, Timing, WITNESS};
use crate::protocol::dispatch::OwnInstance;
use crate::protocol::packet::Message;
use crate::rules::{Rule, Rules, Sound};
use crate::status::event::{Event, EventData};
use crate::types::id::{Epoch, Incarnation, NodeId, Stamp};
use crate::types::time::{Span, Time};
use crate::witness_store::StoreClient;
use crate::{Input, Output};
use std::collections::VecDeque;
use std::sync::Arc;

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
pub struct Node<R: Rules = Sound> {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) own_instance: OwnInstance,
    pub(crate) parse: ParseConfig,
    pub(crate) joining: bool,
    pub(crate) random: u64,
    pub(crate) started: Time,
    pub(crate) now: Time,
    pub(crate) outputs: VecDeque<Output>,
    pub(crate) halted: bool,
    /// The configuration in the newest record.
    pub(crate) config: Option<Arc<Cluster>>,
    pub(crate) timing: Timing,
    pub(crate) store: Store,
    pub(crate) peers: Peers<R>,
    /// The number of this daemon instance's next packet, to any peer.
    pub(crate) next_number: u64,
    pub(crate) next_heartbeat: Time,
    pub(crate) standing: ElectionState,
    pub(crate) authority: Authority,
    pub(crate) fences: Fences,
    pub(crate) local: Local<R>,
    pub(crate) readiness: crate::readiness::ReadinessChecks,
    pub(crate) role_changes: crate::status::service_roles::RoleChanges,
    pub(crate) commands: Commands,
    pub(crate) silence: Silence,
    pub(crate) strangers: UnknownNodes,
    /// The highest version that each other node has shown.
    pub(crate) versions: std::collections::BTreeMap<NodeId, u8>,
    pub(crate) leaving: Leaving,
    pub(crate) draft: crate::status::view::Draft,
    pub(crate) refused: crate::protocol::dropped_packets::DroppedPackets,
    /// The last input was a packet that was accepted.
    pub(crate) accepted: bool,
    pub(crate) watchdog: Watchdog,
    pub(crate) maintenance: Option<MaintenanceSeen>,
    pub(crate) witness_store: StoreClient,
}

impl<R: Rules> Node<R> {
    #[must_use]
    #[inline(never)]
    pub fn new(now: Time, start: Start) -> Node<R> {
        let heard_of = start.stored.company.values().map(|stamp| stamp.epoch);
        let highest_epoch = heard_of.fold(start.stored.epoch, Epoch::max);
        let mut node = Node {
            id: start.id,
            incarnation: start.incarnation,
            own_instance: OwnInstance::default(),
            parse: start.parse,
            joining: start.joining,
            random: start.seed ^ (start.incarnation.0 as u64) | 1,
            started: now,
            now,
            outputs: VecDeque::new(),
            halted: false,
            config: None,
            timing: Timing::default(),
            store: Store::new(start.stored),
            peers: Peers::new(),
            next_number: 1,
            next_heartbeat: now,
            standing: ElectionState::new(highest_epoch),
            authority: Authority::default(),
            fences: Fences::default(),
            local: Local::new(),
            readiness: Default::default(),
            role_changes: Default::default(),
            commands: Commands::default(),
            silence: Silence::default(),
            strangers: UnknownNodes::default(),
            versions: Default::default(),
            leaving: Leaving::default(),
            draft: Default::default(),
            refused: Default::default(),
            accepted: false,
            watchdog: Watchdog::new(start.watchdog_left_armed),
            maintenance: start.maintenance_seen,
            witness_store: StoreClient::default(),
        };
        if start.first_since_boot {
            node.local.first_since_boot = true;
            node.local.executor.is_first_since_boot();
        }
        // The state that was read at the start may have been renamed into place and not synced
        // (AS1). It is written once more before any of it is sent to others.
        node.persist(crate::consensus::stored_state::After::Nothing);
        node.use_newest_config();
        node.probe_running_groups();
        if let Some(record) = &node.store.newest.record {
            // A restart that was asked for while no daemon ran here is still to be made (I5).
            node.local.executor.restarts(now, &record.intents.restarts);
        }
        node.standing.stand_at = Some(now + node.timing.keepalive * 2 + node.standing_delay());
        node.resume_candidacy();
        node
    }

    /// Whether the last input was an accepted packet: a new one, from a daemon instance that has
    /// proved itself live. A shell may learn a sender's address only from such packets.
    #[must_use]
    pub fn accepted(&self) -> bool {
        self.accepted
    }

    /// The counts of authentic packets that were ignored.
    #[must_use]
    pub fn refused(&self) -> crate::protocol::dropped_packets::DroppedPackets {
        self.refused
    }

    /// Takes one input. Drain [`Node::poll_output`] after each call.
    #[inline(never)]
    pub fn handle(&mut self, now: Time, input: Input) {
        if self.halted {
            return;
        }
        let now = now.max(self.now);
        self.notice_stall(now);
        self.now = now;
        self.accepted = false;
        match input {
            Input::Wake => {}
            Input::Packet { link, from, incarnation, counter: _, packet } => {
                self.on_packet(link, &from, incarnation, packet);
            }
            Input::Written { write } => self.on_written(write),
            Input::WriteFailed { reason } => {
                self.halt(format!("the store could not be written: {reason}"), true);
            }
            Input::Finished { op, result } if self.local.keepers.finished(op, &result) => {}
            Input::Finished { op, .. } if self.standby_hook_finished(op) => {}
            Input::Finished { op, result } => {
                let input = crate::execution::ExecuteInput::Finished { op, result };
                self.local.handle(now, input);
            }
            Input::Changed { group, resource, what } => {
                self.local.keepers.hint(&group, &resource);
                let input = crate::execution::ExecuteInput::Changed { group, resource, what };
                self.local.handle(now, input);
            }
            Input::RoleSeen { service, report } => self.on_role(service, report),
            Input::Checked { run, health, wavering } => self.on_checked(run, health, wavering),
            Input::Reprobed { run, request } => self.on_reprobed(run, request),
            Input::Fenced { request, result } => self.on_fenced(request, result),
            Input::PowerRead { target, device, on, asked } => {
                self.on_power_read(&target, device, on, asked);
            }
            Input::MiswiredRecalled { target, device } => self.on_miswired_recalled(target, device),
            Input::DevicesAct { within } => {
                self.local.devices_act = within;
                self.local.report_again();
            }
            Input::Pinged { answered } => self.on_pinged(answered),
            Input::Operator { request, command } => self.on_operator(request, command),
            Input::StatusWanted { request } => self.on_status_wanted(request),
            Input::DraftSeen { digest } => self.on_draft(digest),
            Input::TellKeys { to, change } => self.send(&to, Message::Keys(change)),
            Input::WatchdogArmed { armed } => {
                // A watchdog that an earlier instance armed keeps running, even if this one cannot
                // open it.
                self.watchdog.armed = armed;
                self.local.report_again();
                self.local.reconsider();
            }
            Input::Readiness(input) => self.on_readiness(input),
            Input::WitnessStore { id, answer } => self.on_store_answer(id, answer),
            Input::WitnessKeysChanged => self.probe_witness_store(),
            Input::Shutdown { how } => self.on_shutdown(how),
        }
        self.pass();
    }

    /// One pass of the control loop: compares the wanted state with the actual one. Cheap when
    /// nothing is due.
    fn pass(&mut self) {
        if self.halted {
            return;
        }
        self.watch_store();
        if self.halted {
            return;
        }
        self.note_maintenance();
        self.detect();
        self.advance_fences();
        self.check_power_while_waiting();
        self.send_heartbeats();
        self.stand_if_due();
        self.coordinate();
        self.take_on_silence();
        self.review_readiness();
        self.execute();
        self.update_watchdog();
        self.settle_commands();
        self.leave_if_done();
        self.use_witness_store();
    }

    /// The next output, in order.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Node::handle`] with [`Input::Wake`] if nothing else happens before.
    #[must_use]
    #[inline(never)]
    pub fn deadline(&self) -> Option<Time> {
        if self.halted {
            return None;
        }
        let peers = self.peers.values().filter_map(|peer| {
            let dead = peer.dead_at(self.timing.deadtime);
            let late = peer.late_at(self.timing.warntime);
            [dead, late].into_iter().flatten().min()
        });
        let fixed = [
            Some(self.next_heartbeat),
            self.election_deadline(),
            self.coordinator_deadline(),
            self.fences.deadline(self.now),
            self.local.executor.deadline(),
            self.local.report_pace.deadline(),
            self.local.keepers.deadline(self.now),
            self.commands.deadline(),
            self.authority.lease_until().filter(|until| *until > self.now),
            self.leaving.until(),
            self.silence.deadline(),
            self.watchdog_deadline(),
            self.store_deadline(),
            self.witness_store.deadline(),
        ];
        peers.chain(fixed.into_iter().flatten()).min().map(|at| at.max(self.now))
    }

    /// R4: whether this is the witness, which runs no groups, checks none, and never stands for
    /// election.
    pub(crate) fn is_witness(&self) -> bool {
        self.id.as_str() == WITNESS
    }

    /// The newest record, which may not be committed yet.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.store.newest.record.as_ref()
    }

    /// The age of the newest record here, which may not be committed yet.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.store.newest.stamp()
    }

    pub(crate) fn event(&mut self, event: impl Into<Event>) {
        self.outputs.push_back(Output::Event(event.into()));
    }

    /// Ends the daemon; nothing is answered after this.
    pub(crate) fn halt(&mut self, reason: String, failed: bool) {
        self.halted = true;
        self.disarm_at_the_end();
        self.outputs.push_back(Output::Halt { reason, failed });
    }

    /// A number below `bound` from the node's own generator (xorshift), to spread timers.
    pub(crate) fn spread(&mut self, bound: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random.checked_rem(bound).unwrap_or(0)
    }

    /// R13: a gap in the own timer of more than three keepalives means that this node did not run:
    /// its lease has lapsed, and it does not judge its peers before it has listened again.
    fn notice_stall(&mut self, now: Time) {
        let allowed = self.next_heartbeat + self.timing.keepalive * 3;
        if now <= allowed {
            return;
        }
        let gap = now.since(self.next_heartbeat);
        if R::holds(Rule::StallLapsesLease) {
            self.lapse_lease();
        }
        for peer in self.peers.values_mut().filter(|peer| peer.alive) {
            peer.heard = Some(now);
        }
        if let Some(stand) = &mut self.standing.stand_at {
            *stand = (*stand).max(now + self.timing.deadtime);
        }
        self.silence_after_stall(now, gap);
        self.store.after_stall(now, gap);
        self.local.reconsider();
        self.event(EventData::Stalled { gap: whole(gap) });
    }

    /// Makes the newest record's configuration the one in use for addresses and timing.
    pub(crate) fn use_newest_config(&mut self) {
        let Some(record) = &self.store.newest.record else { return };
        let text = record.config.text.clone();
        match (self.parse)(&text) {
            Ok(cluster) => {
                let cluster = Arc::new(cluster);
                self.timing = cluster.timing;
                self.authority.misread = None;
                let is_first = self.config.replace(cluster.clone()).is_none();
                self.keep_configured_peers();
                self.configure_witness_store(&cluster, is_first);
                self.forget_successors();
                self.forget_removed_devices();
                self.judge_draft();
                self.configure_checks(&cluster);
                self.outputs.push_back(Output::Configured { cluster, text });
            }
            Err(reason) => {
                let reason = format!(
                    "this node cannot read the cluster's configuration: {reason}. It starts and stops nothing and cannot be the coordinator. Check whether it runs an older version of crm"
                );
                self.event(EventData::ConfigUnreadable { message: reason.clone() });
                // A witness has no use for the groups in the configuration.
                self.authority.misread = (!self.is_witness()).then_some(reason);
            }
        }
    }

    /// The peers are the configured nodes, every voter and every owner. Before there is a
    /// configuration, every node that has sent an authentic packet is a peer.
    pub(crate) fn keep_configured_peers(&mut self) {
        let (Some(cluster), Some(record)) = (self.config.clone(), &self.store.newest.record) else {
            return;
        };
        // Between a node and the witness all paths count as one link: every packet takes each.
        let links =
            |node: &crate::model::NodeSpec| if self.is_witness() { 1 } else { node.links.len() };
        let mut wanted: std::collections::BTreeMap<NodeId, usize> =
            cluster.nodes.iter().map(|node| (node.id.clone(), links(node))).collect();
        if cluster.has_witness() {
            wanted.insert(NodeId::new(WITNESS), 1);
        }
        let owners = record.grants.values().map(|grant| &grant.owner);
        for name in record.voters.keys().chain(record.old_voters.keys()).chain(owners) {
            wanted.entry(name.clone()).or_insert(1);
        }
        wanted.remove(&self.id);
        self.peers.retain(|id, _| wanted.contains_key(id));
        for (id, links) in wanted {
            let now = self.now;
            let peer = self
                .peers
                .entry(id)
                .or_insert_with(|| crate::membership::peer::Peer::new(now, links));
            peer.links.resize(links, Default::default());
        }
    }
}

/// Rounds down to milliseconds, for display.
pub(crate) fn whole(span: Span) -> Span {
    Span::millis(span.as_millis())
}
