//! The witness's slot for one cluster: a running voter, or the reason why there is none and when to
//! retry. A problem with one cluster's files never stops the vote for another.

use super::network::Network;
use super::voter::{Voter, VoterConfig, VoterFiles, VoterOutput, state_file};
use crm_api::Hinted;
use crm_api::WitnessCluster;
use crm_core::data::status::event::{Event, EventCode, EventData, Severity};
use crm_core::types::time::{Span, Time};
use crm_core::{Input, Shutdown};
use crm_wire::{AuthKeys, ClusterId};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::oneshot;

/// Time between two attempts to start a voter whose files are bad or whose disk failed.
const RETRY: Span = Span::secs(10);
/// If reading a cluster's files takes this long, that is reported.
const SLOW: Span = Span::secs(5);
/// Enough to read two small files.
const STACK_BYTES: usize = 256 * 1024;

pub(super) struct ClusterSlot {
    pub(super) id: ClusterId,
    place: VoterConfig,
    state: SlotState,
    /// Why there is no voter. Kept so that it is reported only once.
    problem: Option<String>,
    /// Why the key file is unusable. The voter continues with its previous keys.
    key_problem: Option<String>,
}

enum SlotState {
    Voter(Box<Voter>),
    /// A thread reads the files, so that a hanging disk does not affect other clusters.
    Reading {
        files: oneshot::Receiver<Result<VoterFiles, String>>,
        slow_at: Time,
        /// The key file changed meanwhile and must be read again.
        again: bool,
    },
    /// There is no voter; the next attempt is at this time.
    Waiting(Time),
}

/// A message from one of the slot's threads.
pub(super) enum SlotMessage {
    StoreWriter(Input),
    VoterFiles(Box<Result<VoterFiles, String>>),
}

