//! The open connections. When there are too many, or their unread answers are too large, the oldest are closed.
//!
//! A load balancer takes a refused health check for an outage. So a new client is never refused for the sake of a slow one.

use crm_collections::SortedMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Open connections; below the usual limit of 1024 descriptors.
pub(crate) const CLIENTS_MAX: usize = if cfg!(test) { 32 } else { 800 };
/// Answers that their clients have not read yet; well below the memory limit of crm-web.service.
const UNREAD_BYTES_MAX: usize = 12 * 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct Clients(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    admitted: u64,
    /// Oldest first.
    all: SortedMap<u64, State>,
}

#[derive(Debug, Default)]
struct State {
    close: Arc<Notify>,
    /// The client waits for the answer to a health check, so it is not causing the delay.
    awaits_health: bool,
    unread: usize,
}

/// A connection's place, until it is dropped.
#[derive(Debug)]
pub(crate) struct Client {
    clients: Arc<Clients>,
    number: u64,
    close: Arc<Notify>,
}

impl Clients {
    /// `None` only if every place is taken by a health check that waits for the daemon.
    pub(crate) fn admit(self: &Arc<Self>) -> Option<Client> {
        let mut open = self.open();
        if open.all.len() >= CLIENTS_MAX && !open.close_oldest(|_, state| !state.awaits_health) {
            return None;
        }
        open.admitted += 1;
        let (number, state) = (open.admitted, State::default());
        let close = state.close.clone();
        open.all.insert(number, state);
        Some(Client { clients: self.clone(), number, close })
    }

    /// Frees a descriptor.
    pub(crate) fn close_oldest(&self) -> bool {
        self.open().close_oldest(|_, state| !state.awaits_health)
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Open {
    fn close_oldest(&mut self, may_close: impl Fn(u64, &State) -> bool) -> bool {
        let oldest = self.all.iter().find(|(number, state)| may_close(**number, state));
        let oldest = oldest.map(|(number, _)| *number);
        let closed = oldest.and_then(|number| self.all.remove(&number));
        closed.map(|state| state.close.notify_one()).is_some()
    }
}

impl Client {
    /// Resolves when the connection has to make room.
    pub(crate) async fn displaced(&self) {
        self.close.notified().await;
    }

    pub(crate) fn awaits_health(&self) {
        if let Some(state) = self.clients.open().all.get_mut(&self.number) {
            state.awaits_health = true;
        }
    }

    /// Counts an answer of this size, which the client has yet to read.
    pub(crate) fn answered(&self, bytes: usize) {
        let mut open = self.clients.open();
        if let Some(state) = open.all.get_mut(&self.number) {
            (state.awaits_health, state.unread) = (false, bytes);
        }
        while open.all.values().map(|state| state.unread).sum::<usize>() > UNREAD_BYTES_MAX
            && open.close_oldest(|number, state| number != self.number && state.unread > 0)
        {
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.clients.open().all.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_checks_keep_their_places_and_slow_readers_do_not() {
        let clients = Arc::new(Clients::default());
        let is_open = |client: &Client| clients.open().all.contains_key(&client.number);
        let all: Vec<Client> = (0..CLIENTS_MAX).filter_map(|_| clients.admit()).collect();
        all[0].awaits_health();
        let newest = clients.admit().expect("a place");
        assert_eq!([&all[0], &all[1], &all[2], &newest].map(is_open), [true, false, true, true]);
        all[2..5].iter().for_each(|client| client.answered(UNREAD_BYTES_MAX / 2));
        assert_eq!([&all[0], &all[2], &all[3], &all[4]].map(is_open), [true, false, true, true]);
    }
}
