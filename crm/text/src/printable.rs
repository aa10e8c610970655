//! Text of others on its way to a log or a terminal.

use std::borrow::Cow;

/// The text on one line, with a blank for everything that would steer a terminal, end a line of a log, or show letters in
/// another order than they have.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    if text.chars().all(is_printable) {
        return Cow::Borrowed(text);
    }
    Cow::Owned(text.chars().map(|letter| if is_printable(letter) { letter } else { ' ' }).collect())
}

/// Whether a character only shows itself.
#[must_use]
pub fn is_printable(letter: char) -> bool {
    let steers = matches!(
        letter,
        '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    !letter.is_control() && !steers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_steers_is_left() {
        assert!(matches!(printable("käse 10 €"), Cow::Borrowed("käse 10 €")));
        assert_eq!(printable("a\u{1b}[2Jb\nc\u{9b}1md\u{202e}e\u{7f}"), "a [2Jb c 1md e ");
    }
}
