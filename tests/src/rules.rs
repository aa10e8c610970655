//! Checks that docs/rules.md refers only to things that exist, and that every rule has a test named
//! after it.

use crm_collections::SortedSet;

use crate::sources::{functions, read, root, rust_code};

/// The rules that the simulator must be able to break, and within how many seeds the promise behind each has to
/// notice: one for each switch of the abstract model by which the protocol was checked, and six more.
const BROKEN: [(&str, u64); 26] = [
    ("stamp-without-epoch", 20),
    ("no-restamp", 100),
    ("vote-without-record", 20),
    ("single-voter-set", 300),
    ("votes-shrink", 20),
    ("silence-decides-tie", 20),
    ("tie-without-authority", 500),
    ("proof-outlives-epoch", 20),
    ("candidacy-resumed", 100),
    ("epoch-not-persisted", 20),
    ("commit-names-nobody", 100),
    ("report-not-bound", 20),
    ("owner-forgotten", 400),
    ("open-call-counts-as-stopped", 300),
    ("proof-never-spent", 20),
    ("tie-keeps-grants", 20),
    ("lease-without-record", 600),
    ("wait-from-silence", 20),
    ("lease-not-nested", 20),
    ("fed-on-opening", 20),
    ("fed-while-stopping", 20),
    ("lift-overtaken", 20),
    ("vote-not-persisted", 20),
    ("record-not-persisted", 20),
    ("lease-from-receipt", 1500),
    ("start-after-stall", 20),
];

/// The words of a text that could name a rule.
fn words(text: &str) -> SortedSet<&str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).collect()
}

/// The highest number of a rule (`R`) or a hole (`H`) that the core or the manual mentions.
fn highest(letter: char) -> u32 {
    let text = rust_code(&root().join("crm/core/src")) + &read("docs/rules.md");
    let numbers =
        words(&text).into_iter().filter_map(|word| word.strip_prefix(letter)?.parse().ok());
    numbers.max().expect("at least one")
}

#[test]
fn every_rule_has_its_row_and_stands_in_the_files_named_there() {
    let table = read("docs/rules.md");
    for number in 1..=highest('R') {
        let rule = format!("R{number}");
        let start = format!("| {rule} |");
        let row = table.lines().find(|line| line.starts_with(&start));
        let row = row.unwrap_or_else(|| panic!("{rule} has no row"));
        let files = row.rsplit(" | ").next().unwrap_or_default();
        let files: Vec<&str> = files.split('`').skip(1).step_by(2).collect();
        assert!(!files.is_empty(), "{rule} names no file");
        for file in files {
            let code = rust_code(&root().join("crm/core/src").join(file));
            assert!(words(&code).contains(rule.as_str()), "{file} does not speak of {rule}");
        }
    }
}

#[test]
fn every_hole_is_explained() {
    let table = read("docs/rules.md");
    let words = words(&table);
    for number in 1..=highest('H') {
        assert!(words.contains(format!("H{number}").as_str()), "H{number} is not explained");
    }
}

#[test]
fn every_rule_has_a_test_of_its_own_name() {
    let known = functions(&root());
    for number in 1..=highest('R') {
        let own = format!("r{number}_");
        assert!(known.iter().any(|name| name.starts_with(&own)), "no test is called {own}…");
    }
}

#[test]
fn the_simulator_breaks_each_rule_of_the_least_list_within_as_many_seeds() {
    for (name, seeds) in BROKEN {
        let rule =
            crm_simulation::broken_rules::Broken::find(name).unwrap_or_else(|| panic!("no {name}"));
        assert!(rule.seeds <= seeds, "{name} takes {} seeds, expected {seeds}", rule.seeds);
    }
}
