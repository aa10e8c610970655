//! logrotate reloads the distribution's unit, which does not reach an Apache that this agent has
//! started. So the agent reloads the server when one of its open logs has been renamed or removed.

use crm_collections::SortedMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::contract::Call;
use crate::contract::deadline::Pause;
use crate::shared::state_files;
use crate::supervised::record::Record;
use crate::supervised::stop;

const FILE: &str = "logs";
const REOPENS_WITHIN: Duration = Duration::from_secs(3);

/// The path of each open file, by the server's pid and the file's identity.
type OpenFiles = SortedMap<String, String>;

pub(super) fn reopen(call: &Call) {
    let Some(record) = Record::load(&call.context).ok().flatten().filter(Record::main_is_alive)
    else {
        return;
    };
    let Ok(file) = state_files::path(&call.context, FILE) else { return };
    let before = state_files::load(&file).ok().flatten().unwrap_or_default();
    let before: OpenFiles = serde_json::from_str(&before).unwrap_or_default();
    let is_rotated =
        |now: &OpenFiles| now.iter().any(|(id, path)| before.get(id).is_some_and(|it| it != path));

    let mut now = open_files(record.pid);
    if is_rotated(&now) {
        // Apache exits if it is reloaded with a broken configuration.
        if let Err(why) = super::command(&call.parameters).and_then(|it| super::test(call, &it)) {
            return call
                .channel
                .attribute("degraded", format!("its rotated logs cannot be reopened: {why}"));
        }
        stop::signal(&[record.pid], Signal::SIGUSR1);
        let (mut pause, until, count) =
            (Pause::new(), call.context.deadline.at_most(REOPENS_WITHIN), now.len());
        while (is_rotated(&now) || now.len() < count) && pause.sleep(until) {
            now = open_files(record.pid);
        }
    }
    if now != before
        && let Ok(text) = serde_json::to_string(&now)
    {
        let _ = state_files::store(&file, &text);
    }
}

pub(super) fn forget(call: &Call) {
    let _ = state_files::path(&call.context, FILE).and_then(|file| state_files::remove(&file));
}

fn open_files(pid: i32) -> OpenFiles {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let files = descriptors.filter_map(|descriptor| {
        let about = fs::metadata(descriptor.path()).ok().filter(fs::Metadata::is_file)?;
        let path = descriptor.path().read_link().ok()?;
        Some((format!("{pid} {} {}", about.dev(), about.ino()), path.display().to_string()))
    });
    files.collect()
}
