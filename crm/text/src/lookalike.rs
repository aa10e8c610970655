//! Characters that are not what they look like: word processors, web pages and chat programs put them where a blank, a quote or
//! a minus was typed, and nobody sees the difference.

use std::fmt;

use crate::LOST;

/// The description of a character, and the character to type instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookalike {
    /// The character.
    pub character: char,
    /// Its name, with `a`.
    pub name: &'static str,
    /// What to do.
    pub instead: &'static str,
}

impl Lookalike {
    /// Whether the character is invisible, and so cannot have been intended.
    #[must_use]
    pub fn is_unseen(&self) -> bool {
        self.character.is_whitespace()
            || is_invisible(self.character)
            || self.character == '\u{feff}'
    }

    /// Whether it is a typographic quote, single or double.
    #[must_use]
    pub fn is_quote(&self) -> bool {
        DOUBLE_QUOTES.contains(self.character) || SINGLE_QUOTES.contains(self.character)
    }
}

const QUOTE: &str = "a typographic quote";
const DOUBLE_QUOTES: &str = "“”„‟«»″＂";
const SINGLE_QUOTES: &str = "‘’‚‛′´";

fn is_invisible(character: char) -> bool {
    matches!(character, '\u{ad}' | '\u{180e}' | '\u{200b}'..='\u{200f}'
        | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}')
}

impl fmt::Display for Lookalike {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.character {
            LOST => out.write_str(self.name),
            other => write!(out, "{} (U+{:04X})", self.name, u32::from(other)),
        }
    }
}

/// Names a character that looks like another one, or like nothing.
#[must_use]
pub fn lookalike(character: char) -> Option<Lookalike> {
    let (name, instead) = match character {
        LOST => ("a character that is not UTF-8", "save the file as UTF-8"),
        '\u{a0}' | '\u{202f}' => ("a no-break space", "type a blank instead"),
        '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => {
            ("a space of another width", "type a blank instead")
        }
        '\u{feff}' => ("a byte-order mark", "remove it: nothing is seen of it"),
        _ if is_invisible(character) => ("an invisible character", "type the word again"),
        '\u{85}' | '\u{2028}' | '\u{2029}' => {
            ("a line end of another kind", "end the line with Return")
        }
        _ if DOUBLE_QUOTES.contains(character) => (QUOTE, "type \" instead"),
        _ if SINGLE_QUOTES.contains(character) => (QUOTE, "type ' instead"),
        '‐' | '‑' | '‒' | '–' | '—' | '―' | '−' => {
            ("a typographic dash", "type - instead")
        }
        '…' => ("a typographic ellipsis", "type ... instead"),
        '：' => ("a wide colon", "type : instead"),
        '；' | '\u{37e}' => ("a semicolon of another alphabet", "type ; instead"),
        '\0' => ("a zero byte", "save the file as UTF-8; UTF-16 needs a byte-order mark"),
        '\t' | '\n' | '\r' => return None,
        other if other.is_control() => ("a control character", "remove it: nothing is seen of it"),
        _ => return None,
    };
    Some(Lookalike { character, name, instead })
}

/// The first one of a text, with its place in bytes.
#[must_use]
pub fn find_lookalike(text: &str) -> Option<(usize, Lookalike)> {
    text.char_indices().find_map(|(at, character)| Some((at, lookalike(character)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_sees_is_named() {
        let (at, found) = find_lookalike("protocol\u{a0}C;").expect("found");
        assert_eq!((at, found.to_string().as_str()), (8, "a no-break space (U+00A0)"));
        assert_eq!(found.instead, "type a blank instead");
        assert!(found.is_unseen() && lookalike('\u{200b}').is_some_and(|one| one.is_unseen()));
        assert!(lookalike('“').is_some_and(|one| !one.is_unseen()));
        let (_, lost) = find_lookalike("caf\u{fffd}").expect("found");
        assert_eq!(lost.to_string(), "a character that is not UTF-8");
        assert_eq!(find_lookalike("plain: \"text\" - 'of' any\tkind, Grüße 한글"), None);
    }
}
