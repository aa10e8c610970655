//! One node on loopback for the tests of the commands: the built program as its own daemon, agents
//! that open and close when a test says so. Ended with everything it started.

use crm_test_support::TempDir;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Far above what anything here takes.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// A resource that is up while its file is there. Start and stop wait as long as `hold-start` or
/// `hold-stop` is there; start fails as long as `broken` is.
const SWITCH: &str = r#"#!/bin/sh
case $1 in
start)
    [ ! -e HOME/progress ] || cat HOME/progress >&3
    while [ -e HOME/hold-start ]; do sleep 0.02; done
    [ -e HOME/broken ] && { { grep . HOME/broken || echo 'the disk is on fire'; } >&2; exit 1; }
    : > HOME/up-$CRM_GROUP;;
stop)
    while [ -e HOME/hold-stop ]; do sleep 0.02; done
    [ -e HOME/broken-stop ] && { echo 'the device is busy' >&2; exit 1; }
    rm -f HOME/up-$CRM_GROUP;;
monitor)
    [ -e HOME/up-$CRM_GROUP ] || exit 7
    [ ! -e HOME/degraded ] || cat HOME/degraded >&3;;
esac
"#;

/// Stands in for a power switch: ends the daemon of the other node and whatever it ran.
const FENCE: &str = r#"#!/bin/sh
[ -e ALPHA/fence-broken ] && { echo 'no route to the controller' >&2; exit 1; }
case $CRM_FENCE_TARGET in alpha) home=ALPHA;; *) home=BETA;; esac
kill -9 "$(cat $home/pid)" 2>/dev/null
rm -f $home/up-*
exit 0
"#;

/// A machine with a daemon of its own.
pub(crate) struct Machine {
    pub(crate) home: TempDir,
    node: &'static str,
    daemon: Option<Child>,
}

impl Machine {
    /// Founded, its daemon answers. `groups` as in a configuration; `ocf:test:switch` is there.
    pub(crate) fn start(groups: &str) -> Machine {
        let mut machine = Machine::bare("alpha");
        let config = format!(
            "cluster: shop\nnodes:\n  alpha: {{links: [{}]}}\nheartbeat: {{port: 17697}}\n\
             fencing: none\ngroups:\n{groups}",
            machine.address()
        );
        machine.found(&config);
        machine
    }

    /// Two nodes that both vote. With `fencing` each has a device, which does not answer while alpha has the file
    /// `fence-broken`.
    pub(crate) fn pair(groups: &str, fencing: bool) -> (Machine, Machine) {
        let (mut alpha, mut beta) = (Machine::bare("alpha"), Machine::bare("beta"));
        let text = FENCE.replace("ALPHA", &alpha.home.display().to_string());
        alpha.program("fence", &text.replace("BETA", &beta.home.display().to_string()));
        let device = format!(
            "{{agent: command, command: {}, timeout: 2s}}",
            alpha.home.join("fence").display()
        );
        let devices = format!("\n  alpha: {device}\n  beta: {device}");
        let config = format!(
            "cluster: shop\nnodes:\n  alpha: {{links: [{}]}}\n  beta: {{links: [{}]}}\n\
             heartbeat: {{port: 17697, initdead: 3s, warntime: 2s, deadtime: 3s, lease: 5s}}\n\
             fencing: {}\ngroups:\n{groups}",
            alpha.address(),
            beta.address(),
            if fencing { &devices } else { "none" }
        );
        alpha.found(&config);
        fs::copy(alpha.home.join("etc/authkeys"), beta.home.join("etc/authkeys")).expect("keys");
        crm_daemon::save_contact(&beta.home.join("state"), &alpha.address()).expect("noted");
        beta.start_daemon();
        for machine in [&alpha, &beta] {
            machine.wait("both vote", |machine| {
                let status = said(&machine.crm(&["status", "--json"]));
                let count = |text: &str| status.matches(text).count() == 2;
                count("\"voter\": true") && count("\"state\": \"online\"")
            });
        }
        (alpha, beta)
    }

    /// As a power cut: its daemon is gone at once, and what it ran with it.
    pub(crate) fn kill(&mut self) {
        self.forget_pid();
        if let Some(mut daemon) = self.daemon.take() {
            daemon.kill().expect("killed");
            daemon.wait().expect("its end");
        }
        let _ = fs::remove_file(self.home.join("up-web"));
    }

