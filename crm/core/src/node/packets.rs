//! Takes a packet through membership, and passes its message to the component that it is for.

use super::Node;
use crate::data::output::Output;
use crate::data::packet::{Message, Packet, Report};
use crate::data::status::Status;
use crate::membership::receive::Sender;
use crate::types::id::{Incarnation, LinkId, NodeId, RequestId};

impl Node {
    pub(super) fn on_packet(
        &mut self,
        link: LinkId,
        from: &NodeId,
        incarnation: Incarnation,
        packet: Packet,
    ) {
        if self.base.members.is_memory_reverted() || self.base.members.has_ended(from, incarnation)
        {
            return;
        }

        let is_plausible = self.base.view().is_plausible(&packet.message);
        match self.run(|node, out| {
            node.base.members.identify_sender(&node.base.env, link, from, incarnation, &packet, out)
        }) {
            Sender::Admitted => {}
            Sender::NewInstance => {
                let is_dispensable = self.base.view().is_dispensable(from);
                if !self.base.members.may_admit(&self.base.env, from, incarnation, is_dispensable) {
                    return self.run(|node, out| {
                        node.base.members.refuse(&node.base.env, from, incarnation, &packet, out)
                    });
                }
                self.run(|node, out| {
                    node.base.members.admit(&node.base.env, from, incarnation, out)
                });
            }
            Sender::UnknownNode if is_plausible => {
                let own = self.base.view().stamp();
                return self.run(|node, out| {
                    node.base.members.on_unknown_node(
                        &node.base.env,
                        from,
                        incarnation,
                        &packet,
                        own,
                        node.base.consensus.record_without(from),
                        out,
                    )
                });
            }
            Sender::UnknownNode | Sender::Ignored => return,
        }

        let Some(link) = self.base.members.accept(link, from, &packet, is_plausible) else {
            return;
        };

        self.run(|node, out| {
            node.base.members.compare_packet_number(&node.base.env, from, &packet, out)
        });
        if self.base.members.is_memory_reverted() {
            return;
        }

        // A new packet may refute a device's "off", and a proof of death.
        self.run(|node, out| {
            node.fences.judge_readings(&node.base.env, from, incarnation, packet.seen, out)
        });
        self.run(|node, out| node.base.members.doubt_proof(from, incarnation, packet.seen, out));
        if !self.run(|node, out| {
            node.base.members.counts_as_alive(&node.base.env, link, from, &packet, out)
        }) || !self.run(|node, out| node.base.members.hear(&node.base.env, link, from, out))
        {
            return;
        }

        if !self.base.members.has_common_version(&packet) {
            self.run(|node, out| node.base.members.refuse_version(from, &packet, out));
        } else if !self.base.members.distrusts(
            &self.base.env,
            self.base.consensus.record(),
            from,
            &packet.message,
        ) {
            self.on_message(link, from, packet.message);
        }
    }

