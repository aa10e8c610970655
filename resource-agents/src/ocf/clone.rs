//! What Pacemaker gives an instance of a promotable clone. Without it, most agents never report the
//! promoted role.

use crm_collections::SortedMap;
use std::path::Path;

use super::tools;
use crate::shared::state_files;

/// Agents check these variables before doing anything else.
const CLONE: [(&str, &str); 10] = [
    ("clone", "0"),
    ("clone_max", "2"),
    ("clone_node_max", "1"),
    ("globally_unique", "false"),
    ("master_max", "1"),
    ("master_node_max", "1"),
    ("notify", "true"),
    ("promotable", "true"),
    ("promoted_max", "1"),
    ("promoted_node_max", "1"),
];

/// The PostgreSQL agent PAF refuses older versions of Pacemaker's interface.
const FEATURE_SET: &str = "3.0.14";

/// The clone's variables, and those that make the agent call the tools in `directory`, not those of a
/// Pacemaker that may be installed. `path` is the search path for other programs.
pub fn clone_variables(directory: &Path, path: &str) -> SortedMap<String, String> {
    let directory = directory.display().to_string();
    let others = [
        ("OCF_RESKEY_crm_feature_set", FEATURE_SET.to_owned()),
        ("PATH", format!("{directory}:{path}")),
        ("HA_SBIN_DIR", directory.clone()),
        (tools::DIRECTORY, directory),
    ];
    let clone = CLONE.into_iter().map(|(name, value)| (meta(name), value.to_owned()));
    clone.chain(others.map(|(name, value)| (name.to_owned(), value))).collect()
}

/// Fills `directory` with the tools, as links to `program`, which is a path below `/proc/self`. Such links work where
/// `/run` is `noexec`, and after an upgrade has replaced the program's file.
///
/// # Errors
/// The directory or a link cannot be created.
pub fn link_tools(directory: &Path, program: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let program = std::fs::canonicalize("/proc/self")?
        .join(program.strip_prefix("/proc/self").unwrap_or(program));
    for link in tools::TOOLS.map(|tool| directory.join(tool)) {
        if link.read_link().ok().as_ref() != Some(&program) {
            state_files::remove(&link)?;
            std::os::unix::fs::symlink(&program, &link)?;
        }
    }
    Ok(())
}

pub(crate) fn meta(name: &str) -> String {
    format!("OCF_RESKEY_CRM_meta_{name}")
}
