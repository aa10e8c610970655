//! No module of this crate imports from its own layer or a higher one.

use crm_test_support::layers::assert_layered;
use std::path::Path;

#[test]
fn imports_point_only_to_lower_layers() {
    let downward = assert_layered(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/lib.rs"));
    assert!(downward > 600, "only {downward} imports were recognised");
}
