//! A real `crmd` on loopback with its own directories. Dropping it kills everything it started.

use crm_api::{Client, Reply, Request};
use crm_core::data::status::Status;
use crm_core::types::id::NodeId;
use crm_test_support::TempDir;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

/// How long anything may take here before a test fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

static NEXT: AtomicU16 = AtomicU16::new(0);

/// One node with its daemon.
pub(crate) struct Machine {
    dir: TempDir,
    daemon: Option<Child>,
    node: String,
    /// The daemon gets a mount namespace of its own (for root only).
    pub(crate) private_mounts: bool,
    /// The daemon. It needs `crm-agent` beside it, which `cargo build --workspace` builds.
    pub(crate) program: PathBuf,
}

impl Machine {
    /// A new one-node cluster with these `groups` (YAML, indented by two).
    pub(crate) fn founded(groups: &str) -> Machine {
        let machine = Machine::bare("alpha");
        machine.write_config(groups);
        machine.create_cluster();
        machine
    }

    /// A member and one that is to join it, with the same keys and a configuration that names both.
    pub(crate) fn pair(groups: &str) -> (Machine, Machine) {
        let (alpha, beta) = (Machine::bare("alpha"), Machine::bare("beta"));
        fs::copy(alpha.dir("etc/authkeys"), beta.dir("etc/authkeys")).expect("keys");
        let config = format!(
            "cluster: test\nnodes:\n  alpha: {{links: [{}]}}\n  beta: {{links: [{}]}}\n\
             heartbeat: {{port: 17694, initdead: 3s, warntime: 2s, deadtime: 3s, lease: 5s}}\nfencing: none\ngroups:\n{groups}\n",
            alpha.address(),
            beta.address()
        );
        fs::write(alpha.dir("etc/cluster.yaml"), config).expect("configuration");
        alpha.create_cluster();
        crm_daemon::save_contact(&beta.dir("state"), &alpha.address()).expect("noted");
        (alpha, beta)
    }

    /// Founds a cluster from this machine's `cluster.yaml`, as node alpha.
    pub(crate) fn create_cluster(&self) {
        let text = fs::read_to_string(self.dir("etc/cluster.yaml")).expect("configuration");
        let (config_dir, state) = (self.dir("etc"), self.dir("state"));
        crm_daemon::create_cluster_with(&config_dir, &state, &NodeId::new("alpha"), &text, None)
            .expect("founded");
    }

    /// Directories and keys only.
    pub(crate) fn bare(node: &str) -> Machine {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let dir = TempDir::new();
        for name in ["etc", "state", "run", "agents", "pids"] {
            fs::create_dir(dir.join(name)).expect("directory");
        }
        let keys = dir.join("etc/authkeys");
        let random = std::array::from_fn(|place| place as u8 ^ number as u8);
        fs::write(&keys, crm_wire::generate(random).as_bytes()).expect("keys");
        fs::set_permissions(&keys, fs::Permissions::from_mode(0o600)).expect("mode");
        Machine {
            dir,
            daemon: None,
            node: node.to_owned(),
            private_mounts: false,
            program: env!("CARGO_BIN_EXE_crmd").into(),
        }
    }

    pub(crate) fn dir(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Each machine has its own address, so tests can run in parallel.
    pub(crate) fn address(&self) -> String {
        let sum = crm_core::types::digest::digest(self.dir.as_os_str().as_encoded_bytes()).0;
        format!("127.{}.{}.{}", 1 + sum % 250, 1 + (sum >> 8) % 250, 1 + (sum >> 16) % 250)
    }

    pub(crate) fn config(&self, groups: &str) -> String {
        format!(
            "cluster: test\nnodes:\n  alpha: {{links: [{}]}}\nheartbeat: {{port: 17694}}\n\
             fencing: none\ngroups:\n{groups}\n",
            self.address()
        )
    }

    fn write_config(&self, groups: &str) {
        fs::write(self.dir("etc/cluster.yaml"), self.config(groups)).expect("configuration");
    }

    /// A shell script as an OCF agent, `ocf:test:NAME`.
    pub(crate) fn agent(&self, name: &str, body: &str) {
        let provider = self.dir("ocf/resource.d/test");
        fs::create_dir_all(&provider).expect("directory");
        let file = provider.join(name);
        let text = format!("#!/bin/sh\nP={}\n{body}\n", self.dir("pids").display());
        fs::write(&file, text).expect("agent");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).expect("mode");
    }

    pub(crate) fn command(&self) -> Command {
        let program = &self.program;
        let mut command = if self.private_mounts {
            let mut command = Command::new("unshare");
            command.args(["--mount", "--propagation", "private"]).arg(program);
            command
        } else {
            Command::new(program)
        };
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .args(["--node", &self.node, "--port", "17694", "--log", "text"])
            .args(["--realtime", "false", "--link", &self.address()])
            .arg("--config-dir")
            .arg(self.dir("etc"))
            .arg("--state")
            .arg(self.dir("state"))
            .arg("--run")
            .arg(self.dir("run"))
            .arg("--agents-dir")
            .arg(self.dir("agents"))
            .arg("--ocf-root")
            .arg(self.dir("ocf"))
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        command
    }

