//! Stand-ins for `drbdadm` and `drbdsetup`: shell scripts that replay output recorded from a real
//! DRBD 8.4. Their first line labels them as stand-ins.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::TempDir;

/// Logs each call in `calls`. `drbdsetup events2` prints the file `says`. `drbdadm VERB` runs the
/// fragment `on-VERB`, which may print, change `says`, and exit.
const SCRIPT: &str = r#"#!/bin/sh
# A stand-in: it replays recorded answers and is not DRBD.
here=$(cd "$(dirname "$0")/.." && pwd)
tool=$(basename "$0")
echo "$tool $*" >>"$here/calls"
if [ "$tool $1" = "drbdsetup events2" ]; then
    [ ! -e "$here/on-events2" ] || . "$here/on-events2"
    exec cat "$here/says"
fi
if [ -e "$here/on-$1" ]; then
    . "$here/on-$1"
    exit 0
fi
echo "the stand-in has no answer to $tool $*" >&2
exit 99
"#;

pub struct StandIn {
    pub directory: TempDir,
}

impl StandIn {
    #[expect(clippy::new_without_default, reason = "a default value should not write to the disk")]
    pub fn new() -> StandIn {
        let directory = TempDir::new();
        let bin = directory.join("bin");
        fs::create_dir_all(&bin).expect("directory");
        for tool in ["drbdadm", "drbdsetup"] {
            let path = bin.join(tool);
            fs::write(&path, SCRIPT).expect("script");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("mode");
        }
        let stand_in = StandIn { directory };
        stand_in.on("dump", "echo 'resource r0 { }'");
        stand_in
    }

    pub fn search_path(&self) -> String {
        format!("{}:/usr/bin:/bin", self.directory.join("bin").display())
    }

    /// Makes DRBD report the recorded state of this name.
    pub fn found_in(self, state: &str) -> StandIn {
        fs::write(self.directory.join("says"), events(state)).expect("state");
        self
    }

    /// Makes DRBD report exactly this text.
    pub fn says(self, text: &str) -> StandIn {
        fs::write(self.directory.join("says"), text).expect("state");
        self
    }

    /// Sets the script that `drbdadm VERB` runs.
    pub fn on(&self, verb: &str, fragment: &str) {
        fs::write(self.directory.join(format!("on-{verb}")), fragment).expect("fragment");
    }

    /// `drbdadm VERB` succeeds, and then DRBD is in another state.
    pub fn leads_to(self, verb: &str, state: &str) -> StandIn {
        let next = self.directory.join(format!("after-{verb}"));
        fs::write(&next, events(state)).expect("state");
        // The script replaces the file atomically, so a killed call leaves a complete state.
        let copy = format!("cp '{}' \"$here/next\"", next.display());
        self.on(verb, &format!("{copy} && mv \"$here/next\" \"$here/says\""));
        self
    }

    /// Makes `drbdadm VERB` fail with the error recorded in a file.
    pub fn refuses(self, verb: &str, recorded: &str) -> StandIn {
        self.on(verb, &refusal(verb, recorded));
        self
    }

    /// Makes `drbdadm VERB` print what was recorded in a state.
    pub fn answers(self, verb: &str, state: &str) -> StandIn {
        let (output, code) = answer(state, &format!("drbdadm {verb}"));
        self.on(verb, &format!("cat <<'END'\n{output}END\nexit {code}\n"));
        self
    }

    /// All calls so far.
    pub fn calls(&self) -> Vec<String> {
        let text = fs::read_to_string(self.directory.join("calls")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    pub fn count(&self, call: &str) -> usize {
        self.calls().iter().filter(|line| *line == call).count()
    }
}

impl Drop for StandIn {
    fn drop(&mut self) {
        let calls = self.calls();
        let words = ["--force", "--overwrite", "--do-what-I-say"];
        // The one exception is for a peer that is proved dead.
        let forced = calls
            .iter()
            .filter(|call| !call.starts_with("drbdadm disconnect --force r0"))
            .find(|call| words.iter().any(|word| call.contains(word)));
        if !std::thread::panicking() {
            assert_eq!(forced, None, "nothing is ever forced");
        }
    }
}

/// A shell fragment that answers as recorded.
pub fn refusal(verb: &str, recorded: &str) -> String {
    let (output, code) = answer(recorded, &format!("drbdadm {verb}"));
    format!("cat >&2 <<'END'\n{output}END\nexit {code}\n")
}

fn fixture(name: &str) -> String {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    let path = manifest.join("../../drbd/tests/fixtures/8.4").join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn events(state: &str) -> String {
    answer(state, "drbdsetup events2 --now").0
}

/// The last recorded output and exit code of a command with this prefix.
fn answer(file: &str, command: &str) -> (String, i32) {
    let mut found = None;
    let mut inside = false;
    let mut output = String::new();
    for line in fixture(&format!("{file}.txt")).lines() {
        if let Some(recorded) = line.strip_prefix("$ ") {
            inside = recorded.starts_with(command);
            output.clear();
        } else if let Some(code) = line.strip_prefix("[rc=").filter(|_| inside) {
            let code = code.trim_end_matches(']').parse().expect("a number");
            found = Some((std::mem::take(&mut output), code));
            inside = false;
        } else if inside {
            output.push_str(&format!("{line}\n"));
        }
    }
    found.unwrap_or_else(|| panic!("{command} was not recorded in {file}"))
}
