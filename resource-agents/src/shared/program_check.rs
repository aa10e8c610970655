//! Checks that a program could be executed, without running it.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;

/// The kernel reads no more of a `#!` line, and follows no more of them.
const LINE_BYTES_MAX: u64 = 256;
const DEPTH_MAX: usize = 5;

/// Checks that the program and its interpreter exist, unless they are on a volume. `of` names the
/// user of the program in messages.
pub(crate) fn require_program(call: &Call, program: &str, of: &str) -> Outcome {
    let (mut name, mut what) = (program.to_owned(), format!("the program {program} of {of}"));
    for _ in 0..DEPTH_MAX {
        if !call.can_check_program(&name) {
            break;
        }
        let file =
            if name.contains('/') { Some(PathBuf::from(&name)) } else { child::find_tool(&name) };
        let Some(file) = file.filter(|file| child::is_executable(file)) else {
            return Err(Failure::installed(format!("{what} was not found or is not executable")));
        };

        let mut head = Vec::new();
        // A program need not be readable.
        let _ = File::open(file).and_then(|file| file.take(LINE_BYTES_MAX).read_to_end(&mut head));
        let Some(next) = interpreter(&String::from_utf8_lossy(&head)) else { break };
        (what, name) = (format!("the interpreter {next} of {name}"), next);
    }
    Ok(())
}

fn interpreter(head: &str) -> Option<String> {
    let mut words = head.lines().next()?.strip_prefix("#!")?.split_whitespace();
    let first = words.next()?;
    let by_env = words
        .find(|word| *word != "-S")
        .filter(|word| first.ends_with("/env") && !word.starts_with('-') && !word.contains('='));
    Some(by_env.unwrap_or(first).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interpreter_is_found_behind_env() {
        for (head, expected) in [
            ("#! /bin/sh -e\necho", Some("/bin/sh")),
            ("#!/usr/bin/env -S python3 -u", Some("python3")),
            ("#!/usr/bin/env -u NAME perl", Some("/usr/bin/env")),
            ("\x7fELF", None),
        ] {
            assert_eq!(interpreter(head).as_deref(), expected);
        }
    }
}
