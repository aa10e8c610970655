//! The witness's voter for one cluster: a core, its store and its keys. It only votes and stores
//! the cluster state; a witness's core never asks for anything else (R4).

use super::network::Network;
use crate::event_sender::EventSender;
use crate::keys;
use crate::links::{Addresses, Keyring, Origin, Probe};
use crate::store::state_lock;
use crate::store::{StateFile, StoreWriter};
use crate::system::random;
use crm_api::Hinted;
use crm_collections::SortedMap;
use crm_core::data::encoding;
use crm_core::data::packet::Packet;
use crm_core::data::record::Stored;
use crm_core::data::status::Status;
use crm_core::data::status::event::{Event, EventData};
use crm_core::model::{Cluster, WITNESS};
use crm_core::types::id::{Incarnation, LinkId, NodeId, StoreId};
use crm_core::types::time::{Span, Time};
use crm_core::{Destination, Input, Node, Output, Start};
use crm_wire::{AuthKeys, ClusterId, Endpoint};
use nix::fcntl::Flock;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::sync::mpsc::UnboundedReceiver;

/// A voter's files, and the port that its cluster must use.
#[derive(Clone, Debug)]
pub(super) struct VoterConfig {
    pub(super) cluster: String,
    pub(super) authkeys: PathBuf,
    pub(super) state: PathBuf,
    pub(super) port: u16,
}

/// One running instance of a voter.
pub(super) struct Voter {
    node: Node,
    store: StoreId,
    endpoint: Endpoint,
    addresses: Addresses,
    keyring: Keyring,
    writer: StoreWriter,
    /// The origin of a packet that the core rejected and is now answering.
    answers: Option<Origin>,
    /// Replies of the store writer. Each instance has its own channel, so none gets stale ones.
    inbox: UnboundedReceiver<Input>,
    port: u16,
    not_understood: u64,
    /// For each node, its last full-size probe.
    large_probes: SortedMap<NodeId, Time>,
    /// Problems that were already reported.
    reported: Reported,
}

#[derive(Debug, Default)]
struct Reported {
    dismissed: bool,
    port: Option<u16>,
    unsent: Option<String>,
    unexpected_output: bool,
}

/// What a voter passes to the event loop.
#[derive(Debug)]
pub(super) enum VoterOutput {
    Event(Event),
    /// The voter has halted.
    Ended {
        reason: String,
    },
}

/// Everything that a voter reads from disk before it starts.
pub(super) struct VoterFiles {
    keys: AuthKeys,
    lock: Flock<File>,
    store: StateFile,
    loaded: Option<Stored>,
}

impl VoterFiles {
    /// Reads the keys and the store. Call this in a thread, because a disk may hang.
    ///
    /// # Errors
    /// What is wrong with a file, with a hint.
    pub(super) fn read(place: &VoterConfig) -> Result<VoterFiles, String> {
        let keys = keys::load(&place.authkeys).map_err(|error| {
            let reason = Hinted::from(error).reason;
            format!("{reason}\nhint: copy the cluster's authkeys there with mode 600")
        })?;
        crate::store::directories::make_directory(&place.state)?;
        let hint = "its disk hangs: see the kernel's log";
        let lock = state_lock::hold(&place.state.join("lock"), "an unfinished write", hint)?;
        let store = StateFile::new(&place.state);
        let loaded = store.load().map_err(|error| {
            let reason = Hinted::from(error).reason;
            format!(
                "{reason}\nhint: this witness has lost its votes, so it must rejoin as a new \
                 voter. Never restore {path} from a backup; move it away while every node of the \
                 cluster is running",
                path = store.file().display()
            )
        })?;
        Ok(VoterFiles { keys, lock, store, loaded })
    }
}

