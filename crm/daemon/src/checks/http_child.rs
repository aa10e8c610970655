//! The one child process that sends the requests of all HTTP checks, so that the daemon contains no
//! HTTP or TLS code.
//!
//! If the child dies or hangs, the results are unknown, and the next probe starts a new one.

use super::full_proxy::{FullProxy, NoAnswer};
use crate::agent_program::AGENT_NAME;
use crate::executor::printable;
use crate::realtime;
use crm_agents::health_checks::http::{
    Answer, Outcome, Request, SUBCOMMAND, SeenCertificate, Target,
};
use crm_collections::SortedMap;
use crm_core::data::checks::{CheckFailure, Health};
use crm_core::model::HttpProbe;
use crm_core::types::time::Span;
use crm_linux::spawn::{Child, Spawn};
use std::cell::{Cell, RefCell};
use std::ffi::CString;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// How much longer than the check's timeout the child may take to answer.
const MARGIN: Duration = Duration::from_secs(3);
/// The shortest time between two starts of the child.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

type Question = (Target, oneshot::Sender<Answer>);

#[derive(Debug)]
pub(super) struct HttpChild {
    program: PathBuf,
    /// Dropping this kills the child.
    questions: RefCell<Option<mpsc::UnboundedSender<Question>>>,
    started: Cell<Option<Instant>>,
}

impl HttpChild {
    pub(super) fn new(program: PathBuf) -> HttpChild {
        HttpChild { program, questions: RefCell::default(), started: Cell::default() }
    }

    /// Also returns the certificate, if the server has presented one.
    pub(super) async fn probe(
        &self,
        probe: &HttpProbe,
        timeout: Span,
        full_proxy: &FullProxy,
    ) -> (Health, Option<SeenCertificate>) {
        let HttpProbe { url, address, expect, tls_verify, ca_file, status: _ } = probe.clone();
        let limit = Duration::from_micros(timeout.as_micros());
        let target = Target { url, address, expect, tls_verify, ca_file, timeout: limit };
        let (outcome, certificate) = match self.ask(target).await {
            Ok(answer) => (answer.outcome, answer.certificate),
            Err(reason) => (Outcome::NotSent(reason), None),
        };
        let no_answer = match outcome {
            Outcome::TimedOut => Some(NoAnswer::TimedOut),
            Outcome::Closed(_) => Some(NoAnswer::Closed),
            _ => None,
        };
        (full_proxy.review(address, judge(probe, timeout, outcome), no_answer).await, certificate)
    }

    async fn ask(&self, target: Target) -> Result<Answer, String> {
        const ENDED: &str = "the process that sends HTTP checks has ended";
        let ((answer, answered), limit) = (oneshot::channel(), target.timeout + MARGIN);
        if self.questions.borrow().as_ref().is_none_or(mpsc::UnboundedSender::is_closed) {
            if self.started.get().is_some_and(|at| at.elapsed() < RESTART_PAUSE) {
                return Err(ENDED.to_owned());
            }
            self.started.set(Some(Instant::now()));
            let (child, stream) = spawn(&self.program)
                .map_err(|error| format!("no process for HTTP checks can be started: {error}"))?;
            let (sender, questions) = mpsc::unbounded_channel();
            tokio::task::spawn_local(converse(child, stream, questions));
            self.questions.replace(Some(sender));
        }
        if let Some(questions) = &*self.questions.borrow() {
            let _ = questions.send((target, answer));
        }
        let Ok(answer) = tokio::time::timeout(limit, answered).await else {
            self.questions.take();
            return Err("the process that sends HTTP checks did not answer".to_owned());
        };
        answer.map_err(|_| ENDED.to_owned())
    }
}

fn judge(probe: &HttpProbe, timeout: Span, outcome: Outcome) -> Health {
    Health::Failing(match outcome {
        Outcome::Response { status, .. } if !probe.accepts(status) => {
            CheckFailure::HttpStatus { status }
        }
        Outcome::Response { has_text: false, .. } => CheckFailure::TextMissing,
        Outcome::Response { .. } => return Health::Passing,
        Outcome::TimedOut => CheckFailure::TimedOut { after: timeout },
        Outcome::CertificateExpired => CheckFailure::CertificateExpired,
        Outcome::Closed(error) | Outcome::Failed(error) => {
            CheckFailure::Connection { error: one_line(&error) }
        }
        Outcome::NotSent(reason) => return Health::Unknown { reason: one_line(&reason) },
    })
}

/// The reaper collects the child when it has exited.
fn spawn(program: &Path) -> io::Result<(Child, UnixStream)> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let ours = UnixStream::from_std(ours)?;
    let spawn = Spawn {
        program: CString::new(program.as_os_str().as_bytes())?,
        arguments: vec![CString::new(AGENT_NAME)?, CString::new(SUBCOMMAND)?],
        // Without any environment, the child could not be distinguished from an agent call's
        // processes.
        environment: vec![c"LC_ALL=C".to_owned()],
        input: theirs.try_clone()?.into(),
        output: OpenOptions::new().write(true).open("/dev/null")?.into(),
        channel: theirs.into(),
        cgroup: None,
        priority: None,
        thread_priority: realtime::of_threads(),
    };
    Ok((spawn.start()?, ours))
}

/// Passes questions to the child and answers back, until either side ends.
async fn converse(
    child: Child,
    mut stream: UnixStream,
    mut questions: mpsc::UnboundedReceiver<Question>,
) {
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    let (mut open, mut unsent, mut number) = (SortedMap::new(), Vec::new(), 0);
    loop {
        tokio::select! {
            question = questions.recv() => {
                let Some((target, answer)) = question else { break };
                number += 1;
                open.insert(number, answer);
                let _ = serde_json::to_writer(&mut unsent, &Request { number, target });
                unsent.push(b'\n');
            }
            written = writer.write(&unsent), if !unsent.is_empty() => match written {
                Ok(count) => drop(unsent.drain(..count)),
                Err(_) => break,
            },
            line = lines.next_line() => {
                let answer = line.ok().flatten().and_then(|line| serde_json::from_str(&line).ok());
                let Some(answer @ Answer { number, .. }) = answer else { break };
                if let Some(asker) = open.remove(&number) {
                    let _ = asker.send(answer);
                }
            }
        }
    }
    child.kill();
}

/// An error may quote the server, for example the names in its certificate.
fn one_line(text: &str) -> String {
    printable(text).chars().take(300).collect()
}
