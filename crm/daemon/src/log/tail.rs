//! The newest lines of the log, kept in memory for `crm report`. A log on standard error cannot be
//! read back.

use super::Line;
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

const BYTES_MAX: usize = 64 * 1024;

static TAIL: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

/// Called by the thread that writes the log.
pub(super) fn keep(line: &Line) {
    let Line { at, level, event, action, .. } = line;
    let (group, resource) = (event.group.as_ref(), event.resource.as_ref());
    let about = [group.map(|id| id.as_str()), resource.map(|id| id.as_str()), *action];
    let about: String = about.into_iter().flatten().map(|word| format!("{word}: ")).collect();
    let text = format!("{} {level:>5} {about}{}\n", crm_api::rfc3339(*at), event.text);
    append(&mut TAIL.lock().unwrap_or_else(PoisonError::into_inner), text.as_bytes());
}

/// Drops whole lines only, because half of a secret would not be recognised.
fn append(tail: &mut VecDeque<u8>, line: &[u8]) {
    if line.len() > BYTES_MAX {
        return;
    }
    tail.reserve_exact(BYTES_MAX - tail.len());
    while tail.len() + line.len() > BYTES_MAX {
        let first = tail.iter().position(|byte| *byte == b'\n').map_or(tail.len(), |at| at + 1);
        tail.drain(..first);
    }
    tail.extend(line);
}

pub(crate) fn text() -> String {
    let mut tail = TAIL.lock().unwrap_or_else(PoisonError::into_inner);
    String::from_utf8_lossy(tail.make_contiguous()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_whole_lines_make_room() {
        let mut tail = VecDeque::new();
        (0..20_000).for_each(|number| append(&mut tail, format!("line {number}\n").as_bytes()));
        assert!(tail.capacity() <= BYTES_MAX && tail.len() > BYTES_MAX - 20);
        let text = tail.make_contiguous();
        assert!(text.starts_with(b"line ") && text.ends_with(b"line 19999\n"));
    }
}