impl Voter {
    /// Starts a voter. Without a stored state it is a new voter.
    ///
    /// # Errors
    /// No thread or random number is available.
    pub(super) fn begin(
        now: Time,
        place: &VoterConfig,
        files: VoterFiles,
    ) -> Result<(Voter, Vec<Event>), String> {
        let VoterFiles { keys, lock, store, loaded } = files;
        let mut events = Vec::new();
        let stored = match loaded {
            Some(stored) => stored,
            None => {
                let id = StoreId(random::bits()?);
                let directory = place.state.display().to_string();
                events.push(EventData::WitnessIsNew { directory }.into());
                Stored::new(id)
            }
        };
        let incarnation = Incarnation(random::bits()?);
        let cluster = ClusterId::of(&place.cluster);
        let keyring = Keyring::new(&keys);
        let endpoint = Endpoint::new(keys, cluster, WITNESS, incarnation.0)
            .map_err(|error| error.to_string())?;
        let (to_loop, inbox) = EventSender::channel();
        let lock_id = state_lock::id(&lock);
        let writer = StoreWriter::start(store, to_loop, lock)
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        let id = stored.store;
        let mut node = Node::new(
            now,
            Start {
                id: NodeId::new(WITNESS),
                incarnation,
                seed: random::bits()? as u64,
                joining: stored.record.is_none(),
                first_since_boot: false,
                maintenance_seen: None,
                watchdog_left_armed: false,
                stored,
                parse: crm_config::parse_for_core,
            },
        );
        if let Some(lock) = lock_id {
            node.holds_lock(lock);
        }
        let voter = Voter {
            node,
            store: id,
            endpoint,
            addresses: Addresses::default(),
            keyring,
            writer,
            answers: None,
            inbox,
            port: place.port,
            not_understood: 0,
            large_probes: SortedMap::new(),
            reported: Reported::default(),
        };
        Ok((voter, events))
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.node.deadline()
    }

    #[cfg(test)]
    pub(super) fn write(&self, write: crm_core::types::id::WriteId, stored: Box<Stored>) {
        self.writer.write(write, stored);
    }

    pub(super) fn store(&self) -> StoreId {
        self.store
    }

    pub(super) fn status(&self, now: Time) -> Status {
        self.node.status(now)
    }

    /// Counts of rejected datagrams and packets, by reason.
    pub(super) fn rejected(&self) -> SortedMap<String, u64> {
        let by_wire = self.endpoint.rejects().iter().map(|(reject, n)| (reject.name(), n));
        let refused = self.node.refused();
        let own = [("not_understood", self.not_understood)];
        let all = by_wire.chain(refused.reasons()).chain(own).filter(|(_, count)| *count > 0);
        all.map(|(reason, count)| (reason.to_owned(), count)).collect()
    }

