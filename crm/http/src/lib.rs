//! The HTTP client of probes, web hooks and witness stores: `ureq`, with `rustls` and the system's certificates.
//!
//! Redirects are not followed. No error contains the path or the password of a URL, which are often secrets.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod api_client;
mod ca_file;
mod check;
mod expiry;
mod login;
mod name_cache;
mod no_proxy;
mod proxy;
#[cfg(test)]
mod tests;

pub use api_client::{ApiClient, ApiError, TlsPem};
pub use check::{CheckClient, CheckError, Trust};
pub use expiry::{Certificates, Expiry};
pub use ureq::http::{Request, Response, Uri};

use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use ureq::config::{Config, ConfigBuilder};
use ureq::http::uri::PathAndQuery;
use ureq::http::{HeaderName, HeaderValue};
use ureq::tls::{Certificate, TlsConfig};
use ureq::typestate::AgentScope;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    ConnectProxyConnector, Connector, DefaultConnector, NextTimeout, TcpConnector,
};
use ureq::{Agent, Error, ProxyProtocol};

/// A `GET` request that goes to one given address, never through a proxy. It starts no thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    pub url: Uri,
    /// Whether the certificate of an `https` server must be valid for the URL's host.
    pub verify_tls: bool,
    /// How many bytes of the body are read.
    pub most: u64,
}

impl Probe {
    /// Returns the response, whatever its status. `connect` limits the wait for the connection.
    pub fn get(
        &self,
        address: SocketAddr,
        timeout: Duration,
        connect: Option<Duration>,
    ) -> Result<Response<Vec<u8>>, String> {
        // For `https` this timeout would include the handshake, which a busy server may be slow with.
        let connect = connect.filter(|_| !is_https(&self.url));
        let config =
            config(&self.url, self.verify_tls, timeout).proxy(None).timeout_connect(connect);
        let agent = Agent::with_parts(config.build(), DefaultConnector::new(), Fixed(address));
        let request = login::add(agent.get(&self.url)).header("Connection", "close");
        let (head, body) = request.call().map_err(explain)?.into_parts();
        let mut bytes = Vec::new();
        let read = body.into_reader().take(self.most).read_to_end(&mut bytes);
        read.map_err(|error| explain(error.into()))?;
        Ok(Response::from_parts(head, bytes))
    }
}

/// Posts a JSON text, through a proxy if the environment names one for the URL's scheme. Only a 2xx status is a success.
pub fn post_json(
    url: &str,
    headers: &[(String, String)],
    json: &str,
    timeout: Duration,
) -> Result<(), String> {
    let url: Uri = url.parse().map_err(|_| INVALID_URL)?;
    let mut headers = headers.to_vec();
    let agent = hook_agent(&url, &mut headers, timeout)?;
    let mut request = agent.post(url);
    if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
        request = request.content_type("application/json");
    }
    for (name, value) in &headers {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
        let (name, value) = header.ok_or("a header has a character that HTTP does not allow")?;
        request = request.header(name, value);
    }
    let response = login::add(request).send(json).map_err(explain)?;
    match response.status() {
        status if status.is_success() => Ok(()),
        status if status.is_redirection() => Err(format!(
            "the server answered {status}; redirects are not followed, so use the new URL"
        )),
        status => Err(format!("the server answered {status}")),
    }
}

/// Whether the server of a web hook answers at all. This does not name the hook, so it triggers nothing.
pub fn reach(url: &str, timeout: Duration) -> Result<(), String> {
    let mut parts = url.parse::<Uri>().map_err(|_| INVALID_URL)?.into_parts();
    parts.path_and_query = Some(PathAndQuery::from_static("/"));
    let root = Uri::from_parts(parts).map_err(|_| INVALID_URL)?;
    match hook_agent(&root, &mut Vec::new(), timeout)?.options(root).call() {
        Err(error @ (Error::Timeout(_) | Error::HostNotFound)) => Err(explain(error)),
        Err(Error::Io(error)) if is_unreachable(&error) => Err(explain(error.into())),
        _ => Ok(()),
    }
}

fn is_unreachable(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{HostUnreachable, NetworkUnreachable};
    matches!(error.kind(), HostUnreachable | NetworkUnreachable)
}

/// Adds the headers that a proxy needs.
fn hook_agent(
    url: &Uri,
    headers: &mut Vec<(String, String)>,
    timeout: Duration,
) -> Result<Agent, String> {
    let (config, proxy) = (config(url, true, timeout), proxy::from_environment(url)?);
    Ok(match proxy {
        Some(proxy) if is_https(url) && proxy.protocol() == ProxyProtocol::Http => {
            proxy::tunnelling_agent(config.proxy(None).build(), &proxy)?
        }
        _ if is_https(url) => {
            let connector =
                ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
            let connector = connector.chain(ca_file::CaFileConnector::of_system()?);
            Agent::with_parts(config.proxy(proxy).build(), connector, DefaultResolver::default())
        }
        Some(proxy) if proxy.protocol() == ProxyProtocol::Http => {
            headers.extend(proxy::authorization(&proxy));
            proxy::forwarding_agent(config.proxy(None).build(), &proxy)
        }
        _ => config.proxy(proxy).build().new_agent(),
    })
}

fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

fn config(url: &Uri, verify_tls: bool, timeout: Duration) -> ConfigBuilder<AgentScope> {
    // Loading takes milliseconds. Certificates that cannot be read are left out, and so are not trusted.
    let roots =
        (verify_tls && is_https(url)).then(|| rustls_native_certs::load_native_certs().certs);
    let roots = roots.iter().flatten().map(|der| Certificate::from_der(der).to_owned());
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(provider())
        .root_certs(roots.into())
        .disable_verification(!verify_tls);
    Config::builder()
        .tls_config(tls.build())
        .timeout_global(Some(timeout))
        .max_redirects(0)
        .http_status_as_error(false)
        .user_agent("crm")
}

#[allow(
    deprecated,
    reason = "ring has no post-quantum key exchange, but is our one source of cryptography"
)]
pub fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

const INVALID_URL: &str = "the URL is not valid";

fn explain(error: Error) -> String {
    match error {
        Error::BadUri(_) | Error::Http(_) => INVALID_URL.to_owned(),
        Error::Timeout(_) => "no complete answer in time".to_owned(),
        Error::Protocol(error) => format!("the answer is not valid HTTP: {error}"),
        Error::Io(error) => error.to_string(),
        other => other.to_string(),
    }
}

/// Resolves every host to one address.
#[derive(Debug)]
struct Fixed(SocketAddr);

impl Resolver for Fixed {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let mut addresses = self.empty();
        addresses.push(self.0);
        Ok(addresses)
    }
}
