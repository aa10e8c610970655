//! Passes each input of the shell to its component.

use super::Node;
use crate::data::input::{Input, Shutdown};
use crate::data::packet::Message;

impl Node {
    pub(super) fn on_input(&mut self, input: Input) {
        match input {
            Input::Wake => {}
            Input::Packet { link, from, incarnation, counter: _, packet } => {
                self.on_packet(link, &from, incarnation, packet);
            }
            Input::Written { write } => {
                while self.run(|node, out| {
                    node.base.consensus.on_written(&node.base.env, &node.base.members, write, out)
                }) {}
            }
            Input::CountersStored { own } => self.base.members.on_counters_stored(own),
            Input::WriteFailed { reason } => {
                self.halt(format!("the store could not be written: {reason}"), true);
            }

            Input::Finished { op, result } => self.local.on_finished(&self.base.env, op, result),
            Input::Changed { group, resource, what } => {
                self.local.on_changed(&self.base.env, group, resource, what)
            }
            Input::RoleSeen { service, report } => self.local.on_role(service, report),
            Input::Checked { run, health, last } => {
                self.run(|node, out| node.local.on_checked(&node.base.env, run, health, last, out))
            }
            Input::Reprobed { run, request } => self.local.on_reprobed(run, request),

            Input::Fenced { request, result } => {
                self.run(|node, out| node.fences.on_fenced(node.base.view(), request, result, out))
            }
            Input::PowerRead { target, device, on, asked } => {
                self.fences.on_power_read(self.base.view(), &target, device, on, asked);
            }
            Input::SbdPinged { target, device, overdue_at } => self.run(|node, out| {
                node.fences.on_sbd_pinged(node.base.view(), &target, device, overdue_at, out)
            }),
            Input::MiswiredRecalled { target, device } => {
                self.fences.on_miswired_recalled(&self.base.env, target, device)
            }
            Input::Updating(is_updating) => self.local.set_updating(is_updating),
            Input::RebootCommandEnded { since, error } => {
                self.local.on_reboot_command_ended(since, error)
            }
            Input::DevicesAct { within } => self.local.on_devices_measured(within),
            Input::AddressesProbed { request, finding } => self.run(|node, out| {
                node.base.consensus.on_addresses_probed(&node.base.env, request, finding, out)
            }),
            Input::MachineProbed { node: name, is_up } => self.run(|node, out| {
                node.base.consensus.on_machine_probed(&node.base.env, name, is_up, out)
            }),
            Input::Pinged { answered } => {
                self.local.on_silence_pinged(answered);
                self.run(|node, out| node.fences.on_coordinator_pinged(answered, out));
                self.base.consensus.on_pinged(&self.base.env, answered);
            }

            Input::Operator { request, command } => self.run(|node, out| {
                node.commands.on_operator(node.base.view(), request, command, out)
            }),
            Input::StatusWanted { request } => {
                self.run(|node, out| node.commands.on_status_wanted(node.base.view(), request, out))
            }
            Input::PreviewWanted { request, scenario } => {
                self.on_preview_wanted(self.base.env.id.clone(), request, scenario)
            }
            Input::DryRunEnded { from, request, preview } => {
                self.answer_preview(&from, request, preview)
            }
            Input::PrecheckWanted { request, node, precheck } => {
                self.ask_for_precheck(node, request, *precheck)
            }
            Input::PrecheckEnded { from, request, answer } => {
                self.answer_precheck(&from, request, answer)
            }
            Input::DraftSeen { digest, is_outdated } => self
                .run(|node, out| node.draft.on_draft(node.base.view(), digest, is_outdated, out)),
            Input::TellKeys { to, change } => self.send(&to, Message::Keys(change)),
            Input::WatchdogArmed { armed } => {
                self.watchdog.on_armed(armed);
                self.local.report_again();
                self.local.reconsider();
            }
            Input::Readiness(input) => self.run(|node, out| {
                node.readiness.on_input(node.base.view(), &node.local, input, out)
            }),
            Input::WitnessStore { id, answer } => {
                if let Some(sent) = self.run(|node, out| {
                    node.witness_store.on_store_answer(&node.base.env, id, answer, out)
                }) {
                    self.run(|node, out| {
                        node.witness_store.use_store_content(
                            node.base.view(),
                            &node.watchdog,
                            sent,
                            out,
                        )
                    });
                    self.run(|node, out| {
                        node.witness_store.finish_answer(node.base.view(), &node.watchdog, out)
                    });
                }
            }
            Input::WitnessKeysChanged => self.witness_store.probe_now(&self.base.env),

            Input::Shutdown { how: Shutdown::Leave } => {
                self.run(|node, out| node.leaving.begin_leaving(node.base.view(), out))
            }
            Input::Shutdown { how: Shutdown::Keep } => {
                self.run(|node, out| {
                    node.base.consensus.step_down(
                        &node.base.env,
                        &node.base.members,
                        "the daemon is being upgraded",
                        out,
                    )
                });
                self.halt("stopped; what runs here keeps running".to_owned(), false);
            }
        }
    }
}
