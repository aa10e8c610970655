//! Gives each agent call its own cgroup, so that all its descendants can be found and killed.
//!
//! They are created below the daemon's own cgroup; its systemd unit has `Delegate=yes`. The daemon
//! also works without a writable cgroup.

use super::spawn_retry;
use crm_core::data::status::event::EventData;
use crm_linux::cgroup::Cgroup;
use crm_linux::{is_shortage, spawn};
use std::fs::File;
use std::future::pending;
use std::io;
use std::time::Duration;

/// How long the start of the daemon, and so its first heartbeat, waits for a shortage to pass.
const PATIENCE: Duration = Duration::from_millis(500);

/// The cgroup below which those of the calls are created.
#[derive(Clone, Debug)]
pub(crate) struct Parent {
    own: Cgroup,
    /// Begins their names, and differs between two daemons in one cgroup.
    prefix: String,
}

impl Parent {
    /// As [`Parent::find`], but retries during a shortage, because the result holds until the
    /// daemon ends.
    pub(crate) async fn find_in_time(prefix: &str) -> Option<Parent> {
        match spawn_retry::wait_for(PATIENCE, pending(), || Parent::find(prefix)).await {
            Ok((found, _)) => found,
            Err(spawn_retry::SpawnError::Cancelled) => None,
            Err(spawn_retry::SpawnError::Error(error)) => {
                crate::log::event(&EventData::NoCgroups { error: error.to_string() }.into());
                None
            }
        }
    }

    /// `None` if there is no writable cgroup v2. An error is a shortage of descriptors, memory or
    /// processes.
    pub(crate) fn find(prefix: &str) -> io::Result<Option<Parent>> {
        match Parent::probe(prefix) {
            Err(error) if !is_shortage(&error) => Ok(None),
            probed => probed,
        }
    }

    fn probe(prefix: &str) -> io::Result<Option<Parent>> {
        let Some(own) = Cgroup::own()? else { return Ok(None) };
        let parent = Parent { own, prefix: format!("{prefix}.") };
        // A daemon that was killed during this test has left its cgroup behind.
        parent.own.sweep(&format!("{prefix}.probe"), |_| true);
        let probe = parent.make("probe")?;
        let probed = File::open(probe.path()).and_then(|inside| spawn::probe_cgroup(&inside));
        probe.remove()?;
        match probed {
            Err(error) if is_shortage(&error) => Err(error),
            // Any other error comes from an older kernel, for which `spawn` has a fallback.
            _ => Ok(Some(parent)),
        }
    }

    /// Creates a cgroup. No earlier call may have used the name.
    pub(crate) fn make(&self, name: &str) -> io::Result<Cgroup> {
        self.own.create(&format!("{}{name}", self.prefix))
    }

    /// Removes the cgroups of services that have exited since their start.
    pub(crate) fn sweep(&self) {
        self.own.sweep(&self.prefix, |_| true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_free_descriptor_it_is_not_known_whether_there_are_cgroups() {
        let found = crm_linux::testing::without_descriptors(|| Parent::find("crm-unseen"));
        assert!(found.is_err_and(|error| is_shortage(&error)));
    }

    /// Checks nothing on a machine without writable cgroups.
    #[test]
    fn a_probe_that_a_killed_daemon_left_is_removed() {
        let prefix = format!("crm-probed-{}", std::process::id());
        let Some(parent) = Parent::find(&prefix).expect("seen") else { return };
        let left = parent.make("probe").expect("made");
        let found = Parent::find(&prefix).expect("seen");
        let _ = left.remove();
        assert!(found.is_some());
    }
}
