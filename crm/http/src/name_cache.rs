//! Name resolution that outlasts the name server, which may fail together with the node whose failure is being handled.
//!
//! A request uses the addresses that the name had last, and a thread looks the name up again meanwhile.

use crm_collections::SortedMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use ureq::Error;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;

/// How many addresses `ureq` takes.
const ADDRESSES_MAX: usize = 16;
const STACK_BYTES: usize = 256 * 1024;

#[derive(Debug, Default)]
struct Name {
    addresses: Vec<SocketAddr>,
    is_being_resolved: bool,
}

/// The names with their ports. The condition variable signals the end of a lookup.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameCache(Arc<(Mutex<SortedMap<String, Name>>, Condvar)>);

impl NameCache {
    /// Moves the first address of the URL's host to the end.
    pub(crate) fn rotate(&self, url: &Uri) {
        let mut names = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        let name = host_and_port(url).and_then(|host| names.get_mut(&host));
        if let Some(name) = name.filter(|name| !name.addresses.is_empty()) {
            name.addresses.rotate_left(1);
        }
    }

    fn addresses(&self, host: &str, timeout: NextTimeout) -> Result<Vec<SocketAddr>, Error> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let (names, resolved) = &*self.0;
        let mut names = names.lock().unwrap_or_else(PoisonError::into_inner);
        let name = names.entry(host.to_owned()).or_default();
        if !name.is_being_resolved {
            self.start_lookup(host.to_owned())?;
            name.is_being_resolved = true;
        }
        let is_awaited = |names: &mut SortedMap<String, Name>| {
            names.get(host).is_some_and(|name| name.is_being_resolved && name.addresses.is_empty())
        };
        let waited = resolved.wait_timeout_while(names, *timeout.after, is_awaited);
        let (names, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let addresses = names.get(host).map(|name| name.addresses.clone());
        addresses.filter(|addresses| !addresses.is_empty()).ok_or(Error::HostNotFound)
    }

    fn start_lookup(&self, host: String) -> std::io::Result<()> {
        let shared = self.0.clone();
        let thread = std::thread::Builder::new().name("resolver".into()).stack_size(STACK_BYTES);
        let lookup = move || {
            let found = host.to_socket_addrs();
            let (names, resolved) = &*shared;
            let mut names = names.lock().unwrap_or_else(PoisonError::into_inner);
            let name = names.entry(host).or_default();
            name.is_being_resolved = false;
            if let Ok(found) = found {
                // The addresses that are known keep their order, in which those that have failed come last.
                let mut found: Vec<SocketAddr> = found.take(ADDRESSES_MAX).collect();
                found.sort_by_key(|address| name.addresses.iter().position(|it| it == address));
                name.addresses = found;
            }
            resolved.notify_all();
        };
        thread.spawn(lookup).map(drop)
    }
}

impl Resolver for NameCache {
    fn resolve(
        &self,
        url: &Uri,
        _: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        let host = host_and_port(url);
        let mut addresses = self.empty();
        for address in self.addresses(&host.ok_or(Error::HostNotFound)?, timeout)? {
            addresses.push(address);
        }
        Ok(addresses)
    }
}

fn host_and_port(url: &Uri) -> Option<String> {
    DefaultResolver::host_and_port(url.scheme()?, url.authority()?)
}
