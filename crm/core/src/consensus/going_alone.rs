//! Before a node goes on without a peer that may be serving, it asks whether another machine
//! answers for the groups' addresses, whether it could serve clients itself, and whether it is in
//! the network that it knows (R16, R24, R44).
//!
//! Two kinds of nodes ask: one that has started without reaching its peer, and the idle node of a
//! pair during `crm reboot`. The answer can only hold a node back. Unanswered probes prove nothing,
//! so the peer is still fenced wherever it has a device.

use super::{Consensus, Effect, View};
use crate::data::address_probe::{AddressFinding, GroupAddress};
use crate::data::output::Output;
use crate::data::status::event::{EventData, list};
use crate::env::Env;
use crate::membership::Membership;
use crate::model::{Fencing, Group};
use crate::outbox::Outbox;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;
use std::hash::{Hash, Hasher};

/// The time between the end of one round of probes and the next.
const AGAIN: Span = Span::secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct AddressProbes {
    /// When the round began that the shell has not answered yet.
    open: Option<Time>,
    /// When the last round ended. `None` until the first has, and again after a stall.
    ended: Option<Time>,
    /// The last finding that holds this node back, and when it was last made.
    obstacle: Option<(AddressFinding, Time)>,
    /// The obstacle that the log has named.
    reported: Option<AddressFinding>,
}

/// The times are left out, so that a node that only waits keeps its state.
impl Hash for AddressProbes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.ended.is_some(), self.obstacle.as_ref().map(|(finding, _)| finding)).hash(state);
    }
}

impl AddressProbes {
    /// What was found before a stall may no longer be true.
    pub(super) fn after_stall(&mut self) {
        (self.open, self.ended) = (None, None);
    }
}

impl Consensus {
    /// Repeats the probes for as long as this node might go on alone.
    pub(crate) fn probe_addresses(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        // A daemon that has just started usually receives its peer's heartbeat within a moment.
        let nodes = self.view(env, members).nodes_left_behind();
        if nodes.is_empty() || !env.startup_wait_is_over() {
            self.probes = AddressProbes::default();
            return;
        }

        if self.waits.lacks_network() {
            self.probes.obstacle = Some((AddressFinding::NoNetwork, env.now));
        }
        let is_due = self.probes.ended.is_none_or(|at| env.now.since(at) >= AGAIN);
        if is_due && self.probes.open.is_none() {
            self.probes.open = Some(env.now);
            let addresses = self.view(env, members).addresses_to_probe();
            out.output(Output::ProbeAddresses { request: env.now, addresses });
        }

        let obstacle = self.view(env, members).obstacle().cloned();
        if obstacle != self.probes.reported {
            out.event(match obstacle.clone() {
                Some(AddressFinding::Answered(addresses)) => {
                    EventData::AddressesAnswer { nodes, addresses }
                }
                Some(AddressFinding::NoNetwork | AddressFinding::UnknownNetwork(_)) => {
                    EventData::AloneWithoutNetwork { nodes }
                }
                Some(AddressFinding::Unanswered) | None => EventData::MayGoOnAlone { nodes },
            });
            self.probes.reported = obstacle;
        }
    }

    pub(crate) fn on_addresses_probed(
        &mut self,
        env: &Env,
        request: Time,
        finding: AddressFinding,
        out: &mut Outbox<Effect>,
    ) {
        if self.probes.open.take_if(|open| *open == request).is_none() {
            return;
        }
        self.probes.ended = Some(env.now);

        // A serving peer takes its addresses down for a restart, and a switch port that has got its
        // carrier back does not forward at once. So one unanswered round does not end the wait.
        let timing = env.timing;
        let patience = match self.votes_alone(env) {
            true => timing.initdead,
            false => timing.deadtime + timing.tolerated_pause,
        };
        if finding == AddressFinding::Unanswered {
            self.probes.obstacle.take_if(|(_, seen)| request.since(*seen) >= patience);
        } else {
            self.probes.obstacle = Some((finding, env.now));
        }
        out.push(Effect::Replan);
    }
}

