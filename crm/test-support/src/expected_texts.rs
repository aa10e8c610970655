//! Compares texts with files. `INSTA_UPDATE=always` rewrites the files instead; read the difference
//! before you commit it.

use std::fs;
use std::path::Path;

/// Whether this run is to rewrite the expected texts.
pub fn is_updating() -> bool {
    std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always")
}

/// Compares `text` with the snapshot `NAME.snap` in `folder`.
pub fn assert_snapshot(folder: &Path, name: &str, text: &str) {
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path(folder);
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, text));
}

/// Whether [`assert_snapshot`] would pass, for a test that waits for a text.
pub fn matches_snapshot(folder: &Path, name: &str, text: &str) -> bool {
    let file = fs::read_to_string(folder.join(format!("{name}.snap"))).unwrap_or_default();
    file.split_once("\n---\n").is_some_and(|(_, expected)| expected.trim_end() == text.trim_end())
}

/// Compares `text` with a file that cannot be a snapshot, because it is also a page of the manual
/// or the input of a test.
#[track_caller]
pub fn assert_file(path: &Path, text: &str) {
    let expected = fs::read_to_string(path).unwrap_or_default();
    if expected == text {
        return;
    }
    if is_updating() {
        return fs::write(path, text).expect("the file is rewritten");
    }
    let same = expected.lines().zip(text.lines()).take_while(|(old, new)| old == new).count();
    let excerpt = |text: &str| text.lines().skip(same).take(10).collect::<Vec<_>>().join("\n");
    panic!(
        "{}:{} differs; INSTA_UPDATE=always rewrites it\n-- expected\n{}\n-- found\n{}",
        path.display(),
        same + 1,
        excerpt(&expected),
        excerpt(text)
    );
}
