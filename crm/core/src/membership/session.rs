//! Which instance of a peer's daemon is live, and which of its packets are new (H29, H14, I9).
//!
//! A packet from an unknown incarnation changes nothing. This node answers it with a Hello that
//! echoes the incarnation. The incarnation becomes live only when it echoes this node's own *and*
//! has seen a packet that this node sent after first meeting it. So a replayed packet can neither
//! make it live nor bring an old one back. Whether it may replace the live one is decided in
//! `membership/duplicate_nodes.rs`.

use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{Incarnation, LinkId};
use std::collections::VecDeque;

/// The most incarnations of one peer that may wait for their echo.
const PENDING_MAX: usize = 4;
/// Width of the replay window, in packets.
const WINDOW_BITS: u64 = 1024;

/// The session's verdict on a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum PacketVerdict {
    /// New, from the live incarnation, and addressed to this node's.
    Fresh,
    /// Proves that another incarnation of the peer is running. [`Session::admit`] makes it live.
    Proven,
    /// From an incarnation that has yet to prove itself. It must be answered.
    Answer,
    /// Seen before, or too old to tell.
    Replay,
    /// From the live incarnation, but not addressed to this node's current one.
    Misaddressed,
}

#[derive(Clone, Debug)]
pub(crate) struct Session {
    live: Option<Run>,
    pending: VecDeque<(Run, u64)>,
}

#[derive(Clone, Debug)]
struct Run {
    incarnation: Incarnation,
    window: Window,
    /// The packets received on each link. A packet sent on every link comes once from each.
    by_link: Vec<(LinkId, Window)>,
}

impl Session {
    pub(crate) fn new() -> Session {
        Session { live: None, pending: VecDeque::new() }
    }

    pub(crate) fn live(&self) -> Option<Incarnation> {
        self.live.as_ref().map(|run| run.incarnation)
    }

    /// Highest packet number seen of an incarnation, live or pending; 0 for others.
    pub(crate) fn seen(&self, incarnation: Incarnation) -> u64 {
        self.live
            .iter()
            .chain(self.pending.iter().map(|(run, _)| run))
            .find(|run| run.incarnation == incarnation)
            .map_or(0, |run| run.window.highest)
    }

    /// Notes the packet number, and returns whether this link has delivered it before. False for an
    /// incarnation that is neither live nor pending.
    pub(crate) fn repeats(&mut self, link: LinkId, incarnation: Incarnation, number: u64) -> bool {
        let known = self.live.iter_mut().chain(self.pending.iter_mut().map(|(run, _)| run));
        let Some(run) = known.into_iter().find(|run| run.incarnation == incarnation) else {
            return false;
        };
        let window = match run.by_link.iter().position(|(brought, _)| *brought == link) {
            Some(at) => run.by_link.get_mut(at),
            None => {
                run.by_link.push((link, Window::default()));
                run.by_link.last_mut()
            }
        };
        window.is_some_and(|(_, window)| !window.take(number))
    }

    /// Judges a packet. `mine` is this node's incarnation, and `next_number` the number of its next
    /// packet to this peer. `echo` and `seen` come from the packet.
    pub(crate) fn judge(
        &mut self,
        mine: Incarnation,
        next_number: u64,
        incarnation: Incarnation,
        number: u64,
        echo: Option<Incarnation>,
        seen: u64,
    ) -> PacketVerdict {
        let addressed = echo == Some(mine);
        if let Some(live) = &mut self.live
            && live.incarnation == incarnation
        {
            if !addressed {
                return PacketVerdict::Misaddressed;
            }
            return if live.window.take(number) || !Rule::ReplayIsRefused.holds() {
                PacketVerdict::Fresh
            } else {
                PacketVerdict::Replay
            };
        }

        let met = self.pending.iter().position(|(run, _)| run.incarnation == incarnation);
        let Some(at) = met else {
            if !Rule::ReplayIsRefused.holds() && addressed {
                self.live = Some(Run::new(incarnation, number));
                return PacketVerdict::Fresh;
            }
            if self.pending.len() == PENDING_MAX {
                self.pending.pop_front();
            }
            self.pending.push_back((Run::new(incarnation, number), next_number));
            return PacketVerdict::Answer;
        };

        let Some((run, mark)) = self.pending.get_mut(at) else { return PacketVerdict::Answer };
        if !run.window.take(number) {
            return PacketVerdict::Replay;
        }
        if addressed && seen >= *mark { PacketVerdict::Proven } else { PacketVerdict::Answer }
    }

