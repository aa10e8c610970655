//! Passes `crm confirm-dead` to the core only if no fencing device contradicts it (R20).

use crate::control::ClientRequest;
use crate::event_loop::Daemon;
use crate::event_loop::loop_event::LoopEvent;
use crate::event_loop::outputs::Flow;
use crm_api::{DeviceCheck, Reply, Request};
use crm_core::data::command::Outcome;
use crm_core::types::id::NodeId;
use tokio::sync::oneshot;

impl Daemon {
    /// Asks the node's devices, and then refuses the confirmation or sends it back to the loop.
    pub(super) fn confirm_dead(
        &self,
        node: NodeId,
        overrides_quorum: bool,
        who: String,
        answer: oneshot::Sender<Reply>,
    ) -> Flow {
        let (sender, reading) = oneshot::channel();
        self.parts.processes.read_power(node.clone(), sender);

        let to_loop = self.parts.to_loop.clone();
        tokio::task::spawn_local(async move {
            let Ok(Reply::Devices(report)) = reading.await else { return };
            let mut devices = report.devices.iter().filter(|device| device.node == node);
            if let Some(finding) = devices.find_map(DeviceCheck::reports_on) {
                let reason = format!("{finding}, so {node} may still run its groups");
                let hint = "cut its power first; if the device is wrong, add `--ignore-device`";
                let refusal = Outcome::Refused { reason, hint: hint.to_owned() };
                let _ = answer.send(Reply::Outcome(refusal));
                return;
            }

            let request = Request::ConfirmDespiteDevices { node, overrides_quorum };
            to_loop.send(LoopEvent::ClientRequest(ClientRequest { request, who, answer }));
        });
        Flow::Continue
    }
}
