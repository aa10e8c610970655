//! Checks that a web server answers at a URL.

use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use crm_http::{Probe, Response, Uri};

use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Failure, Parameters};
use crate::metadata::{Kind, Parameter};
use crate::supervised::Readiness;
use crate::supervised::answering_server::ServerProcesses;

/// How much of a page is searched for the expected text.
const MOST_READ: u64 = 256 * 1024;
/// After this time, the next address of the host is tried, if it has one.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A page, and the text that must be on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Page {
    probe: Probe,
    /// `HOST:PORT` to connect to.
    address: String,
    /// No `url` is configured, so the probe goes to an address at which the server listens.
    is_default: bool,
    expect: Option<String>,
}

/// The parameters of agents that probe a page.
pub(crate) fn parameters(url: &str) -> [Parameter; 3] {
    [
        Parameter::new(
            "url",
            Kind::String,
            "The http or https page to probe; any status below 500 counts as healthy",
        )
        .default(url),
        Parameter::new(
            "expect",
            Kind::String,
            "A text that the page must contain; then only status 200 counts",
        ),
        Parameter::new(
            "verify_tls",
            Kind::Boolean,
            "Require a certificate that this machine trusts for the host of an https `url`",
        )
        .default("true"),
    ]
}

impl Page {
    pub(crate) fn new(parameters: &Parameters) -> Result<Page, Failure> {
        let url = parameters.required("url")?;
        let mut page = Page::parse(url, parameters.text("expect")).ok_or_else(|| {
            Failure::configured(
                "`url` must be http://HOST[:PORT]/PATH or https://HOST[:PORT]/PATH, without spaces or a password",
            )
        })?;
        page.is_default = !parameters.is_given("url");
        page.probe.verify_tls = parameters.boolean("verify_tls");
        Ok(page)
    }

    fn parse(url: &str, expect: Option<&str>) -> Option<Page> {
        let url: Uri = url.parse().ok()?;
        let usual_port = match url.scheme_str()? {
            "http" => 80,
            "https" => 443,
            _ => return None,
        };
        let (host, authority) = (url.host().filter(|host| !host.is_empty())?, url.authority()?);
        let port = match authority.as_str().strip_prefix(host)? {
            "" => usual_port,
            port => port.strip_prefix(':')?.parse::<u16>().ok()?,
        };
        let address = format!("{host}:{port}");
        let probe = Probe { url, verify_tls: true, most: expect.map_or(0, |_| MOST_READ) };
        Some(Page { probe, address, is_default: false, expect: expect.map(str::to_owned) })
    }

    /// Probes once, and checks that it was this server that answered.
    pub(crate) fn ask(
        &self,
        server: &ServerProcesses<'_>,
        deadline: Deadline,
    ) -> Result<(), String> {
        let default = self.address.parse().ok().filter(|_| self.is_default);
        let address = default.map(|default| server.address(default).to_string());
        let answered = self.fetch(address.as_deref().unwrap_or(&self.address), deadline)?;
        server.answers_at(answered)
    }

    /// Tries each address of the host until one answers, and returns it if the answer is healthy.
    fn fetch(&self, address: &str, deadline: Deadline) -> Result<SocketAddr, String> {
        let url = &self.probe.url;
        // Without the query, which may hold a secret.
        let shown = format!("{}://{address}{}", url.scheme_str().unwrap_or_default(), url.path());
        let mut result = Err("the host has no address".to_owned());
        let mut peers = address.to_socket_addrs().map_err(|error| format!("{shown}: {error}"))?;
        while let Some(peer) = peers.next() {
            // A stalled server accepts no connection once its queue is full.
            let connect = (peers.len() > 0).then_some(CONNECT_TIMEOUT);
            let response = self.probe.get(peer, deadline.remaining(), connect);
            result = response.map(|response| (peer, response));
            if result.is_ok() {
                break;
            }
        }
        let judged = result.and_then(|(peer, response)| self.judge(&response).map(|()| peer));
        judged.map_err(|problem| format!("{shown}: {problem}"))
    }

    fn judge(&self, response: &Response<Vec<u8>>) -> Result<(), String> {
        let status = response.status();
        let headers = response.headers().values().map(|value| value.as_bytes());
        let mut parts = headers.chain([response.body().as_slice()]).map(String::from_utf8_lossy);
        match &self.expect {
            None if status.as_u16() < 500 => Ok(()),
            None => Err(format!("expected an answer below 500, found {status}")),
            Some(_) if status != 200 => Err(format!("expected the answer 200, found {status}")),
            Some(text) if parts.any(|part| part.contains(text.as_str())) => Ok(()),
            Some(text) => Err(format!("expected {text:?} on the page, but did not find it")),
        }
    }
}

impl Readiness for Page {
    fn address(&self) -> Option<&str> {
        (!self.is_default).then_some(self.address.as_str())
    }

    fn check_ready(&self, server: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        self.ask(server, deadline.at_most(PROBE_TIMEOUT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read_and_others_refused() {
        let address = |url| Page::parse(url, None).map(|page| page.address);
        assert_eq!(address("http://web").as_deref(), Some("web:80"));
        assert_eq!(address("http://[::1]/x").as_deref(), Some("[::1]:80"));
        assert_eq!(address("http://[::1]:81/x").as_deref(), Some("[::1]:81"));
        assert_eq!(address("https://web/").as_deref(), Some("web:443"));
        for bad in [
            "",
            "web",
            "ftp://web/",
            "http://user:secret@web/",
            "http://web:70000/",
            "http://",
            "http:///x",
            "http://a:b/",
            "http://a/ b",
            "http://a/\r\nX: y",
        ] {
            assert_eq!(address(bad), None, "{bad}");
        }
    }

    /// A status with more time than usual is what an operator gives a server that is often busy.
    #[test]
    fn a_slow_page_is_well_where_status_has_time_for_it() {
        use std::io::{Read, Write};
        let server = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = server.local_addr().expect("its address");
        let url = format!("http://{address}/");
        let slow = std::thread::spawn(move || {
            let (mut stream, _) = server.accept().expect("a client");
            let _ = stream.read(&mut [0; 1024]);
            std::thread::sleep(PROBE_TIMEOUT + PROBE_TIMEOUT / 10);
            let _ = stream.write_all(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n");
        });
        let page = Page::parse(&url, None).expect("url");
        let minutes = Deadline::after(PROBE_TIMEOUT * 24);
        assert_eq!(page.fetch(&page.address, minutes), Ok(address));
        slow.join().expect("it answered");
    }

    #[test]
    fn answers_are_judged_by_code_and_text() {
        let healthy = |expect, status: u16, body: &str| {
            let response =
                Response::builder().status(status).body(body.into()).expect("a response");
            Page::parse("http://a/", expect).expect("url").judge(&response).is_ok()
        };
        assert!(healthy(None, 200, "") && healthy(None, 404, "") && !healthy(None, 503, ""));
        assert!(healthy(Some("hello"), 200, "oh, hello"));
        assert!(!healthy(Some("hello"), 200, "bye") && !healthy(Some("hello"), 404, "hello"));
    }
}