    /// Makes a proven incarnation the live one.
    pub(crate) fn admit(&mut self, incarnation: Incarnation, next_number: u64) {
        let at = self.pending.iter().position(|(run, _)| run.incarnation == incarnation);
        let mut admitted = at.and_then(|at| self.pending.remove(at)).map(|(run, _)| run);
        // The incarnation may have been live before a clone replaced it, and its replay window from
        // that time is forgotten.
        if let Some(run) = &mut admitted
            && self.live.is_some()
        {
            run.window.refuse_earlier_numbers();
        }
        self.live = admitted;

        // A pending incarnation may be an earlier instance whose packets are still in transit. It
        // too must see a packet that is sent from now on.
        self.pending.iter_mut().for_each(|(_, mark)| *mark = next_number);
    }
}

// The numbers of packets only tell old ones from new ones.
hash_by!(Run: incarnation; without window by_link);

impl std::hash::Hash for Session {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.live.hash(state);
        self.pending.iter().for_each(|(run, _)| run.hash(state));
    }
}

impl Run {
    fn new(incarnation: Incarnation, number: u64) -> Run {
        let mut window = Window::default();
        window.take(number);
        Run { incarnation, window, by_link: Vec::new() }
    }
}

/// The packet numbers received, as a sliding bitmap below the highest one.
#[derive(Clone, Debug, Default)]
struct Window {
    highest: u64,
    bits: [u64; (WINDOW_BITS / 64) as usize],
    started: bool,
}

impl Window {
    /// Marks a number as received. False if it was received before or lies below the window.
    fn take(&mut self, number: u64) -> bool {
        if !self.started || number > self.highest {
            let from = if self.started { self.highest + 1 } else { number };
            if number - from >= WINDOW_BITS {
                self.bits = Default::default();
            } else {
                for skipped in from..=number {
                    self.set(skipped, false);
                }
            }
            self.highest = number;
            self.started = true;
            self.set(number, true);
            return true;
        }

        if self.highest - number >= WINDOW_BITS || self.is_set(number) {
            return false;
        }
        self.set(number, true);
        true
    }

    fn refuse_earlier_numbers(&mut self) {
        self.bits.fill(u64::MAX);
    }

    fn is_set(&self, number: u64) -> bool {
        let at = number % WINDOW_BITS;
        self.bits.get((at / 64) as usize).is_some_and(|word| word >> (at % 64) & 1 == 1)
    }

