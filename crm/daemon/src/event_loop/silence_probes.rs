//! Finds out more about a silent node, for the operator: whether the machine answers ping, and
//! whether its packets reach this machine and are dropped here. The core decides nothing on these
//! findings.
//!
//! A node is probed in rounds, from the first late heartbeat until the node is reachable again or
//! fenced.

use super::loop_event::{LoopEvent, LoopSender};
use crate::links::parse_address;
use crate::system::icmp::{self, PingError};
use crate::system::packet_tap::PacketTap;
use crm_api::LinkCounters;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::status::event::{EventData, SilenceFinding};
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::task::{spawn_blocking, spawn_local};

const PING_TIMEOUT: Duration = Duration::from_millis(800);
/// The least time for which packets are watched.
const WINDOW_MIN: Duration = Duration::from_secs(1);
/// After this many rounds, each further one waits for `PAUSE`.
const QUICK_ROUNDS: u32 = 20;
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct SilenceProbes {
    paths: SortedMap<NodeId, Vec<Path>>,
    window: Duration,
    silent: SortedMap<NodeId, Silence>,
    /// Numbers the silences, so that a round of an earlier one is ignored.
    count: u64,
}

/// One link from another node to this one.
#[derive(Clone, Copy, Debug)]
struct Path {
    link: u8,
    from: SocketAddr,
    to: SocketAddr,
}

impl Path {
    /// Whether this machine has its own address on the link, and a route to the other end. If not,
    /// the kernel drops the packets that arrive, whatever the firewall says. Nothing is sent.
    fn exists(&self) -> bool {
        UdpSocket::bind((self.to.ip(), 0)).and_then(|socket| socket.connect(self.from)).is_ok()
    }
}

#[derive(Debug)]
struct Silence {
    number: u64,
    rounds: u32,
    reported: Option<SilenceFinding>,
    /// How many datagrams each link had received when the round began.
    received: Vec<u64>,
}

/// The result of one round.
#[derive(Debug)]
pub(crate) struct Round {
    node: NodeId,
    number: u64,
    /// `None` if no ping was tried.
    answers: Option<bool>,
    /// The paths on which its packets have reached this machine.
    arrived: Vec<Path>,
}

impl SilenceProbes {
    /// A node that is new here counts as silent after the dead time, unless a packet of it comes
    /// first.
    pub(crate) fn configure(&mut self, me: &NodeId, cluster: &Cluster, to_loop: &LoopSender) {
        let duration = |span: Span| Duration::from_micros(span.as_micros());
        let address = |text: &str| parse_address(text, cluster.timing.port).ok();
        let own = cluster.node(me).map_or(&[][..], |node| node.links.as_slice());
        let known = std::mem::take(&mut self.paths);
        self.window = WINDOW_MIN.max(2 * duration(cluster.timing.keepalive));
        for node in cluster.nodes.iter().filter(|node| node.id != *me) {
            let paths = node.links.iter().zip(own).zip(0..).filter_map(|((from, to), link)| {
                Some(Path { link, from: address(from)?, to: address(to)? })
            });
            // On loopback it is this machine that answers.
            let paths: Vec<Path> = paths.filter(|path| !path.from.ip().is_loopback()).collect();
            if !paths.is_empty() {
                self.paths.insert(node.id.clone(), paths);
            }
            if let Some(number) =
                (!known.contains_key(&node.id)).then(|| self.add(&node.id)).flatten()
            {
                let round =
                    Round { node: node.id.clone(), number, answers: None, arrived: Vec::new() };
                let (wait, to_loop) = (duration(cluster.timing.deadtime), to_loop.clone());
                spawn_local(async move {
                    tokio::time::sleep(wait).await;
                    to_loop.send(LoopEvent::SilenceProbed(round));
                });
            }
        }
        self.silent.retain(|node, _| self.paths.contains_key(node));
    }

    /// Begins or ends the probes of the node that the event is about.
    pub(crate) fn note_event(&mut self, event: &EventData, to_loop: &LoopSender) {
        match event {
            EventData::PeerLate { node, .. } | EventData::PeerLost { node, .. } => {
                // The first round only pings: the node may be fenced soon.
                if let (Some(number), Some(paths)) = (self.add(node), self.paths.get(node)) {
                    spawn_local(round(node.clone(), number, paths.clone(), None, to_loop.clone()));
                }
            }
            EventData::Fenced { node, .. } => self.end(node),
            _ => {}
        }
    }

