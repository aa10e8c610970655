//! `agent: fence_…`: the programs of the fence-agents project. Parameters go to standard input as
//! `key=value` lines; `status` exits with 2 when the power is off. What proves a power-off depends
//! on the agent's [`FenceClass`].

use super::device::{DeviceRequest, Program, ProgramResult};
use crm_collections::SortedMap;
use crm_config::{DeviceKind, FenceClass, FenceTraits, weakening_flags};
use crm_core::model::FenceDevice;
use crm_core::types::time::Span;
use std::borrow::Cow;
use std::cell::RefCell;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Time between two status calls while waiting for the power to change.
const STATUS_INTERVAL: Span = Span::secs(1);
/// Longest password file, in bytes.
const PASSWORD_BYTES_MAX: u64 = 4096;

/// A fence agent with the parameters of one device.
struct FenceAgent {
    file: PathBuf,
    traits: FenceTraits,
    parameters: SortedMap<String, String>,
}

thread_local! {
    /// Caches for each program whether its meta-data shows that it cuts the power.
    static CUTS_POWER: RefCell<SortedMap<PathBuf, bool>> = RefCell::default();
}

impl FenceAgent {
    /// # Errors
    /// The agent is missing, does not cut the power, or cannot be given one of the parameters.
    async fn new(
        request: &mut DeviceRequest<'_>,
        device: &FenceDevice,
    ) -> Result<FenceAgent, String> {
        let name = &device.agent;
        let traits = FenceTraits::of(device);
        if traits.class == FenceClass::ProvesNothing {
            let what = traits.reason;
            return Err(format!("{name} {what}; that does not prove that the machine is off"));
        }
        let mut agent = FenceAgent {
            file: find(request.fence_dirs(), name)?,
            parameters: parameters(&device.params, request.target())?,
            traits,
        };
        // The agents only test whether such a flag is present, so `false` would switch it on.
        for flag in weakening_flags(name).filter(|flag| !flag.is_set(&device.params)) {
            agent.parameters.retain(|name, _| !flag.is_named(name));
        }
        if name == "fence_ipmilan" {
            // By default it sleeps for two seconds before it starts to poll the power state.
            agent.parameters.entry("power_wait".to_owned()).or_insert_with(|| "0".to_owned());
        }
        if agent.cuts_power(request).await {
            return Ok(agent);
        }
        Err(format!(
            "{name} has no `reboot` action, so it cuts something other than the power; that does not prove that the machine is off"
        ))
    }

    /// Agents that cut off a disk or a network have `off` and `on` but no `reboot`. An agent
    /// without meta-data is trusted, since the operator chose it.
    async fn cuts_power(&self, request: &mut DeviceRequest<'_>) -> bool {
        if let Some(known) = CUTS_POWER.with_borrow(|known| known.get(&self.file).copied()) {
            return known;
        }
        let Ok(output) = self.run_action(request, "metadata").await else { return true };
        let cuts =
            !output.output.contains("<actions>") || output.output.contains("name=\"reboot\"");
        CUTS_POWER.with_borrow_mut(|known| known.insert(self.file.clone(), cuts));
        cuts
    }

    async fn run_action(
        &self,
        request: &mut DeviceRequest<'_>,
        action: &str,
    ) -> Result<ProgramResult, String> {
        Ok(request.run(self.program(action)).await?.redact_secrets(&self.parameters))
    }

    fn program(&self, action: &str) -> Program {
        Program {
            file: self.file.clone(),
            arguments: Vec::new(),
            variables: SortedMap::new(),
            input: Some(input(&self.parameters, action)),
        }
    }

    /// The status is the proof, so `off` may be killed when this node's turn in a tie ends.
    async fn off_by_status(&self, request: &mut DeviceRequest<'_>) -> Result<(), String> {
        if let Some(answer) = request.run_in_turn(self.program("off")).await? {
            self.classify_off(request, answer)?;
        }
        self.wait_until(request, false).await
    }

