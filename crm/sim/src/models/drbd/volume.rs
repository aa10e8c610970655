//! One volume of DRBD 8.4 between two machines: its states, its handshake and its writes.
//!
//! A Primary writes all the time. The data is only a count of the completed writes that a copy has.

use crate::clock::{MILLI, Micros, SECOND};
use crate::promises::ground_truth::CopyState;
use crm_core::rules::Rule;

/// How long a side needs to notice that its peer is silent.
const TIMEOUT: Micros = 3 * SECOND;
const CONNECT_INTERVAL: Micros = 2 * SECOND;
const RESYNC: Micros = 400 * MILLI;
/// The time that a resync needs for what a bulk load writes in one unit of time.
const BULK_FACTOR: u64 = 3;
const RESYNC_BYTES_PER_MICROSECOND: u64 = 50;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Disk {
    UpToDate,
    /// Attached, and not compared with the peer's yet.
    #[default]
    Consistent,
    Inconsistent,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Link {
    #[default]
    StandAlone,
    Connecting,
    Connected,
}

/// One machine's copy.
#[derive(Clone, Debug, Default)]
pub(super) struct Side {
    pub(super) is_up: bool,
    pub(super) is_attached: bool,
    pub(super) is_primary: bool,
    pub(super) is_suspended: bool,
    /// The copy has not been compared with the peer's since it was attached. The agent keeps this
    /// fact in its history.
    pub(super) is_unverified: bool,
    /// This side has no fencing policy that suspends writes.
    pub(super) is_unsafe: bool,
    pub(super) disk: Disk,
    pub(super) link: Link,
    /// This side believes that the peer's copy is outdated or inconsistent.
    pub(super) peer_is_behind: bool,
    /// This side has begun a generation for a takeover, and has not been promoted since.
    pub(super) awaits_promotion: bool,
    /// Counts the losses of the connection. A handler's answer is valid only for its own.
    pub(super) losses: u32,
    /// The number of completed writes in this copy.
    pub(super) writes: u64,
    /// A write is on the local disk, and waits for the peer.
    pub(super) has_open_write: bool,
    attachments: u32,
    resyncs: u32,
    current: u64,
    /// The generation that this side shared with the peer before it began its own.
    base: Option<u64>,
    silent_for: Micros,
}

impl Side {
    /// As the agent reports it.
    pub(super) fn generation(&self) -> Option<String> {
        let shared = self.base.unwrap_or(self.current);
        self.is_up_to_date().then(|| format!("{}.{shared}.{}", self.attachments, self.resyncs))
    }

    pub(super) fn is_up_to_date(&self) -> bool {
        self.is_attached && self.disk == Disk::UpToDate
    }

    /// Whether a flush or an unmount would hang.
    pub(super) fn is_blocked(&self) -> bool {
        self.is_primary && (self.is_suspended || self.has_open_write)
    }

    pub(super) fn attach(&mut self) {
        (self.is_attached, self.is_unverified) = (true, !self.is_primary);
        self.attachments += 1;
        if self.disk == Disk::UpToDate && !self.peer_is_behind && !self.is_primary {
            self.disk = Disk::Consistent;
        }
    }

    pub(super) fn power_off(&mut self) {
        (self.is_up, self.is_attached, self.is_primary) = (false, false, false);
        (self.is_suspended, self.has_open_write, self.link) = (false, false, Link::StandAlone);
    }
}

impl std::fmt::Display for Side {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let role = if self.is_primary { "Primary" } else { "Secondary" };
        write!(f, "{role}, {:?}, {:?}, {} writes", self.link, self.disk, self.writes)?;
        let flags = [
            (!self.is_attached, ", detached"),
            (self.is_suspended, ", suspended"),
            (self.peer_is_behind, ", peer outdated"),
        ];
        flags.iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, text)| f.write_str(text))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Volume {
    pub(super) sides: [Side; 2],
    /// The number of writes that any side has reported as successful.
    pub(super) completed: u64,
    /// The sides that have completed a write since this was last taken.
    pub(super) writers: [bool; 2],
    pub(super) has_split_brain: bool,
    /// The link breaks as the next resync ends, before its source learns of that.
    pub(super) breaks_at_resync_end: bool,
    pub(super) is_link_broken: bool,
    /// The target, and when it is done.
    resync: Option<(usize, Micros)>,
    /// How much longer the resync takes because of bulk loads, and the most that this has been.
    backlog: Micros,
    whole_backlog: Micros,
    /// The source of a resync that has ended, while the packet that says so is on its way.
    uninformed: Option<usize>,
    next_handshake: Micros,
    generations: u64,
}