    pub(crate) fn end(&mut self, node: &NodeId) {
        self.silent.remove(node);
    }

    /// Starts the next round, and returns an event if the finding is a new one.
    pub(crate) fn finish_round(
        &mut self,
        done: Round,
        links: &[LinkCounters],
        to_loop: &LoopSender,
    ) -> Option<EventData> {
        let Round { node, number, answers, arrived } = done;
        let silence = self.silent.get_mut(&node).filter(|silence| silence.number == number)?;
        let now: Vec<u64> = links.iter().map(|link| link.datagrams_in).collect();
        let before = std::mem::replace(&mut silence.received, now);
        // A link that has received anything may have got these packets too, and refused them.
        let is_deaf = |path: &&Path| {
            let link = links.get(usize::from(path.link)).filter(|link| link.problem.is_none());
            link.is_some_and(|it| Some(&it.datagrams_in) == before.get(usize::from(path.link)))
        };
        let finding = match (arrived.iter().find(is_deaf), answers) {
            (Some(path), _) => Some(SilenceFinding::DroppedHere { port: path.to.port() }),
            (None, Some(true)) => Some(SilenceFinding::AnswersPing),
            (None, Some(false)) => Some(SilenceFinding::NoAnswer),
            (None, None) => None,
        };
        silence.rounds = silence.rounds.saturating_add(1);
        let window =
            self.window + if silence.rounds > QUICK_ROUNDS { PAUSE } else { Duration::ZERO };
        let paths = self.paths.get(&node)?.clone();
        spawn_local(round(node.clone(), number, paths, Some(window), to_loop.clone()));
        let finding = finding.filter(|new| silence.reported.replace(*new) != Some(*new))?;
        let is_up = finding != SilenceFinding::NoAnswer;
        to_loop.input(Input::MachineProbed { node: node.clone(), is_up });
        Some(EventData::SilenceProbed { node, finding })
    }

    /// Returns the number of the silence, if it is a new one.
    fn add(&mut self, node: &NodeId) -> Option<u64> {
        if self.silent.contains_key(node) || !self.paths.contains_key(node) {
            return None;
        }
        self.count += 1;
        let silence =
            Silence { number: self.count, rounds: 0, reported: None, received: Vec::new() };
        self.silent.insert(node.clone(), silence);
        Some(self.count)
    }
}

/// Watches the node's packets for `window`, and pings it.
async fn round(
    node: NodeId,
    number: u64,
    paths: Vec<Path>,
    window: Option<Duration>,
    to_loop: LoopSender,
) {
    let arrived = match window {
        Some(window) => watch(paths.clone(), window).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let mut answers = None;
    for path in &paths {
        answers = answers.max(match icmp::ping(path.from.ip(), PING_TIMEOUT).await {
            Ok(answered) => Some(answered),
            Err(PingError::NotSent(_)) => Some(false),
            Err(PingError::NoSocket(_)) => None,
        });
        if answers == Some(true) {
            break;
        }
    }
    to_loop.send(LoopEvent::SilenceProbed(Round { node, number, answers, arrived }));
}

async fn watch(paths: Vec<Path>, window: Duration) -> Option<Vec<Path>> {
    let open = |path: Path| Some((path, PacketTap::open(path.from.ip(), path.to).ok()?));
    let paths = paths.into_iter().filter(Path::exists);
    let taps = spawn_blocking(move || Vec::from_iter(paths.filter_map(open)));
    let taps = taps.await.ok();
    tokio::time::sleep(window).await;
    let arrived = move || {
        let arrived =
            taps?.into_iter().filter(|(path, tap)| tap.has_seen_a_packet() && path.exists());
        Some(arrived.map(|(path, _)| path).collect())
    };
    let arrived = spawn_blocking(arrived).await.ok()?;
    // The loop must have read what did get through.
    tokio::time::sleep(Duration::from_millis(100)).await;
    arrived
}