    /// Only a completed `off` is a proof, so it runs to its end, even past this node's turn.
    ///
    /// The agents skip the power-off if their status is "off", which it may be for a suspended
    /// machine. Then the machine is switched on and the power-off repeated. That is safe, because
    /// nothing has been taken over from it yet.
    async fn off_by_order(&self, request: &mut DeviceRequest<'_>) -> Result<(), String> {
        request.may_begin_order()?;
        let answer = request.run(self.program("off")).await?;
        if self.classify_off(request, answer)? == OffResult::Skipped {
            let no_proof =
                format!("\"Already OFF\" is no proof, because the agent {}", self.traits.reason);
            let on = self.on(request).await;
            on.map_err(|error| {
                format!("{no_proof}; switching on to repeat the power-off failed: {error}")
            })?;
            let answer = request.run(self.program("off")).await?;
            if self.classify_off(request, answer)? == OffResult::Skipped {
                return Err(no_proof);
            }
        }
        self.wait_until(request, false).await
    }

    fn classify_off(
        &self,
        request: &mut DeviceRequest<'_>,
        answer: ProgramResult,
    ) -> Result<OffResult, String> {
        // The agents' library has no exit code for this.
        let skipped = answer.output.to_lowercase().contains("already off");
        request.was_off |= skipped;
        match answer.code {
            Some(0) if skipped => Ok(OffResult::Skipped),
            Some(0) => Ok(OffResult::CarriedOut),
            _ => Err(format!("off: {}", answer.redact_secrets(&self.parameters).summary())),
        }
    }

    async fn on(&self, request: &mut DeviceRequest<'_>) -> Result<(), String> {
        let answer = self.run_action(request, "on").await?;
        if answer.code != Some(0) {
            return Err(format!("on: {}", answer.summary()));
        }
        self.wait_until(request, true).await
    }

    /// An accepted request is no proof (AS3), so poll until the device reports the wanted state.
    async fn wait_until(&self, request: &mut DeviceRequest<'_>, on: bool) -> Result<(), String> {
        let (action, wanted, other, still) =
            if on { ("on", 0, 2, "off") } else { ("off", 2, 0, "on") };
        loop {
            let status = self.run_action(request, "status").await?;
            if status.code == Some(wanted) {
                return Ok(());
            }
            let is_unchanged = status.code == Some(other);
            // A cloud agent fails while the machine is stopping or starting.
            let may_change = is_unchanged || self.traits.kind == DeviceKind::Cloud;
            if !may_change || request.left().as_micros() <= STATUS_INTERVAL.as_micros().into() {
                return Err(match is_unchanged {
                    true => format!("the power is still {still} after `{action}`"),
                    false => format!("status after {action}: {}", status.summary()),
                });
            }
            request.sleep(STATUS_INTERVAL).await?;
        }
    }
}

/// What a successful `off` action really did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OffResult {
    CarriedOut,
    /// The status was already "off".
    Skipped,
}

pub(super) async fn power_off(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
) -> Result<(), String> {
    let agent = FenceAgent::new(request, device).await?;
    match agent.traits.class {
        FenceClass::ReadsPower => agent.off_by_status(request).await,
        _ => agent.off_by_order(request).await,
    }
}

pub(super) async fn power_on(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
) -> Result<(), String> {
    FenceAgent::new(request, device).await?.on(request).await
}

/// Runs `status`. It shows that the device is reachable, accepts the login and knows the machine.
pub(super) async fn check(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
) -> Result<bool, String> {
    let status = FenceAgent::new(request, device).await?.run_action(request, "status").await?;
    match status.code {
        Some(0) => Ok(true),
        Some(2) => Ok(false),
        _ => Err(format!("status: {}", status.summary())),
    }
}

/// Like [`check`], but strict enough for a proof. The agents also exit with 2 for a wrong
/// parameter, so their output must say "off" too.
pub(super) async fn is_on(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
) -> Result<bool, String> {
    let status = FenceAgent::new(request, device).await?.run_action(request, "status").await?;
    match status.code {
        Some(2) if status.output.to_lowercase().contains("status: off") => Ok(false),
        Some(0) => Ok(true),
        _ => Err(format!("status: {}", status.summary())),
    }
}

