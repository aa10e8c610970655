//! Stories in `tests/scenarios/*.txt`: what operators should expect to see. `INSTA_UPDATE=always` rewrites
//! them; the difference is then read and committed.

use crm_test_support::assert_file;
use std::path::Path;

#[test]
fn every_scenario_matches_its_snapshot() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let mut stories: Vec<_> =
        std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    stories.sort();
    assert!(stories.len() >= 10, "stories are missing from {}", folder.display());
    for story in stories {
        let text = std::fs::read_to_string(&story).unwrap();
        let name = story.file_name().unwrap().to_string_lossy().into_owned();
        let seen = crm_sim::scenario::rewrite(&text).unwrap_or_else(|e| panic!("{name}: {e}"));
        assert_eq!(crm_sim::scenario::rewrite(&text).unwrap(), seen, "{name} is not deterministic");
        assert_file(&story, &seen);
    }
}
