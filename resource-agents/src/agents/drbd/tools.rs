//! Runs `drbdadm` and `drbdsetup` with a deadline.

use std::path::Path;
use std::process::Command;

use crm_drbd::conf::Address;
use crm_drbd::generation::Generation;
use crm_drbd::refusal::{Kind, Refusal};
use crm_drbd::state::Role;
use crm_drbd::tracker::Tracker;
use crm_drbd::{DrbdState, Resource};
use crm_linux::distribution::Piece;

use super::drbdsetup::{self, Direct};
use crate::contract::deadline::Deadline;
use crate::contract::{Exit, Failure, Outcome};
use crate::shared::child;

pub(super) struct Tools {
    deadline: Deadline,
    direct: Option<Direct>,
}

/// Why DRBD's state could not be read.
pub(super) enum StateError {
    /// The DRBD module is not loaded, so no resource can be running here.
    NotLoaded,
    Failed(Failure),
}

/// Why a call of a DRBD tool failed.
pub(super) enum ToolError {
    /// The tool ran and returned an error.
    Refused(Refusal),
    /// The tool could not be run, or did not exit by itself.
    Failed(Failure),
}

impl Tools {
    pub(super) fn new(deadline: Deadline) -> Tools {
        Tools { deadline, direct: Direct::find() }
    }

    /// The current state of all resources. DRBD does not list it atomically, so a listing that
    /// contradicts itself is read again.
    pub(super) fn drbd_state(&self) -> Result<DrbdState, StateError> {
        let mut state = read_listing(&self.listing()?);
        for _ in 0..REREADS {
            if state.is_err() && !self.deadline.passed() {
                std::thread::sleep(REREAD_PAUSE);
                state = read_listing(&self.listing()?);
            }
        }

        let mut whole = state.map_err(StateError::Failed)?;
        if let Some(direct) = &self.direct {
            direct.add_resync_progress(&mut whole);
        }
        Ok(whole)
    }

    fn listing(&self) -> Result<String, StateError> {
        let dump = self.setup(&["events2", "--now", "--statistics"]);
        dump.map_err(|refused| match refused {
            ToolError::Refused(refusal) if refusal.kind == Kind::NoModule && !is_loaded() => {
                StateError::NotLoaded
            }
            ToolError::Failed(failure) if failure.exit == Exit::Installed && !is_loaded() => {
                StateError::NotLoaded
            }
            other => StateError::Failed(other.into_failure("cannot query DRBD's state")),
        })
    }

    /// The state of one resource; `None` if the resource is not up on this node.
    pub(super) fn resource(&self, name: &str) -> Result<Option<Resource>, Failure> {
        match self.drbd_state() {
            Ok(mut drbd_state) => Ok(drbd_state.remove(name)),
            Err(StateError::NotLoaded) => Ok(None),
            Err(StateError::Failed(failure)) => Err(failure),
        }
    }

    /// Forces a disconnect. Before a promotion, the peer must be proved dead or be guarded (R46):
    /// any other Primary would cause a split brain. `ends` holds the local and the remote address,
    /// if known.
    pub(super) fn force_disconnect(
        &self,
        name: &str,
        ends: Option<(Address, Address)>,
    ) -> Result<(), ToolError> {
        match (&self.direct, ends) {
            (Some(direct), Some((here, there))) => {
                let arguments = [
                    "disconnect",
                    &drbdsetup::address_argument(&here),
                    &drbdsetup::address_argument(&there),
                    "--force",
                ];
                self.execute(&direct.program, &arguments).map(|_| ())
            }
            _ => self.run("drbdadm", &["disconnect", "--force", name]).map(|_| ()),
        }
    }

    pub(super) fn is_8_4(&self) -> bool {
        self.direct.is_some()
    }

    /// The generation identifiers of a volume, in DRBD 8.4.
    pub(super) fn generation(&self, minor: u32) -> Option<Generation> {
        Generation::read(&self.setup(&["get-gi", &minor.to_string()]).ok()?).ok()
    }

