//! The attributes of `status` about the settings: which wait for a restart, which are overridden or refused, and the values
//! by which the cluster compares the nodes. A text value is never reported, because it may hold a password.

use crm_collections::SortedMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::hba_file::HbaFile;
use super::history::History;
use super::settings_file::{self, SettingsFile};
use super::startup::is_needed_at_start;
use super::{check_settings, differences, fingerprint, limits, reload, take_from};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::standby_limits;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::launch::Launch;
use crate::contract::{Call, Failure};
use crate::shared::state_files;
use crm_metadata::replica::{Checked, words};

/// A report is reused for this long while the service and the files stay the same, which saves a `psql` in most checks.
const REUSE_FOR: Duration = Duration::from_secs(30);
/// A reload by hand is expected for this long after a file has changed.
const RELOAD_EXPECTED_FOR: Duration = Duration::from_secs(6);
const CACHE: &str = "settings";

/// These rightly differ between the nodes, as do the settings that the cluster controls.
const OF_ONE_NODE: [&str; 13] = [
    "listen_addresses",
    "unix_socket_directories",
    "external_pid_file",
    "stats_temp_directory",
    "log_directory",
    "log_filename",
    "ssl_cert_file",
    "ssl_key_file",
    "krb_server_keyfile",
    "restore_command",
    "recovery_end_command",
    "archive_cleanup_command",
    "max_stack_depth",
];

/// Reading `pg_file_settings` also brings `pending_restart` up to date in this session.
const FILE_ENTRIES: &str = "SELECT coalesce(jsonb_agg(jsonb_build_object('name', coalesce(lower(name), ''), \
    'value', coalesce(setting, ''), 'file', coalesce(sourcefile, ''), 'line', coalesce(sourceline, 0), 'error', error) \
    ORDER BY seqno), '[]') FROM pg_file_settings";
const RUNNING: &str = "SELECT jsonb_object_agg(lower(name), jsonb_build_object('source', source, \
    'pending', pending_restart, 'is_default', setting IS NOT DISTINCT FROM boot_val, 'value', \
    CASE vartype WHEN 'string' THEN '#' || to_hex(hashtext(setting) & 65535) ELSE current_setting(name) END)) \
    FROM pg_settings WHERE source IN ('configuration file', 'command line') OR pending_restart OR name LIKE 'max%'";

