//! Distrusts a copy until the Primary must have heard of the end of its resync (I8).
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
pub(super) struct ResyncEnd {
    /// The generation identifiers, by minor. Every resync changes the identifiers, even a resync
    /// that begins and ends between two checks.
    identifiers: SortedMap<u32, [u64; 3]>,
    #[serde(skip)]
    is_unreadable: bool,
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

impl ResyncEnd {
    /// Returns when the next check is due, if it may end the doubt.
    pub(super) fn check(
        &mut self,
        call: &Call,
        tools: &Tools,
        resource: &Resource,
        config: Option<&conf::Resource>,
        now: Duration,
    ) -> Option<Duration> {
        if !applies(call, tools) || resource.role == Role::Primary {
            self.state = State::Trusted;
            return None;
        }
        self.observe_generations(generations(tools, resource));
        self.observe_connection(resource, now, time_to_notice_a_cut(config))
    }

    /// A resync may have happened since the last check, if the daemon was stalled.
    pub(super) fn check_before_promotion(&mut self, call: &Call, tools: &Tools, found: &Resource) {
        self.check(call, tools, found, None, Duration::ZERO);
    }

    /// A copy that was Primary until now has every write.
    pub(super) fn note_demotion(&mut self, call: &Call, tools: &Tools, resource: &Resource) {
        if applies(call, tools) {
            self.observe_generations(generations(tools, resource));
        }
        self.state = State::Trusted;
    }

    /// Why a copy that calls itself up to date must not be promoted.
    pub(super) fn objection(&self) -> Option<Eligibility> {
        match self.state {
            State::Trusted if self.is_unreadable => {
                Some(Eligibility::Unknown("`drbdsetup get-gi` fails there".to_owned()))
            }
            State::Trusted => None,
            State::Connected { .. } => Some(Eligibility::Unknown(
                "it was only just found in sync, and the connection must last two pings".to_owned(),
            )),
            State::Doubtful => Some(Eligibility::No(
                "its last resync was not confirmed, so it may lack writes; connect the peer"
                    .to_owned(),
            )),
        }
    }

    fn observe_generations(&mut self, generations: Vec<(u32, Option<Generation>)>) {
        self.is_unreadable = generations.iter().any(|(_, generation)| generation.is_none());
        for (minor, generation) in generations {
            // A copy that tracks changes for its peer is the source of the next resync.
            let Some(generation) = generation.filter(|found| found.bitmap == 0) else { continue };

            // The first check cannot know when the last resync ended.
            let new = generation.shared_with_peer();
            if self.identifiers.insert(minor, new) != Some(new) {
                self.state = State::Doubtful;
            }
        }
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

/// With `early_takeover`, the cluster compares the generations itself (R46).
fn applies(call: &Call, tools: &Tools) -> bool {
    call.context.early_takeover == EarlyTakeover::Off && tools.is_8_4()
}

fn generations(tools: &Tools, resource: &Resource) -> Vec<(u32, Option<Generation>)> {
    let attached = resource.volumes.values().filter(|volume| volume.disk != Disk::Diskless);
    let minors = attached.filter_map(|volume| volume.minor);
    minors.map(|minor| (minor, tools.generation(minor))).collect()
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
    /// letters say: connected to a Primary or a Secondary, newer than the peer, and unreadable.
    fn is_trusted_after(checks: &str) -> bool {
        let mut resync = ResyncEnd::default();
        for (second, check) in (0..).zip(checks.split(' ')) {
            let bitmap = 16 * u64::from(check.contains('n'));
            let history = 16 * u64::from(check.as_bytes()[0]);
            let text = format!("{0:016X}:{bitmap:016X}:{history:016X}:{0:016X}:1:1:0:1:0:0:0", 8);
            let generation = Generation::read(&text).unwrap();
            resync.observe_generations(vec![(0, (!check.contains('u')).then_some(generation))]);

            let primary = check.contains('p').then_some(Role::Primary);
            let resource = secondary(4, primary.or(check.contains('s').then_some(Role::Secondary)));
            let now = Duration::from_secs(second);
            resync.observe_connection(&resource, now, Duration::from_secs(2));
        }
        resync.objection().is_none()
    }

    #[test]
    fn a_copy_may_take_over_if_its_resync_is_known_to_be_complete() {
        let target = ["1p 1p 1p 1", "1s 1p 1", "1s 2p 2p 2p 2", "1s 2 2s 2", "1s 1u 1"];
        let source = ["1n", "1s 2pn 2n", "1s 2pn 3p 3p 3p 3"];
        for checks in target.into_iter().chain(source) {
            assert!(is_trusted_after(checks), "{checks}");
        }
    }

    #[test]
    fn i8_a_copy_does_not_take_over_if_the_link_may_have_broken_as_its_resync_ended() {
        let seen = ["1s 2", "1s 2p", "1s 2p 2p 2 2 2", "1s 2p 2 2p", "1s 2p 3p 3p", "1s 2n 3"];
        let unseen = ["1", "1p 1", "1s 2u"];
        for checks in seen.into_iter().chain(unseen) {
            assert!(!is_trusted_after(checks), "{checks}");
        }
    }
}