impl Volume {
    pub(super) fn copy_state(&self, own: usize) -> CopyState {
        let (side, peer) = (&self.sides[own], &self.sides[1 - own]);
        let is_complete = side.disk != Disk::Inconsistent && side.writes == self.completed;
        let is_receiving = !side.is_primary && self.is_connected();
        let is_in_sync = is_receiving && is_complete && !peer.peer_is_behind;
        let (is_written, is_lagging) = (side.is_primary, is_receiving && !is_in_sync);
        CopyState { is_complete, is_written, is_receiving, is_in_sync, is_lagging }
    }

    fn is_connected(&self) -> bool {
        self.sides.iter().all(|side| side.link == Link::Connected && side.silent_for == 0)
    }

    /// What a bulk load writes without the peer makes the next resync longer. An interrupted resync
    /// continues where it was.
    pub(super) fn update_backlog(&mut self, step: Micros, is_bulk: bool, slowdown: u64) {
        let writes_alone = |side: &Side| side.is_primary && side.peer_is_behind;
        if self.resync.is_some() && self.is_connected() {
            self.backlog = self.backlog.saturating_sub(step / slowdown);
        } else if is_bulk && self.sides.iter().any(writes_alone) {
            self.backlog += BULK_FACTOR * step;
        }
        self.whole_backlog =
            if self.backlog > 0 { self.whole_backlog.max(self.backlog) } else { 0 };
    }

    /// The agent's attribute for a resync that lasts long enough to be seen.
    pub(super) fn resync_progress(&self) -> Option<String> {
        self.resync?;
        let done = 1000 - (self.backlog * 1000).checked_div(self.whole_backlog)?;
        let (bytes, seconds) = (self.backlog * RESYNC_BYTES_PER_MICROSECOND, self.backlog / SECOND);
        Some(format!("done_per_mille={done} left_bytes={bytes} left_seconds={seconds}"))
    }

    /// Lets `step` pass for the sides whose machines run. `is_open` says whether packets pass.
    pub(super) fn advance(&mut self, now: Micros, step: Micros, runs: [bool; 2], is_open: bool) {
        let is_open = is_open && runs == [true, true];
        if is_open && !self.is_link_broken {
            self.exchange(now);
        }

        let is_open = is_open && !self.is_link_broken;
        for own in (0..2).filter(|own| runs[*own]) {
            let is_dropped = self.sides[1 - own].link != Link::Connected;
            let side = &mut self.sides[own];
            side.silent_for = if is_open { 0 } else { side.silent_for + step };
            if side.link == Link::Connected && (side.silent_for >= TIMEOUT || is_open && is_dropped)
            {
                self.disconnect(own, Link::Connecting);
            }

            let side = &mut self.sides[own];
            let is_replicated = side.link == Link::Connected;
            if side.is_primary && !side.is_suspended && side.is_attached {
                side.has_open_write = true;
                if is_open || !is_replicated {
                    self.complete_write(own, is_replicated);
                }
            }
        }
    }

    /// The Primary is suspended, unless it believes that its peer is behind anyway.
    pub(super) fn disconnect(&mut self, own: usize, then: Link) {
        let side = &mut self.sides[own];
        let was_connected = std::mem::replace(&mut side.link, then) == Link::Connected;
        if !was_connected {
            return;
        }
        side.losses += 1;
        (self.resync, self.uninformed) = (None, None);
        match side.is_primary {
            true if side.peer_is_behind || side.is_unsafe => self.go_on_alone(own),
            true => side.is_suspended = true,
            false => {}
        }
    }

    /// The handler has succeeded, or was not needed.
    pub(super) fn go_on_alone(&mut self, own: usize) {
        self.begin_generation(own);
        let side = &mut self.sides[own];
        (side.peer_is_behind, side.is_suspended) = (true, !side.is_attached);
        if side.is_attached {
            self.complete_write(own, false);
        }
    }

    pub(super) fn begin_generation(&mut self, own: usize) {
        let side = &mut self.sides[own];
        if side.base.is_none() {
            self.generations += 1;
            side.base = Some(std::mem::replace(&mut side.current, self.generations));
        }
    }

    /// A Secondary tells its peer, which writes on without the handler. A Primary that serves
    /// through its peer's disk is not modelled, so its disk fails only while it waits for the peer.
    pub(super) fn lose_disk(&mut self, own: usize, is_open: bool) {
        let side = &mut self.sides[own];
        if !side.is_attached || (side.is_primary && !side.is_blocked()) {
            return;
        }
        side.is_attached = false;
        let is_told = is_open && !self.is_link_broken && side.link == Link::Connected;
        if side.is_primary {
            side.is_suspended = true;
            if !Rule::OwnerWithoutDataIsSuspended.holds() {
                self.complete_write(own, false);
            }
        } else if is_told && self.sides[1 - own].link == Link::Connected {
            let peer = &mut self.sides[1 - own];
            peer.peer_is_behind |= peer.is_primary;
            self.disconnect(1 - own, Link::Connecting);
        }
        if self.sides[own].link == Link::Connected {
            self.disconnect(own, Link::Connecting);
        }
    }

