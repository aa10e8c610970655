//! Analyses an init script from its text, without running it.
//!
//! Under systemd, the shell functions that most scripts load redirect the call to the unit of the
//! same name. If that unit is masked, they exit with 0 for any action. In both cases the unit
//! decides, not the script.

use crm_collections::SortedMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// Longest script that is read, in bytes.
const MAX_SIZE: u64 = 1024 * 1024;
/// systemd redirects only scripts in this directory.
const SCRIPTS: &str = "/etc/init.d";
/// The function libraries that redirect to systemd, each with the file that must exist for that.
const FUNCTIONS: [(&str, &str); 3] = [
    ("/lib/lsb/init-functions", "lib/lsb/init-functions.d/40-systemd"),
    ("/etc/init.d/functions", "etc/init.d/functions"),
    ("/etc/rc.d/init.d/functions", "etc/rc.d/init.d/functions"),
];
/// An interpreter for init scripts, which loads the functions and implements `status`.
const INTERPRETER: &str = "init-d-script";
/// Where units are masked, permanently or until the next boot.
const MASKS: [&str; 2] = ["etc/systemd/system", "run/systemd/system"];

/// A script of `/etc/init.d`.
#[derive(Debug, Clone)]
pub struct InitScript {
    text: String,
    path: PathBuf,
}

impl InitScript {
    /// Returns `None` if the file cannot be read.
    pub fn read(path: &Path) -> Option<InitScript> {
        let mut bytes = Vec::new();
        File::open(path).ok()?.take(MAX_SIZE).read_to_end(&mut bytes).ok()?;
        let text = String::from_utf8_lossy(&bytes).into_owned();
        Some(InitScript { text, path: path.to_owned() })
    }

    /// False if the script clearly lacks `status`: it has a `start)` case but never mentions
    /// `status`.
    pub fn knows_status(&self) -> bool {
        let has_start_case = self.lines().any(|line| {
            let label = line.trim_start_matches(['(', '"', '\'']);
            label.strip_prefix("start").is_some_and(|rest| {
                rest.trim_start_matches(['"', '\'', ' ']).starts_with([')', '|'])
            })
        });
        self.text.contains("status") || self.is_interpreted() || !has_start_case
    }

    /// A missing file that makes the script exit with 0 for any action, as in `test -x $DAEMON ||
    /// exit 0`.
    pub fn lacks(&self) -> Option<PathBuf> {
        let mut variables: SortedMap<&str, String> = SortedMap::new();
        let lines: Vec<&str> = self.lines().take_while(|line| !line.starts_with("case ")).collect();
        for (at, line) in lines.iter().enumerate() {
            if let Some((name, value)) = line.split_once('=')
                && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
            {
                let value = value.split_whitespace().next().unwrap_or_default();
                variables.extend(expand(value, &variables).map(|value| (name, value)));
                continue;
            }
            let Some((file, is_negated)) = tested(line) else { continue };
            let next = lines.get(at + 1).copied().unwrap_or_default();
            let gives_up = match is_negated {
                true => line.contains("exit 0") || line.ends_with("then") && next == "exit 0",
                false => line.contains("|| exit 0"),
            };
            let file =
                expand(file, &variables).map(PathBuf::from).filter(|file| file.is_absolute());
            if let Some(file) = file.filter(|file| gives_up && !file.exists()) {
                return Some(file);
            }
        }
        None
    }

    /// The unit that the script redirects to when called with these arguments before the action.
    /// This requires that systemd runs the machine at `root`, and that the script loads the
    /// functions.
    pub fn unit(&self, root: &Path, arguments: &[String]) -> Option<String> {
        let is_there = |path: &str| root.join(path).exists();
        let name = self.path.file_name()?.to_str()?;
        let unit = format!("{}.service", name.strip_suffix(".sh").unwrap_or(name));
        let loads = FUNCTIONS.iter().any(|(functions, hook)| {
            let loads = |line: &str| {
                let file = line.strip_prefix(". ").or_else(|| line.strip_prefix("source "));
                file.is_some_and(|file| file.trim_start().starts_with(functions))
            };
            is_there(hook) && (self.lines().any(loads) || self.is_interpreted())
        });
        let scripts = fs::canonicalize(SCRIPTS).ok()?;
        let is_one = fs::canonicalize(&self.path).is_ok_and(|real| real.starts_with(scripts));
        // With an argument before the action, the functions only check whether the unit is masked.
        let is_asked = arguments.is_empty() || is_masked(root, &unit);
        (loads && is_asked && is_one && is_there("run/systemd/system")).then_some(unit)
    }

    fn is_interpreted(&self) -> bool {
        self.text
            .lines()
            .next()
            .is_some_and(|line| line.starts_with("#!") && line.trim_end().ends_with(INTERPRETER))
    }

