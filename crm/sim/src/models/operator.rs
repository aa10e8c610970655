//! The operators: they give commands to any daemon, and remember what was acknowledged (I5).

use crate::faults::Wish;
use crate::promises::ground_truth::Lost;
use crate::queue::Seat;
use crate::world::World;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::preview::Preview;
use crm_core::types::id::{Epoch, GroupId, NodeId, RequestId};

/// What operators wait for.
#[derive(Clone, Debug, Default)]
pub struct Operator {
    next: u64,
    /// The last request before the healing.
    earlier: u64,
    open: SortedMap<RequestId, Open>,
    /// The last answers, newest last, for people.
    pub answers: Vec<(RequestId, Outcome)>,
    /// The last preview that has arrived.
    pub preview: Option<Preview>,
}

#[derive(Clone, Debug)]
struct Open {
    seat: Seat,
    run: u32,
    promise: Option<(String, bool)>,
    /// The target of `crm fence`.
    fences: Option<NodeId>,
}

impl Operator {
    fn next_request(&mut self) -> RequestId {
        self.next += 1;
        RequestId(self.next)
    }

    /// The answer to a request, if there is one.
    #[must_use]
    pub fn answer(&self, request: RequestId) -> Option<&Outcome> {
        self.answers.iter().rev().find(|(id, _)| *id == request).map(|(_, outcome)| outcome)
    }
}

impl World {
    pub(crate) fn operator_heals(&mut self) {
        self.operator.earlier = self.operator.next;
    }

    /// Whether a daemon still holds a command from before the healing. Such a command may take
    /// effect after the commands that tidy up.
    pub(crate) fn an_earlier_command_waits(&self) -> bool {
        let mut open = self.operator.open.iter();
        open.any(|(request, open)| {
            request.0 <= self.operator.earlier && self.machines[open.seat].runs(open.run)
        })
    }

    /// Whether an operator is waiting for the answer to `crm fence` for this machine.
    pub(crate) fn is_fencing_ordered(&self, target: Seat) -> bool {
        self.operator.open.values().any(|open| {
            open.fences.as_ref() == Some(&self.machines[target].id)
                && self.machines[open.seat].runs(open.run)
        })
    }

    pub(crate) fn operator_acts(&mut self, act: usize) {
        if self.healed {
            return;
        }
        if let Some(act) = self.plan.acts.get(act).cloned()
            && !self.gives_up_what_the_other_decides(act.seat, &act.wish)
        {
            self.wish(act.seat, act.wish);
        }
    }

    /// Whether the wish is a `crm confirm-dead` on a node that does not vote (H23). The voter
    /// continues alone if it returns behind a cut link, and the histories diverge. Random operators
    /// accept no loss, so only directed plans cover that case.
    fn gives_up_what_the_other_decides(&self, seat: Seat, wish: &Wish) -> bool {
        let machine = &self.machines[seat];
        let record = &machine.disk.durable().record;
        matches!(wish, Wish::ConfirmDead { .. })
            && record.as_ref().is_some_and(|record| !record.voters.contains_key(&machine.id))
    }

    /// Gives a command to the daemon of a machine; `None` where there is no daemon to talk to.
    pub fn wish(&mut self, seat: Seat, wish: Wish) -> Option<RequestId> {
        self.machines[seat].daemon.as_ref()?;
        if let Wish::ConfirmDead { node } = wish {
            // A confirmation may lose changes that only the dead node has, and this operator
            // accepts no loss (H23).
            let stamp = |seat: Seat| self.machines[seat].disk.durable().stamp();
            if self.machines[node].powered || stamp(node) > stamp(seat) {
                return None;
            }
            self.truth.confirmed.insert(node);
        }
        if let Wish::AcceptLoss { node } = wish {
            if self.machines[node].powered {
                return None;
            }
            let stored = self.machines[seat].disk.durable();
            // The confirmed side continues in an epoch far above all others.
            let until = Epoch(stored.epoch.0 + FAR_EPOCHS);
            self.truth.lost =
                Some(Lost { node, met: false, apart: false, after: stored.stamp(), until });
            self.truth.confirmed.insert(node);
            // The changes that only the other node has are no longer promised.
            self.truth.promises.clear();
        }

        let Some(command) = self.command(wish) else {
            let request = self.operator.next_request();
            self.give(seat, Input::StatusWanted { request });
            return Some(request);
        };
        self.submit(seat, command)
    }

    /// Gives a command to a daemon, and remembers what an acknowledgement would promise.
    pub fn submit(&mut self, seat: Seat, command: Command) -> Option<RequestId> {
        self.machines[seat].daemon.as_ref()?;
        let request = self.operator.next_request();
        let promise = promise(&command);
        if let Some((key, value)) = &promise {
            let entry = self.truth.promises.entry(key.clone()).or_default();
            entry.open.insert(request, *value);
        }
        let run = self.machines[seat].run;
        let fences = match &command {
            Command::Fence { node } => Some(node.clone()),
            _ => None,
        };
        self.operator.open.insert(request, Open { seat, run, promise, fences });
        self.trace.note(&[13, seat as u64, self.now]);
        let id = self.machines[seat].id.clone();
        let text = crm_api::describe_command(&command);
        self.trace.line(self.now, id.as_str(), "operator", format_args!("{request}: {text}"));
        self.give(seat, Input::Operator { request, command });
        Some(request)
    }

