//! A blocking client of the control socket.

use crate::message::{Reply, ReplyLine, Request, RequestLine, StampedEvent, decode};
use crate::sanitize::plain;
use crate::{Annotations, ApiError, REPLY_BYTES_MAX};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The default socket of `crmd`.
pub const DEFAULT_SOCKET: &str = "/run/crm/crm.sock";

/// How long a request may take: longer than the daemon's own limit, so that its answer is seen.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(45);
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The daemon closes a connection that is idle for a minute, for example while an operator reads a question.
const RECONNECT_AFTER: Duration = Duration::from_secs(30);

/// One connection to the daemon of this node.
#[derive(Debug)]
pub struct Client {
    reader: BufReader<UnixStream>,
    timeout: Duration,
    path: PathBuf,
    used: Instant,
    masked: bool,
}

impl Client {
    /// Connects.
    ///
    /// # Errors
    /// [`ApiError::NoDaemon`] if no daemon listens, [`ApiError::NotAllowed`] if the user has no
    /// access.
    pub fn connect(path: impl AsRef<Path>) -> Result<Client, ApiError> {
        let path = path.as_ref();
        let stream = UnixStream::connect(path).map_err(|source| match source.kind() {
            io::ErrorKind::PermissionDenied => ApiError::NotAllowed { path: path.to_owned() },
            _ => ApiError::NoDaemon { path: PathBuf::from(path), source },
        })?;
        stream.set_write_timeout(Some(WRITE_TIMEOUT)).map_err(ApiError::Broken)?;
        let client = Client::new(stream, path);
        client.patience(Some(client.timeout))?;
        Ok(client)
    }

    /// Connects for a program that passes messages on to other readers. The daemon masks them as for a restricted user.
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub fn connect_masked(path: impl AsRef<Path>) -> Result<Client, ApiError> {
        Ok(Client { masked: true, ..Client::connect(path)? })
    }

    fn new(stream: UnixStream, path: &Path) -> Client {
        let (reader, path) = (BufReader::new(stream), path.to_owned());
        Client { reader, timeout: ANSWER_TIMEOUT, path, used: Instant::now(), masked: false }
    }

    /// Waits this long for an answer.
    ///
    /// # Errors
    /// [`ApiError::Broken`] if the socket refuses.
    pub fn set_timeout(&mut self, timeout: Duration) -> Result<(), ApiError> {
        self.timeout = timeout.max(Duration::from_millis(1));
        self.patience(Some(self.timeout))
    }

    fn patience(&self, timeout: Option<Duration>) -> Result<(), ApiError> {
        self.reader.get_ref().set_read_timeout(timeout).map_err(ApiError::Broken)
    }

    /// Sends one request and returns the reply.
    ///
    /// # Errors
    /// [`ApiError::Problem`] with the daemon's reason if it refused, or else the connection's
    /// error.
    pub fn request(&mut self, request: Request) -> Result<Reply, ApiError> {
        self.send(request)?;
        match self.receive()? {
            Reply::Problem(problem) => Err(ApiError::Problem(problem)),
            reply => Ok(reply),
        }
    }

    /// What the history adds to the status.
    ///
    /// # Errors
    /// As [`Client::request`].
    pub fn background(&mut self) -> Result<Annotations, ApiError> {
        match self.request(Request::Background)? {
            Reply::Background(background) => Ok(background),
            _ => Err(ApiError::unexpected_reply()),
        }
    }

    /// Events after `since`; with `follow` it never ends by itself.
    ///
    /// # Errors
    /// As [`Client::request`].
    pub fn stream(self, since: Option<u64>, follow: bool) -> Result<Stream, ApiError> {
        self.listen(Request::Events { since, follow }, follow)
    }

    /// The history of the cluster since that time, in microseconds since the Unix epoch. With
    /// `follow` it never ends by itself.
    ///
    /// # Errors
    /// As [`Client::request`].
    pub fn history(self, since: Option<u64>, follow: bool) -> Result<Stream, ApiError> {
        self.listen(Request::History { since, follow }, follow)
    }

    fn listen(mut self, request: Request, follow: bool) -> Result<Stream, ApiError> {
        self.send(request)?;
        if follow {
            self.patience(None)?;
        }
        Ok(Stream { client: self, ended: false, missed: 0 })
    }

    fn send(&mut self, request: Request) -> Result<(), ApiError> {
        let line = RequestLine { masked: self.masked, ..RequestLine::new(request) }.to_line()?;
        if self.used.elapsed() > RECONNECT_AFTER {
            self.reader = Client::connect(&self.path)?.reader;
            self.patience(Some(self.timeout))?;
        }
        match self.reader.get_mut().write_all(&line) {
            // A daemon that refuses a connection sends its reason before it closes. Go on to read
            // that.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            result => result.map_err(|error| self.broken(error)),
        }
    }

