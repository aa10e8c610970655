//! Checks that the manual's links work and that its reference pages match the code.

mod events;
mod links;
mod lists;
mod names;

use std::path::PathBuf;

use crate::sources::{read, root};

/// The files below `directory` that have this extension.
fn files(directory: &str, extension: &str) -> Vec<PathBuf> {
    let (mut found, mut unread) = (Vec::new(), vec![root().join(directory)]);
    while let Some(directory) = unread.pop() {
        for entry in std::fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                unread.push(path);
            } else if path.extension().is_some_and(|it| it == extension) {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}
