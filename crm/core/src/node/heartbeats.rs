//! A heartbeat carries something for most components. This file collects and distributes those
//! parts.

use super::Node;
use crate::data::packet::Heartbeat;
use crate::fencing::compare_verdicts;
use crate::local_groups::LocalGroups;
use crate::membership::failure_detector::HeartbeatNews;
use crate::types::id::{LinkId, NodeId};

impl Node {
    /// Sends a heartbeat on every link when it is due.
    pub(super) fn send_heartbeats(&mut self) {
        let store = self.base.view().stored().store;
        if !self.run(|node, out| node.base.members.begin_heartbeats(&node.base.env, store, out)) {
            return;
        }
        self.base.env.writes_alone = self.local.groups_writing_alone();
        for name in self.base.members.peer_names() {
            self.send_heartbeat(&name);
        }

        // Repeat whatever a lost packet would leave undone.
        self.run(|node, out| node.local.resend_report(node.base.view(), out));
        self.run(|node, out| {
            node.base.consensus.resend_election(&node.base.env, &node.base.members, out)
        });
        self.run(|node, out| {
            node.base.consensus.resend_record(&node.base.env, &node.base.members, out)
        });
    }

    pub(super) fn send_heartbeat(&mut self, to: &NodeId) {
        if !self.base.members.may_send_heartbeat(&self.base.env, to) {
            return;
        }

        // R39: an earlier instance in this boot may have left its counter unsynced. The shell syncs
        // it before the first write of the state.
        let is_synced = self.local.is_first_since_boot() || self.base.view().durable().writes > 0;
        let counters = self.base.members.counter_report(&self.base.env, to).filter(|_| is_synced);

        let mut heartbeat = Heartbeat {
            report: self.local.report().number,
            taken: self.local.taken_groups(),
            serving: self.local.served_groups_for(self.base.view(), to),
            writes_alone: LocalGroups::groups_writing_alone_for(self.base.view(), to),
            progress: self.local.progress(),
            miswired: self.fences.miswired(),
            config_differs: self.draft.differs().is_some(),
            config_outdated: self.draft.is_outdated(),
            witness_store: self.witness_store.report(),
            counters,
            ..self.base.view().heartbeat_for(to)
        };
        if let Some(leading) = &mut heartbeat.leading {
            leading.other_copies = self.local.other_copies(self.base.view(), to);
            self.planner.add_requests(to, leading);
        }
        self.run(|node, out| node.base.members.send_on_links(&node.base.env, to, heartbeat, out));
    }

    pub(super) fn on_heartbeat(&mut self, link: LinkId, from: &NodeId, beat: &Heartbeat) {
        if let Some(report) = &beat.counters {
            let view = self.base.view();
            let (store, applied) =
                (view.stored().store, view.applied().map(|it| it.record.clone()));
            self.run(|node, out| {
                node.base.members.compare_counter(
                    &node.base.env,
                    from,
                    report,
                    store,
                    applied.as_deref(),
                    out,
                )
            });
            if self.base.members.is_memory_reverted() {
                return;
            }
        }

        // These compare it with the last heartbeat, which membership then replaces.
        let answers = self.base.view().is_paced_by(from);
        self.run(|node, out| compare_verdicts(node.base.view(), from, beat, out));

        let has_applied = self.base.view().applied().is_some();
        let news = self.run(|node, out| {
            node.base.members.note_heartbeat(&node.base.env, link, from, beat, has_applied, out)
        });
        self.base.consensus.hear_of(beat.epoch);
        self.run(|node, out| {
            node.base.consensus.remember_successors(&node.base.env, &node.base.members, from, out)
        });
        self.run(|node, out| node.local.on_taken(node.base.view(), from, beat, out));
        if news.newer && !beat.serving.is_empty() {
            let served = self.local.served_groups(self.base.view());
            self.run(|node, out| {
                node.base.consensus.compare_served(
                    &node.base.env,
                    &node.base.members,
                    from,
                    beat,
                    &served,
                    out,
                )
            });
        }

        if !self.base.members.may_vote_twice(&self.base.env, self.base.consensus.record(), from) {
            self.count_acknowledgements(from, beat, news);
        }
        self.follow_coordinator(from, beat, news);

        if answers {
            self.base.members.advance_heartbeats(&self.base.env);
            self.send_heartbeats();
            self.base.members.delay_heartbeats(&self.base.env);
        }
    }

    /// What a follower's heartbeat means to the coordinator.
    fn count_acknowledgements(&mut self, from: &NodeId, beat: &Heartbeat, news: HeartbeatNews) {
        if let Some((sent, _)) = beat.heard {
            self.base.consensus.on_acknowledged_beat(&self.base.env, from, beat, sent);
        }
        if news.newer && news.changed && self.base.view().asks_for_renewal(from, beat) {
            self.send_heartbeat(from);
        }

        // A heartbeat reports only durable state (H21), so it replaces a lost acknowledgement.
        self.run(|node, out| {
            node.base.consensus.on_accepted(
                &node.base.env,
                &node.base.members,
                from,
                beat.epoch,
                beat.stamp,
                beat.store,
                out,
            )
        });
    }

    /// What the coordinator's heartbeat means to a follower.
    fn follow_coordinator(&mut self, from: &NodeId, beat: &Heartbeat, news: HeartbeatNews) {
        let Some(leading) = &beat.leading else { return };
        if !self
            .run(|node, out| node.base.consensus.follow(&node.base.env, from, beat, leading, out))
        {
            return;
        }

        if news.newer {
            self.run(|node, out| node.local.on_copies_listed(&leading.other_copies, out));
            self.run(|node, out| node.local.reprobe(&leading.reprobe, out));
            self.local.check_data(&self.base.env, &leading.check_data);
            self.local.set_successors(&leading.successors);
            self.readiness.check_moves(self.base.env.now, &leading.check_moves);
        }

        if let Some(committed) = leading.committed {
            self.run(|node, out| {
                node.base.consensus.on_committed(
                    &node.base.env,
                    &node.base.members,
                    from,
                    beat.epoch,
                    committed,
                    out,
                )
            });
        }
        if let Some((sent, left)) = leading.renews {
            self.run(|node, out| {
                node.base.consensus.renew_lease(&node.base.env, beat.epoch, sent, left, out)
            });
        }
    }
}
