//! Which known word was probably meant.

/// The word of `known` nearest to `word`, if it is near enough to be a slip of the hand. `-` and `_` are the same here.
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    const WORD_CHARS_MAX: usize = 64;
    let typed = word.to_lowercase().replace('-', "_");
    let length = typed.chars().count();
    if length > WORD_CHARS_MAX {
        return None;
    }
    known
        .into_iter()
        .map(|candidate| (strsim::osa_distance(&typed, &candidate.replace('-', "_")), candidate))
        .filter(|(steps, candidate)| *steps <= candidate.chars().count().max(length) / 3)
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_are_understood_and_unrelated_words_are_not() {
        let known = ["keepalive", "deadtime", "warntime", "prefer", "runs_with"];
        assert_eq!(nearest("keepalvie", known), Some("keepalive"));
        assert_eq!(nearest("dead-time", known), Some("deadtime"));
        assert_eq!(nearest("runs-with", known), Some("runs_with"));
        assert_eq!(nearest("Prefer", known), Some("prefer"));
        assert_eq!(
            nearest("alow-two-primaries", ["allow-two-primaries"]),
            Some("allow-two-primaries")
        );
        assert_eq!(nearest("colour", known), None);
        assert_eq!(nearest(&"x".repeat(100_000), known), None);
    }
}
