//! Validate: tests the configuration, as far as that does not need the group's volumes.

use std::fs;
use std::path::{Path, PathBuf};

use super::{command, config, program, require_config, test};
use crate::contract::{Call, Outcome};
use crate::supervised::http_probe::Page;

/// Directives whose paths the configuration test opens, besides those that end in `File` or `Path`.
const OPENED: [&str; 7] = [
    "include",
    "serverroot",
    "loadmodule",
    "errorlog",
    "customlog",
    "transferlog",
    "defaultruntimedir",
];
/// Bounds the search through included files.
const FILES_MAX: usize = 2000;

pub(super) fn validate(call: &Call) -> Outcome {
    let parameters = &call.parameters;
    Page::new(parameters)?;
    let has_program = parameters.text("program").is_none_or(|it| call.can_check_program(it));
    if has_program {
        program(parameters)?;
    }
    call.require_files(&["envvars"])?;
    let config = config(parameters)?;
    if !call.can_check_data(&config) {
        return Ok(());
    }
    require_config(&config)?;
    let root = config.parent().unwrap_or(Path::new("/"));
    let envvars = parameters.text("envvars").map_or_else(|| root.join("envvars"), PathBuf::from);
    if !has_program || !call.can_check(&envvars) {
        return Ok(());
    }
    let mut command = command(parameters)?;
    if call.context.absent.has_volumes() {
        // Do not require the document roots.
        command.push("-T".to_owned());
    }
    // The test ends at the first file that is missing, so its failure then proves nothing.
    test(call, &command).or_else(|failure| {
        let variables = read(&envvars);
        let mut assignments = variables.lines().filter(|it| !it.trim_start().starts_with('#'));
        let is_explained =
            assignments.any(|it| call.names_absent_path(it)) || opens_absent_file(call, &config);
        if is_explained { Ok(()) } else { Err(failure) }
    })
}

/// Whether this file, or one that it includes, has the test open something on a volume.
fn opens_absent_file(call: &Call, config: &Path) -> bool {
    let mut root = config.parent().unwrap_or(Path::new("/")).to_owned();
    let mut open = vec![config.to_owned()];
    for _ in 0..FILES_MAX {
        let Some(file) = open.pop() else { break };
        if !call.can_check(&file) {
            return true;
        }
        open.extend(fs::read_dir(&file).into_iter().flatten().flatten().map(|it| it.path()));
        for line in read(&file).lines() {
            let mut words = line.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
            let directive = words.next().unwrap_or_default().to_ascii_lowercase();
            let Some(first) = words.next().filter(|_| !directive.starts_with('#')) else {
                continue;
            };
            let is_opened = OPENED.contains(&directive.as_str())
                || ["file", "path"].iter().any(|end| directive.ends_with(end));
            if is_opened && (call.names_absent_path(line) || !call.can_check(root.join(first))) {
                return true;
            }
            if directive == "serverroot" {
                root = PathBuf::from(first);
            } else if directive.starts_with("include") && call.can_check(root.join(first)) {
                // A wildcard stands for its whole directory.
                let is_plain =
                    |name: &&std::ffi::OsStr| !name.to_string_lossy().contains(['*', '?', '[']);
                open.push(root.join(first).iter().take_while(is_plain).collect());
            }
        }
    }
    false
}

/// Empty for anything but a regular file.
fn read(file: &Path) -> String {
    let bytes = file.is_file().then(|| fs::read(file).ok()).flatten();
    String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
}
