//! Answers client requests, and tracks those that wait for the core.

pub(super) mod between_nodes;
mod confirm_dead;
pub(super) mod reload;
mod rotate_keys;

use crate::config::revision_texts::TextJob;
use crate::control::ClientRequest;
use crate::event_log::sanitized;
use crate::event_loop::Daemon;
use crate::event_loop::outputs::Flow;
use crate::keys::rotation::KeyScope;
use crate::node_requests::message::{Part, Place};
use crate::system::clock;
use crm_api::parse_alert_note;
use crm_api::{ConfigReport, Problem, Refusal, Reply, Request, RevisionsReport, VersionReport};
use crm_collections::SortedMap;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::preview::{Preview, Scenario};
use crm_core::data::readiness::Precheck;
use crm_core::data::record::Record;
use crm_core::data::status::event::{EventData, OperatorAction};
use crm_core::types::id::{NodeId, RequestId};
use crm_core::types::time::{Span, Time};
use crm_core::{Input, Node, Shutdown};
use tokio::sync::oneshot;

/// After this time a status request is answered from this node's own view.
const STATUS_TIMEOUT: Span = Span::secs(3);
/// After this time the outcome of a command is reported as unknown.
const COMMAND_TIMEOUT: Span = Span::secs(30);
/// After this time a command goes on without its preview.
const PREVIEW_TIMEOUT: Span = Span::secs(5);
/// After this time a preview or a precheck is asked for again, because a packet may have been lost.
const REPEAT: Span = Span::secs(1);

#[derive(Clone, Debug)]
enum Awaited {
    Status,
    Outcome,
    Preview(Box<Scenario>),
    Precheck(NodeId, Box<Precheck>),
}

/// Requests that the core has not answered yet. The connection limit bounds their number.
#[derive(Debug, Default)]
pub(crate) struct PendingRequests {
    open: SortedMap<RequestId, PendingRequest>,
    last: u64,
}

#[derive(Debug)]
struct PendingRequest {
    answer: oneshot::Sender<Reply>,
    until: Time,
    asked: Time,
    awaited: Awaited,
}

impl PendingRequests {
    fn add(
        &mut self,
        answer: oneshot::Sender<Reply>,
        timeout: Span,
        awaited: Awaited,
    ) -> RequestId {
        self.last += 1;
        let request = RequestId(self.last);
        let asked = clock::now();
        self.open
            .insert(request, PendingRequest { answer, asked, until: asked + timeout, awaited });
        request
    }

    /// Does nothing if the client has disconnected or the request has expired.
    pub(crate) fn answer(&mut self, request: RequestId, reply: Reply) {
        if let Some(open) = self.open.remove(&request) {
            let _ = open.answer.send(reply);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.open.values().map(|open| open.until).min()
    }

    /// A question that is due to be repeated. The loop wakes for each heartbeat, so
    /// this needs no deadline.
    pub(crate) fn question_to_repeat(&mut self, now: Time) -> Option<Input> {
        let mut due = self.open.iter_mut().filter(|(_, open)| open.asked + REPEAT <= now);
        due.find_map(|(&request, open)| {
            open.asked = now;
            match open.awaited.clone() {
                Awaited::Preview(scenario) => {
                    Some(Input::PreviewWanted { request, scenario: *scenario })
                }
                Awaited::Precheck(node, precheck) => {
                    Some(Input::PrecheckWanted { request, node, precheck })
                }
                Awaited::Status | Awaited::Outcome => None,
            }
        })
    }

    /// Answers the requests that the core did not answer in time.
    pub(crate) fn expire(&mut self, now: Time, node: &Node) {
        let unknown = |timeout: Span| Outcome::Unknown {
            reason: format!("no answer within {timeout}; check `crm status`"),
        };
        for (_, late) in self.open.extract_if(.., |_, open| open.until <= now) {
            let _ = late.answer.send(match late.awaited {
                Awaited::Status => Reply::Status(Box::new(node.status(now))),
                Awaited::Outcome => Reply::Outcome(unknown(COMMAND_TIMEOUT)),
                Awaited::Precheck(..) => Reply::Precheck(Default::default()),
                Awaited::Preview(_) => {
                    Reply::Preview(Preview::refused(unknown(PREVIEW_TIMEOUT)).into())
                }
            });
        }
    }
}

/// Only DRBD's handlers send the two commands about stale marks.
fn command_event(by: String, command: &Command) -> EventData {
    let text = crm_api::describe_command(command);
    match command {
        Command::MarkStale { group, .. } | Command::LiftStaleMark { group, .. } => {
            EventData::HandlerRequest { group: group.clone(), request: text }
        }
        _ => EventData::Operator { by, command: text, action: OperatorAction::of(command) },
    }
}

impl Daemon {
    pub(super) fn ask_for_status(
        &mut self,
        answer: oneshot::Sender<Reply>,
    ) -> Result<Flow, String> {
        let request = self.requests.add(answer, STATUS_TIMEOUT, Awaited::Status);
        self.input(Input::StatusWanted { request })
    }