fn find(directories: &[PathBuf], agent: &str) -> Result<PathBuf, String> {
    let plain = agent.starts_with("fence_")
        && agent.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-'));
    if !plain {
        return Err(format!(
            "{agent:?} is not a fencing agent: expected `command` or the name of a `fence_…` program"
        ));
    }
    directories.iter().map(|dir| dir.join(agent)).find(|file| file.exists()).ok_or_else(|| {
        let paths: Vec<String> = directories.iter().map(|dir| dir.display().to_string()).collect();
        let remedy = crm_linux::distribution::Piece::FenceAgent(agent).remedy();
        format!("{agent} is not in {}; {remedy}", paths.join(", "))
    })
}

/// The parameters to pass to the agent. `password_file` is replaced by the password in it.
fn parameters(
    given: &SortedMap<String, String>,
    target: &str,
) -> Result<SortedMap<String, String>, String> {
    let mut all = given.clone();
    if let Some(path) = all.remove("password_file") {
        let secret = password(Path::new(&path))?;
        // Old agents know `passwd`, newer ones both.
        all.insert("passwd".to_owned(), secret.clone());
        all.insert("password".to_owned(), secret);
    }
    all.entry("nodename".to_owned()).or_insert_with(|| target.to_owned());
    all.remove("action");
    // The agents are written in Python, which also ends a line at a carriage return.
    let breaks = |text: &str| text.contains(['\n', '\r']);
    match all.iter().find(|(name, value)| name.contains('=') || breaks(name) || breaks(value)) {
        Some((name, _)) => Err(format!(
            "parameter {name:?} cannot be passed to the agent: it has a line break, or `=` in its name"
        )),
        None => Ok(all),
    }
}

/// Reads a password file. Like the key file, it must be readable only by its owner.
fn password(path: &Path) -> Result<String, String> {
    let failed = |error: std::io::Error| format!("{} cannot be read: {error}", path.display());
    let file = File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(format!(
            "{} has mode {mode:o}, expected 600: others could read the password; `chmod 600` it",
            path.display()
        ));
    }
    let mut bytes = Vec::new();
    file.take(PASSWORD_BYTES_MAX).read_to_end(&mut bytes).map_err(failed)?;
    crm_text::password(&bytes).map_err(|fault| format!("{} {fault}", path.display()))
}

fn input(parameters: &SortedMap<String, String>, action: &str) -> Vec<u8> {
    let mut text = format!("action={action}\n");
    for (name, value) in parameters {
        text.push_str(&format!("{name}={}\n", quoted(value)));
    }
    text.into_bytes()
}

/// The agents strip trailing whitespace and one pair of surrounding quotes from a value. Quote the
/// values that this would change, and leave the others bare for agents that do not strip quotes.
fn quoted(value: &str) -> Cow<'_, str> {
    let loses_quotes = value.len() > 1 && value.starts_with('"') && value.ends_with('"');
    // Python counts the ASCII separator characters as whitespace; Rust does not.
    let is_blank = |letter: char| letter.is_whitespace() || ('\x1c'..='\x1f').contains(&letter);
    if loses_quotes || value.ends_with(is_blank) {
        Cow::Owned(format!("\"{value}\""))
    } else {
        Cow::Borrowed(value)
    }
}

#[cfg(fuzzing)]
pub(crate) mod fuzzing {
    use crm_collections::SortedMap;

