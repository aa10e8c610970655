//! Finds links that pass heartbeats but lose the full-size datagrams that a record needs, and
//! compares the wall clocks on the way.
//!
//! Every few seconds a node sends each peer a full-size question on each link, and gets a full-size
//! answer. While that is missing it also sends small questions, which the peer answers with the
//! last large one that it has received. So a dead link or peer is no finding, and the direction of
//! a loss is known.
//!
//! A witness only answers. All paths to it count as link 0, because any one of them is enough.

use super::{Links, SideProtocol};
use crate::system::clock;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::readiness::LinkFinding;
use crm_core::model::WITNESS;
use crm_core::types::id::{LinkId, NodeId};
use crm_core::types::time::{Span, Time};

/// The time between two probes of a path that works, unless `readiness: interval` is shorter.
const INTERVAL: Span = Span::secs(5);
/// The same of a path that loses large datagrams.
const INTERVAL_LOSING: Span = Span::secs(1);
/// A path is reported after this many small answers in a row without a large answer. The occasional
/// loss of a datagram does not reach this count.
const CONFIRMATIONS: u8 = 10;
/// After this many unanswered questions the path is down, which the heartbeats report.
const SILENT: u8 = 10;
/// Clocks that differ by less are not reported.
const SKEW: Span = Span::secs(3);
/// A slower answer measures the peer's clock too inexactly.
const ROUND_TRIP_MAX: Span = Span::secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Probe {
    is_answer: bool,
    is_large: bool,
    /// The asker's boot clock. It ties an answer to its question, so a replay changes nothing.
    asked: Time,
    /// In an answer: `asked` of the last large question on this link, and the wall clock.
    large_seen: Time,
    wall: Span,
}

impl Probe {
    fn question(asked: Time, is_large: bool) -> Probe {
        Probe { is_answer: false, is_large, asked, large_seen: Time(0), wall: Span::ZERO }
    }

    /// The answer to a question. `large_seen` is kept for each asker and link.
    pub(crate) fn answer(self, large_seen: &mut Time, wall: Span) -> Option<Probe> {
        if self.is_answer {
            return None;
        }
        if self.is_large {
            *large_seen = self.asked;
        }
        Some(Probe { is_answer: true, large_seen: *large_seen, wall, ..self })
    }

    pub(crate) fn read(payload: &[u8]) -> Option<Probe> {
        let (flags, rest) = SideProtocol::SizeProbe.body(payload)?.split_first()?;
        let number = |at: usize| Some(u64::from_be_bytes(*rest.get(at * 8..)?.first_chunk()?));
        Some(Probe {
            is_answer: flags & 1 != 0,
            is_large: flags & 2 != 0,
            asked: Time(number(0)?),
            large_seen: Time(number(1)?),
            wall: Span(number(2)?),
        })
    }

    pub(crate) fn write(self, sender: &NodeId) -> Vec<u8> {
        let mut payload = SideProtocol::SizeProbe.prefix().to_vec();
        payload.push(u8::from(self.is_answer) | u8::from(self.is_large) << 1);
        payload
            .extend([self.asked.0, self.large_seen.0, self.wall.0].map(u64::to_be_bytes).concat());
        if self.is_large {
            payload.resize(crm_wire::chunk_size(sender.as_str().len()), 0);
        }
        payload
    }
}

/// One link to one peer.
#[derive(Debug, Default)]
struct Path {
    due: Time,
    /// The last question, until its large answer has come.
    asked: Option<Time>,
    /// The first question since the last large answer.
    first_asked: Time,
    small_answers: u8,
    unanswered: u8,
    /// The peer has received a large question since `first_asked`.
    outbound_works: bool,
    large_seen: Time,
}

#[derive(Debug, Default)]
pub(super) struct SizeProbes {
    paths: SortedMap<(NodeId, LinkId), Path>,
    /// By how many seconds each peer's clock is ahead, where that is notable.
    skews: SortedMap<NodeId, i64>,
    reported: SortedSet<LinkFinding>,
    interval: Span,
}

impl SizeProbes {
    pub(super) fn set_interval(&mut self, readiness_interval: Span) {
        self.interval = INTERVAL.min(readiness_interval);
    }

