//! A voter whose knowledge a test sets directly.

use super::short_configs::parse;
use crate::consensus::{Consensus, Effect, View};
use crate::data::output::Output;
use crate::data::record::{Record, Stored};
use crate::env::Env;
use crate::membership::Membership;
use crate::membership::peer::Peer;
use crate::outbox::{Item, Outbox};
use crate::types::id::{Epoch, Incarnation, LinkId, NodeId, StoreId};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;

pub(crate) const TICK: Span = Span(1);
pub(crate) const FIRST_RUN: Incarnation = Incarnation(1);
pub(crate) const SECOND_RUN: Incarnation = Incarnation(2);
pub(super) const DISK: StoreId = StoreId(1);
pub(super) const EPOCH: Epoch = Epoch(2);

/// Something that a test changes, and its description.
pub(super) type Case = (&'static str, fn(&mut Voter));

/// Node `a`, which has run for a minute and may decide a tie. All nodes vote and are reachable.
pub(crate) struct Voter {
    pub(crate) env: Env,
    pub(super) members: Membership,
    pub(super) consensus: Consensus,
}

impl Voter {
    pub(crate) fn new(config: &str) -> Voter {
        let cluster = parse(config).unwrap();
        let mut record = Record::founding(config, &"a".into(), DISK);
        record.voters = cluster.nodes.iter().map(|node| (node.id.clone(), DISK)).collect();
        record.old_voters = record.voters.clone();

        let mut env = Env::new(Time(0), "a".into(), FIRST_RUN, parse);
        env.configure(cluster.clone().into());
        let mut members = Membership::new(env.now, false);
        members.keep_configured_peers(&env, Some(&record));
        let mut consensus = Consensus::new(Stored { record: Some(record), ..Stored::new(DISK) }, 1);
        consensus.authority.joined = true;
        env.now += Span::secs(60);

        let mut voter = Voter { env, members, consensus };
        for node in &cluster.nodes[1..] {
            voter.meet(node.id.as_str(), FIRST_RUN);
        }
        voter
    }

    pub(crate) fn view(&self) -> View<'_> {
        self.consensus.view(&self.env, &self.members)
    }

    pub(crate) fn peer(&mut self, name: &str) -> &mut Peer {
        self.members.peers_mut().get_mut(&name.into()).unwrap()
    }

    pub(super) fn record(&mut self) -> &mut Record {
        self.consensus.store.newest.record.as_mut().unwrap()
    }

    /// This instance of a peer sends its first packets.
    pub(crate) fn meet(&mut self, name: &str, run: Incarnation) {
        let now = self.env.now;
        let peer = self.peer(name);
        for number in [1, 2] {
            peer.session.judge(FIRST_RUN, 1, run, number, Some(FIRST_RUN), 1);
        }
        peer.session.admit(run, 1);
        peer.forget_instance(now);
        peer.hear(now, LinkId(0));
    }

    /// Becomes a candidate in [`EPOCH`]. Returns what it does once its own vote is on disk.
    pub(crate) fn stand(&mut self) -> Vec<Item<Effect>> {
        let mut out = Outbox::new();
        self.consensus.stand(&self.env, &self.members, EPOCH, &mut out);
        self.finish_writes(out)
    }

    pub(super) fn finish_writes(&mut self, out: Outbox<Effect>) -> Vec<Item<Effect>> {
        let mut after = Outbox::new();
        for item in out.into_items() {
            if let Item::Output(Output::Write { write, .. }) = item {
                self.consensus.on_written(&self.env, &self.members, write, &mut after);
            }
        }
        after.into_items()
    }
}

pub(super) fn nodes(names: &str) -> SortedSet<NodeId> {
    names.split_whitespace().map(NodeId::new).collect()
}
