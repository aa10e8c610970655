//! The quotes, escapes and comments of exports(5).

/// Splits the text into words, and decodes them. A quote that is not closed joins no words, so
/// that a configuration in force keeps its meaning.
pub(super) fn split(text: &str) -> Vec<String> {
    let words = text.lines().flat_map(|line| {
        raw_words(line, true).or_else(|| raw_words(line, false)).unwrap_or_default()
    });
    // YAML may have folded a continued line.
    words.filter(|word| *word != "\\").map(|word| unescape(&word.replace('"', ""))).collect()
}

pub(super) fn has_unclosed_quote(text: &str) -> bool {
    text.lines().any(|line| raw_words(line, true).is_none())
}

/// The words before a comment. `None` if quotes count, and one is not closed.
fn raw_words(line: &str, quotes_count: bool) -> Option<Vec<&str>> {
    let mut words = Vec::new();
    // A backslash at the end continues the entry.
    let mut rest = line.strip_suffix('\\').unwrap_or(line).trim_ascii_start();
    while !rest.is_empty() && !rest.starts_with('#') {
        let mut is_quoted = false;
        let end = rest.find(|c: char| {
            is_quoted ^= quotes_count && c == '"';
            !is_quoted && c.is_ascii_whitespace()
        });
        if is_quoted {
            return None;
        }

        let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
        words.push(word);
        rest = after.trim_ascii_start();
    }
    Some(words)
}

/// Decodes octal escapes, such as `\040` for a space.
pub(super) fn unescape(text: &str) -> String {
    let mut parts = text.split('\\');
    let mut out = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.split_at_checked(3).map(|(digits, rest)| (u8::from_str_radix(digits, 8), rest)) {
            Some((Ok(byte), rest)) => {
                out.push(byte);
                out.extend(rest.bytes());
            }
            _ => {
                out.push(b'\\');
                out.extend(part.bytes());
            }
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_escapes_keep_a_path_in_one_word() {
        for (text, path) in [
            (r#""/data/staff public" host(rw)"#, "/data/staff public"),
            (r#"/data/"staff public" host(rw) # it's "odd"#, "/data/staff public"),
            (r"/data/staff\040public host(rw)", "/data/staff public"),
            (r#""/data/room #1" \ host(rw)"#, "/data/room #1"),
            ("/data/b\\303\\274ro\\\n  host(rw)", "/data/b\u{fc}ro"),
        ] {
            assert_eq!(split(text), [path, "host(rw)"], "{text}");
            assert!(!has_unclosed_quote(text), "{text}");
        }
        let unclosed = "\"/data/a host\n/data/b\" host";
        assert!(has_unclosed_quote(unclosed));
        assert_eq!(split(unclosed), ["/data/a", "host", "/data/b", "host"]);
    }
}
