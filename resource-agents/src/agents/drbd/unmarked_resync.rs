//! Distrusts a copy after a resync of which the cluster has not heard (I8).
//!
//! The target of a resync calls itself up to date before the Primary knows that. If the link breaks
//! in between, DRBD 8.4 writes on without its handler. Usually the copy has a stale mark by then,
//! but not if the owner's daemon was late. Only a connection that lasts shows that all is well.

use std::time::Duration;

use crm_collections::SortedMap;
use crm_drbd::generation::Generation;
use crm_drbd::state::{Disk, Role};
use crm_drbd::{Eligibility, Resource, conf};
use serde::{Deserialize, Serialize};

use super::tools::Tools;
use crate::contract::{Call, EarlyTakeover};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UnmarkedResync {
    /// By minor. Each resync changes them, even one that begins and ends between two checks.
    identifiers: SortedMap<u32, [u64; 3]>,
    was_marked: bool,
    state: State,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    #[default]
    Trusted,
    Doubtful,
    /// The copy is trusted again if it is still connected at this time.
    Connected {
        until: Duration,
    },
}

impl UnmarkedResync {
    /// Returns when the next check is due, if it may end the doubt.
    pub(super) fn check(
        &mut self,
        call: &Call,
        tools: &Tools,
        resource: &Resource,
        config: Option<&conf::Resource>,
        now: Duration,
    ) -> Option<Duration> {
        // With `early_takeover`, the cluster compares the generations itself (R46).
        let has_guard = call.context.early_takeover != EarlyTakeover::Off;
        if has_guard || resource.role == Role::Primary || !tools.is_8_4() {
            *self = UnmarkedResync::default();
            return None;
        }

        let minors = resource.volumes.values().filter_map(|volume| volume.minor);
        let generations = minors.filter_map(|minor| Some((minor, tools.generation(minor)?)));
        self.observe_generations(generations, call.context.is_marked_stale);
        self.observe_connection(resource, now, time_to_notice_a_cut(config))
    }

    /// Why a copy that calls itself up to date must not be promoted.
    pub(super) fn objection(&self) -> Option<Eligibility> {
        match self.state {
            State::Trusted => None,
            State::Connected { .. } => {
                Some(Eligibility::Unknown("its resync has only just ended".to_owned()))
            }
            State::Doubtful => Some(Eligibility::No(
                "the connection broke as its resync ended, so it may lack writes; connect the peer"
                    .to_owned(),
            )),
        }
    }

    fn observe_generations(
        &mut self,
        generations: impl IntoIterator<Item = (u32, Generation)>,
        is_marked: bool,
    ) {
        for (minor, generation) in generations {
            // A copy that tracks changes for its peer is the source of the next resync.
            if generation.bitmap != 0 {
                self.identifiers.remove(&minor);
                continue;
            }
            let new = generation.shared_with_peer();
            if self.identifiers.insert(minor, new).is_some_and(|old| old != new) {
                self.state = State::Doubtful;
            }
        }

        // The mark is removed only when the owner has seen the end of the resync (R33).
        if is_marked || self.was_marked {
            self.state = State::Trusted;
        }
        self.was_marked = is_marked;
    }

    fn observe_connection(
        &mut self,
        resource: &Resource,
        now: Duration,
        wait: Duration,
    ) -> Option<Duration> {
        let is_in_sync = resource.is_connected()
            && resource.peer_copies().all(|copy| copy.disk != Disk::DUnknown)
            && resource.volumes.values().all(|volume| volume.disk == Disk::UpToDate);

        self.state = match self.state {
            State::Trusted => State::Trusted,
            _ if !is_in_sync => State::Doubtful,
            // A Secondary has this copy marked before it is promoted without it.
            _ if resource.primary_peer().is_none() => State::Trusted,
            State::Doubtful => State::Connected { until: now + wait },
            State::Connected { until } if now >= until => State::Trusted,
            waiting @ State::Connected { .. } => waiting,
        };
        match self.state {
            State::Connected { until } => Some(until.saturating_sub(now)),
            State::Trusted | State::Doubtful => None,
        }
    }
}

/// DRBD skips one ping if data have arrived meanwhile. The numbers are its defaults.
fn time_to_notice_a_cut(config: Option<&conf::Resource>) -> Duration {
    let setting = |name| config?.settings.find("net", name)?.value.parse::<u32>().ok();
    let interval = Duration::from_secs(1) * setting("ping-int").unwrap_or(10);
    let timeout = Duration::from_millis(100) * setting("ping-timeout").unwrap_or(5);
    (interval + timeout) * 2
}

#[cfg(test)]
mod tests {
    use super::super::history::tests::secondary;
    use super::*;

    /// Each check is a second after the last. Its digit stands for the copy's identifiers. The
    /// letters say: connected to a Primary or a Secondary, marked, and newer than the peer.
    fn is_trusted_after(checks: &str) -> bool {
        let mut resync = UnmarkedResync::default();
        for (second, check) in (0..).zip(checks.split(' ')) {
            let bitmap = 16 * u64::from(check.contains('n'));
            let history = 16 * u64::from(check.as_bytes()[0]);
            let text = format!("{0:016X}:{bitmap:016X}:{history:016X}:{0:016X}:1:1:0:1:0:0:0", 8);
            let generation = Generation::read(&text).unwrap();
            resync.observe_generations([(0, generation)], check.contains('m'));

            let primary = check.contains('p').then_some(Role::Primary);
            let resource = secondary(4, primary.or(check.contains('s').then_some(Role::Secondary)));
            let now = Duration::from_secs(second);
            resync.observe_connection(&resource, now, Duration::from_secs(2));
        }
        resync.objection().is_none()
    }

    #[test]
    fn a_copy_may_take_over_if_its_resync_is_known_to_be_complete() {
        let marked = ["1p 1pm 2p 2", "1p 2p 2pm 2"];
        let source = ["1p 2pn 2n", "1p 2pn 3p 3"];
        let others = ["1p 1", "1p 2p 2p 2p 2", "1p 2 2s 2"];
        for checks in marked.into_iter().chain(source).chain(others) {
            assert!(is_trusted_after(checks), "{checks}");
        }
    }

    #[test]
    fn i8_a_copy_does_not_take_over_if_the_link_broke_as_its_unmarked_resync_ended() {
        for checks in ["1p 2", "1p 2p", "1p 2p 2p 2 2 2", "1p 2p 2 2p", "1p 2p 3p 3p", "1pm 1p 2"] {
            assert!(!is_trusted_after(checks), "{checks}");
        }
    }
}
