//! Collects one node's files for `crm report`. Secrets are removed here, before anything leaves the
//! node.

use crate::masking;
use crate::store::config_text::{read_limited, stored_config};
use crm_api::{Client, REPORT_PART_BYTES_MAX, Reply, Request, Snapshot};
use crm_collections::SortedMap;
use crm_config::Redactor;
use serde_json::to_string_pretty;
use std::io::Read;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Of the journal, the newest lines that fit.
const JOURNAL_BYTES_MAX: usize = 512 * 1024;
const JOURNAL: &str = "--signal=KILL 5 journalctl --quiet --no-pager --utc --output=short-iso-precise --reverse \
    --unit=crmd --unit=crm-alerts --unit=crm-web";
/// Longer than the daemon waits for the coordinator's status.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(5);

/// File contents by their names.
pub type ReportFiles = SortedMap<String, String>;

/// Where a node's part of a report is read from.
#[derive(Clone, Debug)]
pub struct ReportSource {
    pub socket: PathBuf,
    pub config_dir: PathBuf,
    pub state: PathBuf,
}

/// Removes the secrets of a node's configurations from any text.
#[derive(Debug)]
pub struct ReportRedactor(Redactor);

impl ReportRedactor {
    /// `text` without secrets.
    #[must_use]
    pub fn text(&self, text: &str) -> String {
        self.0.redact(text)
    }

    /// Redacts only the strings of JSON, so that it stays valid.
    #[must_use]
    pub fn json(&self, json: &str) -> String {
        masking::json::mask(json, &self.0, |_, _| true)
    }
}

impl ReportSource {
    /// Everything that can be read, also without a daemon. `log` is the end of the daemon's log.
    #[must_use]
    pub fn collect(&self, log: Option<String>) -> ReportFiles {
        let (mut files, redactor) = self.configurations();
        for (name, json) in self.ask_daemon().unwrap_or_default() {
            files.insert(name.to_owned(), redactor.json(&json) + "\n");
        }
        for (name, text) in [("crmd.log", log), ("journal.log", journal())] {
            files.extend(text.map(|text| (name.to_owned(), redactor.text(&text))));
        }
        files.insert("versions.txt".to_owned(), versions());
        files
    }

    /// The files as one JSON object. The largest ones are left out until it fits.
    pub(crate) fn collect_as_json(&self) -> String {
        let mut files = self.collect(Some(crate::log::tail::text()));
        loop {
            let json = serde_json::to_string(&files).unwrap_or_default();
            match files.values_mut().max_by_key(|text| text.len()) {
                Some(largest) if json.len() > REPORT_PART_BYTES_MAX => {
                    *largest = format!("left out: it has {} bytes\n", largest.len());
                }
                _ => return json,
            }
        }
    }

    /// Returns three configurations without secrets: the one in force, the file and the file's
    /// predecessor. Also returns the means to remove those secrets from other texts.
    #[must_use]
    pub fn configurations(&self) -> (ReportFiles, ReportRedactor) {
        let on_disk = |name| (name, read_limited(&self.config_dir.join(name)).ok());
        let in_force = ("in-force.yaml", self.config_in_force().ok().flatten());
        let (mut files, mut secrets) = (ReportFiles::new(), masking::saved(&self.state));
        for (name, text) in [in_force, on_disk("cluster.yaml"), on_disk("cluster.yaml.old")] {
            let Some(text) = text else { continue };
            let text = match crm_config::redact(&text) {
                Some(redacted) => {
                    secrets.extend(redacted.secrets.into_iter().chain(redacted.hidden));
                    redacted.text
                }
                None => "# Left out: the file is not valid YAML, so its secrets cannot be found.\n"
                    .to_owned(),
            };
            files.insert(name.to_owned(), text);
        }
        (files, ReportRedactor(Redactor::of_secrets([]).with(secrets)))
    }

