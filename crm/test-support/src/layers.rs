//! Checks that the modules below a root file import only from lower layers.
//!
//! The root is a `lib.rs` or a `mod.rs`. Each paragraph of its `mod` lines is a layer, and the
//! first is the lowest. A name that the root imports or re-exports from one of its modules counts
//! as that module. The root's own items belong to no layer, so any module may use them.
//!
//! The check reads the source text, including its tests. It does not follow glob imports.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Returns how many imports point to a lower layer, so that a test can require a plausible number.
///
/// # Panics
/// A module imports from another module of its own layer, or from a higher layer.
#[track_caller]
pub fn assert_layered(root_file: &Path) -> usize {
    let root = Root::read(root_file);
    let directory = root_file.parent().expect("a directory");

    let (mut downward, mut upward) = (0, BTreeSet::new());
    for file in rust_files(directory).iter().filter(|file| *file != root_file) {
        let relative = file.strip_prefix(directory).expect("below the root");
        let module = module_path(relative);
        // The root does not declare a `main.rs`.
        let Some(own_layer) = root.layers.get(&module[0]) else { continue };

        for used in root.modules_used(&module, &code_of(file)) {
            if root.layers[used] < *own_layer {
                downward += 1;
            } else if used != module[0] {
                upward.insert(format!("{} uses {used}", relative.display()));
            }
        }
    }

    assert!(upward.is_empty(), "imports against the layers of {root_file:?}: {upward:#?}");
    downward
}

/// The declarations of a root file.
struct Root {
    /// The root's module path in its crate.
    path: Vec<String>,
    layers: BTreeMap<String, usize>,
    /// The module from which each imported name comes.
    origins: BTreeMap<String, String>,
}

impl Root {
    fn read(file: &Path) -> Root {
        let code = code_of(file);

        let mut layers = BTreeMap::new();
        for (layer, paragraph) in code.split("\n\n").enumerate() {
            for line in paragraph.lines().filter(|line| line.ends_with(';')) {
                if let [.., "mod", name, ";"] = tokens(line).as_slice() {
                    layers.insert((*name).to_owned(), layer);
                }
            }
        }

        let mut root = Root { path: path_in_crate(file), layers, origins: BTreeMap::new() };
        let tokens = tokens(&code);
        for at in (0..tokens.len()).filter(|at| tokens[*at] == "use") {
            for import in parse_paths(&mut &tokens[at + 1..]) {
                let first = import.segments.first().filter(|it| root.layers.contains_key(**it));
                let module = first.copied().or_else(|| root.name_in_root(&root.path, &import));
                if let Some(module) = module.filter(|it| root.layers.contains_key(*it)) {
                    root.origins.insert(import.name.to_owned(), module.to_owned());
                }
            }
        }
        root
    }

    /// Lists the root's modules that the code of `module` names, once for each mention.
    fn modules_used(&self, module: &[String], code: &str) -> Vec<&str> {
        let tokens = tokens(code);
        let mut scope = [&self.path, module].concat();
        // For each open brace, whether it began an inline module. Only those change `super`.
        let mut braces = Vec::new();

        let mut used = Vec::new();
        let mut rest = tokens.as_slice();
        while !rest.is_empty() {
            match rest {
                ["crate" | "super", "::", ..] => {
                    let paths = parse_paths(&mut rest);
                    let names = paths.iter().filter_map(|path| self.name_in_root(&scope, path));
                    used.extend(names.filter_map(|name| self.module_of(name)));
                    continue;
                }
                ["mod", name, "{", ..] => {
                    scope.push((*name).to_owned());
                    braces.push(true);
                    rest = &rest[2..];
                }
                ["{", ..] => braces.push(false),
                ["}", ..] => {
                    let ends_module = braces.pop() == Some(true);
                    scope.truncate(scope.len() - usize::from(ends_module));
                }
                _ => {}
            }
            rest = &rest[1..];
        }
        used
    }