    fn on_message(&mut self, link: LinkId, from: &NodeId, message: Message) {
        match message {
            Message::Hello | Message::Join { .. } => {}
            Message::Farewell => self.run(|node, out| node.base.members.on_farewell(from, out)),
            Message::NameInUse { by } => {
                // Where there is a coordinator, only its decision counts.
                if self.base.view().coordinator().is_none_or(|coordinator| coordinator == *from) {
                    self.run(|node, out| {
                        node.base.members.on_name_in_use(&node.base.env, from, by, out)
                    });
                }
            }
            Message::Heartbeat(heartbeat) => self.on_heartbeat(link, from, &heartbeat),

            Message::PreVote { epoch } => self.run(|node, out| {
                node.base.consensus.on_pre_vote(
                    &node.base.env,
                    &node.base.members,
                    node.local.nothing_runs(&node.base.env),
                    from,
                    epoch,
                    out,
                )
            }),
            Message::PreVoteReply { epoch, granted, stamp: _ } => {
                self.base.consensus.on_pre_vote_reply(from, epoch, granted);
            }
            Message::VoteRequest { epoch } => self.run(|node, out| {
                node.base.consensus.on_vote_request(
                    &node.base.env,
                    &node.base.members,
                    node.local.nothing_runs(&node.base.env),
                    from,
                    epoch,
                    out,
                )
            }),
            Message::Vote { epoch, store, record } => {
                self.base.consensus.on_vote(from, epoch, store, record)
            }
            Message::Behind { epoch } => {
                self.run(|node, out| node.base.consensus.on_behind(&node.base.env, epoch, out))
            }
            Message::Propose { epoch, record } => self.run(|node, out| {
                node.base.consensus.on_propose(
                    &node.base.env,
                    &node.base.members,
                    from,
                    epoch,
                    *record,
                    out,
                )
            }),
            Message::Accepted { epoch, stamp, store } => {
                self.run(|node, out| {
                    node.base.consensus.on_accepted(
                        &node.base.env,
                        &node.base.members,
                        from,
                        epoch,
                        stamp,
                        store,
                        out,
                    )
                });
            }
            Message::ConfigWanted { stamp } => {
                self.run(|node, out| node.base.consensus.on_config_wanted(from, stamp, out))
            }
            Message::Committed { epoch, stamp } => self.run(|node, out| {
                node.base.consensus.on_committed(
                    &node.base.env,
                    &node.base.members,
                    from,
                    epoch,
                    stamp,
                    out,
                )
            }),

            Message::FileDigests(digests) => {
                self.readiness.on_digests(&self.base.env, from, digests)
            }
            Message::DataOwners(owners) => self.readiness.on_data_owners(from, owners),
            Message::CopyStopped(group) => self.local.on_copy_stopped(self.base.view(), &group),
            Message::Report(report) => self.on_report(from, *report),

            Message::Forward { request, epoch, command } => self.run(|node, out| {
                node.commands.on_forward(
                    node.base.view(),
                    &node.local,
                    from,
                    (request, epoch),
                    *command,
                    out,
                )
            }),
            Message::ForwardReply { request, outcome } => {
                self.run(|node, out| {
                    node.commands.on_forward_reply(node.base.view(), request, outcome, out)
                });
            }
            Message::StatusWanted { request } => {
                let status = Box::new(self.snapshot().status(self.base.env.now));
                self.send(from, Message::StatusReply { request, status });
            }
            Message::StatusReply { request, status } => {
                self.on_status_reply(RequestId(request), *status)
            }
            Message::PreviewWanted(wanted) => {
                self.on_preview_wanted(from.clone(), RequestId(wanted.0), wanted.1)
            }
            Message::PrecheckWanted(wanted) => {
                self.begin_precheck(from.clone(), RequestId(wanted.0), &wanted.1)
            }
            Message::PrecheckReply(reply) => {
                let (request, answer) = (RequestId(reply.0), reply.1);
                self.outputs.push_back(Output::Prechecked { request, answer });
            }
            Message::PreviewReply(reply) => {
                let (request, preview) = (RequestId(reply.0), Box::new(reply.1));
                self.outputs.push_back(Output::Preview { request, preview });
            }
            Message::Removed { record } => self.run(|node, out| {
                node.base.consensus.on_removed(
                    &node.base.env,
                    &node.base.members,
                    from,
                    *record,
                    out,
                )
            }),
            Message::Keys(change) => {
                self.outputs.push_back(Output::ChangeKeys { from: from.clone(), change })
            }
        }
    }

    fn on_report(&mut self, from: &NodeId, report: Report) {
        let roles = report.services.clone();
        if !self.base.members.note_report(&self.base.env, from, report) {
            return;
        }
        self.run(|node, out| node.role_changes.note_roles(node.base.view(), from, &roles, out));
        if self.base.view().coordinating().is_some() {
            self.local.reconsider();
            self.planner.replan();
        }
    }

    fn on_status_reply(&mut self, request: RequestId, status: Status) {
        if self.commands.take_status_request(request) {
            let status = Box::new(self.snapshot().merge_local(status));
            self.outputs.push_back(Output::Status { request, status });
        }
    }
}
