//! Logs in over PostgreSQL's own protocol, because `psql` does not show the code of a failed login.

use std::io::{self, Read, Write};
use std::path::Path;

use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{self, Uid};
use socket2::{Domain, SockAddr, Socket, Type};

use super::client::APPLICATION;
use crate::agents::pgsql::Instance;
use crate::contract::deadline::Deadline;
use crate::shared::syscall;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Login {
    Succeeds,
    /// The probe has no password, so it cannot see what would follow.
    NeedsPassword,
    Fails(ServerError),
}

/// The fields of an error that do not depend on the server's language.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ServerError {
    pub(crate) sqlstate: String,
    /// The file of PostgreSQL's source code that raised it.
    pub(crate) source_file: String,
    /// It has a context, such as the function of a login trigger.
    pub(crate) has_context: bool,
}

const PROTOCOL_3: u32 = 3 << 16;
const LONGEST_MESSAGE: usize = 64 * 1024;
const TERMINATE: &[u8] = b"X\0\0\0\x04";

/// Logs in as the agent's role, and out again.
pub(crate) fn log_in(instance: &Instance, socket: &Path, deadline: Deadline) -> io::Result<Login> {
    let user = instance.owner().map_err(io::Error::other)?.credentials.uid;
    let mut server = Server { socket: connect_as(user, socket)?, deadline };
    server.socket.write_all(&startup_message(instance)?)?;
    let login = read_answer(&mut server)?;
    if login == Login::Succeeds {
        let _ = server.socket.write_all(TERMINATE);
    }
    Ok(login)
}

/// Peer authentication sees the user who has called `connect`, so a child does that.
fn connect_as(user: Uid, path: &Path) -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM.cloexec().nonblocking(), None)?;
    let address = SockAddr::unix(path)?;
    let child = syscall::fork(|| {
        let is_user = !unistd::geteuid().is_root() || unistd::setuid(user).is_ok();
        i32::from(!is_user || socket.connect(&address).is_err())
    })?;
    match waitpid(child, None)? {
        WaitStatus::Exited(_, 0) => socket.set_nonblocking(false).map(|()| socket),
        _ => Err(io::ErrorKind::ConnectionRefused.into()),
    }
}

fn startup_message(instance: &Instance) -> io::Result<Vec<u8>> {
    let (user, database) = (&instance.login, &instance.database);
    let fields = format!("user\0{user}\0database\0{database}\0application_name\0{APPLICATION}\0\0");
    let length = u32::try_from(fields.len() + 8).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), &PROTOCOL_3.to_be_bytes(), fields.as_bytes()].concat())
}

fn read_answer(server: &mut impl Read) -> io::Result<Login> {
    loop {
        let mut header = [0; 5];
        server.read_exact(&mut header)?;
        let [kind, length @ ..] = header;
        let length = (u32::from_be_bytes(length) as usize).checked_sub(length.len());
        let length = length.filter(|it| *it <= LONGEST_MESSAGE);
        let mut body = vec![0; length.ok_or(io::ErrorKind::InvalidData)?];
        server.read_exact(&mut body)?;
        match kind {
            b'R' if body != [0; 4] => return Ok(Login::NeedsPassword),
            b'E' => return Ok(Login::Fails(ServerError::parse(&body))),
            b'Z' => return Ok(Login::Succeeds),
            _ => {}
        }
    }
}

impl ServerError {
    fn parse(body: &[u8]) -> ServerError {
        let field = |tag: u8| {
            let value = body.split(|byte| *byte == 0).find_map(|it| it.strip_prefix(&[tag]))?;
            Some(String::from_utf8_lossy(value).into_owned())
        };
        ServerError {
            sqlstate: field(b'C').unwrap_or_default(),
            source_file: field(b'F').unwrap_or_default(),
            has_context: field(b'W').is_some(),
        }
    }
}

/// A connection whose reads end at the deadline.
struct Server {
    socket: Socket,
    deadline: Deadline,
}

impl Read for Server {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // A timeout that is rounded to zero would never end.
        let remaining = self.deadline.remaining();
        if remaining.as_millis() == 0 {
            return Err(io::ErrorKind::TimedOut.into());
        }
        self.socket.set_read_timeout(Some(remaining))?;
        self.socket.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_after_the_authentication_is_read_and_other_text_is_refused() {
        let read = |mut bytes: &[u8]| read_answer(&mut bytes).ok();
        let error = ServerError { sqlstate: "58P01".to_owned(), ..ServerError::default() };
        assert_eq!(read(b"R\0\0\0\x08\0\0\0\0E\0\0\0\x0cC58P01\0\0"), Some(Login::Fails(error)));
        assert_eq!(read(b"R\0\0\0\x08\0\0\0\x0a"), Some(Login::NeedsPassword));
        for other in [&b"Ecould not fork new process\0"[..], b"E\0\0\0\x01", b"E\0\0\0\x09C", b""] {
            assert_eq!(read(other), None);
        }
    }
}
