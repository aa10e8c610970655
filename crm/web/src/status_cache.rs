//! Caches the daemon's last status, for at most a second, and its history.

use crate::past::Past;
use crm_api::{ApiError, Client, Reply, Request, Snapshot, VersionReport};
use crm_collections::SortedMap;
use crm_core::model::Cluster;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How long a status is cached, so that many visitors cost the daemon one query.
const FRESH: Duration = Duration::from_secs(1);
/// The pause before the history is requested again.
const AGAIN: Duration = Duration::from_secs(2);

/// A cached answer of the daemon.
#[derive(Clone, Debug)]
pub(crate) struct CachedStatus {
    pub(crate) snapshot: Snapshot,
    pub(crate) version: Option<VersionReport>,
    /// The configuration in force.
    pub(crate) config: Option<String>,
    pub(crate) cluster: Option<Arc<Cluster>>,
}

#[derive(Debug)]
pub(crate) struct Source {
    control: PathBuf,
    last: Mutex<Option<(Instant, Result<Arc<CachedStatus>, String>)>>,
    past: Mutex<Past>,
}

impl Source {
    pub(crate) fn start(control: PathBuf) -> io::Result<Arc<Source>> {
        let source = Source { control, last: Mutex::new(None), past: Mutex::new(Past::new()) };
        let source = Arc::new(source);
        let theirs = source.clone();
        std::thread::Builder::new().name("history".to_owned()).spawn(move || {
            loop {
                // When the daemon exits or is replaced, everything is read again.
                let _ = theirs.follow();
                std::thread::sleep(AGAIN);
            }
        })?;
        Ok(source)
    }

    /// The state now, or why it is not known.
    pub(crate) fn now(&self) -> Result<Arc<CachedStatus>, String> {
        let mut last = locked(&self.last);
        if let Some((asked, answer)) = &*last
            && asked.elapsed() < FRESH
        {
            return answer.clone();
        }
        let before = last.as_ref().and_then(|(_, answer)| answer.as_deref().ok());
        let answer = self.ask(before).map(Arc::new).map_err(|error| error.to_string());
        *last = Some((Instant::now(), answer.clone()));
        answer
    }

    pub(crate) fn past(&self) -> MutexGuard<'_, Past> {
        locked(&self.past)
    }

    fn ask(&self, before: Option<&CachedStatus>) -> Result<CachedStatus, ApiError> {
        let mut client = Client::connect_masked(&self.control)?;
        client.set_timeout(Duration::from_secs(5))?;
        let snapshot = Snapshot::ask(&mut client)?;
        let version = match client.request(Request::Version) {
            Ok(Reply::Version(version)) => Some(version),
            _ => None,
        };
        let config = match client.request(Request::Config) {
            Ok(Reply::Config(config)) => config.committed(),
            _ => None,
        };
        let cluster = match before.filter(|before| before.config == config) {
            Some(before) => before.cluster.clone(),
            None => config.as_deref().and_then(|text| crm_config::parse(text).ok()).map(Arc::new),
        };
        Ok(CachedStatus { snapshot, version, config, cluster })
    }

    /// Returns when the history must be read again: entries were missed, or came out of order.
    fn follow(&self) -> Result<(), ApiError> {
        // Listen first and read afterwards, so that no entry falls between the two.
        let mut news = Client::connect_masked(&self.control)?.history(Some(u64::MAX), true)?;
        let mut past = Past::new();
        let mut newest = SortedMap::new();
        for event in Client::connect_masked(&self.control)?.history(None, false)? {
            let event = event?;
            newest.insert(event.on.clone(), event.number);
            past.add(event, now());
        }
        *locked(&self.past) = past;
        while let Some(event) = news.next().transpose()? {
            let mut past = locked(&self.past);
            if newest.get(&event.on).is_none_or(|newest| event.number > *newest) {
                past.add(event, now());
            }
            if past.outages.is_disordered() || news.missed() > 0 {
                break;
            }
        }
        Ok(())
    }
}

pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
