//! Reads the simple variable assignments from a shell profile, without executing it.

use std::path::Path;

/// Parses `X=VALUE` and `export X=VALUE`, expanding `$NAME` and `${NAME}` from earlier assignments.
/// Skips all other lines, and variables that Oracle does not use.
pub(super) fn variables(text: &str, home: &Path) -> Vec<(String, String)> {
    let mut all = vec![("HOME".to_owned(), home.display().to_string())];
    for statement in text.lines().flat_map(|line| line.split(';')) {
        let statement = statement.trim();
        let statement = statement.strip_prefix("export ").unwrap_or(statement).trim_start();
        let Some((name, value)) = statement.split_once('=') else { continue };
        if !is_oracle_variable(name) {
            continue;
        }
        if let Some(value) = value_of(value, &all) {
            all.push((name.to_owned(), value));
        }
    }
    all.retain(|(name, _)| name != "HOME");
    all
}

fn is_oracle_variable(name: &str) -> bool {
    let plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    plain
        && (["ORACLE_", "ORA_", "NLS_"].iter().any(|start| name.starts_with(start))
            || name == "TNS_ADMIN")
}

/// Reads one shell word and removes the quotes. `None` if the word contains a command substitution.
fn value_of(text: &str, before: &[(String, String)]) -> Option<String> {
    let text = text.trim();
    let (quote, rest) = match text.chars().next() {
        Some(quote @ ('"' | '\'')) => (Some(quote), text.get(1..)?),
        _ => (None, text),
    };
    let end = match quote {
        Some(quote) => rest.find(quote)?,
        None => rest.find(char::is_whitespace).unwrap_or(rest.len()),
    };
    let word = rest.get(..end)?;
    if quote == Some('\'') {
        return Some(word.to_owned());
    }
    if word.contains('`') || word.contains("$(") {
        return None;
    }
    let mut parts = word.split('$');
    let mut value = parts.next()?.to_owned();
    for part in parts {
        let (name, rest) = match part.strip_prefix('{') {
            Some(part) => part.split_once('}')?,
            None => part.split_at(
                part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(part.len()),
            ),
        };
        let found = before.iter().rev().find(|(found, _)| found == name);
        value.push_str(found.map_or("", |(_, value)| value.as_str()));
        value.push_str(rest);
    }
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_are_read_and_nothing_is_executed() {
        let text = "# .bash_profile\nif [ -f ~/.bashrc ]; then . ~/.bashrc; fi\nPATH=$PATH:$HOME/bin\n\
            ORACLE_BASE=/u01/app/oracle; export ORACLE_BASE\nexport ORACLE_HOME=$ORACLE_BASE/product/19\n\
            export ORACLE_SID=\"orcl\"  # the instance\nORACLE_TERM='a $b'\nORACLE_X=`reboot`\nORACLE_Y=$(reboot)\n\
            TNS_ADMIN=${ORACLE_HOME}/network/admin\nORACLE_Z=\"open\n";
        let all = variables(text, Path::new("/home/oracle"));
        let expected = [
            ("ORACLE_BASE", "/u01/app/oracle"),
            ("ORACLE_HOME", "/u01/app/oracle/product/19"),
            ("ORACLE_SID", "orcl"),
            ("ORACLE_TERM", "a $b"),
            ("TNS_ADMIN", "/u01/app/oracle/product/19/network/admin"),
        ];
        assert_eq!(all, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
}
