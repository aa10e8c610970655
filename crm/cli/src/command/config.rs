//! `crm config`: the configuration in force, which may differ from the file, and its history.

use crate::args::{Config, NodePaths};
use crate::daemon_client::Session;
use crate::group_state::is_running;
use crate::local_time;
use crate::output::{Failure, Output, say};
use crate::render::table::table;
use crate::steps::revisions::revision_text;
use crm_api::{Exit, RevisionsReport};
use crm_core::data::revision::Revision;
use std::time::Duration;

pub(crate) fn run(
    place: &NodePaths,
    action: Option<Config>,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let mut session = Session::open(place)?;
    let in_force = session.config()?.ok_or_else(|| {
        Failure::new(
            Exit::NoQuorum,
            "this node has no configuration yet",
            "it has not joined a cluster; see `crm join --help`",
        )
    })?;
    match action {
        None => print(&in_force, output),
        Some(Config::Show { number }) => print(&revision_text(&mut session, number)?, output),
        Some(Config::History { json }) => history(&mut session, json, output),
        Some(Config::Diff { old, new }) => {
            let previous =
                session.revisions()?.revisions.iter().nth_back(1).map_or(1, |it| it.number);
            let old = revision_text(&mut session, old.unwrap_or(previous))?;
            let new = new.map_or(Ok(in_force), |number| revision_text(&mut session, number))?;
            let changes = crm_config::changed_values(&old, &new);
            if changes.is_empty() {
                say("no value differs");
            }
            changes.iter().try_for_each(|it| output.line(it.to_string())).map(|()| Exit::Done)
        }
    }
}

fn history(session: &mut Session, json: bool, output: &mut Output) -> Result<Exit, Failure> {
    let RevisionsReport { mut revisions, on_probation } = session.revisions()?;
    // `ran` was never recorded for a configuration that is older than the history.
    if let Some(last) = revisions.last_mut().filter(|it| it.date == 0) {
        let status = session.status()?;
        last.ran |=
            status.groups.iter().all(|it| it.stopped_by_operator || is_running(it, &status));
    }
    let in_force = revisions.last().map(|it| it.number);
    let date = |it: &Revision| (it.date > 0).then(|| Duration::from_secs(it.date));

    if json {
        let revisions = Vec::from_iter(revisions.iter().map(|it| {
            serde_json::json!({
                "number": it.number,
                "time": date(it).map(crm_api::rfc3339),
                "user": Some(&it.user).filter(|it| !it.is_empty()),
                "ran": it.ran,
                "forced": it.forced,
                "is_revert": it.is_revert,
                "error": it.error,
            })
        }));
        let all = serde_json::json!({
            "revisions": revisions, "in_force": in_force, "on_probation": on_probation,
        });
        return output.json(&all).map(|()| Exit::Done);
    }

    let rows = Vec::from_iter(revisions.iter().map(|it| {
        let is_last = Some(it.number) == in_force;
        let user = match it.user.as_str() {
            _ if it.is_revert => "the cluster",
            "" => "-",
            user => user,
        };
        let ran = if it.ran {
            "yes"
        } else if is_last {
            "not yet"
        } else {
            "no"
        };
        let notes = [
            (is_last, "in force"),
            (is_last && on_probation, "reverted if it fails"),
            (it.forced, "forced"),
        ];
        let notes = notes.into_iter().filter(|it| it.0).map(|it| it.1).chain(it.error.as_deref());
        let time = date(it).map_or("-".to_owned(), local_time::local);
        vec![it.number.to_string(), time, user.into(), ran.into(), Vec::from_iter(notes).join("; ")]
    }));
    let heading = ["REVISION", "APPLIED", "BY", "ALL GROUPS RAN", ""];
    output.text(&table(&heading, &rows, |_, _, cell| cell.to_owned())).map(|()| Exit::Done)
}

fn print(text: &str, output: &mut Output) -> Result<Exit, Failure> {
    let (text, _) = crm_core::model::split_committed(text);
    if output.is_terminal() {
        for line in text.lines() {
            output.line(crm_text::printable(line))?;
        }
        return Ok(Exit::Done);
    }
    crate::config_file::protect_new_output();
    output.text(text)?;
    Ok(Exit::Done)
}
