//! Helpers for the agents' tests. A test that needs root re-executes itself in new namespaces, so
//! the addresses, mounts and processes that it leaves behind disappear with them.

use crm_collections::SortedMap;
use crm_test_support::{TempDir, may_run_as_root, run_again};
use std::fs;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

const INSIDE: &str = "CRM_TEST_INSIDE";
const DIRECTORY: &str = "CRM_TEST_DIRECTORY";

/// Runs `body` as root in new network, mount, IPC and process namespaces, with a directory of its own.
/// Skips where that is not possible, unless `CRM_TEST_REQUIRE_ALL=1`.
pub(crate) fn isolated(body: impl FnOnce(&Path)) {
    if std::env::var_os(INSIDE).is_some() {
        let directory = PathBuf::from(std::env::var(DIRECTORY).expect("set by the outer run"));
        return body(&directory);
    }
    if !may_run_as_root() {
        return;
    }
    let directory = Directory(TempDir::new());
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount", "--uts", "--ipc", "--pid"]);
    unshare.args(["--fork", "--kill-child", "--mount-proc", "--"]);
    unshare.arg(std::env::current_exe().expect("own path"));
    unshare.env("PATH", std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin");
    run_again(unshare.env(INSIDE, "1").env(DIRECTORY, directory.0.path()));
}

/// A temporary directory. Dropping it also detaches the loop devices backed by its files.
struct Directory(TempDir);

impl Drop for Directory {
    fn drop(&mut self) {
        // Once the test's mounts are gone, the kernel reports the path relative to its filesystem's
        // root.
        let name = format!("/{}/", self.0.file_name().unwrap_or_default().display());
        let list = Command::new("losetup").args(["-n", "-O", "NAME,BACK-FILE"]).output();
        if let Ok(list) = list {
            for line in String::from_utf8_lossy(&list.stdout).lines() {
                if line.contains(&name)
                    && let Some(device) = line.split_whitespace().next()
                {
                    let _ = Command::new("losetup").args(["-d", device]).output();
                }
            }
        }
    }
}

/// The result of an action.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// The lines on descriptor 3.
    pub(crate) lines: Vec<String>,
    pub(crate) took: Duration,
}

impl Answer {
    #[track_caller]
    pub(crate) fn ok(self) -> Answer {
        self.code(0)
    }

    #[track_caller]
    pub(crate) fn code(self, code: i32) -> Answer {
        assert_eq!(self.code, code, "{self:#?}");
        self
    }

    /// Asserts that the reason contains this text.
    #[track_caller]
    pub(crate) fn because(self, text: &str) -> Answer {
        assert!(self.reason().contains(text), "expected {text:?} in {self:#?}");
        assert!(self.stderr.contains(self.reason().trim()), "also for people: {self:#?}");
        self
    }

    pub(crate) fn reason(&self) -> &str {
        self.lines.iter().find_map(|line| line.strip_prefix("reason ")).unwrap_or_default()
    }

    pub(crate) fn has_line(&self, wanted: &str) -> bool {
        self.lines.iter().any(|line| line == wanted)
    }
}

/// A resource of one of our agents, with its parameters.
#[derive(Clone)]
pub(crate) struct Resource {
    agent: &'static str,
    name: &'static str,
    parameters: SortedMap<String, String>,
    state: PathBuf,
    timeout: Duration,
    within: PathBuf,
    search_path: Option<String>,
}

impl Resource {
    pub(crate) fn new(
        agent: &'static str,
        directory: &Path,
        parameters: &[(&str, &str)],
    ) -> Resource {
        Resource {
            agent,
            name: agent,
            parameters: parameters
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            state: directory.join("state"),
            timeout: Duration::from_secs(20),
            within: PathBuf::from("/"),
            search_path: None,
        }
    }

    /// Sets the resource's name, which defaults to the agent's.
    pub(crate) fn named(mut self, name: &'static str) -> Resource {
        self.name = name;
        self
    }

    /// The directories in which the agent looks for programs.
    pub(crate) fn search_path(mut self, path: &str) -> Resource {
        self.search_path = Some(path.to_owned());
        self
    }