    /// Nobody is to end whoever gets that number next.
    fn forget_pid(&self) {
        let _ = fs::remove_file(self.home.join("pid"));
    }

    fn found(&mut self, config: &str) {
        self.write("etc/cluster.yaml", config);
        let founded = self.crm(&["init"]);
        assert!(founded.status.success(), "crm init: {}", said(&founded));
        self.start_daemon();
    }

    pub(crate) fn program(&self, file: &str, text: &str) {
        let path = self.home.join(file);
        fs::write(&path, text).expect("a program");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("its mode");
    }

    /// Its directories, and the agent.
    fn bare(node: &'static str) -> Machine {
        let machine = Machine { home: TempDir::new(), node, daemon: None };
        for part in ["etc", "state", "run", "agents", "ocf/resource.d/test"] {
            fs::create_dir_all(machine.home.join(part)).expect("a directory");
        }
        let text = SWITCH.replace("HOME", &machine.home.display().to_string());
        machine.program("ocf/resource.d/test/switch", &text);
        machine
    }

    fn start_daemon(&mut self) {
        let log = fs::File::create(self.home.join("log")).expect("log");
        let mut command = self.command();
        command.arg0("crmd").args(["--realtime", "false", "--log", "text"]);
        let daemon = command.stdout(Stdio::null()).stderr(log).spawn().expect("crmd");
        self.write("pid", &daemon.id().to_string());
        self.daemon = Some(daemon);
        self.wait("an answer", |machine| machine.crm(&["status"]).status.success());
    }

    /// The next daemon, after the one before has ended by itself.
    pub(crate) fn start_again(&mut self) {
        self.forget_pid();
        let mut daemon = self.daemon.take().expect("a daemon");
        let until = Instant::now() + PATIENCE;
        while daemon.try_wait().expect("a child").is_none() {
            assert!(Instant::now() < until, "the daemon does not end");
            std::thread::sleep(Duration::from_millis(10));
        }
        self.start_daemon();
    }

    /// Each machine has an address of its own, so tests may run side by side.
    pub(crate) fn address(&self) -> String {
        let sum = crm_core::types::digest::digest(self.home.as_os_str().as_encoded_bytes()).0;
        format!("127.{}.{}.{}", 1 + sum % 250, 1 + (sum >> 8) % 250, 1 + (sum >> 16) % 250)
    }

