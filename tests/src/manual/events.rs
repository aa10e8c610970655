//! Generates the table of events in the reference from the catalog. `INSTA_UPDATE=always` rewrites it.

use super::{read, root};

const PAGE: &str = "docs/reference/events.md";
const TABLE_HEAD: &str = "| kind | severity | `data.code` | fields of `data` | text |\n| --- | --- | --- | --- | --- |\n";

/// `PeerJoined` becomes `peer-joined`, as in JSON.
fn kebab_case(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push('-');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}

/// An entry has the form `Severity "kind" Variant { field: Type, … } => "wording", arguments`.
fn row(entry: &str) -> Option<String> {
    let (head, wording) = entry.split_once("=> \"")?;
    let mut words = head.split_whitespace();
    let (severity, kind, variant) = (words.next()?, words.next()?.trim_matches('"'), words.next()?);
    let fields: Vec<String> =
        words.filter_map(|word| word.strip_suffix(':')).map(|name| format!("`{name}`")).collect();
    let end = ["\",", "\";"].iter().filter_map(|mark| {
        let marks = wording.match_indices(mark).map(|(at, _)| at);
        marks.into_iter().find(|at| !wording[..*at].ends_with('\\'))
    });
    let text = wording[..end.min()?]
        .replace("{}", "…")
        .replace(":#}", "}")
        .replace('|', "\\|")
        .replace("\\\"", "\"");
    let (severity, code, fields) =
        (severity.to_lowercase(), kebab_case(variant), fields.join(", "));
    (!kind.is_empty())
        .then(|| format!("| `{kind}` | {severity} | `{code}` | {fields} | {text} |\n"))
}

fn table() -> String {
    let catalog = read("crm/core/src/data/status/event/catalog.rs");
    let mut entries: Vec<String> = Vec::new();
    for line in catalog.lines().skip_while(|line| *line != "events! {").map(str::trim) {
        if ["Info \"", "Warning \"", "Error \""].iter().any(|start| line.starts_with(start)) {
            entries.push(String::new());
        }
        if let Some(entry) = entries.last_mut() {
            // A backslash continues a string on the next line.
            entry.extend([line.trim_end_matches(" \\"), " "]);
        }
    }
    let mut rows: Vec<String> = entries.iter().filter_map(|entry| row(entry)).collect();
    assert_eq!(rows.len() + 1, entries.len(), "only the event `Other` has no row");
    rows.sort();
    rows.concat()
}

#[test]
fn the_table_of_events_is_current() {
    let page = read(PAGE);
    let (introduction, _) = page.split_once(TABLE_HEAD).expect("the head of the table");
    let current = format!("{introduction}{TABLE_HEAD}{}", table());
    crm_test_support::assert_file(&root().join(PAGE), &current);
}
