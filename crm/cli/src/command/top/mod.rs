//! `crm top`: the live view. Problems stay on top; the cluster and its events scroll below them.

mod backend;
mod screen;
mod sources;
mod styled_text;

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::{Failure, Output};
use crm_api::Exit;
use ratatui_core::terminal::Terminal;
use screen::Screen;
use sources::Update;
use termion::event::Key;

pub(crate) fn run(place: &NodePaths, output: &mut Output) -> Result<Exit, Failure> {
    if !output.is_terminal() {
        let hint =
            "`crm status` prints the status once, and `crm events --follow` prints the events";
        return Err(Failure::usage("this needs a terminal", hint));
    }
    // Without a daemon at the start, the error is more useful than an empty screen.
    drop(Session::open(place)?);
    let updates = sources::start(place)?;
    let mut terminal = Terminal::new(backend::Tty::open()?)?;
    let mut screen = Screen::default();
    loop {
        terminal.draw(|frame| screen.draw(frame, output))?;
        let Ok(first) = updates.recv() else { return Ok(Exit::Done) };
        for update in [first].into_iter().chain(updates.try_iter()) {
            match update {
                Update::Quit | Update::Key(Key::Char('q' | 'Q') | Key::Ctrl('c')) => {
                    return Ok(Exit::Done);
                }
                Update::Key(key) => screen.press(key),
                Update::Status(status) => screen.show_status(status),
                Update::Addresses(addresses) => screen.addresses = addresses,
                Update::History(events) => screen.show_history(&events, output),
                Update::Event(event) => screen.add_event(&event, output),
                Update::Resized => {}
            }
        }
    }
}