    /// The program, with this machine's places.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_crm"));
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("CRM_NODE", self.node)
            .env("CRM_PORT", "17697")
            .env("CRM_CONFIG_DIR", self.home.join("etc"))
            .env("CRM_STATE", self.home.join("state"))
            .env("CRM_RUN", self.home.join("run"))
            .env("CRM_AGENTS_DIR", self.home.join("agents"))
            .env("OCF_ROOT", self.home.join("ocf"))
            .stdin(Stdio::null());
        command
    }

    /// `crm ARGUMENTS`, to its end.
    pub(crate) fn crm(&self, arguments: &[&str]) -> Output {
        self.command().args(arguments).output().expect("crm")
    }

    /// `crm ARGUMENTS`, which goes on.
    pub(crate) fn spawn(&self, arguments: &[&str]) -> Running {
        let mut command = self.command();
        command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
        Running(Some(command.spawn().expect("crm")))
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.home.join(file), text).expect("a file");
    }

    pub(crate) fn remove(&self, file: &str) {
        fs::remove_file(self.home.join(file)).expect("the file was there");
    }

    /// Waits until a group is in this state, as `crm status` draws it.
    pub(crate) fn wait_for(&self, group: &str, state: &str) {
        self.wait(&format!("{group} {state}"), |machine| {
            let drawn = String::from_utf8_lossy(&machine.crm(&["status"]).stdout).into_owned();
            drawn.lines().any(|line| {
                let mut words = line.split_whitespace();
                words.next() == Some(group) && line.contains(state)
            })
        });
    }

    pub(crate) fn wait(&self, what: &str, met: impl Fn(&Machine) -> bool) {
        let until = Instant::now() + PATIENCE;
        while !met(self) {
            let log = fs::read_to_string(self.home.join("log")).unwrap_or_default();
            assert!(Instant::now() < until, "waited for {what}\n{log}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.forget_pid();
        // Nothing may hold its end up.
        for file in ["hold-start", "hold-stop"] {
            let _ = fs::remove_file(self.home.join(file));
        }
        if let Some(mut daemon) = self.daemon.take() {
            let _ = kill(Pid::from_raw(daemon.id().cast_signed()), Signal::SIGTERM);
            let until = Instant::now() + PATIENCE;
            while !matches!(daemon.try_wait(), Ok(Some(_)) | Err(_)) {
                if Instant::now() > until {
                    let _ = daemon.kill();
                }
                std::thread::sleep(Duration::from_millis(10));
            }
        }
    }
}

/// A command under way; killed with its test.
pub(crate) struct Running(Option<Child>);

impl Running {
    pub(crate) fn child(&mut self) -> &mut Child {
        self.0.as_mut().expect("it is not taken yet")
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child().try_wait().expect("a child").is_some()
    }

    /// Waits for its end.
    pub(crate) fn output(mut self) -> Output {
        let until = Instant::now() + PATIENCE;
        while !self.has_ended() {
            assert!(Instant::now() < until, "the command does not end");
            std::thread::sleep(Duration::from_millis(10));
        }
        self.0.take().expect("a child").wait_with_output().expect("its output")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(mut child) = self.0.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Everything a command printed.
pub(crate) fn said(output: &Output) -> String {
    let (out, err) = (&output.stdout, &output.stderr);
    format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

/// The words that differ from run to run, by what they are. Columns keep their places only where
/// no such word stands before them.
pub(crate) fn normal(machine: &Machine, text: &str) -> String {
    let text = text
        .replace(&machine.address(), "ADDRESS")
        .replace(&machine.home.display().to_string(), "HOME")
        .replace(&me(), "USER");
    let lines = text.lines().map(|line| {
        let words: Vec<&str> = line.split(' ').collect();
        let next = words.iter().skip(1).map(Some).chain([None]);
        let pairs = words.iter().zip(next);
        let words: Vec<String> = pairs
            .map(|(word, next)| {
                if is_span(word, next) {
                    word.replace(|c: char| c.is_ascii_digit() || c == '.', "") + "SOME"
                } else {
                    normal_word(word)
                }
            })
            .collect();
        // What is a moment old has no age yet.
        words.join(" ").replace(" (SOME s)", "") + "\n"
    });
    lines.collect()
}

/// `12 s`, `(3 min`.
fn is_span(word: &str, next: Option<&&str>) -> bool {
    let number = word.trim_start_matches('(');
    let unit = next.map(|next| next.trim_end_matches([',', ';', ':', ')', '.']));
    !number.is_empty()
        && number.bytes().all(|b| b.is_ascii_digit() || b == b'.')
        && matches!(unit, Some("s" | "min" | "h"))
}

/// As the daemon names who asked.
pub(crate) fn me() -> String {
    let uid = nix::unistd::Uid::effective();
    let user = nix::unistd::User::from_uid(uid).ok().flatten();
    user.map_or_else(|| format!("uid {uid}"), |user| format!("{} ({uid})", user.name))
}

fn normal_word(word: &str) -> String {
    let core = word.trim_end_matches([',', ';', ':', ')', '.']);
    let tail = word.get(core.len()..).unwrap_or_default();
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let unit = ["us", "ms", "s"].into_iter().find_map(|unit| core.strip_suffix(unit));
    let clock = |text: &str| {
        let (clock, millis) = text.split_once('.').unwrap_or((text, "0"));
        let mut parts = clock.split(':');
        parts.clone().count() == 3 && parts.all(digits) && digits(millis)
    };
    let name = if clock(core) {
        "TIME"
    } else if core.len() == 8
        && core.contains(|c: char| c.is_ascii_digit())
        && core.bytes().all(|b| b.is_ascii_hexdigit())
    {
        "INCARNATION"
    } else if core.split_once('.').is_some_and(|(e, v)| digits(e) && digits(v)) {
        "RECORD"
    } else if unit.is_some_and(|n| n.split('.').all(digits)) {
        "SPAN"
    } else {
        core
    };
    format!("{name}{tail}")
}
