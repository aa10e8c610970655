//! The cluster's event history, replicated on every node.
//!
//! Each node stores its own events and those of the others, one file per node, and sends new events
//! to its peers. A node that was away fetches what it lacks from any peer. So the history of a dead
//! node stays readable, and outlasts daemons and coordinators. An entry is identified by its node
//! and timestamp, so it is stored only once.
//!
//! The file thread does all this work; the event loop only carries the datagrams.

mod checkpoint;
mod clock;
mod exchange;
mod file;
mod outage_recorder;
mod read;
mod sign_of_life;
mod writer;

pub(crate) use clock::Reading;
pub(crate) use outage_recorder::OutageRecorder;
pub(crate) use read::entries;
pub(crate) use sign_of_life::keep_renewing;
pub(crate) use writer::{HistoryPayload, HistoryWriter};

use clock::HistoryClock;
use crm_api::{Annotations, DownSince, OutageLog, RecordedState, StampedEvent};
use crm_collections::SortedMap;
use crm_core::types::id::GroupId;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tokio::sync::broadcast;

/// How many entries a listener may lag behind before it misses some.
const LISTENER_LAG: usize = 512;

/// What readers of the history share with the thread that writes it.
#[derive(Clone, Debug)]
pub(crate) struct History {
    directory: PathBuf,
    listeners: broadcast::Sender<StampedEvent>,
    outages: Arc<Mutex<OutageLog>>,
    clock: Arc<Mutex<HistoryClock>>,
    /// When the alert service last reported, or else when this daemon started.
    alert_service_seen: Arc<Mutex<Instant>>,
    background: Arc<Mutex<Annotations>>,
}

impl History {
    pub(crate) fn new(state: &Path) -> History {
        let (listeners, _) = broadcast::channel(LISTENER_LAG);
        History {
            directory: state.join("history"),
            listeners,
            outages: Arc::default(),
            clock: Arc::default(),
            alert_service_seen: Arc::new(Mutex::new(Instant::now())),
            background: Arc::default(),
        }
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn listen(&self) -> broadcast::Receiver<StampedEvent> {
        self.listeners.subscribe()
    }

    /// The annotations that the history adds to the status.
    pub(crate) fn annotations(&self) -> Annotations {
        let clock = self.clock().read(Reading::now());
        let availability = self.outages().availability(clock);
        let interrupted_on = self.outages().interrupted_on();
        Annotations {
            availability,
            interrupted_on,
            clock: Some(clock),
            ..self.background().clone()
        }
    }

    /// The groups that are down, and since when.
    pub(crate) fn down_since(&self) -> DownSince {
        self.outages().down_since()
    }

    pub(crate) fn recorded_states(&self) -> SortedMap<GroupId, RecordedState> {
        self.outages().states()
    }

    pub(crate) fn note_alert_service(&self) {
        *locked(&self.alert_service_seen) = Instant::now();
    }

    fn background(&self) -> MutexGuard<'_, Annotations> {
        locked(&self.background)
    }

    fn outages(&self) -> MutexGuard<'_, OutageLog> {
        locked(&self.outages)
    }

    fn clock(&self) -> MutexGuard<'_, HistoryClock> {
        locked(&self.clock)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
