//! Planned moves with `drain`, among clients that keep their connections open. The address follows
//! a PostgreSQL primary, and has a web server and a stand-in for SSH behind it too.

use crate::table::Table;
use crm_tests::namespaces::{Laboratory, in_network_of};
use crm_tests::postgresql::{Connection, Pair, WRITERS};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(60);
const DELAY_MAX: Duration = Duration::from_secs(2);
const NEW_CLIENT_EVERY: Duration = Duration::from_millis(250);

/// `GET /N` is answered after N silent seconds.
const SERVERS: &str = "import http.server, socketserver, threading, time
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    def do_GET(self):
        time.sleep(float(self.path[1:]))
        self.send_response(200); self.send_header('Content-Length', 5); self.end_headers()
        self.wfile.write(b'done\\n')
    def log_message(self, *words): pass
class Login(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b'SSH-2.0\\n'); self.rfile.read()
socketserver.TCPServer.request_queue_size = 128
threading.Thread(target=socketserver.ThreadingTCPServer(('', 22), Login).serve_forever).start()
http.server.ThreadingHTTPServer(('', 80), Page).serve_forever()
";

/// It loads a page over each of six connections, and keeps them until its input ends.
const BROWSER: &str = "import http.client, sys
connections = [http.client.HTTPConnection(sys.argv[1]) for _ in range(6)]
for connection in connections: connection.request('GET', '/0'); connection.getresponse().read()
print('loaded', flush=True); sys.stdin.read()
";

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let pair = Pair::new(&[]);
    let (alpha, servers) = (pair.lab.node("alpha"), pair.lab.directory.join("servers.py"));
    std::fs::write(&servers, SERVERS).expect("a file");
    let service = format!(
        "services:\n  site: {{kind: everywhere, agent: process, command: python3 {}, \
         ready_tcp: '127.0.0.1:80'}}",
        servers.display()
    );
    let text = alpha.crm(&["config"]).replace("services:", &service);
    let text = text.replace("pg primary,", "pg primary, drain: 30s, needs: [site],");
    std::fs::write(alpha.etc("cluster.yaml"), text).expect("an edit");
    alpha.crm(&["apply", "--yes", "--wait"]);

    let (mut failed, mut delays) = (0, Vec::new());
    for seconds in [1, 2, 3].into_iter().cycle().take(rounds) {
        let (failures, longest_wait) = one_move(&pair, seconds);
        failed += failures;
        let delay = longest_wait.saturating_sub(Duration::from_secs(seconds.into()));
        delays.push(delay);
        if failures > 0 || delay > DELAY_MAX {
            let events = pair.lab.node("alpha").crm(&["events"]);
            let last = Vec::from_iter(events.lines().rev().take(20));
            eprintln!("a request of {seconds} s, newest event first:\n{}", last.join("\n"));
        }
    }

    let what = format!("failed in {rounds} planned moves among idle connections");
    table.values(&what, &[failed as f64], "requests", Some(0.0));
    table.times("  wait of a new client, beyond the longest request", &delays, None);
    let late = delays.iter().filter(|delay| **delay > DELAY_MAX).count();
    table.values("  in which that took over 2 s", &[late as f64], "moves", Some(0.0));
}

/// Switches over during a request and a transaction that take this long. Returns how many requests
/// have failed, and the longest wait of a new client.
fn one_move(pair: &Pair, seconds: u32) -> (usize, Duration) {
    let (_, standby) = pair.wait_for_standby();
    let (lab, client) = (&pair.lab, pair.lab.client_process());
    let session = || in_network_of(client, || Connection::open(WRITERS, PATIENCE));

    let mut browser = open_browser(lab);
    let mut login = connect(client, 22).expect("a login");
    login.read_exact(&mut [0; 8]).and_then(|()| login.write_all(b"SSH-2.0\n")).expect("a greeting");
    let mut pool = [(); 5].map(|()| session().expect("a session"));
    pool.iter_mut().for_each(|idle| drop(idle.query("SELECT 1").expect("an answer")));
    pool[0].query("BEGIN; SELECT txid_current()").expect("a transaction");

    let results = std::thread::scope(|scope| {
        let slow = scope.spawn(|| get(client, seconds));
        let transaction = scope.spawn(|| {
            std::thread::sleep(Duration::from_secs(seconds.into()));
            pool[0].query("COMMIT").is_ok()
        });
        let moved = scope.spawn(|| lab.node(standby).crm(&["migrate", "pg", standby]));

        let mut newcomers = Vec::new();
        while !moved.is_finished() {
            newcomers.push(scope.spawn(|| {
                let begun = Instant::now();
                get(client, 0).map(|_| begun.elapsed())
            }));
            std::thread::sleep(NEW_CLIENT_EVERY);
        }

        let waits = Vec::from_iter(newcomers.into_iter().map(|it| it.join().expect("a client")));
        let ended = [slow.join().is_ok_and(|it| it.is_ok()), transaction.join().unwrap_or(false)];
        let failed = waits.iter().map(Result::is_ok).chain(ended).filter(|is_ok| !is_ok).count();
        (failed, waits.into_iter().flatten().max().unwrap_or_default())
    });
    browser.wait().expect("the browser");
    results
}

fn open_browser(lab: &Laboratory) -> Child {
    let mut python = lab.client("python3");
    python.args(["-c", BROWSER, WRITERS]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut browser = python.spawn().expect("python3");
    browser.stdout.as_mut().expect("output").read_exact(&mut [0]).expect("the page is loaded");
    browser
}

fn connect(client: i32, port: u16) -> io::Result<TcpStream> {
    let address = SocketAddr::new(WRITERS.parse().expect("an address"), port);
    let stream = in_network_of(client, || TcpStream::connect_timeout(&address, PATIENCE))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    Ok(stream)
}

/// Returns the connection, which the server keeps open.
fn get(client: i32, seconds: u32) -> io::Result<TcpStream> {
    let mut stream = connect(client, 80)?;
    stream.write_all(format!("GET /{seconds} HTTP/1.1\r\nHost: site\r\n\r\n").as_bytes())?;
    let mut lines = BufReader::new(&stream).lines();
    match lines.find(|line| !matches!(line, Ok(line) if line != "done")) {
        Some(Ok(_)) => Ok(stream),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}
