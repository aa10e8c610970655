//! The reference names every metric and every field of the status.

use super::{files, read};
use crm_collections::SortedSet;

/// The words of `text` that begin with `crm_` and stand between two `quote`s.
fn metrics(text: &str, quote: char) -> SortedSet<String> {
    let is_name = |word: &&str| word.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    let quoted = text.split(quote).filter(|word| word.starts_with("crm_") && *word != "crm_");
    quoted.filter(is_name).map(str::to_owned).collect()
}

/// The names that the fields in these lines of a struct have in JSON.
fn json_names<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let (mut names, mut renamed) = (Vec::new(), None);
    for line in lines.map(str::trim) {
        if let Some(rest) = line.strip_prefix("#[serde(rename = \"") {
            renamed = rest.split('"').next();
        } else if let Some(field) = line.strip_prefix("pub ") {
            names.extend(renamed.take().or(field.split(':').next()));
        }
    }
    names
}

#[test]
fn the_reference_lists_exactly_the_metrics_that_are_served() {
    let product = files("crm/web/src", "rs").into_iter().filter(|file| !file.ends_with("tests.rs"));
    let code: String = product
        .map(|file| read(file).split("#[cfg(test)]").next().unwrap_or_default().to_owned())
        .collect();
    assert_eq!(metrics(&read("docs/reference/metrics.md"), '`'), metrics(&code, '"'));
}

#[test]
fn the_reference_names_every_field_of_the_status() {
    let (page, code) = (read("docs/reference/json.md"), read("crm/core/src/data/status/mod.rs"));
    let mut missing = Vec::new();
    for name in
        ["Status", "NodeStatus", "LinkStatus", "GroupStatus", "ResourceStatus", "ServiceStatus"]
    {
        let (_, rest) = code.split_once(&format!("pub struct {name} {{")).expect(name);
        let fields = json_names(rest.lines().take_while(|line| *line != "}"));
        let unnamed = fields.iter().filter(|field| !page.contains(&format!("`{field}`")));
        missing.extend(unnamed.map(|field| format!("{name}.{field}")));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}
