//! No module of the core imports from its own layer or a higher one.

#![allow(clippy::disallowed_methods, reason = "this test reads the core's source")]

use crm_collections::SortedMap;
use std::path::{Path, PathBuf};

/// The layer of each name at the crate's root. A layer is a paragraph of `lib.rs`.
fn layers(lib: &str) -> SortedMap<&str, usize> {
    let mut layers = SortedMap::new();
    for (layer, paragraph) in lib.split("\n\n").enumerate() {
        for line in paragraph.lines() {
            match words(line.trim_start_matches("pub ")).as_slice() {
                _ if line.starts_with("//") => {}
                ["mod", module] => layers.extend([(*module, layer)]),
                ["use", module, names @ ..] => {
                    let layer = layers[module];
                    let types = names.iter().filter(|name| name.starts_with(char::is_uppercase));
                    layers.extend(types.map(|name| (*name, layer)));
                }
                _ => {}
            }
        }
    }
    layers
}

fn words(text: &str) -> Vec<&str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|it| !it.is_empty()).collect()
}

fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| if path.is_dir() { rust_files(&path) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|it| it == "rs"))
        .collect()
}

/// The first name of each path that begins with `root`.
fn names_after<'a>(code: &'a str, root: &str) -> Vec<&'a str> {
    let paths = code.split(root).skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split(';').next().unwrap().split(',').collect(),
        None => vec![rest.lines().next().unwrap()],
    });
    paths.filter_map(|path| words(path).first().copied()).collect()
}

#[test]
fn imports_point_only_to_lower_layers() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let lib = std::fs::read_to_string(source.join("lib.rs")).unwrap();
    let layers = layers(&lib);

    let (mut downward, mut upward) = (0, Vec::new());
    for file in rust_files(&source).iter().filter(|file| !file.ends_with("lib.rs")) {
        let path = file.strip_prefix(&source).unwrap().to_str().unwrap();
        let own = layers[words(path)[0]];
        let depth = path.trim_end_matches("/mod.rs").split('/').count();

        let text = std::fs::read_to_string(file).unwrap();
        let lines: Vec<&str> = text.lines().filter(|it| !it.trim().starts_with("//")).collect();
        let code = lines.join("\n");

        for name in
            [names_after(&code, "crate::"), names_after(&code, &"super::".repeat(depth))].concat()
        {
            match layers.get(name) {
                Some(layer) if *layer < own => downward += 1,
                Some(_) if name != words(path)[0] => upward.push(format!("{path} uses {name}")),
                _ => {}
            }
        }
    }

    assert!(upward.is_empty(), "{upward:#?}");
    assert!(downward > 100, "only {downward} imports were recognised");
}

/// The paragraphs of `placement/mod.rs` are layers too, so placement has no import cycle.
#[test]
fn placement_imports_in_one_direction() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/placement");
    let root = std::fs::read_to_string(source.join("mod.rs")).unwrap().replace("pub(crate) ", "");
    let layers = layers(&root);

    let mut downward = 0;
    for file in rust_files(&source).iter().filter(|file| !file.ends_with("mod.rs")) {
        let own = file.file_stem().unwrap().to_str().unwrap();
        let text = std::fs::read_to_string(file).unwrap();
        for name in names_after(&text, "use super::") {
            assert!(layers[name] < layers[own], "{own} uses {name}");
            downward += 1;
        }
    }
    assert!(downward > 50, "only {downward} imports were recognised");
}
