//! Interprets an agent's exit status by the convention of its class.

use super::script_output::{self, ReportedState};
use crate::executor::last_line;
use crm_core::data::operation::{Action, OpOutcome};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Convention {
    /// OCF exit codes: 7 not running, 8 promoted, 5 not installed, 190 and 191 degraded.
    Ocf,
    /// LSB exit codes for status: 1 and 3 not running, 4 unknown, 5 not installed. 2 should mean
    /// "dead, but the lock file exists", but a shell that cannot fork also exits with 2, so it
    /// proves nothing.
    Lsb,
    /// The operator's `check` command, with the LSB codes. A shell syntax error also gives 2.
    Check,
    /// Heartbeat scripts: the exit code for start and stop, the output for status.
    Heartbeat,
}

/// A shell's exit code for a program that it cannot execute. Also used for a call that ran out of
/// processes or memory; bash then exits with 254, and dash with 2 and a message.
pub(in crate::executor) const CANNOT_EXECUTE: i32 = 126;
/// Something that the agent needs is not installed on this node.
pub(in crate::executor) const NOT_INSTALLED: i32 = 5;
const NO_STATUS: &str =
    "the script printed its usage, so it has no `status` action: give the resource a `check`";
/// OCF: the resource runs but is about to fail or is impaired. 191 is the promoted variant.
const DEGRADED: i32 = 190;
const DEGRADED_PROMOTED: i32 = 191;

/// The daemon's own explanation of an outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Explanation {
    /// A status that is judged by its output has printed nothing.
    NoOutput,
    /// The result is worthless, because the machine was out of resources.
    OutOfResources,
    Other(String),
}

impl Explanation {
    pub(in crate::executor) fn text(&self) -> &str {
        match self {
            Explanation::NoOutput => "status printed nothing",
            Explanation::OutOfResources => "it ran out of processes, memory or file descriptors",
            Explanation::Other(text) => text,
        }
    }
}

const OUT_OF_RESOURCES: (OpOutcome, Option<Explanation>) =
    (OpOutcome::Failed { code: CANNOT_EXECUTE }, Some(Explanation::OutOfResources));

pub(in crate::executor) fn failed(code: i32, why: &str) -> (OpOutcome, Option<Explanation>) {
    (OpOutcome::Failed { code }, Some(Explanation::Other(why.to_owned())))
}

/// The outcome, with an explanation where the exit code alone would mislead.
pub(crate) fn interpret(
    convention: Convention,
    action: Action,
    status: ExitStatus,
    output: &str,
) -> (OpOutcome, Option<Explanation>) {
    let Some(code) = status.code() else {
        return (OpOutcome::Signalled { signal: status.signal().unwrap_or(0) }, None);
    };
    let is_status = action == Action::Status;
    let outcome = by_exit_code(convention, action, code);
    // In every class: if the agent could not start its tools, what it did not find may still exist.
    if script_output::reports_resource_shortage(output) {
        match (action, outcome) {
            (Action::Stop, OpOutcome::Done) => return (outcome, Some(Explanation::OutOfResources)),
            (Action::Stop, _) | (_, OpOutcome::NotRunning) => return OUT_OF_RESOURCES,
            _ => {}
        }
    }
    match convention {
        Convention::Heartbeat if is_status => by_output(code, output),
        // A usage message overrides any exit code, because the script did not understand `status`.
        Convention::Lsb if is_status && script_output::is_usage_text(output) => {
            failed(code, NO_STATUS)
        }
        Convention::Lsb | Convention::Check if is_status => match outcome {
            OpOutcome::NotRunning if script_output::reports_transition(output) => {
                failed(code, "systemd reports it as starting, stopping or reloading")
            }
            OpOutcome::NotRunning
                if convention == Convention::Lsb && script_output::says_running(output) =>
            {
                failed(
                    code,
                    "the exit code of status means that it does not run, but its output says that it does",
                )
            }
            // Many scripts exit with 0 whatever they have found.
            OpOutcome::Done
                if convention == Convention::Lsb
                    && script_output::state(output) == ReportedState::Stopped =>
            {
                failed(
                    code,
                    "the exit code of status means that it runs, but its output says that it does not",
                )
            }
            _ => (outcome, None),
        },
        _ => (outcome, None),
    }
}

/// Whether a shell or the dynamic linker could not start a program for lack of resources. With
/// another exit code, the same words may be about the server's own limits.
pub(in crate::executor) fn is_shortage(code: i32, output: &str) -> bool {
    [2, CANNOT_EXECUTE, 127, 254].contains(&code)
        && script_output::reports_resource_shortage(output)
}

