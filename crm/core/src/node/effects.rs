//! Passes the effects of each component to the others.

use crate::{
    commands, consensus, fencing, leaving, local_groups, membership, planning, readiness,
    witness_store,
};

use super::Node;
use crate::data::command::Command;
use crate::data::output::Output;
use crate::data::packet::Message;
use crate::fencing::Why;
use crate::membership::peer::ProofBy;
use crate::model::Cluster;
use crate::outbox::{Item, Outbox};
use crate::planning::Planner;
use crate::types::id::{Epoch, NodeId};
use std::convert::Infallible;
use std::sync::Arc;

/// How the node passes on the effects of one component.
pub(super) trait Route<E> {
    fn route(&mut self, effect: E);

    /// Runs after each call of the component, before its effects.
    fn after_call(&mut self) {}
}

impl Node {
    /// Calls a component, and then works through its outbox in order. Each effect is complete, with
    /// the effects that it has in turn, before the next one begins.
    pub(super) fn run<E, T>(&mut self, call: impl FnOnce(&mut Self, &mut Outbox<E>) -> T) -> T
    where
        Self: Route<E>,
    {
        let mut out = Outbox::new();
        let result = call(self, &mut out);
        self.deliver(out);
        result
    }

    fn deliver<E>(&mut self, out: Outbox<E>)
    where
        Self: Route<E>,
    {
        self.after_call();
        for item in out.into_items() {
            match item {
                Item::Output(output) => self.outputs.push_back(output),
                Item::Message(to, message) => self.send(&to, *message),
                Item::Effect(effect) => self.route(effect),
            }
        }
    }
}

impl Route<Infallible> for Node {
    fn route(&mut self, _: Infallible) {}
}

impl Route<membership::Effect> for Node {
    fn route(&mut self, effect: membership::Effect) {
        use membership::Effect;
        match effect {
            Effect::ReviewGroups => self.local.reconsider(),
            Effect::Replan => self.planner.replan(),
            Effect::Lost(name) => {
                self.run(|node, out| fencing::report_wait(node.base.view(), &name, out));
                self.local.reconsider();
                self.planner.replan();
                self.base.consensus.on_lost(&self.base.env, &self.base.members, &name);
            }
            Effect::AliveAgain(name) => {
                self.local.reconsider();
                self.base.consensus.forget_confirmation(Some(&name));
                self.run(|node, out| {
                    node.fences.cancel_fences_of_reachable(&node.base.env, &name, out)
                });
                self.planner.replan();
                self.send_heartbeat(&name);
            }
            Effect::NewInstance(name) => self.run(|node, out| {
                node.fences.cancel_fences_of_reachable(&node.base.env, &name, out)
            }),
            Effect::LostByPeer => {
                for name in self.base.view().peers_to_cut_off() {
                    self.run(|node, out| node.base.members.cut_off_peer(&node.base.env, name, out));
                }
            }
            Effect::MemoryReverted => {
                self.run(|node, out| node.fences.cancel_all(out));
                self.give_way("it was reverted to a snapshot", self.base.env.timing.deadtime);
            }
            Effect::NameInUse => self.run(|node, out| {
                node.base.consensus.withdraw(&node.base.env, &node.base.members, out)
            }),
        }
    }
}

