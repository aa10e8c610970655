//! The server scope (RFC 8881, 2.10.4), by which clients recognise the server. It is generated once
//! and stored on the volume, so it is unique and the same on every node.

use std::fs;
use std::io;
use std::path::Path;

use crm_linux::durable::replace_file;

use crate::contract::Failure;

/// Reads the scope from the state directory, generating it if it is missing.
pub(super) fn of(state: &Path) -> Result<String, Failure> {
    let path = state.join(FILE);
    match fs::read_to_string(&path) {
        Ok(text) => parse(&text).ok_or_else(|| {
            Failure::generic(format!(
                "{} is damaged; remove it, after which clients have to reopen their files",
                path.display()
            ))
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => generate(state)
            .map_err(|error| Failure::system(format!("cannot write {}", path.display()), &error)),
        Err(error) => Err(Failure::system(format!("cannot read {}", path.display()), &error)),
    }
}

/// Accepts only text that is valid as a host name.
fn parse(text: &str) -> Option<String> {
    let name = text.trim_end();
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-';
    ((1..=MAX_LENGTH).contains(&name.len()) && name.chars().all(fits)).then(|| name.to_owned())
}

/// Generates a scope and syncs it to disk before any client can see it.
fn generate(state: &Path) -> io::Result<String> {
    let random = fs::read_to_string("/proc/sys/kernel/random/uuid")?;
    let name = format!("crm-{}", random.trim_end());
    replace_file(&state.join(FILE), format!("{name}\n").as_bytes(), 0o666)?;
    Ok(name)
}

const FILE: &str = "scope";
/// The kernel's limit for a host name.
const MAX_LENGTH: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn the_scope_is_generated_once_and_a_damaged_one_is_refused() {
        let state = TempDir::new();
        let first = of(&state).expect("drawn");
        assert!(first.len() > 20 && first.len() <= MAX_LENGTH, "{first}");
        assert_eq!(of(&state), Ok(first));
        for damaged in ["", "\n", "a b\n", "../x\n", &"x".repeat(65)] {
            fs::write(state.join(FILE), damaged).expect("write");
            assert!(of(&state).expect_err("damaged").reason.contains("damaged"), "{damaged:?}");
        }
    }
}