impl ClusterSlot {
    pub(super) fn new(now: Time, place: VoterConfig) -> ClusterSlot {
        ClusterSlot {
            id: ClusterId::of(&place.cluster),
            place,
            state: SlotState::Waiting(now),
            problem: None,
            key_problem: None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        match &self.state {
            SlotState::Voter(voter) => voter.deadline(),
            SlotState::Reading { slow_at, .. } => self.problem.is_none().then_some(*slow_at),
            SlotState::Waiting(until) => Some(*until),
        }
    }

    /// Runs whatever is due: the core's timers, or another attempt to start the voter.
    pub(super) fn wake(&mut self, now: Time, network: &mut Network) -> Vec<Event> {
        match &self.state {
            SlotState::Voter(voter) if voter.deadline().is_some_and(|at| at <= now) => {
                self.input(now, Input::Wake, network)
            }
            SlotState::Reading { slow_at, .. } if *slow_at <= now && self.problem.is_none() => {
                let state = self.place.state.display();
                let text = format!("its files cannot be read yet: the disk of {state} hangs");
                self.report_problem(text)
            }
            SlotState::Waiting(at) if *at <= now => self.read(now),
            _ => Vec::new(),
        }
    }

    fn read(&mut self, now: Time) -> Vec<Event> {
        let (sender, files) = oneshot::channel();
        let place = self.place.clone();
        let thread = std::thread::Builder::new().name("crm-files".to_owned());
        let reader = thread.stack_size(STACK_BYTES).spawn(move || {
            // Fails only if the witness is exiting; dropping the files releases their lock.
            let _ = sender.send(VoterFiles::read(&place));
        });
        match reader {
            Ok(_) => {
                self.state = SlotState::Reading { files, slow_at: now + SLOW, again: false };
                Vec::new()
            }
            Err(error) => self.fail(now, format!("cannot start a thread: {error}")),
        }
    }

    fn start(
        &mut self,
        now: Time,
        files: Result<VoterFiles, String>,
        network: &mut Network,
    ) -> Vec<Event> {
        if matches!(self.state, SlotState::Reading { again: true, .. }) {
            drop(files);
            return self.read(now);
        }
        match files.and_then(|files| Voter::begin(now, &self.place, files)) {
            Ok((voter, events)) => {
                self.state = SlotState::Voter(Box::new(voter));
                let mut events: Vec<Event> =
                    events.into_iter().map(|event| self.of_cluster(event)).collect();
                events.extend(self.input(now, Input::Wake, network));
                events
            }
            Err(problem) => self.fail(now, problem),
        }
    }

    fn fail(&mut self, now: Time, problem: String) -> Vec<Event> {
        self.state = SlotState::Waiting(now + RETRY);
        self.report_problem(problem)
    }

    fn report_problem(&mut self, problem: String) -> Vec<Event> {
        if self.problem.as_ref() == Some(&problem) {
            return Vec::new();
        }
        let event =
            EventData::WitnessNotVoting { message: Hinted::from(problem.clone()).one_line() };
        self.problem = Some(problem);
        vec![self.of_cluster(event)]
    }

    pub(super) fn received(
        &mut self,
        now: Time,
        from: SocketAddr,
        bytes: &[u8],
        network: &mut Network,
    ) -> Vec<Event> {
        let SlotState::Voter(voter) = &mut self.state else { return Vec::new() };
        let Some(packet) = voter.open(now, from, bytes, network) else { return Vec::new() };
        let outputs = voter.packet(now, packet, network);
        self.handle_outputs(now, outputs)
    }

    fn input(&mut self, now: Time, input: Input, network: &mut Network) -> Vec<Event> {
        let SlotState::Voter(voter) = &mut self.state else { return Vec::new() };
        let outputs = voter.input(now, input, network);
        self.handle_outputs(now, outputs)
    }

    fn handle_outputs(&mut self, now: Time, outputs: Vec<VoterOutput>) -> Vec<Event> {
        let mut events = Vec::new();
        for output in outputs {
            match output {
                VoterOutput::Event(event) => events.push(self.of_cluster(event)),
                // The store's lock makes the next voter wait for this one's writer (AS1).
                VoterOutput::Ended { reason } => events.extend(self.fail(now, reason)),
            }
        }
        events
    }

    pub(super) fn poll_inbox(&mut self, context: &mut Context<'_>) -> Poll<Option<SlotMessage>> {
        match &mut self.state {
            SlotState::Voter(voter) => {
                voter.poll_inbox(context).map(|input| input.map(SlotMessage::StoreWriter))
            }
            SlotState::Reading { files, .. } => Pin::new(files).poll(context).map(|read| {
                let broken =
                    || Err("its files cannot be read: the reading thread exited".to_owned());
                Some(SlotMessage::VoterFiles(Box::new(read.unwrap_or_else(|_| broken()))))
            }),
            SlotState::Waiting(_) => Poll::Pending,
        }
    }

    pub(super) fn handle_message(
        &mut self,
        now: Time,
        message: SlotMessage,
        network: &mut Network,
    ) -> Vec<Event> {
        let input = match message {
            SlotMessage::StoreWriter(input) => input,
            SlotMessage::VoterFiles(files) => return self.start(now, *files, network),
        };

        let mut events = Vec::new();
        // Only a successful write shows that the problem is over.
        if matches!(input, Input::Written { .. }) && self.problem.take().is_some() {
            events.push(self.of_cluster(EventData::WitnessRecovered));
        }
        events.extend(self.input(now, input, network));
        events
    }

    pub(super) fn keys_changed(
        &mut self,
        now: Time,
        keys: Result<Box<AuthKeys>, String>,
    ) -> Vec<Event> {
        let event = match (&mut self.state, keys) {
            (SlotState::Voter(voter), Ok(keys)) => match voter.replace_keys(*keys) {
                Ok(()) => {
                    self.key_problem = None;
                    EventData::KeysChanged
                }
                Err(problem) => EventData::KeysRefused { message: problem },
            },
            (SlotState::Voter(_), Err(problem)) => {
                let event = EventData::KeyFileIgnored { error: problem };
                self.key_problem = Some(event.to_string());
                event
            }
            (SlotState::Reading { again, .. }, _) => {
                *again = true;
                return Vec::new();
            }
            (SlotState::Waiting(at), _) => {
                *at = now;
                return Vec::new();
            }
        };
        vec![self.of_cluster(event)]
    }

    /// Stops the voter. The cluster is not notified; it only loses a vote.
    pub(super) fn end(&mut self, now: Time, network: &mut Network) {
        if let SlotState::Voter(voter) = &mut self.state {
            let _ = voter.input(now, Input::Shutdown { how: Shutdown::Keep }, network);
        }
        self.state = SlotState::Waiting(now + RETRY);
    }

    pub(super) fn report(&self, now: Time) -> WitnessCluster {
        let voter = match &self.state {
            SlotState::Voter(voter) => Some(voter),
            SlotState::Reading { .. } | SlotState::Waiting(_) => None,
        };
        WitnessCluster {
            cluster: self.place.cluster.clone(),
            problem: self.problem.clone().or_else(|| self.key_problem.clone()),
            state_file: state_file(&self.place.state).display().to_string(),
            store: voter.map(|voter| voter.store()),
            status: voter.map(|voter| Box::new(voter.status(now))),
            rejected: voter.map(|voter| voter.rejected()).unwrap_or_default(),
        }
    }

    /// Prefixes an event with the name of its cluster.
    fn of_cluster(&self, event: impl Into<Event>) -> Event {
        let event: Event = event.into();
        let text = format!("cluster {}: {}", self.place.cluster, event.text);
        // These events are warnings on a node, but harmless on a machine that runs no groups.
        let severity = match event.code() {
            EventCode::CoordinatorLost | EventCode::PeerLate | EventCode::NearMiss => {
                Severity::Info
            }
            _ => event.severity,
        };
        Event { text, severity, ..event }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::record::Stored;
    use crm_core::types::id::{StoreId, WriteId};
    use crm_test_support::TempDir;
    use std::os::unix::fs::PermissionsExt;
    use std::path::{Path, PathBuf};
    use std::time::{Duration, Instant};

    /// Longer than anything here takes on a busy machine.
    const PATIENCE: Duration = Duration::from_secs(20);
    /// A loop that serves other clusters must never block this long.
    const AT_ONCE: Duration = Duration::from_secs(2);

    struct Fixture {
        dir: TempDir,
        state: PathBuf,
        slot: ClusterSlot,
        network: Network,
        now: Time,
    }

    fn fixture() -> Fixture {
        let dir = TempDir::new();
        let authkeys = dir.path().join("authkeys");
        let text = crm_wire::generate(std::array::from_fn(|at| at as u8));
        std::fs::write(&authkeys, text.as_bytes()).expect("written");
        let mode = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(&authkeys, mode).expect("mode");
        let state = dir.path().join("state");
        let place =
            VoterConfig { cluster: "shop".to_owned(), authkeys, state: state.clone(), port: 0 };
        let (to_loop, _inbox) = crate::event_sender::EventSender::channel();
        let now = Time(1_000_000);
        let network = Network::new(now, to_loop, &["127.0.0.1".parse().expect("address")], 0);
        Fixture { dir, state, slot: ClusterSlot::new(now, place), network, now }
    }

    impl Fixture {
        /// Advances the time by `later` and runs one turn. Returns its events and real duration.
        fn turn(&mut self, later: Span) -> (Vec<Event>, Duration) {
            self.now += later;
            let begun = Instant::now();
            let mut events = self.slot.wake(self.now, &mut self.network);
            // Withhold the writer's replies from the core, as if the disk had not answered.
            let mut context = Context::from_waker(std::task::Waker::noop());
            if matches!(self.slot.state, SlotState::Reading { .. })
                && let Poll::Ready(Some(message)) = self.slot.poll_inbox(&mut context)
            {
                events.extend(self.slot.handle_message(self.now, message, &mut self.network));
            }
            (events, begun.elapsed())
        }

        fn until_it_votes(&mut self) {
            let begun = Instant::now();
            while !matches!(self.slot.state, SlotState::Voter(_)) {
                assert!(begun.elapsed() < PATIENCE, "{:?}", self.slot.problem);
                std::thread::sleep(Duration::from_millis(5));
                self.turn(RETRY);
            }
        }

        /// Waits for the writer to release its lock, or it could recreate the removed directory.
        fn end(self) {
            let Fixture { dir, state, slot, .. } = self;
            drop(slot);
            wait("the end of the writer", || {
                crate::store::state_lock::hold(&state.join("lock"), "", "").is_ok()
            });
            drop(dir);
        }

        fn write(&self, number: u64) {
            let SlotState::Voter(voter) = &self.slot.state else {
                panic!("{:?}", self.slot.problem)
            };
            let stored = Stored { writes: number, ..Stored::new(StoreId(number.into())) };
            voter.write(WriteId(number), Box::new(stored));
        }
    }

    fn wait(what: &str, done: impl Fn() -> bool) {
        let begun = Instant::now();
        while !done() {
            assert!(begun.elapsed() < PATIENCE, "{what}");
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Opening a FIFO without a reader blocks forever, like a hanging disk.
    fn hang(file: &Path) {
        let _ = std::fs::remove_file(file);
        nix::unistd::mkfifo(file, nix::sys::stat::Mode::S_IRWXU).expect("a pipe");
    }

    /// All clusters share one loop, so one hanging disk must not block it.
    #[tokio::test]
    async fn as1_a_voter_whose_disk_hangs_ends_without_holding_up_the_loop() {
        let mut fixture = fixture();
        fixture.until_it_votes();
        let spare = fixture.state.join(".state.spare");
        wait("the first write", || fixture.state.join("state").exists());
        fixture.write(2);
        let store = crate::store::StateFile::new(&fixture.state);
        wait("the second write", || {
            let written = store.load().is_ok_and(|stored| stored.is_some_and(|s| s.writes == 2));
            written && spare.exists()
        });
        hang(&spare);
        fixture.write(3);
        let (mut events, mut longest) = (Vec::new(), Duration::ZERO);
        for _ in 0..910 {
            let (message, took) = fixture.turn(Span::millis(200));
            events.extend(message);
            longest = longest.max(took);
        }
        let ended = |event: &&Event| event.text.contains("its disk hangs");
        assert_eq!(events.iter().filter(ended).count(), 1, "{events:?}");
        assert!(longest < AT_ONCE, "the loop stood still for {longest:?}");
        // No new voter starts while the old write may still complete.
        let begun = Instant::now();
        while !fixture.slot.problem.as_ref().is_some_and(|problem| problem.contains("is held by")) {
            assert!(begun.elapsed() < PATIENCE, "{:?}", fixture.slot.problem);
            std::thread::sleep(Duration::from_millis(2));
            fixture.turn(RETRY);
        }
        let reader = std::thread::spawn(move || std::fs::read(spare));
        fixture.until_it_votes();
        let _ = reader.join();
        fixture.end();
    }

    /// The same if the store cannot even be opened.
    #[tokio::test]
    async fn as1_a_store_that_does_not_open_holds_up_no_other_cluster() {
        let mut fixture = fixture();
        std::fs::create_dir(&fixture.state).expect("directory");
        let lock = fixture.state.join("lock");
        hang(&lock);
        let (release, released) = std::sync::mpsc::channel();
        let reader = std::thread::spawn(move || {
            // The timeout frees a loop that waits for the store, so that the test can fail.
            let _ = released.recv_timeout(PATIENCE);
            drop(released);
            std::fs::File::open(lock)
        });
        let (mut events, _) = fixture.turn(Span::ZERO);
        events.extend(fixture.turn(Span::secs(6)).0);
        events.extend(fixture.turn(Span::secs(6)).0);
        let told = |event: &&Event| event.text.contains("cannot be read yet");
        assert_eq!(events.iter().filter(told).count(), 1, "{events:?}");
        assert!(fixture.slot.report(fixture.now).problem.is_some());
        release.send(()).expect("the loop went on while the store hung");
        let opened = reader.join().expect("opened");
        fixture.until_it_votes();
        fixture.end();
        drop(opened);
    }
}