    pub(super) fn poll_inbox(
        &mut self,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Input>> {
        self.inbox.poll_recv(context)
    }

    /// # Errors
    /// The new keys are unusable; the old ones stay in use.
    pub(super) fn replace_keys(&mut self, keys: AuthKeys) -> Result<(), String> {
        self.endpoint.replace_keys(keys).map_err(|error| error.to_string())?;
        self.keyring.replace(self.endpoint.keys());
        Ok(())
    }

    /// Opens a datagram for this cluster. Rejected ones are counted, and probes are answered.
    pub(super) fn open(
        &mut self,
        now: Time,
        from: SocketAddr,
        bytes: &[u8],
        network: &mut Network,
    ) -> Option<(Input, Origin)> {
        let opened = self.endpoint.open(now.0, bytes).ok()??;
        let node = NodeId::new(&opened.sender);
        if let Some(probe) = Probe::read(&opened.payload) {
            self.answer_probe(&node, probe, network);
            return None;
        }
        let Ok(packet) = encoding::read_packet(&opened.payload) else {
            self.not_understood += 1;
            return None;
        };
        let link = self.addresses.link_of(&node, from).unwrap_or(LinkId(0));
        Some(Origin::with_input(&opened, packet, link, from))
    }

    /// Lets a node find out whether full-size datagrams pass, which the record needs.
    fn answer_probe(&mut self, node: &NodeId, probe: Probe, network: &mut Network) {
        if !self.addresses.is_node(node) {
            return;
        }
        let large_seen = self.large_probes.entry(node.clone()).or_default();
        let Some(answer) = probe.answer(large_seen, Span::ZERO) else { return };
        let (payload, mut datagrams) = (answer.write(&NodeId::new(WITNESS)), Vec::new());
        if self.endpoint.seal_with(self.keyring.for_node(node), &payload, &mut datagrams).is_ok() {
            for (_, to) in self.addresses.everywhere(node) {
                network.send(to, &datagrams);
            }
        }
    }

    /// Passes a packet to the core and carries out the resulting outputs.
    pub(super) fn packet(
        &mut self,
        now: Time,
        (input, origin): (Input, Origin),
        network: &mut Network,
    ) -> Vec<VoterOutput> {
        self.node.handle(now, input);
        let accepted = self.node.accepted();
        self.addresses.learn(&origin.node, origin.link, origin.from, accepted);
        if accepted {
            self.keyring.note_accepted(&origin);
        } else {
            self.answers = Some(origin);
        }
        let outputs = self.drain_core(network);
        self.answers = None;
        outputs
    }

    /// Passes an input to the core and carries out the resulting outputs.
    pub(super) fn input(
        &mut self,
        now: Time,
        input: Input,
        network: &mut Network,
    ) -> Vec<VoterOutput> {
        self.node.handle(now, input);
        self.drain_core(network)
    }

    fn drain_core(&mut self, network: &mut Network) -> Vec<VoterOutput> {
        let mut outputs = Vec::new();
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Send { to, mut packet, minor } => {
                    self.send(&to, &mut packet, minor, network, &mut outputs);
                }
                Output::Write { write, stored } => self.writer.write(write, stored),
                Output::Event(event) => outputs.push(VoterOutput::Event(event)),
                Output::Configured { cluster, .. } => self.configured(&cluster, &mut outputs),
                Output::Halt { reason, failed } => {
                    if failed {
                        // Do not wait: the loop serves other clusters. The lock keeps the next
                        // voter out until the write has ended.
                        self.writer.abandon();
                    }
                    outputs.push(VoterOutput::Ended { reason });
                }
                // A witness's core gets no requests; the event loop answers clients itself.
                Output::Reply { .. }
                | Output::Status { .. }
                | Output::DryRun { .. }
                | Output::Precheck { .. }
                | Output::MoveStep(_)
                | Output::Reboot(_)
                | Output::Prechecked { .. }
                | Output::Preview { .. }
                | Output::Unwatch { .. } => {}
                // Nodes cannot change the witness's key file.
                Output::ChangeKeys { .. } => {}
                Output::Cancel { .. } | Output::CancelFence { .. } | Output::Ping { .. } => {}
                Output::Run(_)
                | Output::ProbeAddresses { .. }
                | Output::RunHook(_)
                | Output::StartCheck(_)
                | Output::StopCheck { .. }
                | Output::Reprobe { .. }
                | Output::Fence { .. }
                | Output::PowerOn { .. }
                | Output::Acted { .. }
                | Output::CheckDevices { .. }
                | Output::Miswired { .. }
                | Output::StoreCounters(_)
                | Output::WitnessStore(_)
                | Output::Watchdog(_) => {
                    if !std::mem::replace(&mut self.reported.unexpected_output, true) {
                        outputs.push(VoterOutput::Event(EventData::WitnessRefusedAction.into()));
                    }
                }
            }
        }
        outputs
    }

    fn send(
        &mut self,
        to: &Destination,
        packet: &mut Packet,
        minor: u8,
        network: &mut Network,
        outputs: &mut Vec<VoterOutput>,
    ) {
        let node = match to {
            // All paths to a node count as one link (see `Node::keep_configured_peers`).
            Destination::Link { node, .. } | Destination::Node(node) => node,
            // The nodes make the first contact, since only they know the other's address.
            Destination::Contact => return,
        };
        let mut targets = self.addresses.everywhere(node);
        let key = Origin::prepare(packet, &self.keyring, self.answers.as_ref(), &mut targets);
        let mut datagrams = Vec::new();
        let sealed = encoding::write_packet(packet, minor)
            .map_err(|error| error.to_string())
            .and_then(|payload| {
                let sealed = self.endpoint.seal_with(key, &payload, &mut datagrams);
                sealed.map_err(|error| error.to_string())
            });
        match sealed {
            Ok(()) => targets.iter().for_each(|(_, to)| network.send(*to, &datagrams)),
            Err(problem) => {
                if self.reported.unsent.as_ref() != Some(&problem) {
                    let event = EventData::PacketNotSent { error: problem.clone() };
                    outputs.push(VoterOutput::Event(event.into()));
                    self.reported.unsent = Some(problem);
                }
            }
        }
    }

    fn configured(&mut self, cluster: &Cluster, outputs: &mut Vec<VoterOutput>) {
        self.addresses.configure(cluster);
        let dismissed = cluster.witness.is_none();
        if dismissed && !std::mem::replace(&mut self.reported.dismissed, dismissed) {
            outputs.push(VoterOutput::Event(EventData::WitnessDismissed.into()));
        }
        self.reported.dismissed = dismissed;
        let port = cluster.timing.port;
        if port != self.port && self.reported.port.replace(port) != Some(port) {
            let event = EventData::WitnessPortDiffers { cluster_port: port, port: self.port };
            outputs.push(VoterOutput::Event(event.into()));
        }
    }
}

/// The path of a voter's state file, for messages.
pub(super) fn state_file(state: &Path) -> PathBuf {
    StateFile::new(state).file()
}
