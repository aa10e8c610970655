//! The HTTP server: read-only, one request for each connection, and limits on slow and many clients.

use crate::access::{Access, Login, Policy};
use crate::clients::{Client, Clients};
use crate::refused_logins::RefusedLogins;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::future::ready;
use std::io::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;

/// Requests that are answered at once. Further ones wait.
const THREADS_MAX: usize = 32;
/// How many of them may be other than health checks.
const OTHERS_MAX: usize = 4;
/// Connections that wait to be accepted. Beyond that, a health check would wait a second for TCP.
const BACKLOG: i32 = 1024;
/// The longest request, with all its headers.
const REQUEST_BYTES_MAX: usize = 16 * 1024;
/// How long a client may take for its TLS handshake, and then to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 10 });
/// How long a whole connection may last.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: u8 = 22;

const BUSY: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\ntoo many clients; try again\n";
/// The page loads nothing from elsewhere, and no other page may frame it.
const HEADERS: [(&str, &str); 4] = [
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
         img-src data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
    ),
];

type HttpResponse = hyper::Response<String>;

/// What a route answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) kind: &'static str,
    pub(crate) body: String,
}

impl Response {
    pub(crate) fn text(status: u16, body: impl Into<String>) -> Response {
        Response { status, kind: "text/plain; charset=utf-8", body: body.into() }
    }
}

/// What all connections share.
struct Server {
    route: Box<dyn Fn(&str) -> Response + Send + Sync>,
    access: Access,
    others: Arc<Semaphore>,
    /// One password is checked at a time, so that failed logins cannot occupy every processor.
    password_checks: Arc<Semaphore>,
    refused_logins: RefusedLogins,
    log: fn(&str),
}

struct Connection {
    server: Arc<Server>,
    client: Client,
    address: IpAddr,
    /// The policy in force when the client connected.
    policy: Arc<Policy>,
}

/// Serves until the process ends. `route` gets the path with its query, and may block.
pub(crate) fn serve(
    listener: std::net::TcpListener,
    access: Access,
    log: fn(&str),
    route: impl Fn(&str) -> Response + Send + Sync + 'static,
) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    socket2::SockRef::from(&listener).listen(BACKLOG)?;
    let clients = Arc::new(Clients::default());
    let server = Arc::new(Server {
        route: Box::new(route),
        access,
        others: Arc::new(Semaphore::new(OTHERS_MAX)),
        password_checks: Arc::new(Semaphore::new(1)),
        refused_logins: RefusedLogins::default(),
        log,
    });

    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.max_blocking_threads(THREADS_MAX).enable_all().build()?.block_on(async {
        let listener = TcpListener::from_std(listener)?;
        loop {
            match listener.accept().await.map(|(stream, from)| (stream, from.ip(), clients.admit()))
            {
                Ok((stream, address, Some(client))) => {
                    let (server, policy) = (server.clone(), server.access.policy());
                    let connection = Connection { server, client, address, policy };
                    tokio::spawn(Arc::new(connection).run(stream));
                }
                Ok((_, _, None)) if server.access.has_tls() => {}
                Ok((stream, _, None)) => drop(stream.into_std().map(|mut it| it.write(BUSY))),
                // Out of descriptors.
                Err(_) if clients.close_oldest() => {}
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
            // Let a displaced connection close, and the new one read its request.
            tokio::task::yield_now().await;
        }
    })
}

impl Connection {
    async fn run(self: Arc<Self>, stream: TcpStream) {
        tokio::select! {
            _ = timeout(CONNECTION_TIMEOUT, self.serve(stream)) => {}
            () = self.client.displaced() => {}
        }
    }

    async fn serve(self: &Arc<Self>, stream: TcpStream) -> io::Result<()> {
        let respond = |request| self.clone().respond(request);
        let Some(tls) = &self.policy.tls else { return exchange(stream, respond).await };

        let (deadline, mut first_byte) = (Instant::now() + REQUEST_TIMEOUT, [0]);
        timeout_at(deadline, stream.peek(&mut first_byte)).await??;
        if first_byte != [TLS_HANDSHAKE] {
            let refusal = || Response::text(400, "this port expects TLS; use https://\n");
            return exchange(stream, |_| ready(self.with_headers(refusal()))).await;
        }

        // The handshake and the answer are several small writes, which must not wait for an ACK.
        stream.set_nodelay(true)?;
        // Boxed, so that a connection without TLS does not pay for its large state.
        let handshake = TlsAcceptor::from(tls.clone()).accept(stream);
        let stream = Box::new(Box::pin(timeout_at(deadline, handshake)).await??);
        exchange(stream, respond).await
    }

    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> io::Result<HttpResponse> {
        let target = request.uri().path_and_query().map_or("", |target| target.as_str()).to_owned();
        let is_health = target.starts_with("/health");
        // HAProxy's `option httpchk` asks with OPTIONS.
        let reads = matches!(*request.method(), Method::GET | Method::HEAD)
            || is_health && request.method() == Method::OPTIONS;
        if !reads {
            return self.with_headers(Response::text(405, "this service is read-only; use GET\n"));
        }

        if is_health {
            self.client.awaits_health();
        }
        let may_read = self.may_read(request.headers().get(AUTHORIZATION), is_health).await;
        if !may_read && !is_health {
            return self.with_headers(Response::text(401, "log in with a user and a password\n"));
        }

        let turn =
            if is_health { None } else { self.server.others.clone().acquire_owned().await.ok() };
        // The turn lasts until the answer is counted, even if the client has left.
        let connection = self.clone();
        let answer = move || {
            let response = (connection.server.route)(&target);
            let response = if may_read { response } else { Response::text(response.status, "") };
            connection.client.answered(response.body.len());
            drop(turn);
            response
        };
        self.with_headers(spawn_blocking(answer).await?)
    }