    /// Makes a disconnected volume newer than its peer's copy, in DRBD 8.4.
    pub(super) fn new_generation(&self, minor: u32) -> Result<(), ToolError> {
        self.setup(&["new-current-uuid", &minor.to_string()]).map(|_| ())
    }

    /// The KiB that were written to a volume without its peer, in DRBD 8.4.
    pub(super) fn out_of_sync_kib(&self, minor: u32) -> Option<u64> {
        self.direct.as_ref()?.out_of_sync_kib(minor)
    }

    /// Runs the handler `fence-peer`, as the kernel would. drbdadm passes its exit code on.
    pub(super) fn call_handler(&self, name: &str) -> Result<(), ToolError> {
        match self.drbdadm("fence-peer", name) {
            Err(ToolError::Refused(answer)) if PEER_IS_MARKED.contains(&answer.code) => Ok(()),
            Err(error) => Err(error),
            Ok(()) => Err(ToolError::Failed(Failure::generic(format!(
                "`drbdadm fence-peer {name}` has not run crm's handler; run `crm drbd check`"
            )))),
        }
    }

    /// Connects, and takes the peer's data if the copies have diverged.
    pub(super) fn connect_as_target(&self, name: &str) -> Result<(), ToolError> {
        self.run("drbdadm", &["connect", "--discard-my-data", name]).map(|_| ())
    }

    /// Abandons the open requests of a volume such as `r0/0`.
    pub(super) fn force_detach(&self, volume: &str) -> Result<(), ToolError> {
        self.run("drbdadm", &["detach", "--force", volume]).map(|_| ())
    }

    /// Makes this node Primary. `found` is the current state of the resource.
    pub(super) fn promote(&self, name: &str, found: &Resource) -> Result<(), ToolError> {
        let (Some(direct), Some(minors)) = (&self.direct, drbdsetup::minors(found)) else {
            return self.drbdadm("primary", name);
        };
        for minor in minors {
            self.execute(&direct.program, &["primary", &minor.to_string()])?;
        }
        Ok(())
    }

    /// Reads this node's role again from the kernel. `None` if the resource is gone.
    pub(super) fn role(&self, name: &str, found: &Resource) -> Result<Option<Role>, Failure> {
        if self.direct.as_ref().and_then(|direct| direct.is_primary(found)) == Some(true) {
            return Ok(Some(Role::Primary));
        }
        Ok(self.resource(name)?.map(|resource| resource.role))
    }

    /// Runs `drbdadm VERB NAME`, never with options.
    pub(super) fn drbdadm(&self, verb: &str, name: &str) -> Result<(), ToolError> {
        self.run("drbdadm", &[verb, name]).map(|_| ())
    }

    pub(super) fn ask(&self, arguments: &[&str]) -> Result<String, Failure> {
        let what = format!("`drbdadm {}`", arguments.join(" "));
        self.run("drbdadm", arguments).map_err(|refused| refused.into_failure(&what))
    }

    /// The whole configuration, as drbdadm reads it.
    pub(super) fn dump_all(&self) -> Result<String, ToolError> {
        self.run("drbdadm", &["dump"])
    }

    /// The settings that the kernel uses. They may include the shared secret.
    pub(super) fn show(&self, name: &str) -> Result<String, ToolError> {
        self.setup(&["show", name])
    }

    /// Sets `on-no-data-accessible suspend-io` in DRBD 8.4, until the next `drbdadm adjust`.
    pub(super) fn suspend_without_data(&self, name: &str) -> Result<(), ToolError> {
        self.setup(&["resource-options", name, "--on-no-data-accessible=suspend-io"]).map(|_| ())
    }

