//! Dispatches `crm start`, `stop`, `migrate` and the other commands that change the cluster. Most
//! take the same steps: preview, precheck, confirm, send the change and wait for it.

use super::confirm_dead::confirm_dead;
use super::{
    booting_target, daemon_exit, fence, fence_drill, maintenance, promote, reboot, standby,
};
use crate::args::{Change, ForScripts, NodePaths, Previewing, Waiting};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, done};
use crate::steps::group_change::{all, migrate, restart, start, stop};
use crate::steps::precheck::ObjectionKind;
use crate::steps::script_result::{self, PreviewResult};
use crate::steps::{drained, everywhere, side_effects};
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use std::time::Duration;

pub(crate) fn run(place: &NodePaths, change: Change, output: &mut Output) -> Result<Exit, Failure> {
    let open = || Session::open(place);
    let force =
        matches!(change, Change::Migrate { force: true, .. } | Change::Standby { force: true, .. });
    let (mut command, previewing, waiting) = match change {
        Change::Start { group, waiting, previewing, .. } => {
            let one = group.map(|it| Command::Start { group: GroupId::new(&it) });
            (one.unwrap_or(Command::StartCluster), previewing, Some(waiting))
        }
        Change::Stop { group, waiting, previewing, .. } => {
            let one = group.map(|it| Command::Stop { group: GroupId::new(&it) });
            (one.unwrap_or(Command::StopCluster), previewing, Some(waiting))
        }
        Change::Restart { group, waiting, previewing } => {
            (Command::Restart { group: GroupId::new(&group) }, previewing, Some(waiting))
        }
        Change::Migrate { group, node, waiting, previewing, .. } => {
            let to = node.as_deref().map(NodeId::new);
            (Command::Migrate { group: GroupId::new(&group), to }, previewing, Some(waiting))
        }
        Change::Standby { node, waiting, previewing, .. } => {
            (Command::Standby { node: NodeId::new(&node) }, previewing, Some(waiting))
        }
        Change::Online { node, previewing, wait, waiting } => (
            Command::Online { node: NodeId::new(&node) },
            previewing,
            wait.then_some(Waiting { yes: true, ..waiting }),
        ),
        Change::Maintenance { switch, group, lasts, previewing } => {
            let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
            let (on, lasts) = (switch == "on", lasts.map(micros).map(Span::micros));
            let one = group.map(|it| Command::Maintain { group: GroupId::new(&it), on, lasts });
            (one.unwrap_or(Command::Maintenance { on, lasts }), previewing, None)
        }
        Change::Clear { group: Some(group), node: Some(node), resynced: true, previewing } => {
            let (group, node) = (GroupId::new(&group), NodeId::new(&node));
            (Command::Resynced { group, node }, previewing, None)
        }
        Change::Clear { group, node, previewing, .. } => {
            let node = node.as_deref().map(NodeId::new);
            (Command::Clear { group: group.as_deref().map(GroupId::new), node }, previewing, None)
        }

        Change::Promote(promote) => return promote::run(&mut open()?, &promote, output),
        Change::Fence { node, waiting } => {
            let mut session = open()?;
            let node = session.node(&node)?;
            return fence::run(&mut session, node, waiting, output);
        }
        Change::FenceDrill { node, cycle, yes } => {
            return fence_drill::run(place, &mut open()?, &node, cycle, yes, output);
        }
        Change::ConfirmDead(args) => return confirm_dead(&mut open()?, args, output),
        Change::Reboot(args) => return reboot::run(place, &args, output),
        Change::Leave => return daemon_exit::leave(&mut open()?, output),
        Change::Keep => return daemon_exit::keep(&mut open()?, output),
    };

    let Previewing { json, dry_run, .. } = previewing;
    script_result::run(ForScripts { json, exit_code: false }, output, |result, output| {
        let mut session = open()?;
        if let Command::Standby { node }
        | Command::Online { node }
        | Command::Resynced { node, .. }
        | Command::Migrate { to: Some(node), .. }
        | Command::Clear { node: Some(node), .. } = &mut command
        {
            *node = session.node(node.as_str())?;
        }
        if let (Command::Migrate { group, to }, Some(waiting)) = (&command, waiting) {
            booting_target::await_target(&mut session, group, to.as_ref(), waiting)?;
        }
        if command.begins_maintenance() && !dry_run {
            maintenance::await_steps(&mut session, &command, previewing.safe)?;
        }

        side_effects::announce(place, &mut session, (&command, previewing), result, output)?;
        if dry_run {
            return Ok(());
        }
        side_effects::heed_prechecks(
            &result.prechecks,
            &command,
            force,
            waiting.is_none_or(|it| it.yes),
        )?;
        let is_confirmed = result.prechecks.first(ObjectionKind::CannotStop).is_some();
        let waiting = waiting.map(|it| Waiting { yes: it.yes || is_confirmed, ..it });
        let ended = carry_out(&mut session, command, waiting, result.preview.as_ref(), output);
        result.applied = session.has_committed();
        ended?;
        match waiting.filter(|it| !it.no_wait).and(result.preview.as_ref()) {
            Some(preview) => drained::report(&mut session, preview, output),
            None => Ok(()),
        }
    })
}

fn carry_out(
    session: &mut Session,
    command: Command,
    waiting: Option<Waiting>,
    preview: Option<&PreviewResult>,
    output: &mut Output,
) -> Result<Exit, Failure> {
    if let Some(waiting) = waiting
        && let Some(text) = everywhere::run(session, &command, waiting)?
    {
        return done(output, &text);
    }
    match (command, waiting) {
        (Command::Start { group }, Some(waiting)) => start(session, &group, waiting, output),
        (Command::Stop { group }, Some(waiting)) => stop(session, &group, waiting, output),
        (Command::StartCluster, Some(waiting)) => all(session, true, waiting, output),
        (Command::StopCluster, Some(waiting)) => all(session, false, waiting, output),
        (Command::Restart { group }, Some(waiting)) => restart(session, &group, waiting, output),
        (Command::Migrate { group, to }, Some(waiting)) => {
            migrate(session, &group, to, waiting, output)
        }
        (Command::Standby { node }, Some(waiting)) => {
            standby::begin(session, &node, preview, waiting, output)
        }
        (Command::Online { node }, waiting) => standby::end(session, &node, waiting, output),
        (command, _) => done(output, &session.change(command)?),
    }
}