    /// Starts the daemon and waits until it answers.
    pub(crate) fn start(&mut self) {
        let log = fs::File::options().create(true).append(true).open(self.dir("log")).expect("log");
        let child = self.command().stderr(log).spawn().expect("crmd");
        self.daemon = Some(child);
        let begun = Instant::now();
        while self.status().is_none() {
            let ended = self.daemon.as_mut().and_then(|child| child.try_wait().ok().flatten());
            assert!(ended.is_none(), "the daemon ended: {ended:?}\n{}", self.log());
            assert!(begun.elapsed() < PATIENCE, "the daemon does not answer\n{}", self.log());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Runs a daemon that must refuse to start, and returns its exit code and error output.
    pub(crate) fn refused(&self) -> (Option<i32>, String) {
        let output = self.command().stderr(Stdio::piped()).output().expect("crmd");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.dir("run/crm.sock")
    }

    pub(crate) fn client(&self) -> Client {
        let mut client = Client::connect(self.socket()).expect("connects");
        client.set_timeout(PATIENCE).expect("timeout");
        client
    }

    pub(crate) fn status(&self) -> Option<Status> {
        let mut client = Client::connect(self.socket()).ok()?;
        client.set_timeout(PATIENCE).ok()?;
        match client.request(Request::Status).ok()? {
            Reply::Status(status) => Some(*status),
            _ => None,
        }
    }

    /// Waits until the status meets the condition.
    pub(crate) fn wait_for(&self, what: &str, condition: impl Fn(&Status) -> bool) -> Status {
        let begun = Instant::now();
        loop {
            let status = self.status();
            if let Some(status) = status.as_ref().filter(|status| condition(status)) {
                return status.clone();
            }
            assert!(begun.elapsed() < PATIENCE, "waited for {what}\n{status:#?}\n{}", self.log());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub(crate) fn pid(&self) -> i32 {
        self.daemon.as_ref().map_or(0, |child| child.id().cast_signed())
    }

    pub(crate) fn signal(&self, signal: nix::sys::signal::Signal) {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(self.pid()), signal).expect("signal");
    }

    /// Waits for the end of the daemon.
    pub(crate) fn ended(&mut self) -> ExitStatus {
        let mut child = self.daemon.take().expect("a daemon");
        let begun = Instant::now();
        loop {
            if let Some(status) = child.try_wait().expect("wait") {
                return status;
            }
            if begun.elapsed() > PATIENCE {
                let _ = child.kill();
                let _ = child.wait();
                panic!("the daemon does not end\n{}", self.log());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    pub(crate) fn kill(&mut self) {
        let mut child = self.daemon.take().expect("a daemon");
        child.kill().expect("kill");
        child.wait().expect("wait");
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir("log")).unwrap_or_default()
    }

    /// The pid that an agent wrote into `pids/NAME`.
    pub(crate) fn agent_pid(&self, name: &str) -> Option<i32> {
        fs::read_to_string(self.dir("pids").join(name)).ok()?.trim().parse().ok()
    }
}

/// Whether a process lives and is no zombie.
pub(crate) fn lives(pid: i32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat"))
        .ok()
        .and_then(|stat| stat.rsplit_once(')').map(|(_, rest)| !rest.trim_start().starts_with('Z')))
        .unwrap_or(false)
}

pub(crate) fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let begun = Instant::now();
    while !condition() {
        assert!(begun.elapsed() < PATIENCE, "waited for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn pids_in(dir: &Path) -> Vec<i32> {
    let Ok(files) = fs::read_dir(dir) else { return Vec::new() };
    files
        .flatten()
        .filter_map(|file| fs::read_to_string(file.path()).ok()?.trim().parse().ok())
        .filter(|pid| *pid > 1)
        .collect()
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Some(mut child) = self.daemon.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        // Kill only processes whose environment or directory shows that they belong to a test.
        for pid in pids_in(&self.dir("pids")) {
            let marked = fs::read(format!("/proc/{pid}/environ"))
                .is_ok_and(|text| String::from_utf8_lossy(&text).contains("CRM_OPERATION="));
            let inside = fs::read_link(format!("/proc/{pid}/cwd"))
                .is_ok_and(|cwd| cwd.starts_with(&self.dir));
            let ours = marked || inside;
            if ours {
                let pid = nix::unistd::Pid::from_raw(pid);
                let _ = nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGKILL);
            }
        }
        self.remove_cgroups();
    }
}

impl Machine {
    /// Removes the cgroups that the killed daemon could not remove itself.
    fn remove_cgroups(&self) {
        let digest =
            crm_core::types::digest::digest(self.dir("run").as_os_str().as_encoded_bytes());
        let prefix = format!("crm-{digest}.");
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let Some(mount) = mounts.lines().find(|line| line.contains(" - cgroup2 ")) else { return };
        let Some(at) = mount.split(' ').nth(4) else { return };
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let own = own.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
        let Ok(entries) = fs::read_dir(Path::new(at).join(own)) else { return };
        for entry in entries.flatten() {
            if entry.file_name().to_string_lossy().starts_with(&prefix) {
                // What was just killed takes a moment to be gone.
                let begun = Instant::now();
                while fs::remove_dir(entry.path()).is_err()
                    && entry.path().exists()
                    && begun.elapsed() < Duration::from_secs(2)
                {
                    std::thread::sleep(Duration::from_millis(5));
                }
            }
        }
    }
}