    /// The configuration of the cluster that this node belongs to, from its daemon or else from its
    /// state file.
    ///
    /// # Errors
    /// The state file cannot be read.
    pub fn config_in_force(&self) -> Result<Option<String>, String> {
        match self.connect().map(|mut client| client.request(Request::Config)) {
            Some(Ok(Reply::Config(report))) if report.text.is_some() => Ok(report.committed()),
            _ => stored_config(&self.state),
        }
    }

    /// The stored history of all nodes, oldest first.
    pub fn history(&self) -> impl Iterator<Item = crm_api::StampedEvent> + use<> {
        crate::history::entries(crate::history::History::new(&self.state).directory(), 0)
    }

    fn connect(&self) -> Option<Client> {
        let mut client = Client::connect_masked(&self.socket).ok()?;
        client.set_timeout(DAEMON_TIMEOUT).ok()?;
        Some(client)
    }

    fn ask_daemon(&self) -> Option<Vec<(&'static str, String)>> {
        let mut client = self.connect()?;
        let snapshot = Snapshot::ask(&mut client).ok()?;
        let mut files = vec![
            ("status.json", to_string_pretty(&snapshot.status).ok()?),
            ("problems.json", to_string_pretty(&snapshot.problems()).ok()?),
            ("devices.json", to_string_pretty(&snapshot.devices).ok()?),
        ];
        if let Ok(Reply::Links(links)) = client.request(Request::Links) {
            files.push(("links.json", to_string_pretty(&links).ok()?));
        }
        if let Ok(Reply::Version(daemon)) = client.request(Request::Version) {
            files.push(("daemon.json", to_string_pretty(&daemon).ok()?));
        }
        Some(files)
    }
}

fn versions() -> String {
    let read = |path| std::fs::read_to_string(path).ok().map(|text| text.trim().to_owned());
    let all = [
        ("crm", Some(env!("CARGO_PKG_VERSION").to_owned())),
        ("protocol", Some(crm_core::data::encoding::MINOR_HIGHEST.to_string())),
        ("system", crm_linux::distribution::pretty_name()),
        ("kernel", read("/proc/sys/kernel/osrelease")),
        ("architecture", Some(std::env::consts::ARCH.to_owned())),
        ("drbd", read("/sys/module/drbd/version")),
        ("clock", Some(crm_api::rfc3339(crate::system::clock::wall()))),
    ];
    all.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}\n", value?))).collect()
}

/// What crm's units have logged, across restarts and boots. `None` without a journal.
fn journal() -> Option<String> {
    let mut command = Command::new("timeout");
    command.args(JOURNAL.split_whitespace());
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().ok()?;
    let mut bytes = Vec::new();
    // Closing the pipe ends journalctl.
    let _ = child.stdout.take()?.take(JOURNAL_BYTES_MAX as u64).read_to_end(&mut bytes);
    // The daemon's reaper may have been faster.
    let _ = child.wait();
    Some(oldest_first(&String::from_utf8_lossy(&bytes))).filter(|text| !text.is_empty())
}

/// Reverses the entries, whose further lines are indented. A line that was cut off is dropped.
fn oldest_first(journal: &str) -> String {
    let mut entries: Vec<String> = Vec::new();
    for line in journal.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        match entries.last_mut().filter(|_| line.starts_with(' ')) {
            Some(entry) => entry.push_str(line),
            None => entries.push(line.to_owned()),
        }
    }
    entries.into_iter().rev().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_stays_valid_and_loses_escaped_secrets() {
        let redactor = ReportRedactor(Redactor::new(vec!["a\"b\\c".into(), "7".into()]));
        let json = r#"{"text": "login a\"b\\c, pin 7", "count": 7}"#;
        assert_eq!(redactor.json(json), r#"{"text": "login ***, pin ***", "count": 7}"#);
    }

    #[test]
    fn journal_entries_keep_their_lines_together() {
        assert_eq!(oldest_first("3\n2\n  more\n1\ncut o"), "1\n2\n  more\n3\n");
    }
}
