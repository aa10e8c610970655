//! The command's environment: the configured variables, without the agent's own.

use std::path::Path;

use crm_text::shell_words;

use super::untrusted_paths;
use super::user::User;
use crate::contract::Failure;
use crate::shared::syscall::Credentials;

/// `NAME=VALUE` words, quoted as in a shell.
pub(crate) fn from_words(text: Option<&str>) -> Result<Vec<(String, String)>, Failure> {
    let words = shell_words::split(text.unwrap_or_default())
        .map_err(|error| Failure::configured(format!("`environment`: {error}")))?;
    words
        .iter()
        .map(|word| {
            assignment(word).ok_or_else(|| {
                Failure::configured(format!(
                    "`environment` must contain NAME=VALUE, found {word:?}"
                ))
            })
        })
        .collect()
}

/// Reads `NAME=VALUE` lines. Skips blank lines and comments (`#` or `;`), and allows `export`. A
/// missing file is an error, unless its path begins with `-`.
///
/// `owner` is the user who can write to the file's directory. The file must not reveal anything
/// that this user cannot read.
pub(crate) fn from_file(
    path: Option<&str>,
    owner: Option<&Credentials>,
) -> Result<Vec<(String, String)>, Failure> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let (optional, path) = match path.strip_prefix('-') {
        Some(path) => (true, path),
        None => (false, path),
    };
    let text = match untrusted_paths::read(Path::new(path), MAX_FILE_SIZE, owner) {
        Ok(bytes) => crm_text::decode(&bytes),
        Err(error) if optional && error.kind() == std::io::ErrorKind::NotFound => String::new(),
        Err(error) => {
            return Err(Failure::installed(format!(
                "cannot read the environment file {path}: {error}"
            )));
        }
    };
    parse(&text).map_err(|(line, what)| Failure::configured(format!("{path}, line {line}: {what}")))
}

/// Reads a file that the configuration names, with the precautions of an agent for this `user`.
#[must_use]
pub fn read_configured_file(path: &str, user: Option<&str>) -> Option<String> {
    let read =
        |owner: Option<&Credentials>| untrusted_paths::read(Path::new(path), MAX_FILE_SIZE, owner);
    let bytes = match read(None) {
        // Looking up a user may ask a directory server, so it comes second.
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
            read(Some(&User::find(user?).ok()?.credentials))
        }
        bytes => bytes,
    };
    Some(crm_text::decode(&bytes.ok()?))
}

fn parse(text: &str) -> Result<Vec<(String, String)>, (usize, String)> {
    let mut all = Vec::new();
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.contains(['\0', '\r']) {
            let fault = "a zero byte or a carriage return; save the file as UTF-8, with \
                Unix line endings";
            return Err((at + 1, fault.to_owned()));
        }
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if line.contains(crm_text::LOST) {
            return Err((
                at + 1,
                "a character that is not UTF-8; save the file as UTF-8".to_owned(),
            ));
        }
        let line = line.strip_prefix("export ").unwrap_or(line);
        let words = shell_words::split(line).map_err(|error| (at + 1, error))?;
        // An unquoted value may contain spaces, as in systemd.
        let pair = assignment(&words.join(" "))
            .ok_or_else(|| (at + 1, "expected NAME=VALUE".to_owned()))?;
        all.push(pair);
    }
    Ok(all)
}

fn assignment(word: &str) -> Option<(String, String)> {
    let (name, value) = word.split_once('=')?;
    let mut symbols = name.chars();
    let first = symbols.next()?;
    let fits = (first.is_ascii_alphabetic() || first == '_')
        && symbols.all(|symbol| symbol.is_ascii_alphanumeric() || symbol == '_');
    fits.then(|| (name.to_owned(), value.to_owned()))
}

const MAX_FILE_SIZE: u64 = 1024 * 1024;

/// Variables that belong to this call of the agent, or to the daemon, and not to the command.
pub(crate) fn is_ours(name: &str) -> bool {
    name.starts_with("CRM_")
        || name.starts_with("OCF_")
        || matches!(
            name,
            "INVOCATION_ID"
                | "JOURNAL_STREAM"
                | "LISTEN_FDNAMES"
                | "LISTEN_FDS"
                | "LISTEN_PID"
                | "NOTIFY_SOCKET"
                | "WATCHDOG_PID"
                | "WATCHDOG_USEC"
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_a_file() {
        let text = "# c\n\n; c\nexport A=1\nB='two words'\nC=two words\nD=\n";
        let pairs = parse(text).expect("reads");
        let pairs: Vec<(&str, &str)> =
            pairs.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        assert_eq!(pairs, [("A", "1"), ("B", "two words"), ("C", "two words"), ("D", "")]);
        assert_eq!(parse("A=1\nrm -rf").unwrap_err().0, 2);
        assert_eq!(parse("A='1").unwrap_err().0, 1);
    }

    #[test]
    fn invalid_utf8_is_refused_with_its_line() {
        assert_eq!(parse("# caf\u{fffd}\nA=1\n").map(|all| all.len()), Ok(1));
        assert!(
            parse("A=1\nB=caf\u{fffd}\n")
                .is_err_and(|(line, why)| line == 2 && why.contains("UTF-8"))
        );
    }

    #[test]
    fn a_missing_environment_file_is_a_failure() {
        let failure = from_file(Some("/no/such/file"), None).expect_err("refused");
        assert!(failure.reason.contains("/no/such/file"), "{failure}");
        assert_eq!(from_file(Some("-/no/such/file"), None), Ok(Vec::new()));
    }

    #[test]
    fn words_must_be_assignments() {
        assert!(from_words(Some("A=1 'B=2 3'")).is_ok());
        for bad in ["A", "=1", "1A=1", "A-B=1"] {
            assert!(from_words(Some(bad)).is_err(), "{bad}");
        }
    }
}
