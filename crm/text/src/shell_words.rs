//! Splits a command line into words as a shell does, but without expansions.

/// Splits at white space. `'...'` is literal. Within `"..."` a backslash escapes `"`, `\`, `$` and
/// `` ` ``. Elsewhere it escapes any character.
///
/// # Errors
/// What is wrong, without a full stop.
pub fn split(text: &str) -> Result<Vec<String>, String> {
    match scan(text, true) {
        _ if text.contains('\0') => Err("it contains a NUL byte".to_owned()),
        (_, Some(fault)) => Err(fault.to_owned()),
        (words, None) => Ok(words),
    }
}

/// For finding the words in `text` again: backslashes stay, and an open quote ends with the text.
#[must_use]
pub fn as_written(text: &str) -> Vec<String> {
    scan(text, false).0
}

/// The words, and what is left open at the end.
fn scan(text: &str, has_escapes: bool) -> (Vec<String>, Option<&'static str>) {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut symbols = text.chars().peekable();
    while let Some(symbol) = symbols.next() {
        let literal = match (symbol, quote) {
            _ if quote == Some(symbol) => {
                quote = None;
                None
            }
            ('\'' | '"', None) => {
                quote = Some(symbol);
                None
            }
            (space, None) if space.is_whitespace() => {
                words.extend(word.take());
                continue;
            }
            ('\\', None) if has_escapes => match symbols.next() {
                None => return (words, Some("it ends with a backslash")),
                escaped => escaped,
            },
            ('\\', Some('"')) if has_escapes => {
                symbols.next_if(|next| "\"\\$`".contains(*next)).or(Some(symbol))
            }
            _ => Some(symbol),
        };
        word.get_or_insert_default().extend(literal);
    }
    words.extend(word);
    let fault = quote.map(|open| match open {
        '"' => "a double quote is not closed",
        _ => "a single quote is not closed",
    });
    (words, fault)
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
    fn words_as_written_keep_backslashes_and_need_no_closing_quote() {
        assert_eq!(as_written(r#"a\b "c\$" it's so"#), ["a\\b", "c\\$", "its so"]);
    }

    #[test]
    fn unterminated_quotes_and_escapes_are_errors() {
        for text in ["'a", "\"a", "\"a\\", "a\\", "a\0b"] {
            assert!(split(text).is_err(), "{text}");
        }
    }
}
