//! Saves when a timed maintenance began, so that a restarted daemon continues the countdown. The
//! file is in the run directory, because a reboot also resets the clock that it refers to.

use crm_core::MaintenanceSeen;
use crm_core::types::time::{Span, Time};
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(crate) struct MaintenanceTimer {
    file: PathBuf,
    saved: Option<MaintenanceSeen>,
}

impl MaintenanceTimer {
    /// Loads what the previous daemon instance saved.
    pub(crate) fn open(run: &Path) -> MaintenanceTimer {
        let file = run.join("maintenance");
        let saved = fs::read_to_string(&file).ok().and_then(|text| read(&text));
        MaintenanceTimer { file, saved }
    }

    pub(crate) fn saved(&self) -> Option<MaintenanceSeen> {
        self.saved
    }

    /// Write errors are ignored: they can only lengthen the maintenance, never shorten it.
    pub(crate) fn update(&mut self, seen: Option<MaintenanceSeen>) {
        let seen = seen.filter(|seen| seen.lasts.is_some());
        if seen == self.saved {
            return;
        }
        self.saved = seen;
        let _ = match seen.and_then(|seen| Some((seen.lasts?, seen.at))) {
            Some((lasts, at)) => fs::write(&self.file, format!("{} {}\n", lasts.0, at.0)),
            None => fs::remove_file(&self.file),
        };
    }
}

fn read(text: &str) -> Option<MaintenanceSeen> {
    let (lasts, at) = text.trim().split_once(' ')?;
    Some(MaintenanceSeen { lasts: Some(Span(lasts.parse().ok()?)), at: Time(at.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn the_next_run_knows_since_when() {
        let dir = TempDir::new();
        let seen = |lasts| Some(MaintenanceSeen { lasts, at: Time(7_000_000) });
        let mut timer = MaintenanceTimer::open(dir.path());
        assert_eq!(timer.saved(), None);
        timer.update(seen(Some(Span::secs(3600))));
        assert_eq!(MaintenanceTimer::open(dir.path()).saved(), seen(Some(Span::secs(3600))));
        for over in [seen(None), None] {
            timer.update(seen(Some(Span::secs(60))));
            timer.update(over);
            assert_eq!(MaintenanceTimer::open(dir.path()).saved(), None);
        }
        fs::write(dir.path().join("maintenance"), "half").expect("write");
        assert_eq!(MaintenanceTimer::open(dir.path()).saved(), None);
    }
}
