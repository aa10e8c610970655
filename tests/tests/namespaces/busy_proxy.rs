//! HAProxy and nginx at their connection limit, and with HTTP/2 requests in a drain.

use super::certificates::issue_certificate;
use super::support::{TWO, WEB, bring_home, patient, with_device};
use crm_core::data::status::NeedState;
use crm_tests::namespaces::{Laboratory, Options, in_network_of};
use crm_tests::proxy_pair::Proxy;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

/// It notes each request, and answers `/slow` when the test allows that.
const BACK_END: &str = "import http.server, os, time
class Page(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        print(self.path, file=open('/run/lock/asked', 'a'))
        if self.path == '/second': time.sleep(1)
        while self.path == '/slow' and not os.path.exists('/run/lock/answer'): time.sleep(.1)
        self.send_response(200); self.send_header('Content-Length', 4); self.end_headers()
        self.wfile.write(b'done')
http.server.ThreadingHTTPServer.request_queue_size = 100
http.server.ThreadingHTTPServer(('127.0.0.1', 8000), Page).serve_forever()
";

/// Each proxy can pass 10 requests on at a time.
fn pair(proxy: Proxy, drain: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    issue_certificate(&lab.directory, "1 year");
    let at = lab.directory.display().to_string();
    let (command, settings) = match proxy {
        // If two threads of HAProxy 2.6 compete for its last connection, one can stop accepting.
        Proxy::Haproxy => (
            "/usr/sbin/haproxy -db -f",
            format!(
                "global\n maxconn 10\ndefaults\n mode http\n timeout connect 9s\n \
                 timeout client 9m\n timeout server 9m\nlisten site\n bind :80 thread 1\n \
                 bind :443 ssl crt {at}/server.pem alpn h2\n server web 127.0.0.1:8000\n\
                 frontend health\n bind 127.0.0.1:8404 thread 1\n monitor-uri /health\n"
            ),
        ),
        // A request takes two connections, and the listeners and the master's channel take four.
        Proxy::Nginx => (
            "/usr/sbin/nginx -e stderr -c",
            format!(
                "daemon off; pid /run/lock/nginx.pid; events {{ worker_connections 24; }} http {{ \
                 access_log off; ssl_certificate {at}/server.pem; \
                 ssl_certificate_key {at}/key.pem; proxy_read_timeout 9m; keepalive_timeout 9m; \
                 server {{ listen 80; listen 443 ssl http2; \
                 location / {{ proxy_pass http://127.0.0.1:8000; proxy_buffering off; }} }} \
                 server {{ listen 127.0.0.1:8404; return 200; }} }}"
            ),
        ),
    };
    std::fs::write(lab.directory.join("proxy.conf"), settings).expect("a file");
    std::fs::write(lab.directory.join("web.py"), BACK_END).expect("a file");
    lab.node("alpha").script(&format!(
        "cp {at}/key.pem {at}/server.pem.key; python3 {at}/web.py </dev/null >/dev/null 2>&1 &"
    ));

    let rest = format!(
        "  front: {{prefer: alpha, needs: [proxy], drain: {drain}, resources: [vip: {WEB}/24]}}
services:
  proxy:
    agent: process
    kind: everywhere
    command: {command} {at}/proxy.conf
    stop_timeout: 1s
    check: {{http: 'http://127.0.0.1:8404/health', interval: 1s, timeout: 1s}}
"
    );
    lab.found(&patient(&with_device(&lab, &rest)));
    bring_home(&lab, "front", "alpha");
    wait_on_alpha(&lab, "ss -Hltn sport 8000 | grep . && ss -Hltn sport 8404 | grep .");
    lab
}

fn wait_on_alpha(lab: &Laboratory, test: &str) {
    lab.wait(test, LIMIT, |lab| lab.node("alpha").run("sh", &["-c", test]).code == 0);
}

/// Begins as many slow requests as the proxy can take.
fn fill(lab: &Laboratory) -> Vec<TcpStream> {
    lab.node("alpha").script("rm -f /run/lock/answer /run/lock/asked");
    let request = |count| {
        let client = in_network_of(lab.client_process(), || TcpStream::connect((WEB, 80)));
        let mut client = client.expect("a connection");
        client.set_read_timeout(Some(LIMIT)).expect("a timeout");
        client.write_all(b"GET /slow HTTP/1.0\r\n\r\n").expect("a request");
        wait_on_alpha(lab, &format!("test $(wc -l </run/lock/asked) = {count}"));
        client
    };
    (1..=10).map(request).collect()
}

fn keeps_its_clients_unless_it_hangs(proxy: Proxy, name: &str) {
    let lab = pair(proxy, "1s");
    let clients = fill(&lab);
    // That takes many more probes than a failure does.
    lab.wait("the status says that the proxy is full", LIMIT, |lab| {
        std::thread::sleep(Duration::from_millis(500));
        let status = lab.node("beta").run("crm", &["status"]).stdout;
        assert!(lab.node("alpha").has_address(WEB), "{status}\n{}", lab.logs());
        status.contains("is full")
    });
    lab.node("alpha").script("touch /run/lock/answer");
    for mut client in clients {
        let mut answer = String::new();
        client.read_to_string(&mut answer).expect("an answer");
        assert!(answer.ends_with("done"), "{answer}");
    }
    lab.wait("the check passes again", LIMIT, |lab| {
        let needs = lab.view().and_then(|mut status| status.everywhere.pop());
        needs.is_some_and(|proxy| proxy.nodes.values().all(|node| node.state == NeedState::Healthy))
    });

    let _clients = fill(&lab);
    lab.node("alpha").script(&format!("kill -STOP $(pgrep -x {name})"));
    lab.wait("the address leaves the proxy that hangs", LIMIT / 4, |lab| {
        lab.node("beta").has_address(WEB)
    });
}

#[test]
fn a_full_haproxy_keeps_its_clients_unless_it_hangs() {
    keeps_its_clients_unless_it_hangs(Proxy::Haproxy, "haproxy");
}

#[test]
fn a_full_nginx_keeps_its_clients_unless_it_hangs() {
    keeps_its_clients_unless_it_hangs(Proxy::Nginx, "nginx");
}

/// A browser that has a slow request open, and has since fetched other pages on that connection.
fn browse(lab: &Laboratory) -> std::process::Child {
    lab.node("alpha").script("rm -f /run/lock/answer /run/lock/asked");
    let mut curl = lab.client("curl");
    curl.args("--noproxy * -sk -m 90 --http2 --parallel --parallel-max 2".split(' '));
    curl.args(["slow", "second", "quick"].map(|page| format!("https://{WEB}/{page}")));
    let browser = curl.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("curl");
    wait_on_alpha(lab, "grep quick /run/lock/asked && test $(ss -Htn sport 443 | wc -l) = 1");
    browser
}

/// A connection that has carried two requests.
fn keep_alive(lab: &Laboratory) -> TcpStream {
    let client = in_network_of(lab.client_process(), || TcpStream::connect((WEB, 80)));
    let mut client = client.expect("a connection");
    for _ in 0..2 {
        client.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").expect("a request");
        let (mut answer, mut byte) = (Vec::new(), [0]);
        while !answer.ends_with(b"done") {
            client.read_exact(&mut byte).expect("an answer");
            answer.extend(byte);
        }
    }
    client
}

#[test]
fn r43_a_drain_waits_for_a_slow_http2_request_and_not_for_an_idle_connection() {
    for proxy in [Proxy::Haproxy, Proxy::Nginx] {
        // The command would give up before this drain has ended.
        let lab = pair(proxy, "120s");
        let (browser, _idle) = (browse(&lab), keep_alive(&lab));
        let said = std::thread::scope(|scope| {
            let command = ["migrate", "front", "beta", "--timeout", "60s"];
            let beta = lab.node("beta");
            let said = scope.spawn(move || beta.crm(&command));
            wait_on_alpha(&lab, "nft list table inet crm_drain");
            lab.beats("alpha", 20);
            assert!(lab.node("alpha").has_address(WEB), "{proxy:?}\n{}", lab.logs());
            lab.node("alpha").script("touch /run/lock/answer");
            said.join().expect("a move")
        });
        assert!(said.contains("0 connections were cut"), "{proxy:?}: {said}");
        assert_eq!(browser.wait_with_output().expect("curl").stdout, b"donedonedone", "{proxy:?}");
    }
}

#[test]
fn a_slow_http2_request_that_outlasts_the_drain_is_counted() {
    let lab = pair(Proxy::Haproxy, "3s");
    let (mut browser, _idle) = (browse(&lab), keep_alive(&lab));
    let said = lab.node("beta").crm(&["migrate", "front", "beta"]);
    browser.kill().and_then(|()| browser.wait()).expect("curl");
    assert!(said.contains("1 connection was cut"), "{said}");
}
