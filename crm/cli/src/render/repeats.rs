//! Prints a line once if it holds for many groups.

use crm_api::formatting::names;
use crm_collections::SortedMap;
use crm_core::types::id::GroupId;

/// Fewer equal lines than this are all printed.
const MERGED_FROM: usize = 3;
/// How many of the other groups a note names.
const NAMED: usize = 6;

/// Leaves out the items whose text repeats an earlier one, except for the name of their group. Each
/// remaining item comes with a note about those groups, or with an empty text.
pub(crate) fn merged<'a, T>(
    items: impl IntoIterator<Item = &'a T>,
    describe: impl Fn(&'a T) -> Option<(&'a GroupId, String)>,
) -> Vec<(&'a T, String)> {
    let mut groups: SortedMap<String, Vec<&GroupId>> = SortedMap::new();
    let items = Vec::from_iter(items.into_iter().map(|item| {
        let place = describe(item).map(|(group, text)| {
            let pattern = without_name(&text, group.as_str());
            let alike = groups.entry(pattern.clone()).or_default();
            alike.push(group);
            (pattern, alike.len() == 1)
        });
        (item, place)
    }));

    let shown = items.into_iter().filter_map(|(item, place)| {
        let alike = place.and_then(|(pattern, is_first)| Some((groups.get(&pattern)?, is_first)));
        match alike.filter(|(alike, _)| alike.len() >= MERGED_FROM) {
            None => Some((item, String::new())),
            Some((_, false)) => None,
            Some((alike, true)) => {
                let others = alike.get(1..).unwrap_or_default();
                Some((item, format!(". The same holds for {}", names(others, NAMED))))
            }
        }
    });
    shown.collect()
}

fn without_name(text: &str, name: &str) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_".contains(letter);
    let words = text.split_inclusive(is_separator);
    words.filter(|word| word.trim_end_matches(is_separator) != name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(lines: &[(&str, &str)]) -> Vec<String> {
        let lines = Vec::from_iter(lines.iter().map(|(group, text)| (GroupId::new(group), *text)));
        let merged = merged(&lines, |(group, text)| Some((group, (*text).to_owned())));
        merged.into_iter().map(|((_, text), note)| format!("{text}{note}")).collect()
    }

    #[test]
    fn lines_are_merged_only_if_they_differ_in_nothing_but_the_group() {
        let lines = [
            ("a", "a lacks a-proxy: `crm why a`"),
            ("b", "b lacks b-proxy: `crm why b`"),
            ("c", "c lacks a-proxy: `crm why c`"),
            ("d", "d lacks a-proxy: `crm why d`"),
        ];
        assert_eq!(
            printed(&lines),
            ["a lacks a-proxy: `crm why a`. The same holds for c and d", lines[1].1]
        );
        assert_eq!(printed(&lines[..3]).len(), 3);
    }
}
