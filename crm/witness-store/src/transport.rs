//! Sends a request to one server of a store after the other until one answers it.

use crate::files::{TlsContents, TlsFiles};
use crate::{Failure, FailureKind, lock};
use crm_http::{ApiClient, ApiError, Request, Response, Uri};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A server gets this long, and half of the remaining time at most, while there is another one to try.
const SHORT_ATTEMPT: Duration = Duration::from_secs(1);

pub(crate) struct Transport {
    urls: Vec<String>,
    /// The server that answered last, or else the next one to try.
    current: AtomicUsize,
    /// Whether a server gets the whole time. It changes whenever a call runs out of time, because short attempts are right if
    /// one server hangs, and wrong if all are slow.
    is_patient: AtomicBool,
    tls: TlsFiles,
    client: Mutex<Option<Arc<(TlsContents, ApiClient)>>>,
}

/// One attempt at one server.
pub(crate) struct Attempt<'a> {
    pub(crate) url: &'a str,
    client: &'a ApiClient,
    deadline: Instant,
}

impl Transport {
    pub(crate) fn new(urls: Vec<String>, tls: TlsFiles) -> Transport {
        let (current, is_patient, client) = Default::default();
        Transport { urls, current, is_patient, tls, client }
    }

    /// Calls `request` at most once for each server. The failure names the server that came closest to answering.
    pub(crate) fn call<T>(
        &self,
        deadline: Instant,
        request: impl Fn(&Attempt<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let client = self.client()?;
        let (count, first) = (self.urls.len(), self.current.load(Relaxed));
        let is_patient = self.is_patient.load(Relaxed);
        let mut reported: Option<Failure> = None;
        for tried in 0..count {
            let (now, index) = (Instant::now(), (first + tried) % count);
            let mut attempt = Attempt { url: &self.urls[index], client: &client.1, deadline };
            if !is_patient && tried + 1 < count {
                attempt.deadline = now + SHORT_ATTEMPT.min(deadline.duration_since(now) / 2);
            }
            let failure = match request(&attempt) {
                Ok(result) => {
                    self.current.store(index, Relaxed);
                    return Ok(result);
                }
                Err(failure) => failure,
            };
            if failure.kind.is_transient() {
                client.1.prefer_another_address(attempt.url);
            }
            // Another call may have found a working server meanwhile.
            let _ = self.current.compare_exchange(index, (index + 1) % count, Relaxed, Relaxed);
            if reported.as_ref().is_none_or(|earlier| rank(&failure) > rank(earlier)) {
                reported = Some(failure.kind.because(format!("{}: {failure}", host(attempt.url))));
            }
            if failure.kind == FailureKind::TimedOut && attempt.deadline == deadline {
                self.is_patient.store(!is_patient, Relaxed);
                break;
            }
        }
        Err(reported.unwrap_or_else(|| FailureKind::NotFound.because("no endpoint is configured")))
    }

    /// The client for the present contents of the certificate files.
    fn client(&self) -> Result<Arc<(TlsContents, ApiClient)>, Failure> {
        let contents = self.tls.read()?;
        if let Some(kept) = lock(&self.client).clone().filter(|kept| kept.0 == contents) {
            return Ok(kept);
        }
        let client = contents.client(self.urls.iter().any(|url| is_https(url)))?;
        Ok(lock(&self.client).insert(Arc::new((contents, client))).clone())
    }
}

impl Attempt<'_> {
    pub(crate) fn send(
        &self,
        method: &str,
        url: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Response<Vec<u8>>, Failure> {
        let request = Request::builder().method(method).uri(url);
        let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
        let request = request.body(body).map_err(|_| {
            FailureKind::File.because("the URL or a credential has a character that HTTP forbids")
        })?;
        let send =
            || self.client.send(request.clone(), self.deadline.duration_since(Instant::now()));
        match send() {
            // The server may have closed a kept connection just now, as MinIO does after a refused write. A conditional write can
            // be repeated, because it is carried out once at most.
            Err(ApiError::Unreachable(_)) if Instant::now() < self.deadline => Ok(send()?),
            response => Ok(response?),
        }
    }
}

/// How much a failure tells the operator.
fn rank(failure: &Failure) -> u8 {
    match failure.kind {
        FailureKind::Unreachable | FailureKind::TimedOut => 0,
        kind if kind.is_transient() => 1,
        _ => 2,
    }
}

fn is_https(url: &str) -> bool {
    url.parse::<Uri>().is_ok_and(|url| url.scheme_str() == Some("https"))
}

/// The host and port of a URL, without a login.
pub(crate) fn host(url: &str) -> String {
    let Ok(url) = url.parse::<Uri>() else { return String::new() };
    let port = url.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}{port}", url.host().unwrap_or_default())
}