fn by_exit_code(convention: Convention, action: Action, code: i32) -> OpOutcome {
    let is_status = action == Action::Status;
    match (convention, code) {
        (_, 0) => OpOutcome::Done,
        (Convention::Ocf, 7) if is_status => OpOutcome::NotRunning,
        (Convention::Ocf, 8 | DEGRADED_PROMOTED) if is_status => OpOutcome::RunningPromoted,
        (Convention::Ocf, DEGRADED) if is_status => OpOutcome::Done,
        (Convention::Lsb | Convention::Check, 1 | 3) if is_status => OpOutcome::NotRunning,
        // LSB: "program is not running", which is what a stop wants.
        (Convention::Lsb, 7) if action == Action::Stop => OpOutcome::Done,
        _ => OpOutcome::Failed { code },
    }
}

/// Why an OCF agent reports a degraded resource: its last line of output, or else the exit code.
pub(crate) fn degraded(convention: Convention, status: ExitStatus, output: &str) -> Option<String> {
    let code = status.code().filter(|code| [DEGRADED, DEGRADED_PROMOTED].contains(code))?;
    let words = || last_line(output).unwrap_or_else(|| format!("its agent exited with {code}"));
    (convention == Convention::Ocf).then(words)
}

/// Heartbeat judged a status by its output alone. Output that says neither "running" nor "stopped"
/// proves nothing, because unknown never counts as stopped.
fn by_output(code: i32, output: &str) -> (OpOutcome, Option<Explanation>) {
    match script_output::state(output) {
        ReportedState::Running => (OpOutcome::Done, None),
        _ if [CANNOT_EXECUTE, 254].contains(&code)
            || script_output::reports_resource_shortage(output) =>
        {
            OUT_OF_RESOURCES
        }
        ReportedState::Stopped => (OpOutcome::NotRunning, None),
        ReportedState::Unclear if output.trim().is_empty() => {
            (OpOutcome::Failed { code }, Some(Explanation::NoOutput))
        }
        ReportedState::Unclear => {
            failed(code, "the output of status says neither `running` nor `stopped` clearly")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exit(code: i32) -> ExitStatus {
        ExitStatus::from_raw(code << 8)
    }

    #[test]
    fn exit_codes_follow_the_convention_of_their_class() {
        use Action::{Start, Status, Stop};
        for (kind, action, code, expected) in [
            (Convention::Ocf, Status, 0, OpOutcome::Done),
            (Convention::Ocf, Status, 7, OpOutcome::NotRunning),
            (Convention::Ocf, Status, 8, OpOutcome::RunningPromoted),
            (Convention::Ocf, Stop, 7, OpOutcome::Failed { code: 7 }),
            (Convention::Ocf, Start, 5, OpOutcome::Failed { code: 5 }),
            (Convention::Ocf, Status, 190, OpOutcome::Done),
            (Convention::Ocf, Status, 191, OpOutcome::RunningPromoted),
            (Convention::Ocf, Start, 190, OpOutcome::Failed { code: 190 }),
            (Convention::Ocf, Start, 1, OpOutcome::Failed { code: 1 }),
            (Convention::Lsb, Status, 1, OpOutcome::NotRunning),
            (Convention::Lsb, Status, 2, OpOutcome::Failed { code: 2 }),
            (Convention::Lsb, Status, 3, OpOutcome::NotRunning),
            (Convention::Lsb, Status, 4, OpOutcome::Failed { code: 4 }),
            (Convention::Lsb, Stop, 7, OpOutcome::Done),
            (Convention::Lsb, Start, 7, OpOutcome::Failed { code: 7 }),
            (Convention::Heartbeat, Start, 1, OpOutcome::Failed { code: 1 }),
            (Convention::Check, Status, 0, OpOutcome::Done),
            (Convention::Check, Status, 1, OpOutcome::NotRunning),
            (Convention::Check, Status, 2, OpOutcome::Failed { code: 2 }),
            (Convention::Check, Status, 127, OpOutcome::Failed { code: 127 }),
        ] {
            assert_eq!(
                interpret(kind, action, exit(code), "").0,
                expected,
                "{kind:?} {action:?} {code}"
            );
        }
    }

    #[test]
    fn a_shell_that_cannot_fork_gives_no_answer() {
        let not_asked = OpOutcome::Failed { code: CANNOT_EXECUTE };
        let of = |code, text| interpret(Convention::Heartbeat, Action::Status, exit(code), text);
        assert_eq!(of(254, "bash: fork: Resource temporarily unavailable").0, not_asked);
        assert_eq!(of(2, "/etc/ha.d/resource.d/x: 7: Cannot fork").0, not_asked);
        assert_eq!(of(2, "usage").0, OpOutcome::Failed { code: 2 });
        assert_eq!(of(3, " \n").1, Some(Explanation::NoOutput));
    }

    /// A check with `ps
    ///
    /// grep` finds nothing if no process can be started.
    #[test]
    fn i1_not_running_proves_nothing_when_the_agent_could_not_fork() {
        let not_asked = OpOutcome::Failed { code: CANNOT_EXECUTE };
        for text in [
            "/etc/init.d/shop: 5: Cannot fork",
            "bash: fork: retry: Resource temporarily unavailable\nshop is stopped",
            "OSError: [Errno 12] Cannot allocate memory",
        ] {
            for (kind, code) in [
                (Convention::Ocf, 7),
                (Convention::Lsb, 3),
                (Convention::Lsb, 1),
                (Convention::Check, 3),
                (Convention::Heartbeat, 3),
            ] {
                let (outcome, words) = interpret(kind, Action::Status, exit(code), text);
                assert_eq!(
                    (outcome, words),
                    (not_asked, Some(Explanation::OutOfResources)),
                    "{kind:?} {text}"
                );
                assert_eq!(
                    interpret(kind, Action::Stop, exit(1), text).0,
                    not_asked,
                    "{kind:?} {text}"
                );
                let stop = interpret(kind, Action::Stop, exit(0), text);
                assert_eq!(
                    stop,
                    (OpOutcome::Done, Some(Explanation::OutOfResources)),
                    "a look is due"
                );
            }
            assert_eq!(
                interpret(Convention::Ocf, Action::Status, exit(0), text).0,
                OpOutcome::Done
            );
        }
    }

    #[test]
    fn an_init_scripts_output_may_contradict_its_exit_code() {
        let status = |kind, code, text| interpret(kind, Action::Status, exit(code), text).0;
        for (code, text, expected) in [
            (0, "shop is running", OpOutcome::Done),
            (0, "", OpOutcome::Done),
            (0, "shop is stopped", OpOutcome::Failed { code: 0 }),
            (0, "Usage: shop {start|stop}", OpOutcome::Failed { code: 0 }),
            (3, "Usage: shop {start|stop}", OpOutcome::Failed { code: 3 }),
            (3, "shop is stopped", OpOutcome::NotRunning),
            (1, "shop is running but does not answer", OpOutcome::Failed { code: 1 }),
            (3, "[ ok ] shop is down", OpOutcome::NotRunning),
            (3, "   Active: inactive (dead)", OpOutcome::NotRunning),
            (3, "   Active: deactivating (stop-sigterm)", OpOutcome::Failed { code: 3 }),
        ] {
            assert_eq!(status(Convention::Lsb, code, text), expected, "{code} {text}");
        }
        // `systemctl is-active` in a `check`.
        assert_eq!(status(Convention::Check, 3, "activating\n"), OpOutcome::Failed { code: 3 });
        assert_eq!(status(Convention::Check, 3, "inactive\n"), OpOutcome::NotRunning);
    }

    #[test]
    fn a_degraded_resource_is_reported_with_the_agents_output() {
        let of = |kind, code, text| degraded(kind, exit(code), text);
        assert_eq!(of(Convention::Ocf, 190, "a disk is slow\n").as_deref(), Some("a disk is slow"));
        assert_eq!(of(Convention::Ocf, 191, "").as_deref(), Some("its agent exited with 191"));
        assert_eq!(of(Convention::Ocf, 0, "well"), None);
        assert_eq!(of(Convention::Lsb, 190, "x"), None);
    }

    #[test]
    fn a_signal_is_not_an_exit() {
        let (outcome, _) = interpret(Convention::Ocf, Action::Stop, ExitStatus::from_raw(11), "");
        assert_eq!(outcome, OpOutcome::Signalled { signal: 11 });
    }

    #[test]
    fn status_of_a_heartbeat_script_is_judged_by_its_output() {
        for (text, expected) in [
            ("/data1 is mounted (running)", OpOutcome::Done),
            ("/data1 is unmounted (stopped)", OpOutcome::NotRunning),
            ("httpd is running...", OpOutcome::Done),
            ("OK", OpOutcome::Done),
            ("httpd is not running", OpOutcome::NotRunning),
            ("httpd isn't running", OpOutcome::NotRunning),
            ("Running: no\nStopped", OpOutcome::NotRunning),
            ("r0 is running, r1 is stopped", OpOutcome::Failed { code: 3 }),
            ("it is not stopped", OpOutcome::Failed { code: 3 }),
            ("it is not currently running", OpOutcome::Failed { code: 3 }),
            ("broken", OpOutcome::Failed { code: 3 }),
            ("", OpOutcome::Failed { code: 3 }),
        ] {
            let got = interpret(Convention::Heartbeat, Action::Status, exit(3), text).0;
            assert_eq!(got, expected, "{text:?}");
        }
    }
}
