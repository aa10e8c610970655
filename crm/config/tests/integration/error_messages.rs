//! Error and warning texts, as people see them: `tests/errors/NAME.yaml` gives `NAME.snap`.
//! `INSTA_UPDATE=always` rewrites the expectations; read the difference before you commit it.

use crm_config::{NoCatalog, check};
use crm_test_support::assert_snapshot;
use std::fs;
use std::path::Path;

#[test]
fn diagnostics_match_their_snapshots() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/errors");
    let mut count = 0;
    for entry in fs::read_dir(&folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "yaml") {
            continue;
        }
        count += 1;
        let text = fs::read_to_string(&path).unwrap();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let checked = check(&name, &text, &NoCatalog);
        let mut said = String::new();
        for diagnostic in &checked.diagnostics {
            said.push_str(&diagnostic.to_string());
            said.push_str("\n\n");
        }
        said.push_str(if checked.cluster.is_some() { "accepted\n" } else { "refused\n" });
        assert_snapshot(&folder, name.trim_end_matches(".yaml"), &said);
    }
    assert!(count >= 10, "only {count} texts found");
}