    fn set(&mut self, number: u64, value: bool) {
        let at = number % WINDOW_BITS;
        if let Some(word) = self.bits.get_mut((at / 64) as usize) {
            if value {
                *word |= 1 << (at % 64);
            } else {
                *word &= !(1 << (at % 64));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i9_an_incarnation_that_is_admitted_again_accepts_none_of_its_old_packets() {
        let [mine, original, clone] = [1, 2, 3].map(Incarnation);
        let mut session = Session::new();
        let judge = |session: &mut Session, sender, number| {
            session.judge(mine, 1, sender, number, Some(mine), 1)
        };
        for (sender, first) in [(original, 1), (clone, 1), (original, 100)] {
            assert_eq!(judge(&mut session, sender, first), PacketVerdict::Answer);
            assert_eq!(judge(&mut session, sender, first + 1), PacketVerdict::Proven);
            session.admit(sender, 1);
            assert_eq!(judge(&mut session, sender, first + 3), PacketVerdict::Fresh);
            assert_eq!(judge(&mut session, sender, first + 2), PacketVerdict::Fresh);
        }
        assert_eq!(judge(&mut session, original, 4), PacketVerdict::Replay);
    }

    const ME: Incarnation = Incarnation(100);
    const A: Incarnation = Incarnation(1);
    const B: Incarnation = Incarnation(2);

    /// Judges a packet, and admits every incarnation that proves itself.
    fn receive(
        session: &mut Session,
        next_number: u64,
        from: Incarnation,
        number: u64,
        echo: Option<Incarnation>,
        seen: u64,
    ) -> PacketVerdict {
        let verdict = session.judge(ME, next_number, from, number, echo, seen);
        if verdict == PacketVerdict::Proven {
            session.admit(from, next_number);
        }
        verdict
    }

    #[test]
    fn two_fresh_daemons_are_live_after_three_packets() {
        let mut s = Session::new();
        assert_eq!(receive(&mut s, 1, A, 1, None, 0), PacketVerdict::Answer);
        assert_eq!(receive(&mut s, 2, A, 2, Some(ME), 1), PacketVerdict::Proven);
        assert_eq!(receive(&mut s, 2, A, 3, Some(ME), 1), PacketVerdict::Fresh);
    }

    /// Three instances in quick succession on a slow network: a late packet of the second does not
    /// displace the third, but a later instance does.
    #[test]
    fn h29_a_late_packet_of_an_earlier_run_does_not_evict_a_later_one() {
        let c = Incarnation(3);
        let mut s = Session::new();
        assert_eq!(receive(&mut s, 1, A, 1, None, 0), PacketVerdict::Answer);
        assert_eq!(receive(&mut s, 2, B, 1, None, 0), PacketVerdict::Answer);
        assert_eq!(receive(&mut s, 3, B, 2, Some(ME), 2), PacketVerdict::Proven);
        assert_eq!(receive(&mut s, 3, A, 2, Some(ME), 2), PacketVerdict::Answer);
        assert_eq!(s.live(), Some(B));
        assert_eq!(receive(&mut s, 4, c, 1, None, 0), PacketVerdict::Answer);
        assert_eq!(receive(&mut s, 5, c, 2, Some(ME), 4), PacketVerdict::Proven);
    }

    #[test]
    fn i9_a_packet_counts_once() {
        let mut s = Session::new();
        receive(&mut s, 1, A, 1, None, 0);
        receive(&mut s, 2, A, 2, Some(ME), 1);
        assert_eq!(receive(&mut s, 2, A, 5, Some(ME), 1), PacketVerdict::Fresh);
        assert_eq!(receive(&mut s, 2, A, 5, Some(ME), 1), PacketVerdict::Replay);
        assert_eq!(receive(&mut s, 2, A, 4, Some(ME), 1), PacketVerdict::Fresh);
        assert_eq!(receive(&mut s, 2, A, 5000, Some(ME), 1), PacketVerdict::Fresh);
        assert_eq!(receive(&mut s, 2, A, 6, Some(ME), 1), PacketVerdict::Replay);
    }

    #[test]
    fn i9_same_packet_on_every_link_is_not_a_replay() {
        let mut s = Session::new();
        receive(&mut s, 1, A, 1, None, 0);
        for link in [0, 1] {
            assert!(!s.repeats(LinkId(link), A, 5));
        }
        assert!(s.repeats(LinkId(0), A, 5));
        assert!(!s.repeats(LinkId(0), A, 6));
        assert!(!s.repeats(LinkId(0), B, 6), "nothing is known of that run");
    }

    #[test]
    fn h29_a_replayed_old_incarnation_does_not_evict_the_live_one() {
        let mut s = Session::new();
        receive(&mut s, 1, A, 1, None, 0);
        receive(&mut s, 2, A, 2, Some(ME), 1);
        // The peer restarts as B and proves itself.
        assert_eq!(receive(&mut s, 7, B, 1, None, 0), PacketVerdict::Answer);
        assert_eq!(receive(&mut s, 8, B, 2, Some(ME), 7), PacketVerdict::Proven);
        // Packets recorded while A was live echo this node, but have seen only its old numbers.
        for number in 1..20 {
            let verdict = receive(&mut s, 9, A, number, Some(ME), 6);
            assert!(
                !matches!(verdict, PacketVerdict::Proven | PacketVerdict::Fresh),
                "{verdict:?}"
            );
        }
        assert_eq!(s.live(), Some(B));
    }

    #[test]
    fn h14_packet_for_an_earlier_instance_of_this_daemon_is_ignored() {
        let mut s = Session::new();
        receive(&mut s, 1, A, 1, None, 0);
        receive(&mut s, 2, A, 2, Some(ME), 1);
        assert_eq!(
            receive(&mut s, 2, A, 3, Some(Incarnation(99)), 50),
            PacketVerdict::Misaddressed
        );
    }

    #[test]
    fn a_flood_of_forged_incarnations_keeps_the_live_one_and_a_bound() {
        let mut s = Session::new();
        receive(&mut s, 1, A, 1, None, 0);
        receive(&mut s, 2, A, 2, Some(ME), 1);
        for forged in 1000..2000 {
            assert_eq!(
                receive(&mut s, 2, Incarnation(forged), 1, Some(ME), 0),
                PacketVerdict::Answer
            );
        }
        assert_eq!(s.live(), Some(A));
        assert_eq!(s.pending.len(), PENDING_MAX);
    }
}