    pub(crate) fn handle_request(&mut self, client_request: ClientRequest) -> Result<Flow, String> {
        let ClientRequest { request, who, answer } = client_request;
        let reply = match request {
            Request::Status => return self.ask_for_status(answer),
            Request::Command(command) => match *command {
                Command::ConfirmDead { node } => {
                    return Ok(self.confirm_dead(node, false, who, answer));
                }
                Command::OverrideQuorum { node } => {
                    return Ok(self.confirm_dead(node, true, who, answer));
                }
                command => return self.submit(command, who, answer),
            },
            Request::ConfirmDespiteDevices { node, overrides_quorum } => {
                return self.submit(Command::confirm_dead(node, overrides_quorum), who, answer);
            }
            Request::ReadPower { node } => {
                self.parts.processes.read_power(node, answer);
                return Ok(Flow::Continue);
            }
            Request::Preview(scenario) => {
                let awaited = Awaited::Preview(scenario.clone());
                let request = self.requests.add(answer, PREVIEW_TIMEOUT, awaited);
                return self.input(Input::PreviewWanted { request, scenario: *scenario });
            }
            Request::Precheck { node, mut precheck } => {
                precheck.limit = precheck.limit.max(self.node.precheck_limit());
                let awaited = Awaited::Precheck(node.clone(), precheck.clone());
                let request = self.requests.add(answer, precheck.limit() + REPEAT * 3, awaited);
                return self.ask(Input::PrecheckWanted { request, node, precheck });
            }
            Request::Revisions => Reply::Revisions(self.node.newest_known_record().map_or_else(
                Default::default,
                |it| RevisionsReport {
                    revisions: it.all_revisions(),
                    on_probation: it.probation.is_some(),
                },
            )),
            Request::RevisionText { number } => {
                let all =
                    self.node.newest_known_record().map(Record::all_revisions).unwrap_or_default();
                let digest = all.iter().find(|it| it.number == number).map(|it| it.digest);
                self.parts.files.revision_job(TextJob::Read(digest.unwrap_or_default(), answer));
                return Ok(Flow::Continue);
            }
            Request::Keep => {
                self.reload(&who, Some(answer));
                return Ok(Flow::Continue);
            }
            Request::Leave => {
                let _ = answer.send(Reply::Ending);
                return self.end(Shutdown::Leave, &who);
            }
            Request::RotateKeys { to, witness } => {
                let scope = if witness { KeyScope::Witness } else { KeyScope::Nodes };
                let reply = match self.rotate_keys(&who, scope, to) {
                    Ok(report) => Reply::Rotation(report),
                    Err(refused) => Reply::Outcome(refused),
                };
                let _ = answer.send(reply);
                return self.process_outputs();
            }
            Request::Links => Reply::Links(self.parts.links.report(&self.node.refused())),
            Request::Devices => {
                self.parts.processes.devices(answer);
                return Ok(Flow::Continue);
            }
            Request::FenceDrill { node, on } => {
                self.record(EventData::FenceDrill { by: who, target: node.clone(), power_on: on });
                self.parts.processes.drill(node, on, answer);
                return Ok(Flow::Continue);
            }
            Request::ReportChunk { node, report, offset } => {
                self.fetch_chunk(node, Place { part: Part::Report, report, offset }, None, answer);
                return Ok(Flow::Continue);
            }
            Request::PreviousConfigChunk { node, report, offset } => {
                let place = Place { part: Part::PreviousConfig, report, offset };
                self.fetch_chunk(node, place, None, answer);
                return Ok(Flow::Continue);
            }
            Request::VolumeStep { node, report, offset, order } => {
                let place = Place { part: Part::VolumeStep, report, offset };
                self.fetch_chunk(node, place, Some(order), answer);
                return Ok(Flow::Continue);
            }
            Request::CopySource { node, report, order } => {
                let place = Place { part: Part::CopySource, report, offset: 0 };
                self.fetch_chunk(node, place, Some(order), answer);
                return Ok(Flow::Continue);
            }
            Request::Config => {
                let (text, meta_data) =
                    self.config.as_deref().map(crm_core::model::split_committed).unzip();
                let digest = text.map(|text| crm_core::types::digest::digest(text.as_bytes()));
                Reply::Config(ConfigReport {
                    digest: digest.map(|digest| format!("{:032x}", digest.0)),
                    text: text.map(str::to_owned),
                    meta_data: meta_data.unwrap_or_default().to_owned(),
                    recipient_ids: Vec::new(),
                })
            }
            Request::Witness => Reply::Problem(Problem {
                kind: Refusal::BadRequest,
                reason: "this is a node of a cluster, not a witness".to_owned(),
                hint: "`crm status` shows how this node sees its witness".to_owned(),
            }),
            // The connection task answers these itself.
            Request::Events { .. } | Request::History { .. } => Reply::End,
            Request::AlertServiceRuns => {
                self.parts.shared.history.note_alert_service();
                Reply::End
            }
            Request::Alerted { text, failed } => {
                self.record(match failed {
                    false => parse_alert_note(&sanitized(&text)),
                    true => EventData::AlertFailed { message: text },
                });
                Reply::End
            }
            Request::AlertUndelivered { id, recipient, subject, reason, mut alert } => {
                // An event must fit into a message to the other nodes. They give up what they
                // cannot read.
                alert.truncate(alert.floor_char_boundary(crm_api::UndeliveredAlert::BYTES_MAX));
                let [id, recipient, subject, reason] =
                    [id, recipient, subject, reason].map(|text| sanitized(&text));
                self.record(EventData::AlertUndelivered { id, recipient, subject, reason, alert });
                Reply::End
            }
            Request::AlertSettled { id, message } => {
                self.record(EventData::AlertSettled {
                    id: sanitized(&id),
                    message: sanitized(&message),
                });
                Reply::End
            }
            Request::DownSince => Reply::DownSince(self.parts.shared.history.down_since()),
            Request::Background => Reply::Background(self.parts.shared.history.annotations()),
            Request::Version => Reply::Version(VersionReport {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                node: self.id.clone(),
                incarnation: self.incarnation,
                pid: std::process::id(),
                uptime_secs: clock::now().since(self.started).as_micros() / 1_000_000,
                heap_bytes: crm_linux::syscall::heap_in_use(),
                longest_turn_us: Some(self.longest_turn.as_micros()),
            }),
        };
        let _ = answer.send(reply);
        Ok(Flow::Continue)
    }

