//! `crm status`.

use crate::addresses::addresses;
use crate::args::{NodePaths, Status as Args};
use crate::daemon_client::Session;
use crate::output::{Failure, Output};
use crate::render;
use crm_api::{Availability, ClusterProblem, DeviceCheck, Exit, LinksReport, Reply, Request};
use crm_collections::SortedMap;
use crm_core::data::status::Status;
use crm_core::types::id::GroupId;
use serde::Serialize;
use std::time::Duration;

/// Refresh interval of `--watch`.
const REFRESH: Duration = Duration::from_secs(1);

/// The output of `--json`: the status, its problems, this node's fencing device checks, and with `--links` its socket counters.
#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    status: &'a Status,
    problems: &'a [ClusterProblem],
    devices: &'a [DeviceCheck],
    availability: SortedMap<&'a GroupId, &'a Availability>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sockets: Option<LinksReport>,
}

pub(crate) fn run(place: &NodePaths, args: Args, output: &mut Output) -> Result<Exit, Failure> {
    if args.check {
        return check(place, output);
    }
    let mut session = Session::open(place)?;
    loop {
        let snapshot = session.snapshot()?;
        let problems = snapshot.problems();
        let (status, devices) = (&snapshot.status, &snapshot.devices);
        if args.json {
            let sockets = if args.links { Some(sockets(&mut session)?) } else { None };
            let known = &snapshot.background.availability;
            let availability =
                status.groups.iter().filter_map(|group| known.get_key_value(&group.id)).collect();
            output.json(&Printed {
                status,
                problems: &problems,
                devices,
                availability,
                sockets,
            })?;
        } else {
            let addresses = addresses(&mut session);
            let mut text = render::status::draw(
                &snapshot,
                &problems,
                &addresses,
                args.all,
                args.verbose,
                output,
            );
            if !devices.is_empty() {
                text.push('\n');
                text.push_str(&render::devices::draw(devices, status, output));
                text.push_str(&render::tie_wait::draw(devices, status, &problems));
            }
            if args.links {
                text.push_str(&render::links::draw(status, output));
                let sockets = sockets(&mut session)?;
                text.push_str(&render::links::draw_counters(&sockets, output));
            }
            if args.watch && output.is_terminal() {
                output.text("\x1b[H\x1b[2J")?;
            }
            output.text(&text)?;
        }
        if !args.watch {
            return Ok(if status.quorum { Exit::Done } else { Exit::NoQuorum });
        }
        std::thread::sleep(REFRESH);
    }
}

/// `--check`: always prints one line on standard output, and uses the exit codes of monitoring plug-ins.
fn check(place: &NodePaths, output: &mut Output) -> Result<Exit, Failure> {
    let asked = Session::open(place).and_then(|mut session| session.snapshot());
    let (line, code) = match asked {
        Ok(snapshot) => render::nagios::draw(&snapshot.status, &snapshot.problems()),
        Err(failure) => {
            let reason = failure.reason.replace(['\n', '|'], " ");
            (format!("CRM UNKNOWN - {reason}"), render::nagios::UNKNOWN)
        }
    };
    output.line(line)?;
    Ok(exit(code))
}

/// Maps a plug-in code to the `Exit` with the same number; the variants' usual meanings do not apply.
fn exit(code: u8) -> Exit {
    match code {
        render::nagios::OK => Exit::Done,
        render::nagios::WARNING => Exit::Failed,
        render::nagios::CRITICAL => Exit::Usage,
        _ => Exit::Refused,
    }
}

fn sockets(session: &mut Session) -> Result<LinksReport, Failure> {
    match session.ask(Request::Links)? {
        Reply::Links(report) => Ok(report),
        _ => Err(Failure::failed("the daemon sent no report of its links")),
    }
}
