//! Converts keepalived's commands, which it runs without a shell, to shell syntax.

use crate::shell::quoted;
use std::iter::Peekable;
use std::str::Chars;

/// A line for `/bin/sh`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Command {
    pub(super) text: String,
    /// `USER` or `USER:GROUP`; `None` for root.
    pub(super) user: Option<String>,
}

impl Command {
    pub(super) fn of_root(text: String) -> Command {
        Command { text, user: None }
    }

    /// The line for a shell that `user` runs, which is the command's own user or root.
    pub(super) fn under(&self, user: Option<&str>) -> String {
        match (&self.user, user) {
            (Some(own), None) => {
                let (name, group) = own.split_once(':').unwrap_or((own, ""));
                let group =
                    if group.is_empty() { String::new() } else { format!(" -g {}", quoted(group)) };
                format!("runuser -u {}{group} -- sh -c {}", quoted(name), quoted(&self.text))
            }
            _ => self.text.clone(),
        }
    }
}

/// The user that all these commands share; root if their users differ.
pub(super) fn common_user<'c>(commands: impl IntoIterator<Item = &'c Command>) -> Option<&'c str> {
    let mut users = commands.into_iter().map(|command| command.user.as_deref());
    let first = users.next()??;
    users.all(|user| user == Some(first)).then_some(first)
}

/// Joins the commands so that they run in order. The result is empty if there are no commands.
pub(super) fn sequence(commands: &[Command], user: Option<&str>) -> String {
    commands.iter().map(|command| command.under(user)).collect::<Vec<_>>().join("; ")
}

pub(super) fn or_nothing(line: &str) -> &str {
    if line.is_empty() { "true" } else { line }
}

/// One line that runs each node's own line. A node that was renamed gets the exit code of a missing program, which `crm status` reports.
pub(super) fn by_node(lines: &[(&str, String)]) -> String {
    match lines {
        [(_, first), rest @ ..] if rest.iter().all(|(_, line)| line == first) => first.clone(),
        _ => {
            let case = |(node, line): &(&str, String)| {
                format!("{}) {};; ", quoted(node), or_nothing(line))
            };
            let cases: String = lines.iter().map(case).collect();
            format!("case $CRM_NODE in {cases}*) echo no command for $CRM_NODE; exit 127;; esac")
        }
    }
}

/// A line that runs this program with these arguments.
pub(super) fn line(words: &[String]) -> String {
    let quote =
        |words: &[String]| words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    match words {
        // keepalived gives only this form to a shell. It tests whether a file or `/dev/tcp/HOST/PORT` can be opened.
        [first, rest @ ..]
            if first.strip_prefix('<').is_some_and(|it| it.trim_start().starts_with('/')) =>
        {
            format!("bash -c {}", quoted(format!("{first} {}", quote(rest)).trim_end()))
        }
        // The shell would take it for an assignment.
        [first, ..] if first.contains('=') => format!("command {}", quote(words)),
        _ => quote(words),
    }
}

/// Whether the words look as if they were written for a shell.
pub(super) fn has_shell_syntax(words: &[String]) -> bool {
    let is_operator = |word: &String| {
        ["|", "||", "&", "&&"].contains(&word.as_str())
            || word.trim_start_matches(['1', '2', '&']).starts_with('>')
            || word.starts_with(['$', '`'])
            || word.ends_with(';')
    };
    let runs_a_shell =
        words.iter().any(|word| word == "-c") && words.iter().any(|word| word.ends_with("sh"));
    let is_built_in = words
        .first()
        .is_some_and(|word| ["if", "exit", "cd", "[[", "!", "<"].contains(&word.as_str()));
    is_built_in || (!runs_a_shell && words.iter().any(is_operator))
}

/// Splits at spaces, with both kinds of quotes and with C's escapes, which also work inside the quotes. keepalived applies this to the line, and
/// again to the line's second word. `None` if a quote or an escape is not complete.
pub(super) fn split(text: &str) -> Option<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match (letter, quote) {
            ('\\', _) => word.get_or_insert_default().push(escaped(&mut letters)?),
            (_, Some(open)) if letter == open => quote = None,
            ('"' | '\'', None) => {
                word.get_or_insert_default();
                quote = Some(letter);
            }
            (' ' | '\t'..='\r', None) => words.extend(word.take()),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

/// `None` also for a code that is no ASCII character, or is zero.
fn escaped(letters: &mut Peekable<Chars<'_>>) -> Option<char> {
    let number = |letters: &mut Peekable<Chars<'_>>, mut code: u32, radix: u32, most: usize| {
        for _ in 0..most {
            let Some(digit) = letters.next_if(|it| it.is_digit(radix)) else { break };
            code = (code * radix + digit.to_digit(radix)?) & 0xff;
        }
        char::from_u32(code).filter(|letter| letter.is_ascii() && *letter != '\0')
    };
    Some(match letters.next()? {
        'x' if letters.peek().is_some_and(char::is_ascii_hexdigit) => {
            number(letters, 0, 16, usize::MAX)?
        }
        'c' if letters.peek().is_some() => {
            let code = u32::from(letters.next()?) & 0x1f;
            number(letters, code, 8, 0)?
        }
        digit @ '0'..='7' => number(letters, digit.to_digit(8)?, 8, 2)?,
        'a' => '\x07',
        'b' => '\x08',
        'E' => '\x1b',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(setting: &str) -> Option<String> {
        Some(line(&split(split(setting)?.get(1)?)?))
    }

    #[test]
    fn a_command_is_split_twice_and_every_word_stays_text() {
        for (setting, expected) in [
            (r#"script "/x a;reboot $(x) a&b""#, "/x 'a;reboot' '$(x)' 'a&b'"),
            (r#"script "/x 'it is' \"\" a'b c'""#, "/x 'it is' '' 'ab c'"),
            ("script 'killall -0 haproxy'", "killall -0 haproxy"),
            ("script /x user group", "/x"),
            (r#"script "/x a\ b a\\ b \x41\101""#, "/x a b 'a b' AA"),
            (r#"script "</dev/tcp/127.0.0.1/80""#, "bash -c '</dev/tcp/127.0.0.1/80'"),
            (r#"script "A=1 /x""#, "command A=1 /x"),
        ] {
            assert_eq!(shell(setting).as_deref(), Some(expected), "{setting}");
        }
        assert_eq!(shell(r#"script "/x 'it is""#), None);
    }
}
