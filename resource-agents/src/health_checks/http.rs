//! `crm-agent http-checks`: sends the requests of all HTTP checks of a daemon.
//!
//! The helper reads one [`Request`] per line from standard input, and writes one [`Answer`] per
//! line to descriptor 3, both as JSON. The helper exits when the input is closed, so it never
//! outlives the daemon.

use crm_collections::SortedMap;
use crm_http::{CheckClient, CheckError, Expiry, Trust};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

pub const SUBCOMMAND: &str = "http-checks";
/// A client is made anew after this long, or after a failure, so that it reads renewed certificates.
const CLIENT_LIFE: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub number: u64,
    pub target: Target,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Target {
    pub url: String,
    pub address: SocketAddr,
    pub expect: Option<String>,
    pub tls_verify: bool,
    pub ca_file: Option<String>,
    pub timeout: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    pub number: u64,
    pub outcome: Outcome,
    /// `None` if the server has presented no certificate.
    #[serde(default)]
    pub certificate: Option<SeenCertificate>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SeenCertificate {
    /// It is valid for more than two weeks.
    Lasting,
    /// The fields are those of [`Expiry`].
    Expiring { at: u64, is_of_issuer: bool },
}

impl From<Expiry> for SeenCertificate {
    fn from(expiry @ Expiry { at, is_of_issuer }: Expiry) -> SeenCertificate {
        match expiry.is_near() {
            true => SeenCertificate::Expiring { at, is_of_issuer },
            false => SeenCertificate::Lasting,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// `has_text` is true if no text is expected.
    Response {
        status: u16,
        has_text: bool,
    },
    TimedOut,
    CertificateExpired,
    /// The server has accepted the connection, and closed it without a complete answer.
    Closed(String),
    Failed(String),
    /// The request could not be made, through no fault of the server.
    NotSent(String),
}

struct Pool {
    answers: Mutex<File>,
    clients: Mutex<SortedMap<Target, (Instant, CheckClient)>>,
    /// The threads that wait for a request.
    idle: AtomicUsize,
}

pub(crate) fn main(answers: File) -> i32 {
    let (answers, idle) = (Mutex::new(answers), AtomicUsize::new(1));
    serve(&Arc::new(Pool { answers, clients: Mutex::default(), idle }))
}

/// Each thread serves one request at a time. The last idle one starts another first, so a server that hangs delays no other check.
fn serve(pool: &Arc<Pool>) -> ! {
    loop {
        let mut line = String::new();
        let read = std::io::stdin().read_line(&mut line);
        let Ok(Request { number, target }) = serde_json::from_str(&line) else {
            std::process::exit(i32::from(!matches!(read, Ok(0))));
        };
        let (outcome, certificate) = match pool.keep_one_idle() {
            Ok(()) => pool.send(target),
            Err(error) => (Outcome::NotSent(format!("cannot start a thread: {error}")), None),
        };
        pool.idle.fetch_add(1, Ordering::SeqCst);
        let answer = Answer { number, outcome, certificate };
        let answer = serde_json::to_string(&answer).unwrap_or_default() + "\n";
        let mut answers = pool.answers.lock().unwrap_or_else(PoisonError::into_inner);
        if answers.write_all(answer.as_bytes()).is_err() {
            std::process::exit(1);
        }
    }
}

impl Pool {
    /// The calling thread has taken a request.
    fn keep_one_idle(self: &Arc<Pool>) -> std::io::Result<()> {
        if self.idle.fetch_sub(1, Ordering::SeqCst) == 1 {
            let pool = self.clone();
            std::thread::Builder::new().spawn(move || -> () { serve(&pool) })?;
            self.idle.fetch_add(1, Ordering::SeqCst);
        }
        Ok(())
    }

    fn send(&self, target: Target) -> (Outcome, Option<SeenCertificate>) {
        let clients = || self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients().retain(|_, (made, _)| made.elapsed() < CLIENT_LIFE);
        let kept = clients().remove(&target);
        let new = || target.client().map(|client| (Instant::now(), client));
        let (made, client) = match kept.map_or_else(new, Ok) {
            Ok(client) => client,
            Err(reason) => return (Outcome::NotSent(reason), None),
        };
        let (response, certificate) = (client.get(), client.take_expiry().map(Into::into));
        let response = match response {
            Ok(response) => response,
            Err(error) => return (error.into(), certificate),
        };
        let contains = |text: &String| String::from_utf8_lossy(response.body()).contains(text);
        let has_text = target.expect.as_ref().is_none_or(contains);
        clients().insert(target, (made, client));
        (Outcome::Response { status: response.status().as_u16(), has_text }, certificate)
    }
}

impl From<CheckError> for Outcome {
    fn from(error: CheckError) -> Outcome {
        use ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        match error {
            CheckError::TimedOut => Outcome::TimedOut,
            CheckError::CertificateExpired => Outcome::CertificateExpired,
            CheckError::Io(error) => match error.kind() {
                _ if is_local_shortage(&error) => Outcome::NotSent(error.to_string()),
                BrokenPipe | ConnectionReset | UnexpectedEof => Outcome::Closed(error.to_string()),
                _ => Outcome::Failed(error.to_string()),
            },
            CheckError::Protocol(error) => Outcome::Failed(error),
        }
    }
}

impl Target {
    fn client(&self) -> Result<CheckClient, String> {
        let trust = match (&self.ca_file, self.tls_verify) {
            (_, false) => Trust::Any,
            (Some(file), true) => Trust::File(file),
            (None, true) => Trust::System,
        };
        CheckClient::new(&self.url, self.address, trust, self.timeout)
    }
}

/// Whether a connection failed because this machine is out of descriptors or memory.
#[must_use]
pub fn is_local_shortage(error: &std::io::Error) -> bool {
    use nix::libc::{EMFILE, ENFILE, ENOBUFS, ENOMEM};
    matches!(error.raw_os_error(), Some(EMFILE | ENFILE | ENOBUFS | ENOMEM))
}