    /// Whether the client has logged in, or needs no login.
    async fn may_read(&self, authorization: Option<&HeaderValue>, is_health: bool) -> bool {
        let Some(users) = self.policy.users.clone() else { return true };
        let Some(login) = authorization.and_then(|header| Login::parse(header.as_bytes())) else {
            return false;
        };
        if users.remembers(&login) {
            return true;
        }

        // A health check does without its details rather than wait behind other logins.
        let checks = self.server.password_checks.clone();
        let turn = if is_health {
            checks.try_acquire_owned().ok()
        } else {
            checks.acquire_owned().await.ok()
        };
        let Some(turn) = turn else { return false };
        let check = move || {
            let is_valid = users.verify(&login);
            drop(turn);
            is_valid
        };
        let is_valid = spawn_blocking(check).await.unwrap_or(false);
        if !is_valid {
            let line = self.server.refused_logins.add(self.address, Instant::now().into_std());
            line.iter().for_each(|line| (self.server.log)(line));
        }
        is_valid
    }

    fn with_headers(&self, Response { status, kind, body }: Response) -> io::Result<HttpResponse> {
        let mut head = hyper::Response::builder().status(status).header(CONTENT_TYPE, kind);
        if status == 401 {
            head = head.header(WWW_AUTHENTICATE, "Basic realm=\"crm\", charset=\"UTF-8\"");
        }
        let head = HEADERS.into_iter().fold(head, |head, (name, value)| head.header(name, value));

        let mut response = head.body(body).map_err(io::Error::other)?;
        // A configured header replaces the built-in one of that name.
        response.headers_mut().extend(self.policy.headers.clone());
        Ok(response)
    }
}

/// Reads one request, and writes its response.
async fn exchange<F: Future<Output = io::Result<HttpResponse>>>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    respond: impl Fn(Request<Incoming>) -> F,
) -> io::Result<()> {
    http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT)
        .max_buf_size(REQUEST_BYTES_MAX)
        .keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(stream), service_fn(respond))
        .await
        .map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::CLIENTS_MAX;
    use std::io::Read;
    use std::net::{SocketAddr, TcpStream};

    fn start() -> SocketAddr {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address");
        let echo = |target: &str| Response::text(200, target);
        std::thread::spawn(move || serve(listener, Access::default(), |_| {}, echo));
        address
    }

    fn send(address: SocketAddr, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        stream.write_all(request.as_bytes()).expect("sent");
        stream
    }

    fn answer(mut stream: TcpStream) -> String {
        let mut text = String::new();
        let read = stream.read_to_string(&mut text);
        assert!(!read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock), "still open");
        text
    }

    #[test]
    fn only_short_requests_that_read_are_routed() {
        let address = start();
        let ask = |request: &str| answer(send(address, request));
        let get = ask("GET /a?b HTTP/1.1\r\n\r\n");
        assert!(
            get.ends_with("\r\n\r\n/a?b") && get.contains("Content-Security-Policy: "),
            "{get}"
        );
        let head = ask("HEAD /a HTTP/1.0\r\n\r\n");
        assert!(head.contains("Content-Length: 2") && head.ends_with("\r\n\r\n"), "{head}");
        assert!(ask("POST / HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 405"));
        assert!(ask("OPTIONS / HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 405"));
        assert!(ask("OPTIONS /health/web HTTP/1.0\r\n\r\n").starts_with("HTTP/1.0 200"));
        assert!(ask("nonsense\r\n\r\n").starts_with("HTTP/1.1 400"));
        let long = format!("GET / HTTP/1.1\r\nA: {}\r\n\r\n", "a".repeat(2 * REQUEST_BYTES_MAX));
        assert!(!ask(&long).contains(" 200 "));
    }

    #[test]
    fn slow_clients_do_not_fail_a_health_check() {
        let address = start();
        let slow: Vec<_> = (0..3 * CLIENTS_MAX).map(|_| send(address, "GET / HT")).collect();
        assert!(answer(send(address, "GET /health HTTP/1.1\r\n\r\n")).starts_with("HTTP/1.1 200"));
        assert!(slow.into_iter().all(|stream| !answer(stream).contains(" 200 ")));
    }
}