    fn lines(&self) -> impl Iterator<Item = &str> {
        self.text.lines().map(str::trim_start)
    }
}

/// The file in `test -x FILE` or `[ -x FILE ]`, and whether the test is negated.
fn tested(line: &str) -> Option<(&str, bool)> {
    let line = line.strip_prefix("if ").unwrap_or(line);
    let mut words =
        line.strip_prefix("test ").or_else(|| line.strip_prefix("[ "))?.split_whitespace();
    let mut word = words.next()?;
    let is_negated = word == "!";
    if is_negated {
        word = words.next()?;
    }
    matches!(word, "-e" | "-f" | "-r" | "-s" | "-x").then_some(())?;
    Some((words.next()?.trim_end_matches(';'), is_negated))
}

/// Expands the variables in a word. `None` if that would need a shell.
fn expand(word: &str, variables: &SortedMap<&str, String>) -> Option<String> {
    let mut out = String::new();
    let mut rest = word.trim_matches(['"', '\'']);
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        let after = after.strip_prefix('{').unwrap_or(after);
        let is_end = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        let (name, behind) = after.split_at(after.find(is_end).unwrap_or(after.len()));
        out.push_str(variables.get(name)?);
        rest = behind.strip_prefix('}').unwrap_or(behind);
    }
    out.push_str(rest);
    (!out.contains(['`', '*', '?', '(', ')', '{', '}'])).then_some(out)
}

/// Whether the unit is masked on the machine at `root`. Reads only files, so systemd need not run.
pub fn is_masked(root: &Path, unit: &str) -> bool {
    MASKS.iter().any(|directory| {
        let file = root.join(directory).join(unit);
        let empty = || file.metadata().is_ok_and(|meta| meta.is_file() && meta.len() == 0);
        fs::read_link(&file).is_ok_and(|target| target == Path::new("/dev/null")) || empty()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    fn script(text: &str) -> InitScript {
        InitScript { text: text.to_owned(), path: "/etc/init.d/shop".into() }
    }

    #[test]
    fn a_script_without_a_status_is_known_by_its_actions() {
        for (text, knows) in [
            ("case $1 in\n  start) x ;;\n  stop) y ;;\nesac\n", false),
            ("case \"$1\" in\n'start')\n x;;\n 'stop')\n y;;\nesac\n", false),
            ("case $1 in start|restart) x;; stop) y;; esac", true),
            ("case $1 in\n(start | restart) x;;\n(stop) y;;\nesac", false),
            ("case $1 in\nstart) x ;;\nstatus) y ;;\nesac\n", true),
            ("exec /opt/shop/control \"$@\"\n", true),
            ("#!/lib/init/init-d-script\nDAEMON=/x\n", true),
            ("#!/usr/bin/env /lib/init/init-d-script\nDAEMON=/x\n", true),
        ] {
            assert_eq!(script(text).knows_status(), knows, "{text}");
        }
    }

    #[test]
    fn a_script_that_exits_without_its_program_is_detected() {
        let lacks = |text: &str| script(text).lacks().map(|file| file.display().to_string());
        let missing = Some("/no/such/shopd".to_owned());
        for text in [
            "test -x /no/such/shopd || exit 0\ncase $1 in",
            "NAME=shopd\nDAEMON=\"/no/such/$NAME\"\n[ -x \"$DAEMON\" ] || exit 0\n",
            "DIR=/no/such # there\n  [ -f ${DIR}/shopd ] || exit 0\n",
            "if [ ! -x /no/such/shopd ]; then\n    exit 0\nfi\n",
            "[ ! -e /no/such/shopd ] && exit 0\n",
        ] {
            assert_eq!(lacks(text), missing, "{text}");
        }
        for text in [
            "test -x /bin/sh || exit 0\n",
            "test -x /no/such/shopd || exit 5\n",
            "[ -r /no/such/defaults ] && . /no/such/defaults\n",
            "[ -x $(which shopd) ] || exit 0\n",
            "[ -x $UNKNOWN ] || exit 0\n",
            "case $1 in\nstart)\n[ -x /no/such/shopd ] || exit 0\n",
            "if [ ! -d /no/such ]; then\n mkdir /no/such\nfi\n",
        ] {
            assert_eq!(lacks(text), None, "{text}");
        }
    }

    #[test]
    fn a_masked_unit_is_seen_in_the_files() {
        let root = TempDir::new();
        let units = root.join("etc/systemd/system");
        fs::create_dir_all(&units).expect("directory");
        std::os::unix::fs::symlink("/dev/null", units.join("a.service")).expect("link");
        fs::write(units.join("b.service"), "").expect("file");
        fs::write(units.join("c.service"), "[Service]\n").expect("file");
        let masked = ["a", "b", "c", "d"].map(|name| is_masked(&root, &format!("{name}.service")));
        assert_eq!(masked, [true, true, false, false]);
    }
}