    /// The text that a fence agent reads on standard input.
    ///
    /// # Errors
    /// A parameter cannot be passed.
    pub fn fence_input(given: &SortedMap<String, String>, target: &str) -> Result<Vec<u8>, String> {
        Ok(super::input(&super::parameters(given, target)?, "off"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::fs;
    use std::io::Write;
    use std::process::{Command, Stdio};

    #[test]
    fn a_password_goes_from_its_file_to_the_input_and_nowhere_else() {
        let dir = TempDir::new();
        let file = dir.path().join("secret");
        fs::write(&file, "hunter2\n").expect("write");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("chmod");
        let given: SortedMap<String, String> = [
            ("ip".to_owned(), "192.0.2.1".to_owned()),
            ("password_file".to_owned(), file.display().to_string()),
        ]
        .into();
        let all = parameters(&given, "beta").expect("good");
        let text = String::from_utf8(input(&all, "off")).expect("text");
        assert!(text.starts_with("action=off\n"));
        assert!(text.contains("passwd=hunter2\n") && text.contains("ip=192.0.2.1\n"));
        assert!(!text.contains("password_file"));
        // The editor's encoding and line ending do not matter.
        for saved in
            [&b"\xEF\xBB\xBFhunter2\r\n"[..], b"\xFF\xFEh\0u\0n\0t\0e\0r\x002\0", b"hunter2\r"]
        {
            fs::write(&file, saved).expect("write");
            assert_eq!(parameters(&given, "beta").expect("good"), all, "{saved:?}");
        }
        fs::write(&file, b"hunter\xE9\n").expect("write");
        let error = parameters(&given, "beta").expect_err("nobody knows which letter it is");
        assert!(error.contains("UTF-8") && !error.contains("hunter"), "{error}");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).expect("chmod");
        let error = parameters(&given, "beta").expect_err("refused");
        assert!(error.contains("644") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn a_parameter_cannot_smuggle_in_another_line() {
        for smuggled in ["x\naction=on", "x\raction=on"] {
            let given: SortedMap<String, String> = [("ip".to_owned(), smuggled.to_owned())].into();
            assert!(parameters(&given, "beta").is_err(), "{smuggled:?}");
        }
        let given: SortedMap<String, String> = [("action".to_owned(), "on".to_owned())].into();
        let all = parameters(&given, "beta").expect("good");
        assert_eq!(input(&all, "off").iter().filter(|b| **b == b'\n').count(), 2);
    }

    /// Checks the quoting against the real library of the fence-agents project.
    #[test]
    fn a_password_reaches_the_agent_as_it_is() {
        const LIBRARY: &str = "/usr/share/fence/fencing.py";
        const READ: &str = "import sys; sys.path.insert(0, '/usr/share/fence'); import fencing; \
             read = fencing._parse_input_stdin(['passwd', 'action'])['--password']; \
             print(read.encode('utf-8', 'surrogateescape').hex())";
        let bare =
            ["hunter2", "a=b", "#x", "it's", "a \"b\" c", "\"", "\"a", "a\"", " a", "\u{fc}", ""];
        let wrapped =
            ["a ", "a\t", "\"a\"", "\"a\" ", "\"\"", "a\u{a0}", "a\u{1f}", " ", "\"a\"b\""];
        assert!(bare.iter().all(|password| quoted(password) == *password));
        assert!(wrapped.iter().all(|password| quoted(password) != *password));
        if !Path::new(LIBRARY).exists() {
            return;
        }
        for password in bare.into_iter().chain(wrapped) {
            let given = [("password".to_owned(), password.to_owned())].into();
            let all = parameters(&given, "beta").expect("good");
            let mut python = Command::new("/usr/bin/python3");
            let python = python.args(["-c", READ]).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut python = python.spawn().expect("python3");
            let mut pipe = python.stdin.take().expect("a pipe");
            pipe.write_all(&input(&all, "off")).expect("it reads");
            drop(pipe);
            let output = python.wait_with_output().expect("it ends").stdout;
            let expected: String = password.bytes().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(String::from_utf8_lossy(&output).trim(), expected, "{password:?}");
        }
    }

    #[test]
    fn only_a_plain_program_name_is_looked_for() {
        for bad in ["ipmilan", "fence_../x", "/bin/sh", "fence_a b"] {
            assert!(find(&[], bad).expect_err("refused").contains("not a fencing agent"), "{bad}");
        }
    }
}
