//! A connection to the server, in its protocol RESP2.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::time::Duration;

use socket2::{Domain, SockAddr, Socket, Type};

use super::config_file::ConfigFile;
use crate::contract::deadline::{Deadline, Pause};
use crate::replicated::QueryError;
use crate::replicated::fields::Fields;

/// Enough for the list of 100,000 clients.
const MAX_REPLY_BYTES: u64 = 64 << 20;

/// An answer. Nested lists are flattened, and an absent value is an empty text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Values(Vec<String>),
    /// It begins with a code, such as `NOAUTH`.
    Error(String),
}

impl Reply {
    pub(super) fn code(&self) -> Option<&str> {
        match self {
            Reply::Error(error) => error.split(' ').next(),
            Reply::Values(_) => None,
        }
    }

    pub(super) fn values(self) -> Result<Vec<String>, QueryError> {
        let is_busy = self.code() == Some("BUSY");
        match self {
            Reply::Values(values) => Ok(values),
            Reply::Error(_) if is_busy => {
                Err(QueryError::Silent("it is busy with a script or a module's command".into()))
            }
            Reply::Error(error) => {
                Err(QueryError::Refused(format!("the server refuses the agent: {error}")))
            }
        }
    }
}

pub(super) struct Client<'a> {
    stream: BufReader<Socket>,
    config: &'a ConfigFile,
    pub(super) deadline: Deadline,
}

impl<'a> Client<'a> {
    pub(super) fn connect(
        address: &SockAddr,
        config: &'a ConfigFile,
        deadline: Deadline,
    ) -> Result<Client<'a>, QueryError> {
        let domain = if address.is_unix() { Domain::UNIX } else { address.domain() };
        let socket = Socket::new(domain, Type::STREAM, None).map_err(unanswered)?;
        let client = Client { stream: BufReader::new(socket), config, deadline };
        // The timeout also ends the wait for a stalled server whose queue is full.
        let socket = client.socket().map_err(unanswered)?;
        socket.connect(address).map_err(unanswered)?;
        Ok(client)
    }

    fn socket(&self) -> io::Result<&Socket> {
        let (socket, time) = (self.stream.get_ref(), self.deadline.remaining());
        let timeout = Some(time.max(Duration::from_millis(1)));
        socket.set_read_timeout(timeout).and(socket.set_write_timeout(timeout)).map(|()| socket)
    }

    /// Runs a command. An error reply is a refusal.
    pub(super) fn run(&mut self, command: &[&str]) -> Result<Vec<String>, QueryError> {
        self.ask(command)?.values()
    }

    pub(super) fn ask(&mut self, command: &[impl AsRef<[u8]>]) -> Result<Reply, QueryError> {
        let mut replies = self.ask_all(&[command])?;
        replies.pop().ok_or_else(|| QueryError::Failed("the server sent no reply".into()))
    }

    /// Sends the commands together, so that the server runs no other command between them.
    pub(super) fn ask_all(
        &mut self,
        commands: &[&[impl AsRef<[u8]>]],
    ) -> Result<Vec<Reply>, QueryError> {
        let mut request = Vec::new();
        for command in commands {
            request.extend(format!("*{}\r\n", command.len()).bytes());
            for (index, word) in command.iter().map(AsRef::as_ref).enumerate() {
                let word = self.config.renamed(word).filter(|_| index == 0).unwrap_or(word);
                request.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
            }
        }

        // A full server has already sent its error, and closed the connection.
        let _ = self.socket().and_then(|mut socket| socket.write_all(&request));
        commands.iter().map(|_| read_reply(&mut self.stream).map_err(unanswered)).collect()
    }

    pub(super) fn info(&mut self) -> Result<Fields, QueryError> {
        Ok(Fields::parse(&self.run(&["INFO"])?.concat()))
    }

    /// Writes a snapshot, while the server does nothing else.
    pub(super) fn save(&mut self) -> Result<(), QueryError> {
        let mut pause = Pause::new();
        while self.info()?.is_on("rdb_bgsave_in_progress") && pause.sleep(self.deadline) {}
        self.run(&["SAVE"]).map(drop)
    }

    /// A setting of the running server, or that of its file if it does not reveal it.
    pub(super) fn setting(&mut self, name: &str) -> Option<String> {
        let in_file = || self.config.value(name).map(|it| String::from_utf8_lossy(&it).into());
        let in_file = in_file();
        self.run(&["CONFIG", "GET", name]).ok().and_then(|mut it| it.pop()).or(in_file)
    }

    /// Whether `save` is empty.
    pub(super) fn takes_no_snapshots(&mut self) -> bool {
        self.setting("save").map_or(self.config.has_no_snapshots(), |it| it.is_empty())
    }
}

fn read_reply(stream: &mut impl BufRead) -> io::Result<Reply> {
    let mut stream = stream.take(MAX_REPLY_BYTES);
    let (mut values, mut missing) = (Vec::new(), 1_u64);
    while missing > 0 {
        let mut line = Vec::new();
        stream.read_until(b'\n', &mut line)?;
        let (kind, text) = line.split_first().ok_or(ErrorKind::UnexpectedEof)?;
        let text = String::from_utf8_lossy(text.trim_ascii_end()).into_owned();
        missing -= 1;

        match (kind, text.parse::<u64>()) {
            (b'-', _) => return Ok(Reply::Error(text)),
            (b'+' | b':', _) => values.push(text),
            (b'*', count) => missing = missing.saturating_add(count.unwrap_or(0)),
            (b'$', Ok(length)) => {
                let mut value = Vec::new();
                stream.by_ref().take(length).read_to_end(&mut value)?;
                stream.read_exact(&mut [0; 2])?;
                values.push(String::from_utf8_lossy(&value).into_owned());
            }
            (b'$', Err(_)) => values.push(String::new()),
            _ => return Err(io::Error::other("its reply is not in the protocol of Redis")),
        }
    }
    Ok(Reply::Values(values))
}

fn unanswered(error: io::Error) -> QueryError {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            QueryError::Silent("the server did not answer in time".into())
        }
        _ => QueryError::Failed(format!("cannot talk to the server: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_flattened_and_a_broken_one_is_an_error() {
        let read = |text: &str| read_reply(&mut text.as_bytes()).ok();
        let values = ["a\r\nb", "", "7", "OK"].map(String::from).into();
        let nested = "*3\r\n$4\r\na\r\nb\r\n*2\r\n$-1\r\n:7\r\n+OK\r\n";
        assert_eq!(read(nested), Some(Reply::Values(values)));
        assert_eq!(read("-NOAUTH no\r\n").expect("a reply").code(), Some("NOAUTH"));
        for broken in ["", "*2\r\n:1\r\n", "$9\r\nab", "HTTP/1.1 400\r\n"] {
            assert_eq!(read(broken), None, "{broken}");
        }
    }
}
