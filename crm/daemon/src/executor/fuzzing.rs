//! Entry points for `fuzz/`.

use super::output::fd3_reader::Fd3Reader;
use super::output::output_tail::{OutputTail, last_line};
use super::results::exit_status::{Convention, interpret};
use crm_core::data::operation::Action;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

/// Feeds descriptor 3 in chunks.
pub fn agent_speaks(bytes: &[u8]) {
    let mut fd3 = Fd3Reader::default();
    bytes.chunks(100).for_each(|piece| fd3.feed(piece));
    fd3.finish();
    assert!(fd3.watches.len() <= 64 && fd3.attributes.len() <= 64);
}

/// Interprets an agent's output by every convention.
pub fn agent_prints(text: &str) {
    let mut tail = OutputTail::default();
    text.as_bytes().chunks(100).for_each(|piece| tail.feed(piece));
    drop((tail.text(), last_line(text)));
    for class in [Convention::Ocf, Convention::Lsb, Convention::Check, Convention::Heartbeat] {
        for code in [0, 1, 3, 7] {
            let status = ExitStatus::from_raw(code << 8);
            drop(interpret(class, Action::Status, status, text));
        }
    }
    let _ = crm_linux::procfs::Stat::parse(text);
}

/// Parses a journal entry of an earlier daemon.
pub fn journal_entry(bytes: &[u8]) {
    drop(super::journal::parse(bytes));
}