    /// Resolves a path that is written in the module `scope`, and returns the segment that follows
    /// the root. Returns `None` if the path leads elsewhere.
    fn name_in_root<'a>(&self, scope: &'a [String], path: &UsedPath<'a>) -> Option<&'a str> {
        let mut absolute: Vec<&str> = scope.iter().map(String::as_str).collect();
        for segment in &path.segments {
            match *segment {
                "crate" => absolute.clear(),
                "super" => _ = absolute.pop(),
                "self" => {}
                name => absolute.push(name),
            }
        }
        let (start, below) = absolute.split_at_checked(self.path.len())?;
        below.first().copied().filter(|_| start == self.path)
    }

    fn module_of(&self, name: &str) -> Option<&str> {
        let declared = self.layers.get_key_value(name).map(|(module, _)| module);
        declared.or_else(|| self.origins.get(name)).map(String::as_str)
    }
}

/// A path in the source, and the name that importing it would bind.
struct UsedPath<'a> {
    segments: Vec<&'a str>,
    name: &'a str,
}

/// Consumes one path or `use` tree. `a::{b, c::d as e}` gives `a::b` and `a::c::d`.
fn parse_paths<'a>(rest: &mut &[&'a str]) -> Vec<UsedPath<'a>> {
    match **rest {
        ["{", ..] => {
            let mut paths = Vec::new();
            while let ["{" | ",", after @ ..] = *rest {
                *rest = after;
                paths.extend(parse_paths(rest));
            }
            *rest = rest.get(1..).unwrap_or_default();
            paths
        }
        [first, "::", next, ..] if next != "<" => {
            *rest = &rest[2..];
            let mut paths = parse_paths(rest);
            paths.iter_mut().for_each(|path| path.segments.insert(0, first));
            paths
        }
        [last, "as", name, ..] => {
            *rest = &rest[3..];
            vec![UsedPath { segments: vec![last], name }]
        }
        [last, ..] if last != "}" => {
            *rest = &rest[1..];
            vec![UsedPath { segments: vec![last], name: last }]
        }
        _ => Vec::new(),
    }
}

/// Splits code into words, `::` and single punctuation marks. Comments and literals are dropped.
fn tokens(code: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut tokens = Vec::new();
    let mut rest = code.trim_start();
    while let Some(first) = rest.chars().next() {
        let skipped = literal_or_comment_length(rest);
        let length = match skipped {
            Some(length) => length,
            None if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            None if rest.starts_with("::") => 2,
            None => first.len_utf8(),
        };
        if skipped.is_none() {
            tokens.push(&rest[..length]);
        }
        rest = rest[length..].trim_start();
    }
    tokens
}

/// The length of the line comment, string or character literal with which `code` begins.
fn literal_or_comment_length(code: &str) -> Option<usize> {
    if code.starts_with("//") {
        return Some(code.find('\n').unwrap_or(code.len()));
    }

    if let Some(raw) = code.strip_prefix("br").or_else(|| code.strip_prefix('r')) {
        let quoted = raw.trim_start_matches('#');
        let closing = format!("\"{}", &raw[..raw.len() - quoted.len()]);
        let (_, after) = quoted.strip_prefix('"')?.split_once(&closing)?;
        return Some(code.len() - after.len());
    }

    let mut characters = code.char_indices();
    let (_, quote) = characters.next().filter(|(_, c)| matches!(c, '"' | '\''))?;
    let is_lifetime =
        quote == '\'' && !code.starts_with("'\\") && code.chars().nth(2) != Some('\'');
    if is_lifetime {
        return None;
    }
    while let Some((at, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        } else if character == quote {
            return Some(at + 1);
        }
    }
    None
}

fn code_of(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// Turns `a/b.rs` and `a/b/mod.rs` into `a`, `b`.
fn module_path(relative: &Path) -> Vec<String> {
    let stem = relative.with_extension("");
    let names = stem.iter().map(|name| name.to_string_lossy().into_owned());
    names.filter(|name| name != "mod").collect()
}

/// The module path of a root file, which is empty for `lib.rs`.
fn path_in_crate(file: &Path) -> Vec<String> {
    let source = file.ancestors().find(|it| it.join("lib.rs").exists()).expect("a library");
    let directory = file.parent().expect("a directory");
    module_path(directory.strip_prefix(source).expect("below the library"))
}

fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a directory");
    entries
        .map(|entry| entry.expect("an entry").path())
        .flat_map(|path| if path.is_dir() { rust_files(&path) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|it| it == "rs"))
        .collect()
}
