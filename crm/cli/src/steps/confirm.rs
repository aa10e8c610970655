//! Asks the operator for confirmation on the terminal.

use crate::args::Waiting;
use crate::output::Failure;
use crm_core::data::status::GroupStatus;
use std::io::{BufRead, IsTerminal};

/// Asks a yes/no question. Fails if there is no terminal.
pub(crate) fn agreed(text: &str) -> Result<bool, Failure> {
    let answer = question(&format!("{text} [y/N] "), "--yes")?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Asks for a line. `option` is the way to give the same answer on the command line.
pub(crate) fn question(text: &str, option: &str) -> Result<String, Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(
            "this command needs a confirmation, but there is no terminal to ask on",
            format!("to confirm, pass {option}"),
        ));
    }
    eprint(text);
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    Ok(line)
}

/// Warns before stopping a group whose resources are in use by other processes: a failed stop gets the node fenced.
pub(crate) fn confirm_if_in_use<'a>(
    groups: impl IntoIterator<Item = &'a GroupStatus>,
    waiting: Waiting,
) -> Result<(), Failure> {
    let used = groups.into_iter().find_map(|group| Some((&group.id, group.in_use.as_ref()?)));
    let Some((group, users)) = used.filter(|_| !waiting.yes) else { return Ok(()) };
    confirm_blocked_stop(&format!("a stop of group {group} would fail now: {users}"))
}

pub(super) fn confirm_blocked_stop(why: &str) -> Result<(), Failure> {
    let what =
        format!("{why}; if the stop fails, the node is fenced, provided it has a fencing device");
    if std::io::stdin().is_terminal() && agreed(&format!("{what}. Continue anyway?"))? {
        return Ok(());
    }
    Err(Failure::refused(
        what,
        "end those processes, wait one `interval`, and try again; --yes stops the group anyway",
    ))
}

fn eprint(text: &str) {
    use std::io::Write;
    let mut err = std::io::stderr().lock();
    // If the terminal is gone, the read that follows finds no answer.
    let _ = err.write_all(text.as_bytes()).and_then(|()| err.flush());
}
