//! Runs a step of `crm drbd create` that another node has ordered. The program `crm` does the work,
//! limits its own time, and refuses an order that would change something without the current
//! ticket.

use crate::agent_program::AgentProgram;
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Called by this name, `crm` reads an order from its input and prints a `Result` as JSON.
pub const VOLUME_STEP_PROGRAM: &str = "crm-volume-step";
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub(super) fn run(state: &Path, socket: &Path, program: AgentProgram, order: &str) -> String {
    let answer = call(state, socket, program, order);
    answer.unwrap_or_else(|error| serde_json::json!({ "Err": error.to_string() }).to_string())
}

fn call(state: &Path, socket: &Path, program: AgentProgram, order: &str) -> io::Result<String> {
    let mut command = Command::new(program.open().map_err(io::Error::other)?);
    command.arg0(VOLUME_STEP_PROGRAM).arg(state).arg(socket);
    command.env_clear().env("PATH", PATH).stdin(crm_linux::child::input_file(order)?);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;

    let mut answer = String::new();
    let read = child.stdout.take().map(|mut output| output.read_to_string(&mut answer));
    // The daemon may have reaped it already.
    let _ = child.wait();
    match read.transpose()? {
        Some(1..) => Ok(answer),
        _ => Err(io::Error::other("the step did not end in time; a disk may hang")),
    }
}