    /// Checks that the tools are installed and that DRBD's configuration defines the resource.
    pub(super) fn validate(&self, name: &str) -> Outcome {
        find("drbdsetup")?;
        self.run("drbdadm", &["dump", name]).map(|_| ()).map_err(|refused| match refused {
            ToolError::Refused(refusal) => Failure::configured(format!(
                "`drbdadm dump {name}` refuses the configuration: {}",
                refusal.words
            )),
            ToolError::Failed(failure) => failure,
        })
    }

    fn setup(&self, arguments: &[&str]) -> Result<String, ToolError> {
        match &self.direct {
            Some(direct) => self.execute(&direct.program, arguments),
            None => self.run("drbdsetup", arguments),
        }
    }

    fn run(&self, tool: &str, arguments: &[&str]) -> Result<String, ToolError> {
        self.execute(&find(tool).map_err(ToolError::Failed)?, arguments)
    }

    fn execute(&self, program: &Path, arguments: &[&str]) -> Result<String, ToolError> {
        let tool = program.file_name().unwrap_or_default().to_string_lossy();
        let mut command = Command::new(program);
        // INIT_VERSION stops drbdadm from contacting usage.drbd.org.
        command.args(arguments).env("LC_ALL", "C").env("INIT_VERSION", "crm");
        let (finished, output) = child::run_for_output(&mut command, self.deadline, MAX_OUTPUT)
            .map_err(|error| {
                ToolError::Failed(Failure::system(format!("cannot run {tool}"), &error))
            })?;
        match finished.code {
            Some(0) => Ok(output),
            Some(code) => Err(ToolError::Refused(Refusal::read(code, &finished.output))),
            None => Err(ToolError::Failed(Failure::generic(format!(
                "`{tool} {}` {}; DRBD or its disk may hang",
                arguments.join(" "),
                finished.summary()
            )))),
        }
    }
}

impl ToolError {
    pub(super) fn into_failure(self, what: &str) -> Failure {
        match self {
            ToolError::Failed(failure) => failure,
            ToolError::Refused(refusal) if refusal.kind == Kind::NoModule => {
                let remedy = Piece::DrbdModule.remedy();
                Failure::generic(format!("{what}: {refusal}; if it is missing, {remedy}"))
            }
            ToolError::Refused(refusal) => {
                let exit = match refusal.kind {
                    Kind::NotPermitted => Exit::Permission,
                    _ => Exit::Generic,
                };
                Failure::new(exit, format!("{what}: {refusal}"))
            }
        }
    }
}

fn read_listing(text: &str) -> Result<DrbdState, Failure> {
    let mut tracker = Tracker::new();
    for line in text.lines() {
        tracker.line(line).map_err(|lost| Failure::generic(lost.to_string()))?;
    }
    let incomplete = "the output of `drbdsetup events2 --now` is incomplete";
    tracker.drbd_state().cloned().map_err(|_| Failure::generic(incomplete))
}

fn find(tool: &str) -> Result<std::path::PathBuf, Failure> {
    child::find_tool(tool).ok_or_else(|| {
        let remedy = Piece::DrbdTools.remedy();
        Failure::installed(format!("the program {tool} was not found; {remedy}"))
    })
}

/// Both paths exist whether DRBD is built into the kernel or loaded as a module.
fn is_loaded() -> bool {
    ["/proc/drbd", "/sys/module/drbd"].iter().any(|path| Path::new(path).exists())
}