impl Route<consensus::Effect> for Node {
    fn route(&mut self, effect: consensus::Effect) {
        use consensus::Effect;
        match effect {
            Effect::ReviewGroups => self.local.reconsider(),
            Effect::Replan => self.planner.replan(),
            Effect::Answer(origin, outcome) => {
                self.run(|node, out| node.commands.answer(node.base.view(), &origin, outcome, out))
            }

            Effect::NewEpoch => self.base.members.expire_proofs(),
            Effect::Elected(epoch) => self.planner = Planner::new(epoch),
            Effect::SteppedDown { why } => {
                self.planner = Planner::new(Epoch::default());
                self.run(|node, out| node.commands.drop_queue(node.base.view(), &why, out));
            }
            Effect::LeaseEnded(at) => self.watchdog.lease_ended(at),

            Effect::RecordReplaced { needs } => self.base.members.note_record(needs),
            Effect::Configured { cluster, text } => self.configure(cluster, text),
            Effect::Applied { new_voters, new_config } => {
                if new_voters {
                    // A node that has lost its vote and is not configured is unknown from now on
                    // (R19).
                    self.base
                        .members
                        .keep_configured_peers(&self.base.env, self.base.consensus.record());
                }
                self.local.on_applied(self.base.view(), new_config);
            }

            Effect::RecordSent(to) => self.base.members.note_record_sent(&self.base.env, &to),
            Effect::AnnounceCommit => {
                for name in self.base.members.peer_names() {
                    self.send_committed(&name);
                }
            }
            Effect::RepeatCommit(to) => self.send_committed(&to),
            Effect::SendHeartbeat(to) => self.send_heartbeat(&to),
            Effect::Diverged(name) => self.base.members.note_diverged(&name),
            Effect::Reunited => self.base.members.forget_divergence(),

            Effect::ConfirmedDead(name) => {
                self.run(|node, out| node.base.members.prove_by_operator(&name, out))
            }
            Effect::FenceInTie(missing) => {
                for name in &missing {
                    self.fence(name, Why::Tie);
                }
                if self.fences.waits_for_its_turn(self.base.view(), &missing) {
                    self.run(|node, out| node.base.consensus.ask_anew(&node.base.env, out));
                }
            }
            Effect::FenceSuccessor(name) => self.fence(&name, Why::PossibleSuccessors),
            Effect::CancelFencing => self.run(|node, out| node.fences.cancel_all(out)),

            Effect::CountVotes => self.run(|node, out| {
                node.base.consensus.count_votes(&node.base.env, &node.base.members, out)
            }),
            Effect::ApplyIfCommitted => self.run(|node, out| {
                node.base.consensus.apply_if_committed(&node.base.env, &node.base.members, out)
            }),
            Effect::Halt(reason) => self.halt(reason, true),
        }
    }
}

impl Route<witness_store::Effect> for Node {
    fn route(&mut self, effect: witness_store::Effect) {
        use witness_store::Effect;
        match effect {
            Effect::Replan => self.planner.replan(),
            Effect::Replaced => {
                self.base.consensus.forget_store_confirmation();
                self.base.members.reset_witness(&self.base.env);
            }
            Effect::NewVoter => self.base.consensus.forget_store_confirmation(),
            Effect::EpochSeen(epoch) => self.base.consensus.hear_of(epoch),
            Effect::EpochConfirmed { epoch, sent } => {
                self.base.consensus.confirm_epoch(epoch, sent)
            }
            Effect::Reply(reply, demand) => self.run(|node, out| {
                node.base.consensus.on_witness_reply(
                    &node.base.env,
                    &node.base.members,
                    *reply,
                    demand,
                    out,
                )
            }),
            Effect::ExtendElection(until) => self.base.consensus.extend_election(until),
        }
    }

    fn after_call(&mut self) {
        self.base.members.note_store_identity(self.witness_store.usable_identity());
    }
}

impl Route<fencing::Effect> for Node {
    fn route(&mut self, effect: fencing::Effect) {
        use fencing::Effect;
        match effect {
            Effect::Replan => self.planner.replan(),
            Effect::PlanAt(at) => self.planner.plan_again_at(Some(at)),
            Effect::Answer(origin, outcome) => {
                self.run(|node, out| node.commands.answer(node.base.view(), &origin, outcome, out))
            }
            Effect::Proved(name, instance) => {
                self.run(|node, out| node.base.members.prove(&name, instance, ProofBy::Device, out))
            }
            Effect::PowerReported(name, off) => {
                self.base.members.note_power(&name, off);
                self.planner.replan();
            }
            Effect::RestartElection => {
                self.run(|node, out| node.base.consensus.ask_anew(&node.base.env, out))
            }
        }
    }
}

impl Route<local_groups::Effect> for Node {
    fn route(&mut self, effect: local_groups::Effect) {
        use local_groups::Effect;
        match effect {
            Effect::RolesReported(roles) => self.run(|node, out| {
                node.role_changes.note_roles(node.base.view(), &node.base.env.id, &roles, out)
            }),
        }
    }
}

impl Route<readiness::Effect> for Node {
    fn route(&mut self, effect: readiness::Effect) {
        use readiness::Effect;
        match effect {
            Effect::ReportChanged => self.local.report_again(),
            Effect::Enabled => self.local.enable_readiness_checks(),
            Effect::StopCopy(group, resources) => {
                self.local.stop_copy(&self.base.env, &group, &resources)
            }
        }
    }
}

