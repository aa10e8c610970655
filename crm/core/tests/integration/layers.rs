//! No module imports from its own layer or a higher one. A layer is a paragraph of `mod` lines.

use crm_test_support::layers::assert_layered;
use std::path::Path;

fn downward_imports(root_file: &str) -> usize {
    assert_layered(&Path::new(env!("CARGO_MANIFEST_DIR")).join(root_file))
}

#[test]
fn imports_point_only_to_lower_layers() {
    assert!(downward_imports("src/lib.rs") > 100);
}

#[test]
fn placement_imports_in_one_direction() {
    assert!(downward_imports("src/placement/mod.rs") > 50);
}

#[test]
fn planning_imports_in_one_direction() {
    assert!(downward_imports("src/planning/mod.rs") > 50);
}
