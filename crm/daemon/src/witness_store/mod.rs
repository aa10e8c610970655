//! Carries out the core's requests to a witness store (R31). The core decides what is asked and
//! when it is repeated.
//!
//! Each request has a thread of its own, so that it delays neither a heartbeat nor the next
//! request.

mod check;
mod client;

pub use check::check_witness_store;

use crate::event_sender::EventSender;
use crate::realtime;
use client::Client;
use crm_core::Input;
use crm_core::data::witness_store::{StoreAnswer, StoreFailure, StoreFault, StoreRequest};
use crm_core::model::Cluster;
use crm_wire::{AuthKeys, ClusterId};
use std::sync::Arc;
use std::time::{Duration, Instant};

const STACK_BYTES: usize = 512 * 1024;
/// Requests end at their deadline, so only a local disk that hangs lets so many pile up.
const REQUESTS_MAX: usize = 16;
/// How long the other nodes get to load a changed key before the vote is sealed with it.
const RESEAL_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct WitnessStoreRequests {
    to_loop: EventSender<Input>,
    cluster: ClusterId,
    /// Each running request holds a reference.
    client: Option<Arc<Client>>,
}

impl WitnessStoreRequests {
    pub(crate) fn new(to_loop: EventSender<Input>) -> WitnessStoreRequests {
        WitnessStoreRequests { to_loop, cluster: ClusterId::ANY, client: None }
    }

    pub(crate) fn configure(&mut self, cluster: &Cluster) {
        self.cluster = ClusterId::of(&cluster.name);
        if cluster.witness_store.is_none() {
            self.client = None;
        }
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.client.is_some()
    }

    /// Starts a request. Its answer arrives as an input for the core.
    pub(crate) fn start(&mut self, request: StoreRequest, keys: &AuthKeys) {
        let StoreRequest { id, store, timeout, action, is_probe } = request;
        self.client.take_if(|client| client.store != store || client.cluster != self.cluster);
        let client = self.client.get_or_insert_with(|| Arc::new(Client::new(store, self.cluster)));
        // End before the core gives up, so that it learns the cause.
        let deadline = Instant::now() + Duration::from_micros(timeout.as_micros()) * 9 / 10;
        let started = if Arc::strong_count(client) > REQUESTS_MAX {
            Err("earlier requests hang while they read the credentials or certificates".to_owned())
        } else {
            let (client, keys, to_loop) = (client.clone(), keys.clone(), self.to_loop.clone());
            let thread = std::thread::Builder::new().name("crmd-witness".into());
            let work = move || {
                let answer = client.perform(action, is_probe, &keys, deadline);
                to_loop.input(Input::WitnessStore {
                    id,
                    answer: answer.unwrap_or_else(StoreAnswer::Failed),
                });
            };
            realtime::spawn(thread.stack_size(STACK_BYTES), work)
                .map_err(|error| format!("cannot start a thread: {error}"))
        };
        if let Err(detail) = started {
            let answer = StoreAnswer::Failed(StoreFailure { kind: StoreFault::LocalFile, detail });
            self.to_loop.input(Input::WitnessStore { id, answer });
        }
    }

    /// Has the vote sealed with the new keys soon. Until then, a restarted daemon could not open
    /// it.
    pub(crate) fn keys_changed(&self) {
        if self.is_in_use() {
            let to_loop = self.to_loop.clone();
            tokio::task::spawn_local(async move {
                tokio::time::sleep(RESEAL_DELAY).await;
                to_loop.input(Input::WitnessKeysChanged);
            });
        }
    }
}