/// The handler's exit codes for "outdated" and "fenced".
const PEER_IS_MARKED: [i32; 2] = [4, 7];
const REREADS: u32 = 3;
const REREAD_PAUSE: std::time::Duration = std::time::Duration::from_millis(50);
const MAX_OUTPUT: u64 = 4 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::time::Duration;

    use crm_drbd::state::Volume;

    /// A stand-in for the drbdsetup of 8.4. It logs its calls, and marks all devices Primary in the
    /// state file when the last one is promoted.
    const STAND_IN: &str = "#!/bin/sh\nhere=$(dirname \"$0\")\necho \"$*\" >>\"$here/calls\"\n\
        [ \"$*\" != 'primary 9' ] || { echo '9: State change failed: (-2) Need access to UpToDate data' >&2; exit 17; }\n\
        [ \"$*\" != 'primary 4' ] || sed -i s,ro:Secondary,ro:Primary, \"$here/state\"\n";

    const STATE: &str = "version: 8.4.11 (api:1/proto:86-101)\n\
        srcversion: F73C670A7EC572DB9CF3E5B \n\
         3: cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----\n\
         4: cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----\n";

    struct Fixture(TempDir);

    impl Fixture {
        fn new(state: &str) -> Fixture {
            let fixture = Fixture(TempDir::new());
            fs::write(fixture.0.join("state"), state).expect("state");
            fs::write(fixture.0.join("drbdsetup-84"), STAND_IN).expect("stand-in");
            let mode = fs::Permissions::from_mode(0o755);
            fs::set_permissions(fixture.0.join("drbdsetup-84"), mode).expect("mode");
            fixture
        }

        fn tools(&self) -> Tools {
            let (missing, program) = (self.0.join("missing"), self.0.join("drbdsetup-84"));
            let direct = Direct::of(&self.0.join("state"), &[&missing, &program]);
            Tools { deadline: Deadline::after(Duration::from_secs(20)), direct }
        }

        fn calls(&self) -> Vec<String> {
            let text = fs::read_to_string(self.0.join("calls")).unwrap_or_default();
            text.lines().map(str::to_owned).collect()
        }
    }

    fn found(minors: &[Option<u32>]) -> Resource {
        let volume = |minor: &Option<u32>| Volume { minor: *minor, ..Volume::default() };
        Resource { volumes: (0..).zip(minors.iter().map(volume)).collect(), ..Resource::default() }
    }

    fn address(text: &str) -> Address {
        Address::read(&[text.to_owned()]).expect("an address")
    }

    #[test]
    fn i8_with_8_4_devices_are_promoted_and_verified_without_drbdadm() {
        let fixture = Fixture::new(STATE);
        let tools = fixture.tools();
        let both = found(&[Some(3), Some(4)]);
        let is_primary =
            |tools: &Tools, which: &Resource| tools.direct.as_ref().expect("8.4").is_primary(which);
        assert_eq!(is_primary(&tools, &both), Some(false));
        assert!(tools.promote("r0", &both).is_ok());
        assert_eq!(fixture.calls(), ["primary 3", "primary 4"]);
        assert_eq!(tools.role("r0", &both).ok(), Some(Some(Role::Primary)));
        assert_eq!(fixture.calls().len(), 2, "the kernel's file says it");
        assert_eq!(is_primary(&tools, &found(&[Some(3), Some(5)])), None, "5 is not there");
        assert_eq!(is_primary(&tools, &found(&[Some(3), None])), None);
        let refused = tools.promote("r0", &found(&[Some(9), Some(3)]));
        assert!(
            matches!(refused, Err(ToolError::Refused(refusal)) if refusal.kind == Kind::NoGoodData)
        );
        assert_eq!(fixture.calls().len(), 3, "nothing after the one that was refused");
    }

    #[test]
    fn i8_with_8_4_a_disconnect_names_both_addresses() {
        let fixture = Fixture::new(STATE);
        let ends = Some((address("10.0.0.2:7788"), address("[fd00::1]:7789")));
        assert!(fixture.tools().force_disconnect("r0", ends).is_ok());
        assert_eq!(fixture.calls(), ["disconnect ipv4:10.0.0.2:7788 ipv6:[fd00::1]:7789 --force"]);
    }

    #[test]
    fn other_drbd_versions_use_drbdadm() {
        for state in [
            "version: 9.2.5 (api:2/proto:86-122)\n",
            "version: 8.4.11 (api:1/proto:86-125) (compat 8.4) core: 9.3.5\n",
            "version: 8.3.11 (api:88)\n",
            "",
        ] {
            assert!(Fixture::new(state).tools().direct.is_none(), "{state:?}");
        }
    }
}