    /// Submits a command from a resource's handler (H24). Unlike an operator's command, it creates
    /// no promise.
    pub fn submit_from_handler(&mut self, seat: Seat, command: Command) -> Option<RequestId> {
        self.machines[seat].daemon.as_ref()?;
        let request = self.operator.next_request();
        let run = self.machines[seat].run;
        self.operator.open.insert(request, Open { seat, run, promise: None, fences: None });
        self.trace.note(&[14, seat as u64, self.now]);
        let id = self.machines[seat].id.clone();
        self.trace.line(self.now, id.as_str(), "handler", format_args!("{request}: {command:?}"));
        self.give(seat, Input::Operator { request, command });
        Some(request)
    }

    fn command(&self, wish: Wish) -> Option<Command> {
        let groups = self.plan.layout.groups;
        let group = |number: usize| match groups.get(number) {
            Some(shape) => GroupId::new(shape.name),
            None => self.cluster.everywhere[number - groups.len()].id.clone(),
        };
        let node = |seat: Seat| self.machines[seat].id.clone();
        Some(match wish {
            Wish::Start { group: g } => Command::Start { group: group(g) },
            Wish::Stop { group: g } => Command::Stop { group: group(g) },
            Wish::Restart { group: g } => Command::Restart { group: group(g) },
            Wish::Migrate { group: g, to } => {
                Command::Migrate { group: group(g), to: to.map(node) }
            }
            Wish::Standby { node: n } => Command::Standby { node: node(n) },
            Wish::Online { node: n } => Command::Online { node: node(n) },
            Wish::Maintenance { on } => Command::Maintenance { on, lasts: None },
            Wish::Clear => Command::Clear { group: None, node: None },
            Wish::Fence { node: n } => Command::Fence { node: node(n) },
            Wish::Apply { revision } => Command::Apply {
                text: self.plan.layout.text_of_revision(revision),
                base: None,
                options: None,
            },
            Wish::ConfirmDead { node: n } | Wish::AcceptLoss { node: n } => {
                Command::ConfirmDead { node: node(n) }
            }
            Wish::StopCluster => Command::StopCluster,
            Wish::StartCluster => Command::StartCluster,
            Wish::Status => return None,
        })
    }

    pub(crate) fn answered(&mut self, seat: Seat, request: RequestId, outcome: Outcome) {
        let Some(open) = self.operator.open.get(&request).cloned() else { return };
        if open.seat != seat || open.run != self.machines[seat].run {
            return;
        }
        self.operator.open.remove(&request);
        let id = self.machines[seat].id.clone();
        let text = match &outcome {
            Outcome::Done { stamp, message } => format!("done in version {stamp}: {message}"),
            Outcome::Refused { reason, hint } => {
                format!("refused: {}", crm_api::Hinted::new(reason, hint).one_line())
            }
            Outcome::NoQuorum { reason } => format!("not done: {reason}"),
            Outcome::Unknown { reason } => format!("outcome unknown: {reason}"),
        };
        self.trace.line(self.now, id.as_str(), "answers", format_args!("{request}: {text}"));
        if let Outcome::Done { stamp, .. } = &outcome {
            self.figures.acknowledged += 1;
            let claimed = *stamp;
            crate::promises::observe::commit(self, seat, claimed, "an answer to an operator");
        }
        if let Some((key, value)) = open.promise
            && let Some(promise) = self.truth.promises.get_mut(&key)
        {
            match &outcome {
                Outcome::Done { stamp, .. } => {
                    promise.open.remove(&request);
                    match &mut promise.acknowledged {
                        Some((values, since)) if since == stamp => {
                            values.insert(value);
                        }
                        Some((_, since)) if *since > *stamp => {}
                        other => *other = Some(([value].into(), *stamp)),
                    }
                }
                Outcome::Refused { .. } | Outcome::NoQuorum { .. } => {
                    promise.open.remove(&request);
                }
                // The command may take effect at any time.
                Outcome::Unknown { .. } => {}
            }
        }
        if self.operator.answers.len() == ANSWERS_MAX {
            self.operator.answers.remove(0);
        }
        self.operator.answers.push((request, outcome));
    }
}

/// Which lasting intent a command sets, and to what.
fn promise(command: &Command) -> Option<(String, bool)> {
    Some(match command {
        Command::Stop { group } => (format!("stopped {group}"), true),
        Command::Start { group } => (format!("stopped {group}"), false),
        Command::Standby { node } => (format!("standby {node}"), true),
        Command::Online { node } => (format!("standby {node}"), false),
        Command::StopCluster => ("cluster stopped".to_owned(), true),
        Command::StartCluster => ("cluster stopped".to_owned(), false),
        Command::Maintenance { on, lasts: None } => ("maintenance".to_owned(), *on),
        _ => return None,
    })
}

/// Answers that operators remember.
const ANSWERS_MAX: usize = 64;
/// A distance that elections never cover, and that the jump after an operator's confirmation
/// exceeds.
pub const FAR_EPOCHS: u64 = 5_000;
