//! Records what a start created, for later calls: a mount by its id, a process by its pid and start
//! time, a unit by its canonical name, an interface by its index. By then, the names in the
//! configuration may refer to something else.
//!
//! ```text
//! StartRecord::new().with("mount", 31).with("process", "4711 88211").write(call);
//! let mount = StartRecord::read(&call.context).and_then(|it| it.first("mount")?.parse().ok());
//! ```
//!
//! The file is in `CRM_STATE_DIR`, which survives a daemon restart but not a reboot. It may be
//! lost, and resources can be started outside the cluster. So a missing record proves nothing: the
//! caller must then search for the resource itself, and never conclude that it is stopped.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

use crate::contract::{Call, Context};
use crate::shared::{procfs, state_files};

const MOUNTED: &str = "mounted";

/// An ordered list of names and values. A name may occur more than once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct StartRecord {
    facts: Vec<(String, String)>,
}

impl StartRecord {
    pub(crate) fn new() -> StartRecord {
        StartRecord::default()
    }

    /// Adds an entry. The name must be one word, and the value may be any text.
    pub(crate) fn with(mut self, name: &str, value: impl Display) -> StartRecord {
        self.facts.push((name.to_owned(), value.to_string()));
        self
    }

    pub(crate) fn first(&self, name: &'static str) -> Option<&str> {
        self.all(name).next()
    }

    pub(crate) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.facts.iter().filter(move |(fact, _)| fact == name).map(|(_, value)| value.as_str())
    }

    /// Replaces the resource's record.
    ///
    /// # Errors
    /// The file cannot be written. This does not affect the running resource.
    pub(crate) fn store(&self, context: &Context) -> io::Result<()> {
        let boot = procfs::boot_id()?;
        state_files::path(context, EXTENSION)
            .and_then(|path| state_files::store(&path, &self.text(&boot)))
    }

    /// Like `store`, but only logs a failure, because a start succeeds without a record.
    pub(crate) fn write(&self, call: &Call) {
        let context = &call.context;
        if let Err(error) = self.store(context) {
            let directory = context.state_dir.display();
            call.channel.progress(format!(
                "cannot record in {directory} what was started, so it will be found by its name only: {error}"
            ));
        }
    }

    /// The record of the last start in this boot. `None` if it is missing or unreadable.
    pub(crate) fn read(context: &Context) -> Option<StartRecord> {
        let boot = procfs::boot_id().ok()?;
        let text = state_files::load(&state_files::path(context, EXTENSION).ok()?).ok()??;
        StartRecord::parse(&text, &boot)
    }

    /// The records of all other resources started in this boot, each with its `GROUP.RESOURCE`.
    pub(crate) fn of_others(context: &Context) -> Vec<(String, StartRecord)> {
        let ending = format!(".{EXTENSION}");
        let names = procfs::names(&context.state_dir).unwrap_or_default();
        let others = names.iter().filter_map(|name| name.to_str());
        let Ok(boot) = procfs::boot_id() else { return Vec::new() };
        let read = |name: &str| {
            let text =
                state_files::load(&context.state_dir.join(format!("{name}{ending}"))).ok()??;
            Some((name.to_owned(), StartRecord::parse(&text, &boot)?))
        };
        others
            .filter_map(|name| name.strip_suffix(&ending))
            .filter(|name| *name != context.instance)
            .filter_map(read)
            .collect()
    }

    /// Adds that the start has mounted a filesystem just now.
    pub(crate) fn with_mount_time(self) -> StartRecord {
        let now = clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from);
        self.with(MOUNTED, now.as_micros())
    }

    /// When another resource of the group has last mounted a filesystem, on the monotonic clock.
    pub(crate) fn last_mount_of_group(context: &Context) -> Option<Duration> {
        let group = |instance: &str| instance.split('.').next().map(str::to_owned);
        let mut others = StartRecord::of_others(context);
        others.retain(|(name, _)| group(name) == group(&context.instance));
        let times = others.iter().filter_map(|(_, record)| record.first(MOUNTED)?.parse().ok());
        times.max().map(Duration::from_micros)
    }

    /// Removes the record, once everything in it is gone.
    pub(crate) fn forget(context: &Context) {
        // A leftover record is harmless, because it matches nothing.
        let _ = state_files::path(context, EXTENSION).and_then(|path| state_files::remove(&path));
    }

    fn text(&self, boot: &str) -> String {
        let mut text = format!("{VERSION}\nboot {boot}\n");
        for (name, value) in &self.facts {
            let value = value.replace('\\', "\\\\").replace('\n', "\\n");
            text.push_str(&format!("{name} {value}\n"));
        }
        text
    }

    /// Rejects a record of another version or another boot.
    fn parse(text: &str, boot: &str) -> Option<StartRecord> {
        let mut lines = text.split_terminator('\n');
        if lines.next()? != VERSION || lines.next()?.strip_prefix("boot ")? != boot {
            return None;
        }
        let fact = |line: &str| {
            let (name, value) = line.split_once(' ')?;
            Some((name.to_owned(), unescape(value)))
        };
        Some(StartRecord { facts: lines.map(fact).collect::<Option<_>>()? })
    }
}

fn unescape(value: &str) -> String {
    let mut out = String::with_capacity(value.len());
    let mut symbols = value.chars();
    while let Some(symbol) = symbols.next() {
        match symbol {
            '\\' => out.extend(symbols.next().map(|next| if next == 'n' { '\n' } else { next })),
            _ => out.push(symbol),
        }
    }
    out
}

const EXTENSION: &str = "started";
const VERSION: &str = "crm start note 1";

#[cfg(test)]
mod tests {
    use super::*;

    fn note() -> StartRecord {
        StartRecord::new()
            .with("mount", 31)
            .with("process", "4711 88211")
            .with("process", "4712 88212")
            .with("at", "/a\\n b\nboot c\\")
            .with("empty", "")
    }

    #[test]
    fn a_record_is_valid_only_in_its_boot() {
        let text = note().text("one");
        assert_eq!(StartRecord::parse(&text, "one"), Some(note()));
        assert_eq!(StartRecord::parse(&text, "two"), None);
        assert_eq!(StartRecord::parse(&text.replace(VERSION, "crm start note 2"), "one"), None);
        assert_eq!(note().first("mount"), Some("31"));
        assert_eq!(note().all("process").collect::<Vec<_>>(), ["4711 88211", "4712 88212"]);
        assert_eq!(note().first("unit"), None);
    }

    #[test]
    fn a_damaged_record_is_rejected() {
        for text in ["", "\n", VERSION, "nonsense", &format!("{VERSION}\nboot one\nmount\n")] {
            assert_eq!(StartRecord::parse(text, "one"), None, "{text:?}");
        }
        assert_eq!(
            StartRecord::parse(&format!("{VERSION}\nboot one\n"), "one"),
            Some(StartRecord::new())
        );
    }
}
