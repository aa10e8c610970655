//! Finds secrets in a program's output by their patterns alone, without knowing their values.
//!
//! Output is prose as well as commands, so a pattern that suffices in the configuration can match
//! an ordinary sentence here.

use super::known::{is_in, is_secret_name, secrets_of};
use super::values::is_harmless;

/// Words that follow the name of a secret in a sentence: `option --password requires an argument`.
const PROSE: &str = "and argument can cannot expired failed for from given has header instead is \
    missing must needs none not null option or required requires should to token was with";
/// Settings of Redis, which quotes a line of its configuration that it does not understand.
const SETTINGS: &str = "masterauth requirepass";
const PUNCTUATION: [char; 5] = ['.', ',', ':', ';', ')'];
const RANDOM_BYTES_MIN: usize = 6;

/// The secrets in one line of output.
pub(super) fn secrets_in_line(line: &str) -> Vec<String> {
    let mut found = secrets_of("", line);
    found.retain(|secret| {
        let word = secret.trim_end_matches(PUNCTUATION);
        !is_in(PROSE, word) && (word.len() > 3 || !is_harmless(word))
    });
    found.extend(line.split("://").skip(1).filter_map(password_after_scheme).map(str::to_owned));

    // `password: X` and `"password":"X"`
    let words = line.split(|it: char| it.is_whitespace() || "\"'`:=,{}".contains(it));
    let mut before = "";
    for word in words.filter(|word| !word.is_empty()) {
        if (looks_random(word) && is_secret_name(before))
            || (is_in(SETTINGS, before) && !is_in(PROSE, word))
        {
            found.push(word.to_owned());
        }
        before = word;
    }
    found.retain(|secret| !secret.trim_matches(['*', '…']).is_empty());
    found
}

/// The password in `user:password@host`. It may contain characters that a URL does not allow, which
/// is often why the program fails. The text may also be cut off before the `@`.
fn password_after_scheme(text: &str) -> Option<&str> {
    let (user, rest) = text.split(char::is_whitespace).next()?.split_once(':')?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let after_port = authority.trim_start_matches(|it: char| it.is_ascii_digit());
    let is_port = !authority.contains('@') && !after_port.starts_with(char::is_alphanumeric);
    if is_port || user.contains(['/', '[']) {
        return None;
    }
    rest.get(..authority.rfind('@').or(rest.find('@')).or(rest.find('…'))?)
}

fn looks_random(word: &str) -> bool {
    word.len() >= RANDOM_BYTES_MIN
        && word.contains(|it: char| it.is_ascii_digit())
        && word.contains(char::is_lowercase)
        && !is_harmless(word.trim_end_matches(PUNCTUATION))
}

#[cfg(test)]
mod tests {
    use crate::Redactor;

    #[test]
    fn secrets_are_found_by_their_patterns() {
        for (text, secret) in [
            ("can't connect to postgres://app:X@db.example/shop: refused", "swordfish"),
            ("tried (redis://:X@a:6379,redis://:X@b:6379)", "Pu7ma"),
            ("http://proxy:3128/ refuses amqp://app:X@mq/", "a/b#c"),
            ("bad URL \"mysql://app@site:X@db/\"", "p@ss'word"),
            ("cannot parse https://app:X…", "Pu7"),
            ("+ PGPASSWORD=X psql\n+ mysql -u shop -pX", "swordfish"),
            ("host=db user=app password=X dbname=shop", "swordfish"),
            ("GET /hook?token=X&full=1 failed", "swordfish"),
            ("> Authorization: Bearer X", "swordfish"),
            (r#"{"user":"app","db_password":"X"}"#, "hunter2"),
            ("login failed with password: X", "hunter2"),
            (">>> 'requirepass X extra'", "swordfish"),
        ] {
            let shown = Redactor::of_secrets([]).redact(&text.replace('X', secret));
            assert_eq!(shown, text.replace('X', "***"));
        }
    }

    #[test]
    fn ordinary_errors_stay_whole() {
        for text in [
            "FATAL: password authentication failed for user \"app1\"",
            "Access denied for user 'shop'@'10.0.0.1' (using password: YES)",
            "option --password requires an argument, and a Bearer token is missing",
            "cannot read the secret: Permission denied; password: /etc/db1.password",
            "http://10.0.0.1:8080/a@b and http://[::1]:80/a@b, mail ops@example.org",
            "ssh://git@host:22/repo and http://host:80…",
            "e2fsck: pass=1, exit code 1; the token expired 3600s ago",
        ] {
            assert_eq!(Redactor::of_secrets([]).redact(text), text);
        }
    }
}
