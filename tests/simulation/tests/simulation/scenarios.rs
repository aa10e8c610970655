//! Runs the scenarios in `tests/scenarios/*.txt`, which show what operators should expect to see.
//! `INSTA_UPDATE=always` rewrites the expected output; review the difference before committing.

use crm_test_support::assert_file;
use std::path::Path;

#[test]
fn every_scenario_matches_its_snapshot() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let mut scenarios: Vec<_> =
        std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    scenarios.sort();
    assert!(scenarios.len() >= 10, "scenarios are missing from {}", folder.display());
    for scenario in scenarios {
        let text = std::fs::read_to_string(&scenario).unwrap();
        let name = scenario.file_name().unwrap().to_string_lossy().into_owned();
        let seen =
            crm_simulation::scenario::rewrite(&text).unwrap_or_else(|e| panic!("{name}: {e}"));
        assert_eq!(
            crm_simulation::scenario::rewrite(&text).unwrap(),
            seen,
            "{name} is not deterministic"
        );
        assert_file(&scenario, &seen);
    }
}
