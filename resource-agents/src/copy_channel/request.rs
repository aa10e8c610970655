//! Passes the receiver's request to this node's daemon, as `Request::CopySource` of `crm-api`.

use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::{Answer, LISTEN_TIME, OpenError, Request};
use crate::contract::Context;
use crate::contract::deadline::{Deadline, Pause};
use crate::replicated::unix_time;

/// Long enough for the connections of two other receivers to be given up.
const PATIENCE: Duration = LISTEN_TIME.saturating_mul(3);

#[derive(Deserialize)]
struct ReplyLine {
    reply: Reply,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Reply {
    ReportChunk { text: String },
    Problem { kind: String, reason: String },
}

/// Returns the sender's address and its public key.
pub(super) fn until_listening(
    context: &Context,
    node: &str,
    request: &Request,
) -> Result<(SocketAddr, Vec<u8>), OpenError> {
    let unanswered = |why: &str| OpenError::Unanswered(format!("{node} cannot be asked: {why}"));
    let (deadline, mut pause) = (Deadline::after(PATIENCE), Pause::slow());
    // A request with the same number gets the same answer, so it is repeated if that was lost.
    let mut number = unix_time().as_micros() as u64;
    loop {
        let reply = ask(context, node, number, request);
        let error = match reply.map_err(|error| unanswered(&error.to_string()))? {
            Reply::Problem { kind, reason } if kind == "timed-out" => unanswered(&reason),
            Reply::Problem { reason, .. } => return Err(unanswered(&reason)),
            Reply::ReportChunk { text } => match serde_json::from_str(&text) {
                Ok(Answer::Listening { address, key }) => return Ok((address, key)),
                Ok(Answer::PortInUse(address)) => {
                    number += 1;
                    OpenError::Failed(format!("another program on {node} listens at {address}"))
                }
                Ok(Answer::Refused(why)) => {
                    return Err(OpenError::Failed(format!("{node} refuses: {why}")));
                }
                Err(error) => return Err(unanswered(&error.to_string())),
            },
        };
        if !pause.sleep(deadline) {
            return Err(error);
        }
    }
}

fn ask(context: &Context, node: &str, number: u64, request: &Request) -> io::Result<Reply> {
    let path = context.roles.daemon_socket.as_ref();
    let socket = UnixStream::connect(path.ok_or_else(|| io::Error::other("there is no daemon"))?)?;
    socket.set_read_timeout(Some(PATIENCE))?;

    let question = json!({"node": node, "report": number, "order": json!(request).to_string()});
    let line = json!({"v": 1, "request": {"copy-source": question}});
    (&socket).write_all(format!("{line}\n").as_bytes())?;
    let mut line = String::new();
    BufReader::new(socket).read_line(&mut line)?;
    Ok(serde_json::from_str::<ReplyLine>(&line)?.reply)
}