    /// The questions to send now. One without an answer is repeated at the next call.
    fn questions(&mut self, now: Time, paths: &[(NodeId, LinkId)]) -> Vec<(NodeId, LinkId, Probe)> {
        self.paths.retain(|key, _| paths.contains(key));
        let mut questions = Vec::new();
        for key @ (node, link) in paths {
            let path = self.paths.entry(key.clone()).or_default();
            if now < path.due {
                continue;
            }
            questions.push((node.clone(), *link, Probe::question(now, true)));
            if path.asked.replace(now).is_none() {
                path.first_asked = now;
                continue;
            }
            questions.push((node.clone(), *link, Probe::question(now, false)));
            path.unanswered = path.unanswered.saturating_add(1);
            if path.unanswered >= SILENT {
                (path.small_answers, path.outbound_works, path.first_asked) = (0, false, now);
                path.due = now + self.interval;
            } else if path.small_answers >= CONFIRMATIONS {
                path.due = now + INTERVAL_LOSING;
            }
        }
        let is_heard = |node: &NodeId| {
            self.paths.iter().any(|((peer, _), path)| peer == node && path.unanswered < SILENT)
        };
        self.skews.retain(|node, _| is_heard(node));
        questions
    }

    /// Returns the answer to a question.
    fn received(
        &mut self,
        now: Time,
        wall: Span,
        key: (NodeId, LinkId),
        probe: Probe,
    ) -> Option<Probe> {
        let path = self.paths.get_mut(&key)?;
        if !probe.is_answer {
            return probe.answer(&mut path.large_seen, wall);
        }
        // On a slow link an answer comes after the next question.
        let last = path.asked?;
        let is_current = |asked: Time| (path.first_asked..=last).contains(&asked);
        if !is_current(probe.asked) {
            return None;
        }
        if probe.is_large {
            *path =
                Path { due: now + self.interval, large_seen: path.large_seen, ..Path::default() };
        } else if path.unanswered > 0 {
            path.outbound_works = is_current(probe.large_seen);
            path.small_answers = path.small_answers.saturating_add(1);
            path.unanswered = 0;
        }
        if now.since(probe.asked) <= ROUND_TRIP_MAX && key.0.as_str() != WITNESS {
            self.compare_clocks(key.0, wall, probe.wall);
        }
        None
    }

    /// The margins keep a clock near the limit from changing the report with each probe.
    fn compare_clocks(&mut self, node: NodeId, own: Span, theirs: Span) {
        let seconds = |span: Span| i64::try_from(span.as_millis() / 1000).unwrap_or(i64::MAX);
        let ahead = seconds(theirs.saturating_sub(own)) - seconds(own.saturating_sub(theirs));
        let known = self.skews.get(&node).copied().unwrap_or(0);
        if ahead.abs() < seconds(SKEW) - 1 {
            self.skews.remove(&node);
        } else if ahead.abs() >= seconds(SKEW) && ahead.abs_diff(known) > 1 {
            self.skews.insert(node, ahead);
        }
    }

    fn findings(&self, me: &NodeId) -> SortedSet<LinkFinding> {
        let losing = self.paths.iter().filter(|(_, path)| path.small_answers >= CONFIRMATIONS);
        let losses = losing.map(|((peer, link), path)| {
            let (from, to) = if path.outbound_works { (peer, me) } else { (me, peer) };
            LinkFinding::LargeDatagramsLost { from: from.clone(), to: to.clone(), link: link.0 }
        });
        let skews = self.skews.iter().map(|(peer, seconds)| {
            let (ahead, behind) = if *seconds > 0 { (peer, me) } else { (me, peer) };
            let by = Span::secs(seconds.unsigned_abs());
            LinkFinding::ClockSkew { ahead: ahead.clone(), behind: behind.clone(), by }
        });
        losses.chain(skews).collect()
    }
}

