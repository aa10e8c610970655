//! The meaning of one machine's `keepalived.conf`, with keepalived's defaults and corrections
//! applied.

use super::commands::Command;
use crate::finding::{Finding, Origin};
use std::net::IpAddr;
use std::rc::Rc;

/// The priority of the machine that owns an address. Weights do not change it.
pub(super) const OWNER: i32 = 255;
pub(super) const USUAL_PRIORITY: i32 = 100;

#[derive(Debug)]
pub(super) struct Machine {
    /// The machine's name in `@HOST` conditions.
    pub(super) host: Option<String>,
    pub(super) router_id: Option<(String, Origin)>,
    /// The recipients of mail about changes of state.
    pub(super) mails: Vec<(String, Origin)>,
    /// `vrrp_startup_delay`, in milliseconds.
    pub(super) startup_delay: u64,
    pub(super) units: Vec<Unit>,
    /// A `keepalived.conf` with its `virtual_server` blocks alone.
    pub(super) balancer: Option<(String, Origin)>,
}

/// The unit of failover: a sync group, or an instance that is in no sync group.
#[derive(Debug)]
pub(super) struct Unit {
    pub(super) name: String,
    pub(super) at: Origin,
    /// The election settings of the first instance.
    pub(super) election: Election,
    pub(super) instances: Vec<Instance>,
    pub(super) tracked: Vec<Tracked>,
    pub(super) notify: Vec<Notify>,
    pub(super) notes: Vec<Finding>,
}

#[derive(Debug)]
pub(super) struct Instance {
    pub(super) name: String,
    pub(super) interface: Option<String>,
    /// `virtual_router_id`
    pub(super) number: String,
    pub(super) addresses: Vec<Address>,
    pub(super) routes: Vec<Route>,
    pub(super) own_address: Option<(IpAddr, Origin)>,
    pub(super) peers: Vec<(IpAddr, Origin)>,
    /// After so many milliseconds without an advertisement, a backup takes over.
    pub(super) silence: (u64, Origin),
}

#[derive(Clone, Debug)]
pub(super) struct Election {
    pub(super) priority: i32,
    /// `state MASTER`
    pub(super) begins_as_master: bool,
    pub(super) preempts: bool,
    /// `preempt_delay`, in milliseconds.
    pub(super) delay: u64,
    /// The line of the priority, or of the instance.
    pub(super) at: Origin,
}

#[derive(Debug)]
pub(super) struct Address {
    /// With its prefix length.
    pub(super) text: String,
    pub(super) device: Option<String>,
    pub(super) garp_repeat: Option<u32>,
    pub(super) at: Origin,
}

/// A route or a rule: the arguments of `ip` that add it and that remove it.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) add: String,
    pub(super) remove: String,
    pub(super) at: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Subject {
    Script,
    Process,
    File,
    Interface,
}

/// The test of something that can be tracked. Times are in seconds.
#[derive(Clone, Debug)]
pub(super) struct Probe {
    pub(super) subject: Subject,
    pub(super) name: String,
    pub(super) command: Command,
    pub(super) interval: u32,
    pub(super) timeout: u32,
    pub(super) fall: u32,
    pub(super) rise: u32,
    pub(super) at: Origin,
}

/// A probe that a unit tracks. `reverse` is already part of the probe.
#[derive(Clone, Debug)]
pub(super) struct Tracked {
    pub(super) probe: Rc<Probe>,
    /// While the probe passes, a positive weight is added to the priority. While it fails, a negative one is. With 0, a failure is a fault.
    pub(super) weight: i32,
    pub(super) at: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Master,
    Backup,
    Fault,
    Stop,
}

/// A command that runs when the machine enters a state.
#[derive(Debug)]
pub(super) struct Notify {
    pub(super) state: State,
    pub(super) command: Command,
    /// The script gets the priority as its last argument.
    pub(super) has_priority: bool,
    pub(super) at: Origin,
}

impl Unit {
    pub(super) fn addresses(&self) -> impl Iterator<Item = &Address> {
        self.instances.iter().flat_map(|instance| &instance.addresses)
    }

    /// The first script for one of these states.
    pub(super) fn script(&self, states: &[State]) -> Option<&Notify> {
        self.notify.iter().find(|script| states.contains(&script.state))
    }

    /// The priority with all weights, before it is limited, while every probe passes.
    pub(super) fn total(&self) -> i32 {
        self.election.priority + self.tracked.iter().map(|it| it.weight.max(0)).sum::<i32>()
    }

    /// The priority that the machine announces at this total.
    pub(super) fn announced(&self, total: i32) -> i32 {
        if self.election.priority == OWNER { OWNER } else { total.clamp(1, OWNER - 1) }
    }

    pub(super) fn healthy_priority(&self) -> i32 {
        self.announced(self.total())
    }
}
