//! Removes the time limit after which drbdadm kills the fencing handler. DRBD accepts that option
//! only in its one `global` section, so the new resource file cannot hold it.

use super::progress::write;
use crate::setup_checks::drbd_host::configuration;
use std::path::Path;

pub(crate) const GLOBAL_FILE: &str = "/etc/drbd.d/global_common.conf";

/// Leaves a limit alone that the administrator has set, and a file that is a link or is laid out
/// differently from the packaged one. The status then names the setting.
pub(super) fn remove() -> Result<(), String> {
    let global = configuration().ok().and_then(|drbd| drbd.global);
    let is_default = global.is_some_and(|it| it.find("global", "cmd-timeout-long").is_none());
    let file = Path::new(GLOBAL_FILE);
    if !is_default || file.is_symlink() {
        return Ok(());
    }

    match std::fs::read_to_string(file).ok().as_deref().and_then(without_limit) {
        Some(text) => write(file, &text, 0o644),
        None => Ok(()),
    }
}

fn without_limit(text: &str) -> Option<String> {
    let mut lines = Vec::from_iter(text.split_inclusive('\n'));
    let opening = lines.iter().position(|line| line.trim() == "global {")?;
    lines.insert(opening + 1, "\tcmd-timeout-long 0;\n");
    Some(lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_that_opens_the_section_gets_the_option() {
        assert_eq!(
            without_limit("# global {\nglobal {\n\tusage-count no;\n}\n").as_deref(),
            Some("# global {\nglobal {\n\tcmd-timeout-long 0;\n\tusage-count no;\n}\n")
        );
        assert_eq!(without_limit("global { usage-count no; }\ncommon {\n}\n"), None);
    }
}
