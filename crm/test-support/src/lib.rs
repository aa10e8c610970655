//! Helpers that the tests of several crates share. No product depends on this crate.

pub mod drbd_stand_in;
mod expected_texts;
pub mod layers;
mod running;
mod temp_dir;

pub use expected_texts::{assert_file, assert_snapshot, is_updating, matches_snapshot};
pub use running::{cpu_time, may_run, may_run_as_root, may_use_user_namespaces, run_again, skip};
pub use temp_dir::{TempDir, scratch_root};