    /// Logs an operator's command, and gives it to the core.
    fn submit(
        &mut self,
        mut command: Command,
        who: String,
        answer: oneshot::Sender<Reply>,
    ) -> Result<Flow, String> {
        if let Command::Apply { options, .. } = &mut command {
            let options = options.get_or_insert_default();
            options.user = author(&who, &options.user, &self.id);
        }
        self.record(command_event(who, &command));

        let request = self.requests.add(answer, COMMAND_TIMEOUT, Awaited::Outcome);
        let input = Input::Operator { request, command };
        if self.read_ahead.defers(&input) {
            return Ok(Flow::Continue);
        }
        self.input(input)
    }

    /// Hands a preview or a precheck to the core. Only the node that is asked parses the text.
    pub(super) fn ask(&mut self, question: Input) -> Result<Flow, String> {
        let is_own = matches!(&question, Input::PrecheckWanted { node, .. } if *node == self.id);
        if is_own && self.read_ahead.defers(&question) {
            return Ok(Flow::Continue);
        }
        self.input(question)
    }
}

/// Names the author of a revision. The client may name the user who has called `sudo`.
fn author(user: &str, sudo_user: &str, node: &NodeId) -> String {
    match sanitized(&String::from_iter(sudo_user.chars().take(32))).as_str() {
        "" => format!("{user} on {node}"),
        caller => format!("{caller} as {user} on {node}"),
    }
}
