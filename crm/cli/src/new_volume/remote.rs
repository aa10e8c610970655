//! Has another node take a step, through the two daemons.
//!
//! A daemon refuses replayed requests only until it restarts. So each answer carries a random
//! ticket, and a step that changes something uses that ticket up.

use super::progress::write;
use super::{Inspection, Step};
use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::machine::{random_uuid, text_of};
use crm_api::Request;
use crm_core::data::status::NodeState;
use crm_core::types::id::NodeId;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

const STEP_SECONDS_MAX: u32 = 120;
/// After this long without an answer, the caller waits only for a node that is online.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct Order<S> {
    ticket: String,
    step: S,
}

#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    ticket: String,
    inspection: Option<Inspection>,
}

pub(crate) struct RemoteNode<'a> {
    place: &'a NodePaths,
    id: NodeId,
    ticket: String,
}

impl<'a> RemoteNode<'a> {
    pub(crate) fn new(place: &'a NodePaths, id: NodeId) -> RemoteNode<'a> {
        RemoteNode { place, id, ticket: String::new() }
    }

    pub(crate) fn run(&mut self, step: &Step) -> Result<Option<Inspection>, String> {
        let order = serde_json::json!(Order { ticket: self.ticket.clone(), step }).to_string();
        let report = crate::node_parts::new_number();
        let request = |offset| Request::VolumeStep {
            node: self.id.clone(),
            report,
            offset,
            order: order.clone(),
        };
        let waits = |silent: Duration| {
            silent < PATIENCE || (silent.as_secs() <= STEP_SECONDS_MAX.into() && self.is_online())
        };

        let answer: Result<Answer, String> = crate::node_parts::fetch(self.place, request, waits)?;
        let Answer { ticket, inspection } = answer?;
        self.ticket = ticket;
        Ok(inspection)
    }

    fn is_online(&self) -> bool {
        let status = Session::open(self.place).and_then(|mut session| session.status());
        let mut nodes = status.iter().flat_map(|status| &status.nodes);
        nodes.any(|node| node.id == self.id && node.state == NodeState::Online)
    }
}

/// The program that the other node's daemon runs, with its state directory and its socket.
pub(crate) fn serve(args: &[OsString]) -> ExitCode {
    let [_, state, socket] = args else { return ExitCode::FAILURE };
    nix::unistd::alarm::set(STEP_SECONDS_MAX);

    let ticket_file = Path::new(socket).with_file_name("volume-ticket");
    let order = serde_json::from_reader(std::io::stdin())
        .map_err(|_| "its version of crm does not know this step".to_owned());
    let answer = order.and_then(|order| answer(Path::new(state), &ticket_file, &order));
    ExitCode::from(u8::from(serde_json::to_writer(std::io::stdout(), &answer).is_err()))
}

fn answer(state: &Path, ticket_file: &Path, order: &Order<Step>) -> Result<Answer, String> {
    let mut ticket = text_of(ticket_file);
    let changes = !matches!(order.step, Step::Inspect(_));
    if changes && (ticket.is_empty() || ticket != order.ticket) {
        return Err("it has restarted, or another `crm drbd create` is using it".to_owned());
    }
    if changes || ticket.is_empty() {
        ticket = random_uuid();
        write(ticket_file, &ticket, 0o600)?;
    }
    Ok(Answer { ticket, inspection: order.step.run(state)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::new_volume::progress::Stage;
    use crm_test_support::TempDir;

    #[test]
    fn a_step_runs_only_once_and_only_with_the_ticket() {
        let dir = TempDir::new();
        let file = dir.join("ticket");
        let is_run = |ticket: &str| {
            let step = Step::Reach("r0".to_owned(), Stage::Complete);
            let order = Order { ticket: ticket.to_owned(), step };
            answer(dir.path(), &file, &order).expect_err("no plan").contains("the plan for r0")
        };
        assert!(!is_run(""));
        std::fs::write(&file, "one").expect("written");
        assert_eq!(["two", "one", "one"].map(is_run), [false, true, false]);
    }
}