    fn receive(&mut self) -> Result<Reply, ApiError> {
        let mut line = Vec::new();
        let limit = REPLY_BYTES_MAX as u64 + 1;
        let read = (&mut self.reader).take(limit).read_until(b'\n', &mut line);
        read.map_err(|error| self.broken(error))?;
        self.used = Instant::now();
        if line.is_empty() {
            return Err(ApiError::Closed);
        }
        if line.last() != Some(&b'\n') {
            return Err(match line.len() > REPLY_BYTES_MAX {
                true => ApiError::TooLong { bytes: line.len(), most: REPLY_BYTES_MAX },
                false => ApiError::Closed,
            });
        }
        let reply = decode::<ReplyLine>(&line)?.reply;
        match plain(&line) {
            // A configuration is passed on unchanged, because its digest identifies it.
            Some(plain) if !matches!(reply, Reply::Config(_) | Reply::RevisionText(_)) => {
                Ok(decode::<ReplyLine>(&plain)?.reply)
            }
            _ => Ok(reply),
        }
    }

    fn broken(&self, error: io::Error) -> ApiError {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                ApiError::TimedOut { seconds: self.timeout.as_secs() }
            }
            io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset => ApiError::Closed,
            _ => ApiError::Broken(error),
        }
    }
}

/// Events as they come.
#[derive(Debug)]
pub struct Stream {
    client: Client,
    ended: bool,
    missed: u64,
}

impl Stream {
    /// How many events the daemon could not keep for this listener.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.missed
    }
}

impl Iterator for Stream {
    type Item = Result<StampedEvent, ApiError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.ended {
            match self.client.receive() {
                Ok(Reply::Event(entry)) => return Some(Ok(entry)),
                Ok(Reply::Missed(count)) => self.missed = self.missed.saturating_add(count),
                Ok(Reply::End) => self.ended = true,
                Ok(Reply::Problem(problem)) => {
                    self.ended = true;
                    return Some(Err(ApiError::Problem(problem)));
                }
                Ok(_) => {
                    self.ended = true;
                    let text = "expected an event, found another kind of reply".to_owned();
                    return Some(Err(ApiError::Protocol(text)));
                }
                Err(error) => {
                    self.ended = true;
                    return Some(Err(error));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Exit;
    use crm_test_support::TempDir;

    #[test]
    fn nobody_listening_is_exit_six() {
        let error = Client::connect("/nonexistent/crm.sock").expect_err("nobody");
        assert_eq!(error.exit(), Exit::NoDaemon);
        assert!(error.to_string().contains("/nonexistent/crm.sock"), "{error}");
    }

    #[test]
    fn a_daemon_that_dies_in_the_middle_of_a_line_is_closed_not_a_hang() {
        let (ours, theirs) = UnixStream::pair().expect("pair");
        let mut client = Client::new(ours, Path::new(""));
        (&theirs).write_all(br#"{"v":1,"re"#).expect("write");
        drop(theirs);
        assert!(matches!(client.receive(), Err(ApiError::Closed)));
    }

    #[test]
    fn a_refusal_that_comes_before_the_request_is_still_read() {
        let (ours, theirs) = UnixStream::pair().expect("pair");
        let mut client = Client::new(ours, Path::new(""));
        let problem = r#"{"v":1,"reply":{"problem":{"kind":"limit","reason":"r","hint":""}}}"#;
        (&theirs).write_all(format!("{problem}\n").as_bytes()).expect("write");
        drop(theirs);
        let error = client.request(Request::Version).expect_err("refused");
        assert!(matches!(error, ApiError::Problem(_)), "{error:?}");
    }

    /// A status has text from other nodes, agents and operators, and is printed on a terminal.
    #[test]
    fn nothing_that_steers_a_terminal_comes_out() {
        let (ours, theirs) = UnixStream::pair().expect("pair");
        let mut client = Client::new(ours, Path::new(""));
        let event = crm_core::data::status::event::Event::plain("a\u{1b}[2Jb\nc");
        let event = StampedEvent { number: 1, time: String::new(), event, on: None };
        let line = crate::encode(&ReplyLine::new(Reply::Event(event))).expect("encoded");
        (&theirs).write_all(&line).expect("write");
        let Ok(Reply::Event(event)) = client.request(Request::Version) else { panic!("no event") };
        assert_eq!(event.event.text, "a [2Jb\nc");
    }

    #[test]
    fn a_request_after_a_long_pause_uses_a_new_connection() {
        let directory = TempDir::new();
        let path = directory.join("crm.sock");
        let listener = std::os::unix::net::UnixListener::bind(&path).expect("bind");
        let mut client = Client::connect(&path).expect("connect");
        drop(listener.accept().expect("the first connection"));
        client.used -= RECONNECT_AFTER * 2;
        std::thread::spawn(move || {
            let (stream, _) = listener.accept().expect("the second connection");
            BufReader::new(&stream).read_line(&mut String::new()).expect("a request");
            let line = crate::encode(&ReplyLine::new(Reply::Ending)).expect("encoded");
            (&stream).write_all(&line).expect("write");
        });
        let reply = client.request(Request::Version);
        std::fs::remove_file(&path).expect("removed");
        assert!(matches!(reply, Ok(Reply::Ending)), "{reply:?}");
    }

    #[test]
    fn silence_is_a_time_out() {
        let (ours, _theirs) = UnixStream::pair().expect("pair");
        let mut client = Client::new(ours, Path::new(""));
        client.set_timeout(Duration::from_millis(20)).expect("set");
        assert_eq!(client.receive().expect_err("silent").exit(), Exit::TimedOut);
    }
}