impl<'a> View<'a> {
    /// The silent nodes that may be serving, and that this node would go on without.
    fn nodes_left_behind(self) -> SortedSet<NodeId> {
        let (Some(record), Some(cluster)) = (self.record(), &self.env.config) else {
            return SortedSet::new();
        };
        let is_silent = |name: &&NodeId| {
            self.peers().get(*name).is_some_and(|peer| !peer.alive && !peer.is_proved_dead())
        };
        if self.checks_peers_first(record) {
            return self.stored().company.keys().filter(is_silent).cloned().collect();
        }

        let starts_unfenced = cluster.fencing == Fencing::None && self.applied().is_none();
        let is_in_pair = cluster.nodes.len() == 2
            && !cluster.has_witness()
            && cluster.node(&self.env.id).is_some();
        if is_in_pair && (starts_unfenced || self.is_being_rebooted()) {
            return cluster.nodes.iter().map(|node| &node.id).filter(is_silent).cloned().collect();
        }
        SortedSet::new()
    }

    /// The addresses of all groups, except those whose owner is another reachable node.
    fn addresses_to_probe(self) -> Vec<GroupAddress> {
        let groups = self.env.config.iter().flat_map(|cluster| &cluster.groups);
        let has_reachable_owner = |group: &Group| {
            let owner = self.record().and_then(|record| record.owner(&group.id));
            owner.and_then(|it| self.peers().get(it)).is_some_and(|peer| peer.alive)
        };
        groups.filter(|group| !has_reachable_owner(group)).flat_map(GroupAddress::all_of).collect()
    }

    /// Whether probes would notice that this node still serves. True if it has no group.
    pub(super) fn shows_by_an_address(self, node: &NodeId) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), &self.env.config) else { return false };
        let owned = cluster.groups.iter().filter(|group| record.owner(&group.id) == Some(node));
        record.groups_run_by(node) == 0 || owned.flat_map(GroupAddress::all_of).next().is_some()
    }

    /// Whether a node that is left behind may still be serving. False if each such node is off
    /// according to a device that can prove it. An answer to a probe then comes from a machine
    /// outside the cluster.
    fn may_leave_a_serving_node(self) -> bool {
        let is_off = |name: &NodeId| {
            let report = self.peers().get(name).and_then(|peer| peer.reported_off);
            report.is_some_and(|it| it.is_provable)
        };
        !self.nodes_left_behind().iter().all(is_off)
    }

    fn obstacle(self) -> Option<&'a AddressFinding> {
        let (finding, _) = self.consensus.probes.obstacle.as_ref()?;
        self.may_leave_a_serving_node().then_some(finding)
    }

    /// Whether the probes have found a reason to wait.
    pub(crate) fn has_found_an_obstacle(self) -> bool {
        self.obstacle().is_some()
    }

    /// False until the probes have ended without an obstacle, if this node has to make them.
    pub(super) fn may_go_on_alone(self) -> bool {
        let probes = &self.consensus.probes;
        (probes.ended.is_some() && probes.obstacle.is_none()) || !self.may_leave_a_serving_node()
    }

    /// R24: the same for a group that needs no proof of death. If it has addresses and only those
    /// of other groups are answered, the peer does not serve it.
    pub(crate) fn may_start_alone(self, group: &Group) -> bool {
        let Some(AddressFinding::Answered(answered)) = self.obstacle() else {
            return self.may_go_on_alone();
        };
        GroupAddress::all_of(group).map(|it| answered.contains(&it.address)).max() == Some(false)
    }

    /// Why this node does not go on alone, and what the operator can do.
    pub(crate) fn why_not_alone(self) -> Option<String> {
        let who = list(&self.nodes_left_behind());
        match self.obstacle()? {
            AddressFinding::Answered(addresses) => Some(format!(
                "another machine answers for {}, so {who} may be serving, and this node does not \
                 take over. Repair the heartbeat links, and check the firewalls on both sides",
                Vec::from_iter(addresses.iter().map(String::as_str)).join(", ")
            )),
            AddressFinding::NoNetwork => Some(format!(
                "this node cannot reach its clients' network, so it does not take over from {who}, \
                 which may be serving. Repair this node's network"
            )),
            AddressFinding::UnknownNetwork(known) => Some(format!(
                "none of the machines that this node knows as its neighbours answers ({}), so it \
                 may be in the wrong network, and does not take over from {who}, which may be \
                 serving. Check this node's cable and VLAN. If its router is down or was \
                 replaced, start {who}, or switch it off and run `crm confirm-dead`",
                Vec::from_iter(known.iter().map(String::as_str)).join(", ")
            )),
            AddressFinding::Unanswered => None,
        }
    }
}