impl Links {
    /// Sends the probes that are due, and returns all findings if they have changed.
    pub(crate) fn probe<'a>(
        &mut self,
        now: Time,
        peers: impl Iterator<Item = &'a NodeId>,
    ) -> Option<SortedSet<LinkFinding>> {
        let mut paths = Vec::new();
        for node in peers {
            if self.addresses.is_node(node) {
                let links = self.addresses.everywhere(node).into_iter();
                paths.extend(links.map(|(link, _)| (node.clone(), link)));
            } else if self.addresses.is_witness(node) {
                paths.push((node.clone(), LinkId(0)));
            }
        }
        for (node, link, probe) in self.size_probes.questions(now, &paths) {
            self.send_probe(&node, link, probe);
        }
        let findings = self.size_probes.findings(&self.me);
        let before = std::mem::replace(&mut self.size_probes.reported, findings.clone());
        (before != findings).then_some(findings)
    }

    /// Answers the probes that the last batch of datagrams has brought.
    pub(super) fn answer_probes(&mut self, now: Time) {
        for (node, link, probe) in std::mem::take(&mut self.probes_received) {
            let wall = Span(u64::try_from(clock::wall().as_micros()).unwrap_or(u64::MAX));
            if let Some(answer) = self.size_probes.received(now, wall, (node.clone(), link), probe)
            {
                self.send_probe(&node, link, answer);
            }
        }
    }

    fn send_probe(&mut self, to: &NodeId, link: LinkId, probe: Probe) {
        let targets = match self.addresses.is_witness(to) {
            true => self.paths_to_witness(),
            false => self.addresses.on_link(to, link).into_iter().collect(),
        };
        let (key, mut datagrams) = (self.keyring.for_node(to), Vec::new());
        if self.endpoint.seal_with(key, &probe.write(&self.me), &mut datagrams).is_ok() {
            for (link, target) in targets {
                // A datagram that cannot be sent is lost like any other.
                let _ = self.emit(link, target, &datagrams);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two nodes, of which `a` asks.
    struct Pair {
        a: SizeProbes,
        b: SizeProbes,
        now: Time,
        b_ahead: Span,
    }

    impl Pair {
        fn new() -> Pair {
            let node = || SizeProbes { interval: INTERVAL, ..SizeProbes::default() };
            let mut pair = Pair { a: node(), b: node(), now: Time(1), b_ahead: Span::ZERO };
            pair.b.questions(pair.now, &[("a".into(), LinkId(0))]);
            pair
        }

        /// A minute in which only those datagrams pass for which `passes` holds.
        fn run(&mut self, mut passes: impl FnMut(&Probe) -> bool) -> Vec<LinkFinding> {
            let sent = |probe: Probe| Probe::read(&probe.write(&"a".into())).expect("it reads");
            let (a, b) = (("a".into(), LinkId(0)), ("b".into(), LinkId(0)));
            for _ in 0..240 {
                self.now += Span::millis(250);
                let (now, wall) = (self.now, Span(self.now.0));
                for (.., question) in self.a.questions(now, std::slice::from_ref(&b)) {
                    let arrived = Some(sent(question)).filter(&mut passes);
                    let theirs = wall + self.b_ahead;
                    let answer = arrived.and_then(|it| self.b.received(now, theirs, a.clone(), it));
                    if let Some(answer) = answer.filter(&mut passes) {
                        self.a.received(now, wall, b.clone(), sent(answer));
                    }
                }
            }
            self.a.findings(&"a".into()).into_iter().collect()
        }
    }

    fn lost(from: &str, to: &str) -> [LinkFinding; 1] {
        [LinkFinding::LargeDatagramsLost { from: from.into(), to: to.into(), link: 0 }]
    }

    #[test]
    fn the_loss_of_large_datagrams_is_found_with_its_direction_and_ends_with_the_repair() {
        let mut pair = Pair::new();
        assert_eq!(pair.run(|_| true), []);
        assert_eq!(pair.run(|probe| !probe.is_large || probe.is_answer), lost("a", "b"));
        assert_eq!(pair.run(|_| true), []);
        assert_eq!(pair.run(|probe| !probe.is_large || !probe.is_answer), lost("b", "a"));
    }

    #[test]
    fn a_dead_or_lossy_link_is_no_finding() {
        let mut pair = Pair::new();
        assert_eq!(pair.run(|probe| !probe.is_large), lost("a", "b"));
        assert_eq!(pair.run(|_| false), []);
        let mut count = 0;
        let lossy = |_: &Probe| {
            count += 1;
            count % 5 != 0
        };
        assert_eq!(pair.run(lossy), []);
    }

    #[test]
    fn a_clock_that_is_several_seconds_ahead_is_reported_until_it_is_set() {
        let mut pair = Pair::new();
        let skew =
            LinkFinding::ClockSkew { ahead: "b".into(), behind: "a".into(), by: Span::secs(9) };
        for (ahead, expected) in [(2, vec![]), (9, vec![skew]), (1, vec![])] {
            pair.b_ahead = Span::secs(ahead);
            assert_eq!(pair.run(|_| true), expected);
        }
    }
}
