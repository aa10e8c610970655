//! Every link leads to a file and a heading that exist, and every page can be found from the index.

use super::{files, read, root};
use std::path::PathBuf;

fn pages() -> Vec<PathBuf> {
    let top = [
        "README.md",
        "drbd/README.md",
        "resource-agents/README.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "tests/README.md",
    ];
    top.iter().map(|page| root().join(page)).chain(files("docs", "md")).collect()
}

/// The text outside fenced code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2)
}

fn targets(text: &str) -> Vec<&str> {
    let after_links = prose(text).flat_map(|part| part.split("](").skip(1));
    after_links.filter_map(|rest| rest.split(')').next()).collect()
}

/// The anchors that GitHub and most other renderers give to the headings.
fn anchors(text: &str) -> Vec<String> {
    let headings = prose(text).flat_map(str::lines).filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    headings.map(anchor).collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let (mut checked, mut broken) = (0, Vec::new());
    for page in pages() {
        for target in targets(&read(&page)).into_iter().filter(|it| !it.starts_with("http")) {
            let (name, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if name.is_empty() { page.clone() } else { page.with_file_name(name) };
            let has_anchor = || anchors(&read(&file)).iter().any(|it| it == anchor);
            if !(file.exists() && (anchor.is_empty() || has_anchor())) {
                broken.push(format!("{}: {target}", page.display()));
            }
            checked += 1;
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(checked > 100, "only {checked} links were found");
}

#[test]
fn every_page_is_listed_in_an_index() {
    let pages = files("docs", "md");
    let mut listed = vec![root().join("docs/README.md")];
    for index in pages.iter().filter(|page| page.ends_with("README.md")) {
        for target in targets(&read(index)) {
            listed.push(index.with_file_name(target.split('#').next().unwrap_or_default()));
        }
    }
    let missing: Vec<_> = pages.iter().filter(|page| !listed.contains(page)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn every_page_that_the_code_names_exists() {
    let mut missing = Vec::new();
    for source in ["crm", "resource-agents", "drbd"].iter().flat_map(|it| files(it, "rs")) {
        let text = read(&source);
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/.-".contains(c));
        let pages = words.map(|word| word.trim_end_matches('.'));
        for page in pages.filter(|word| word.starts_with("docs/") && word.ends_with(".md")) {
            if !root().join(page).exists() {
                missing.push(format!("{}: {page}", source.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}