#[derive(Debug, Deserialize)]
struct FileEntry {
    name: String,
    value: String,
    file: String,
    line: u32,
    error: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Running {
    source: String,
    pending: bool,
    is_default: bool,
    value: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Report {
    inputs: u64,
    pending: Vec<String>,
    lowered: Vec<String>,
    /// `NAME=PLACE`
    overridden: Vec<String>,
    faults: Vec<String>,
    /// `NAME=VALUE`
    values: Vec<String>,
}

/// Takes only a part of the time that the status check has: settings must not cause a failover.
///
/// # Errors
/// The settings could not be checked, and nothing was reported about them.
pub(crate) fn apply_and_report(call: &Call, instance: &Instance, pid: i32) -> Result<(), Failure> {
    let deadline = call.context.deadline.at_most(call.context.deadline.remaining() / 2);
    let session = Session::new(call, instance, pid, deadline);
    let report = cached(&session).map_or_else(|| fresh(&session), Ok);
    if report.is_err() && deadline.passed() {
        // The server may have begun to hang during this check.
        call.channel.attribute("recheck_ms", 0);
    }
    let report = report?;

    let held =
        if report.lowered.is_empty() { Vec::new() } else { limits::held(instance, deadline) };
    call.channel.report(|it| {
        it.settings = Some(Checked);
        (it.pending_restart, it.lowered) = (report.pending, report.lowered);
        it.held = held.iter().map(|(name, _)| (*name).to_owned()).collect();
        it.overridden = words(&report.overridden.join(" "));
        it.settings_fault = (!report.faults.is_empty()).then(|| report.faults.join("; "));
        it.values = words(&report.values.join(" "));
    });
    Ok(())
}

/// Identifies all that a report depends on. Also returns when a file last changed.
fn inputs(session: &Session<'_>, launch: &Launch<'_>) -> (u64, Option<SystemTime>) {
    let (roles, hba) = (&session.call.context.roles, HbaFile::of(session.instance, launch));
    let files = launch.config.files.iter().chain([&hba.path]);
    let times: Vec<_> = files.map(|file| modified(file)).collect();
    (
        fingerprint((&roles.settings, &roles.hba, session.pid, &times)),
        times.into_iter().flatten().max(),
    )
}

fn modified(file: &Path) -> Option<SystemTime> {
    fs::metadata(file).and_then(|found| found.modified()).ok()
}

fn cached(session: &Session<'_>) -> Option<Report> {
    let path = state_files::path(&session.call.context, CACHE).ok()?;
    let report: Report = serde_json::from_str(&state_files::load(&path).ok()??).ok()?;
    let (inputs, changed) = inputs(session, &Launch::of(session.instance).ok()?);
    let made = modified(&path)?;
    let was_settled =
        changed.is_none_or(|at| made.duration_since(at).is_ok_and(|age| age > RELOAD_EXPECTED_FOR));
    (report.inputs == inputs && was_settled && made.elapsed().ok()? < REUSE_FOR).then_some(report)
}

fn fresh(session: &Session<'_>) -> Result<Report, Failure> {
    let faults = reload::apply(session);
    let launch = Launch::of(session.instance)?;
    let mut report = Report { inputs: inputs(session, &launch).0, faults, ..Report::default() };
    if let Err(failure) = report.examine(session, &launch) {
        return if report.faults.is_empty() { Err(failure) } else { Ok(report) };
    }
    if let (Ok(path), Ok(text)) =
        (state_files::path(&session.call.context, CACHE), serde_json::to_string(&report))
    {
        let _ = state_files::store(&path, &text);
    }
    Ok(report)
}

impl Report {
    fn examine(&mut self, session: &Session<'_>, launch: &Launch<'_>) -> Result<(), Failure> {
        let rows = session.ask(&[FILE_ENTRIES, RUNNING])?;
        let (entries, running) = rows.split_once('\n').unwrap_or_default();
        let unreadable = |_| Failure::generic("the server's list of them is too long or malformed");
        let entries: Vec<FileEntry> = serde_json::from_str(entries).map_err(unreadable)?;
        let running: SortedMap<String, Running> =
            serde_json::from_str(running).map_err(unreadable)?;
        let mut arguments = Config::default();
        arguments.add_arguments(&launch.arguments);
        let last_entry = |name: &str| entries.iter().rfind(|entry| entry.name == name);
        let wanted = &session.call.context.roles.settings;

        for (name, setting) in
            running.iter().filter(|(name, _)| check_settings::controlled(name).is_none())
        {
            let is_limit = standby_limits::NAMES.contains(&name.as_str());
            // A standby gets this command through a script, which follows the files.
            let is_wrapped = name == "restore_command" && setting.source == "command line";
            if !is_limit
                && !is_wrapped
                && arguments.get(name).is_none()
                && setting.awaits_restart(last_entry(name))
            {
                self.pending.push(name.clone());
            }
            let is_chosen = !setting.is_default
                && ["configuration file", "command line"].contains(&setting.source.as_str());
            if is_chosen && !wanted.contains_key(name) && !OF_ONE_NODE.contains(&name.as_str()) {
                self.values.push(format!("{name}={}", setting.value.replace(' ', "_")));
            }
        }
        for (name, configured) in limits::configured(launch, session.deadline) {
            let Some(value) = running.get(name).and_then(|it| it.value.parse::<u64>().ok()) else {
                continue;
            };
            self.pending.extend((configured != value).then(|| name.to_owned()));
            self.lowered.extend((configured < value).then(|| name.to_owned()));
        }
        let file = SettingsFile::of(session.instance, launch);
        let ours = file.read();
        for (name, value) in &ours {
            let by_options = arguments.get(name).map(|value| (value, "options"));
            let by_file =
                last_entry(name).map(|entry| (entry.value.as_str(), file_name(&entry.file)));
            let other = by_options
                .or(by_file)
                .filter(|(other, place)| other != value && *place != settings_file::NAME);
            self.overridden
                .extend(other.map(|(_, place)| format!("{name}={}", place.replace(' ', "_"))));
        }
        // The server also calls it an error that a setting has to wait for a restart.
        let is_fault = |entry: &&FileEntry| {
            let is_blank = entry.name.is_empty() && entry.file.is_empty();
            !is_blank && running.get(&entry.name).is_none_or(|it| !it.pending)
        };
        self.faults.extend(entries.iter().filter(is_fault).filter_map(|entry| {
            let FileEntry { name, file, line, error, .. } = entry;
            Some(
                format!("{file}, line {line}: {}: {name}", error.as_ref()?)
                    .trim_end_matches([':', ' '])
                    .to_owned(),
            )
        }));
        let mut history = History::load(session.instance);
        // The server already runs with these values, for example because it was started by hand.
        let started = history.started.clone();
        let is_proven = |name: &&String| !self.pending.contains(name) && !is_needed_at_start(name);
        for name in differences(&ours, &started).filter(is_proven) {
            take_from(&ours, name, &mut history.started);
        }
        history.store(session.instance)?;
        self.pending.extend(
            history.failed_start.into_iter().flat_map(|it| it.changes).map(|(name, _)| name),
        );
        Ok(())
    }
}

impl Running {
    /// `pending_restart` alone is not enough: it stays set if a change is withdrawn.
    fn awaits_restart(&self, entry: Option<&FileEntry>) -> bool {
        self.pending
            && match entry {
                // The server has replaced such a value with a computed value.
                Some(entry) => {
                    self.source != "override" || !["-1", "0"].contains(&entry.value.as_str())
                }
                None => self.source == "configuration file",
            }
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
