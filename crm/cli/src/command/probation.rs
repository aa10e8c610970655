//! `crm apply --revert-on-failure`: waits for the cluster's verdict on the edit.

use super::script_result::ScriptResult;
use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::{Failure, say};
use crm_api::{Exit, RevisionsReport};
use crm_core::types::id::Digest;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(100);
/// For an election, after which the time limit counts anew.
const MARGIN: Duration = Duration::from_secs(60);

/// The edit has this digest, and a higher number than `after`.
pub(super) fn await_verdict(
    place: &NodePaths,
    (digest, after): (Digest, u32),
    limit: Duration,
    result: &mut ScriptResult,
) -> Result<(), Failure> {
    say("  watching the groups; the cluster goes on with that if this command is interrupted");
    let until = Instant::now() + limit * 2 + MARGIN;
    while Instant::now() < until {
        std::thread::sleep(POLL);
        // The daemon may restart meanwhile.
        let Ok(mut session) = Session::open(place) else { continue };
        let Ok(RevisionsReport { revisions, on_probation }) = session.revisions() else { continue };
        let mut later = revisions.iter().skip_while(|it| it.number <= after || it.digest != digest);
        let (Some(own), next) = (later.next(), later.next()) else { continue };

        let hint = format!("`crm config show {}` prints the edited file", own.number);
        let reason = match (&own.error, next) {
            (None, None) if on_probation => continue,
            (None, Some(next)) if !own.ran => format!("{} has replaced the edit", next.user),
            (None, _) => return Ok(()),
            (Some(cause), Some(next)) if next.is_revert => {
                result.reverted = true;
                say("  the edit has failed, and the previous configuration is restored");
                if let Err(failure) = super::apply_wait::until_running(&mut session, limit) {
                    say(format!("warning: {}", failure.reason));
                }
                format!("the edit was reverted: {cause}")
            }
            (Some(cause), _) => format!("the edit has failed, and was not reverted: {cause}"),
        };
        return Err(Failure::new(Exit::Failed, reason, hint));
    }
    let hint = "`crm status` shows the cluster, and `crm config history` the result";
    Err(Failure::new(Exit::TimedOut, "the cluster has not judged the edit yet", hint))
}
