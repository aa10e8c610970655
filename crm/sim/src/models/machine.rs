//! One machine: its power, clock, disk and resources, and the daemon if one runs.

use crate::clock::{Clock, Micros};
use crate::faults::pause::Pause;
use crate::models::agents::Agents;
use crate::models::disk::Disk;
use crate::queue::Datagram;
use crate::world::sealed_packets::Envelope;
use crm_collections::SortedMap;
use crm_core::types::id::{Incarnation, NodeId};
use crm_core::{Input, Node};
use std::collections::VecDeque;

/// The state of a machine, from its power supply to its daemon.
#[derive(Clone)]
pub struct Machine {
    pub id: NodeId,
    pub powered: bool,
    /// The number of this boot. Events of an earlier boot are ignored.
    pub boot: u32,
    pub clock: Clock,
    pub disk: Disk,
    pub agents: Agents,
    pub daemon: Option<Daemon>,
    /// The number of this daemon instance. Events of an earlier instance are ignored.
    pub run: u32,
    /// While this is set, the daemon receives no input, and its clock keeps running.
    pub frozen_until: Option<Micros>,
    /// The daemon has just thawed, and its present outputs were decided before the freeze.
    pub is_thawing: bool,
    pub backlog: VecDeque<Mail>,
    /// The whole machine stands still.
    pub pause: Option<Pause>,
    /// When the kernel resets the machine unless it is fed before.
    pub watchdog: Option<Micros>,
    /// Comes back at once after a power cut (fault).
    pub boots_fast: bool,
    /// The machine never returns (`Plan::last_blow`).
    pub lost: bool,
    /// The peers' protocol versions, which a daemon stores for its next instance.
    pub versions: SortedMap<NodeId, u8>,
    /// A daemon ran since it booted.
    pub daemon_ran: bool,
    /// The daemon ended on purpose and is not restarted before things heal.
    pub daemon_ended: bool,
}

/// One run of `crmd`.
#[derive(Clone)]
pub struct Daemon {
    pub node: Node,
    pub incarnation: Incarnation,
    pub envelope: Envelope,
    /// The time of the wake-up that is already queued.
    pub wakes_at: Option<Micros>,
    /// A write has failed, so the daemon must send nothing more (AS1).
    pub write_failed: bool,
    /// The daemon was asked to exit.
    pub ending: bool,
    /// The daemon has opened the watchdog.
    pub watchdog_open: bool,
    /// Inputs that the daemon's own outputs caused. They are delivered after those outputs.
    pub later: VecDeque<Input>,
    pub(crate) probes: crate::models::needs::Probes,
}

/// What waits for a daemon that is frozen.
#[derive(Clone, Debug)]
pub enum Mail {
    Input(Input),
    Datagram(Datagram),
}

impl Machine {
    #[must_use]
    pub fn new(id: NodeId, disk: Disk) -> Machine {
        Machine {
            id,
            powered: false,
            boot: 0,
            clock: Clock::new(0, 0, 0),
            disk,
            agents: Agents::default(),
            daemon: None,
            run: 0,
            frozen_until: None,
            is_thawing: false,
            backlog: VecDeque::new(),
            pause: None,
            watchdog: None,
            boots_fast: false,
            lost: false,
            versions: SortedMap::new(),
            daemon_ran: false,
            daemon_ended: false,
        }
    }

    /// Whether this daemon instance still runs, and can take an input.
    #[must_use]
    pub fn runs(&self, run: u32) -> bool {
        self.run == run && self.daemon.is_some()
    }

    /// Takes the daemon away; false if there is none.
    pub fn ends(&mut self) -> bool {
        let Some(daemon) = self.daemon.take() else { return false };
        self.versions.clone_from(daemon.node.versions());
        true
    }

    /// Keeps something for a frozen daemon. A socket buffer is finite.
    pub fn keep(&mut self, mail: Mail) {
        let datagrams = self.backlog.len();
        if matches!(mail, Mail::Input(_)) || datagrams < BACKLOG_MAX {
            self.backlog.push_back(mail);
        }
    }
}

/// Datagrams that a socket holds for a daemon that does not read.
const BACKLOG_MAX: usize = 400;
