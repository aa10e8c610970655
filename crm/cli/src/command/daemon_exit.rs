//! `crm leave` and `crm keep`: ask this node's daemon to exit.

use crate::daemon_client::Session;
use crate::output::{Failure, Output, done, say};
use crm_api::{Exit, Reply, Request};
use crm_core::data::status::GroupStatus;

/// A node that leaves stops even a group in maintenance, and no other node may then start it.
pub(super) fn leave(session: &mut Session, output: &mut Output) -> Result<Exit, Failure> {
    let status = session.status().unwrap_or_default();
    let own =
        status.groups.iter().filter(|group| group.owner.is_some() && group.owner == status.node);
    for GroupStatus { id, .. } in own {
        if status.maintenance.is_none() && status.maintained.contains_key(id) {
            say(format!(
                "warning: {id} is in maintenance, so it stops and stays DOWN with all that depends on it, until you run `crm maintenance off {id}` on another node"
            ));
        }
    }
    ending(session, Request::Leave, output)
}

pub(super) fn keep(session: &mut Session, output: &mut Output) -> Result<Exit, Failure> {
    if let Reply::Version(daemon) = session.ask(Request::Version)? {
        crm_daemon::refuse_old_daemon(&daemon.version).map_err(Failure::refusal)?;
    }
    ending(session, Request::Keep, output)
}

fn ending(session: &mut Session, request: Request, output: &mut Output) -> Result<Exit, Failure> {
    session.end(request)?;
    done(output, "the daemon is exiting")
}