    fn complete_write(&mut self, own: usize, is_replicated: bool) {
        if !std::mem::take(&mut self.sides[own].has_open_write) {
            return;
        }
        self.writers[own] = true;
        // A later write does not fill the gap in a copy that lacks an earlier write.
        for side in [own, 1 - own].into_iter().take(1 + usize::from(is_replicated)) {
            let writes = &mut self.sides[side].writes;
            *writes += u64::from(*writes == self.completed);
        }
        self.completed += 1;
    }

    fn exchange(&mut self, now: Micros) {
        let is_ready = |side: &Side| side.link == Link::Connecting && side.is_attached;
        if self.sides.iter().all(is_ready) && now >= self.next_handshake {
            self.next_handshake = now + CONNECT_INTERVAL;
            self.handshake(now);
        }

        let ended = self.resync.take_if(|(_, ends)| now >= *ends && self.backlog == 0);
        if self.sides.iter().any(|side| side.link != Link::Connected) {
            return;
        }
        if let Some((target, _)) = ended {
            let Side { current, writes, .. } = self.sides[1 - target];
            let side = &mut self.sides[target];
            (side.disk, side.current, side.base) = (Disk::UpToDate, current, None);
            (side.writes, side.resyncs) = (writes, side.resyncs + 1);
            self.uninformed = Some(1 - target);
            self.is_link_broken = std::mem::take(&mut self.breaks_at_resync_end);
        }

        // TCP repeats the packet if the link returns before a side gives up.
        if let Some(source) = self.uninformed.take_if(|_| !self.is_link_broken) {
            let source = &mut self.sides[source];
            (source.base, source.peer_is_behind) = (None, false);
            source.resyncs += 1;
        }
    }

    fn handshake(&mut self, now: Micros) {
        if self.sides.iter().all(|side| side.is_primary) {
            return self.sides.iter_mut().for_each(|side| side.link = Link::StandAlone);
        }

        let is_source = |own: &usize| {
            let (side, peer) = (&self.sides[*own], &self.sides[1 - *own]);
            let missed_the_end = side.current == peer.current && side.base.is_some();
            side.base == Some(peer.current) || missed_the_end || peer.disk == Disk::Inconsistent
        };
        // The agent of a copy whose takeover was given up connects with `--discard-my-data`.
        let gives_way = |own: &usize| self.sides[1 - *own].awaits_promotion;
        let source = (0..2).find(is_source).or_else(|| (0..2).find(gives_way));
        if source.is_none() && self.sides[0].current != self.sides[1].current {
            self.has_split_brain = true;
            return self.sides.iter_mut().for_each(|side| side.link = Link::StandAlone);
        }
        if let Some(target) = source.map(|it| 1 - it).filter(|it| self.sides[*it].is_primary) {
            self.sides[target].link = Link::StandAlone;
            self.sides[1 - target].disk = Disk::UpToDate;
            return;
        }

        // A suspended Primary does not resend to a peer that was attached anew. It completes its
        // open write alone and drops the connection, and the peer calls itself up to date.
        let aborts = |own: &usize| {
            self.sides[*own].is_suspended && self.sides[1 - *own].disk == Disk::Consistent
        };
        if let Some(own) = (0..2).find(aborts).filter(|_| source.is_none()) {
            self.complete_write(own, false);
            self.begin_generation(own);
            self.sides[1 - own].disk = Disk::UpToDate;
            return;
        }

        for (own, side) in self.sides.iter_mut().enumerate() {
            (side.link, side.is_suspended, side.is_unverified) = (Link::Connected, false, false);
            (side.peer_is_behind, side.awaits_promotion) = (source == Some(own), false);
            side.disk = if source == Some(1 - own) { Disk::Inconsistent } else { Disk::UpToDate };
        }
        self.resync = source.map(|source| (1 - source, now + RESYNC));
    }

    /// `drbdadm invalidate`, while neither side is Primary.
    pub(super) fn invalidate(&mut self, own: usize) {
        (self.sides[own].disk, self.sides[own].base) = (Disk::Inconsistent, None);
        self.sides.iter_mut().for_each(|side| side.link = Link::Connecting);
    }
}
