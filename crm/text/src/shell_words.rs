//! Splits a command line into words as a shell does, but without expansions.

/// Splits at white space. `'...'` is literal. Within `"..."` a backslash escapes `"`, `\`, `$` and
/// `` ` ``. Elsewhere it escapes any character.
pub fn split(text: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut symbols = text.chars();
    while let Some(symbol) = symbols.next() {
        match symbol {
            '\'' => {
                let word = word.get_or_insert_default();
                loop {
                    match symbols.next() {
                        Some('\'') => break,
                        Some(inside) => word.push(inside),
                        None => return Err("a single quote is not closed".to_owned()),
                    }
                }
            }
            '"' => {
                let word = word.get_or_insert_default();
                loop {
                    match symbols.next() {
                        Some('"') => break,
                        Some('\\') => match symbols.next() {
                            Some(saved @ ('"' | '\\' | '$' | '`')) => word.push(saved),
                            Some(other) => word.extend(['\\', other]),
                            None => return Err("a double quote is not closed".to_owned()),
                        },
                        Some(inside) => word.push(inside),
                        None => return Err("a double quote is not closed".to_owned()),
                    }
                }
            }
            '\\' => match symbols.next() {
                Some(saved) => word.get_or_insert_default().push(saved),
                None => return Err("it ends with a backslash".to_owned()),
            },
            space if space.is_whitespace() => words.extend(word.take()),
            '\0' => return Err("it contains a NUL byte".to_owned()),
            other => word.get_or_insert_default().push(other),
        }
    }
    words.extend(word);
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_and_quotes() {
        for (text, words) in [
            ("  a  b\tc\n", &["a", "b", "c"][..]),
            ("'a b' \"c d\"", &["a b", "c d"]),
            ("a'b'\"c\"d", &["abcd"]),
            (r#"\  "a\"\n" '\'"#, &[" ", "a\"\\n", "\\"]),
            ("'' \"\"", &["", ""]),
            ("$HOME *", &["$HOME", "*"]),
            ("", &[]),
        ] {
            assert_eq!(split(text).expect(text), words, "{text}");
        }
    }

    #[test]
    fn unterminated_quotes_and_escapes_are_errors() {
        for text in ["'a", "\"a", "\"a\\", "a\\", "a\0b"] {
            assert!(split(text).is_err(), "{text}");
        }
    }
}
