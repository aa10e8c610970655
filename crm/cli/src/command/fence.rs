//! `crm fence`: powers a node off at the operator's request.

use crate::args::Waiting;
use crate::daemon_client::Session;
use crate::output::{Failure, Output, done};
use crate::steps::confirm::agreed;
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::types::id::NodeId;

pub(super) fn run(
    session: &mut Session,
    node: NodeId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let question = format!("power node {node} off, with everything that runs there?");
    if !waiting.yes && !agreed(&question)? {
        return Err(Failure::refused("not confirmed", "pass --yes to confirm"));
    }
    let message = session.change(Command::Fence { node })?;
    done(output, &message)
}