    pub(crate) fn timeout(mut self, timeout: Duration) -> Resource {
        self.timeout = timeout;
        self
    }

    /// Calls the agent from this directory.
    pub(crate) fn within(mut self, directory: &Path) -> Resource {
        self.within = directory.to_owned();
        self
    }

    pub(crate) fn with(mut self, name: &str, value: &str) -> Resource {
        self.parameters.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Starts an action without waiting for it, and without descriptor 3.
    pub(crate) fn begin(&self, action: &str) -> std::process::Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_crm-agent"));
        command.args([self.agent, action]);
        self.surround(&mut command);
        command.spawn().expect("runs")
    }

    pub(crate) fn surround(&self, command: &mut Command) {
        command
            .current_dir(&self.within)
            .env("CRM_GROUP", "group")
            .env("CRM_RESOURCE", self.name)
            .env("CRM_NODE", "here")
            .env("CRM_STATE_DIR", &self.state)
            .env("CRM_TIMEOUT_MS", self.timeout.as_millis().to_string())
            .stdin(Stdio::null());
        for (name, value) in &self.parameters {
            command.env(format!("CRM_{}", name.to_uppercase()), value);
        }
        if let Some(path) = &self.search_path {
            command.env("PATH", path);
        }
    }

    /// Runs one action with descriptor 3 open.
    pub(crate) fn run(&self, action: &str) -> Answer {
        let (mut reader, writer) = std::io::pipe().expect("pipe");
        let mut command = Command::new("/bin/bash");
        // The shell moves the pipe to descriptor 3. Descriptor 9 simulates a leaked one.
        command
            .arg0("bash")
            .args(["-c", "exec 3>&0 </dev/null 9</dev/zero; exec \"$0\" \"$@\""])
            .arg(env!("CARGO_BIN_EXE_crm-agent"))
            .args([self.agent, action]);
        self.surround(&mut command);
        // Passed as standard input, so that the children of other threads do not inherit it.
        command.stdin(writer);
        let began = Instant::now();
        let Output { status, stdout, stderr } = command.output().expect("runs");
        let took = began.elapsed();
        drop(command);
        // This returns only if no started process still holds the pipe.
        let mut lines = String::new();
        reader.read_to_string(&mut lines).expect("lines");
        assert!(began.elapsed() < took + Duration::from_secs(2), "a child holds descriptor 3");
        Answer {
            code: status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&stdout).into_owned(),
            stderr: String::from_utf8_lossy(&stderr).into_owned(),
            lines: lines.lines().map(str::to_owned).collect(),
            took,
        }
    }
}

/// Runs a tool that must succeed, and returns what it printed.
#[track_caller]
pub(crate) fn tool(words: &str) -> String {
    let mut parts = words.split_whitespace();
    let output = Command::new(parts.next().expect("a program"))
        .args(parts)
        .output()
        .unwrap_or_else(|error| panic!("{words}: {error}"));
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// How many processes run `sleep` with this argument. A shell or wrapper that has yet to execute it does not count.
pub(crate) fn sleepers(seconds: &str) -> usize {
    let wanted = format!("sleep\0{seconds}\0");
    let entries = fs::read_dir("/proc").expect("/proc").flatten();
    entries
        .filter_map(|entry| fs::read_to_string(entry.path().join("cmdline")).ok())
        .filter(|line| line.trim_start_matches("/bin/") == wanted.as_str())
        .count()
}

/// Waits until the process has executed `sleep`, loaded its libraries and begun to sleep.
#[track_caller]
pub(crate) fn wait_until_asleep(pid: u32) {
    wait_for("a process that sleeps", || {
        fs::read_to_string(format!("/proc/{pid}/stat"))
            .is_ok_and(|stat| stat.contains("(sleep) S "))
    });
}

/// Waits for `done` for up to a minute, which allows for a busy machine.
#[track_caller]
pub(crate) fn wait_for(what: &str, mut done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !done() {
        assert!(began.elapsed() < Duration::from_secs(60), "waited in vain for: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