impl Route<planning::Effect> for Node {
    fn route(&mut self, effect: planning::Effect) {
        use planning::Effect;
        match effect {
            Effect::Reprobe(requests) => {
                self.run(|node, out| node.local.reprobe(&requests, out));
                for name in self.base.members.peer_names() {
                    self.send_heartbeat(&name);
                }
            }
            Effect::CheckMoves(requests) => {
                self.readiness.check_moves(self.base.env.now, &requests)
            }
            Effect::CheckData(requests) => self.local.check_data(&self.base.env, &requests),
            Effect::Successors(successors) => self.local.set_successors(&successors),
            Effect::SendHeartbeat(to) => self.send_heartbeat(&to),
        }
    }
}

impl Route<commands::Effect> for Node {
    fn route(&mut self, effect: commands::Effect) {
        use commands::Effect;
        match effect {
            Effect::Queue(origin, command) => self.run(|node, out| {
                node.commands.queue(node.base.view(), &node.local, origin, command, out)
            }),
            Effect::OverrideQuorum(name) => self.run(|node, out| {
                let served = node.local.served_groups(node.base.view());
                node.base.consensus.before_confirmation(served);
                node.base.consensus.override_quorum(&node.base.env, &node.base.members, name, out)
            }),
            Effect::StandWithout(name) => self.run(|node, out| {
                let served = node.local.served_groups(node.base.view());
                node.base.consensus.before_confirmation(served);
                node.base.consensus.confirm_dead(&node.base.env, &node.base.members, name, out)
            }),
            Effect::ConfirmedDead(name) => {
                self.run(|node, out| node.base.members.prove_by_operator(&name, out))
            }
            Effect::Fence(name, origin) => self.fence(&name, Why::Operator(origin)),
            Effect::ReplaceCoordinator => self.run(|node, out| {
                node.base.consensus.replace_leader(&node.base.env, &node.base.members, out)
            }),
            Effect::GiveWay => {
                self.give_way("an operator wants to fence it", self.base.env.timing.deadtime * 3)
            }
            Effect::FenceOwner(name) if name == self.base.env.id => {
                self.give_way("it has lost its network", self.base.env.timing.deadtime * 3)
            }
            Effect::FenceOwner(name) => self.fence(&name, Why::CannotServe),
            Effect::ResetRetries(group) => self.planner.reset_retries(group.as_ref()),
            Effect::OwnStatus(request) => {
                let status = Box::new(self.snapshot().status(self.base.env.now));
                self.outputs.push_back(Output::Status { request, status });
            }
        }
    }
}

impl Route<leaving::Effect> for Node {
    fn route(&mut self, effect: leaving::Effect) {
        use leaving::Effect;
        match effect {
            Effect::Begun => {
                self.base.members.announce_leave();
                self.local.set_waits_for_copies(true);
                self.local.reconsider();
            }
            Effect::StopWaiting => self.local.set_waits_for_copies(false),
            Effect::Ask(request) => {
                let command = Command::Leave { node: self.base.env.id.clone() };
                self.run(|node, out| {
                    node.commands.on_operator(node.base.view(), request, command, out)
                });
            }
            Effect::StepDown => self.run(|node, out| {
                node.base.consensus.step_down(&node.base.env, &node.base.members, "it leaves", out)
            }),
            Effect::Halt { reason, failed } => self.halt(reason, failed),
        }
    }
}

impl Node {
    pub(super) fn send(&mut self, to: &NodeId, message: Message) {
        self.run(|node, out| node.base.members.send(to, message, out));
    }

    pub(crate) fn fence(&mut self, target: &NodeId, why: Why) {
        self.run(|node, out| node.fences.want_fence(node.base.view(), target, why, out));
    }

    /// Gives the newest record's configuration to the components, and then to the shell.
    fn configure(&mut self, cluster: Arc<Cluster>, text: Arc<str>) {
        let is_first = self.base.env.config.is_none();
        self.base.env.configure(cluster.clone());

        self.base.members.keep_configured_peers(&self.base.env, self.base.consensus.record());
        self.run(|node, out| {
            node.witness_store.configure(node.base.view(), &cluster, is_first, out)
        });
        self.fences.forget_removed_devices(&self.base.env);
        self.draft.judge_draft(self.base.view());
        self.run(|node, out| node.local.configure_checks(&node.base.env, &cluster, out));

        self.outputs.push_back(Output::Configured { cluster, text });
    }
}
