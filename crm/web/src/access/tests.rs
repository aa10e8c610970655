//! The server with certificates from `openssl`, and with `curl` as its client.

use super::*;
use crate::clients::CLIENTS_MAX;
use crate::http::{Response, serve};
use crm_test_support::TempDir;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;

const TLS: &str = "tls_server_config:\n  cert_file: web.crt\n  key_file: web.key\n";
/// From `htpasswd -nBC 4`, for the passwords `se:cret` and `pässword`.
const ANN: &str =
    "basic_auth_users:\n  ann: $2y$04$ol8sNtjqaZpg10cRCKFYaeDF9TWojyXtbE0EBSmDESOSkDHt/HF0S\n";
const BOB: &str =
    "basic_auth_users:\n  bob: $2y$04$SNRmvw5WPSfkcZZVcD4Ss.v5uZZbVB.LJqrl22a1npj2CqqDxHOV2\n";
const REFUSED: &str = "000";

/// A directory with the self-signed certificates `web` and `next`.
struct Site(TempDir);

/// A running server. The test polls its files, instead of a thread.
struct Server {
    site: Site,
    watcher: Watcher,
    address: SocketAddr,
}

impl Site {
    fn new() -> Site {
        let site = Site(TempDir::new());
        site.issue("web", "");
        site.issue("next", "");
        site
    }

    fn issue(&self, name: &str, options: &str) {
        self.openssl(&format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN={name} \
             -addext subjectAltName=IP:127.0.0.1 -keyout {name}.key -out {name}.crt {options}"
        ));
    }

    fn openssl(&self, words: &str) {
        let mut openssl = Command::new("openssl");
        let done = openssl.current_dir(self.0.path()).args(words.split_whitespace()).output();
        assert!(done.as_ref().expect("openssl").status.success(), "{done:?}");
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).expect(name)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).expect(name);
    }

    fn load(&self, config: &str) -> Result<Watcher, AccessError> {
        self.write("web.yml", config);
        Watcher::start(&self.0.path().join("web.yml"))
    }

    fn serve(self, config: &str) -> Server {
        let watcher = self.load(config).expect("a valid configuration");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (address, access) = (listener.local_addr().expect("bound"), watcher.access.clone());
        let route = |target: &str| {
            Response::text(if target == "/health/down" { 503 } else { 200 }, "details ")
        };
        std::thread::spawn(move || serve(listener, access, |_| {}, route));
        Server { site: self, watcher, address }
    }
}

impl Server {
    /// Returns the body, followed by the status code.
    fn curl(&self, scheme: &str, path: &str, options: &str) -> String {
        let mut curl = Command::new("curl");
        curl.current_dir(self.site.0.path());
        curl.args(["-q", "-s", "--noproxy", "*", "--max-time", "20", "-w", "%{http_code}"]);
        curl.args(options.split_whitespace()).arg(format!("{scheme}://{}{path}", self.address));
        String::from_utf8_lossy(&curl.output().expect("curl").stdout).into_owned()
    }

    /// Trusts the certificate that is in `web.crt` now.
    fn get(&self, path: &str, options: &str) -> String {
        self.curl("https", path, &format!("--cacert web.crt {options}"))
    }

    /// Writes a file, and returns the result of the reload.
    fn change(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.site.write(name, text);
        assert!(self.watcher.poll().is_none(), "a file that may still be growing was loaded");
        let result = self.watcher.poll().expect("a reload");
        assert!((0..3).all(|_| self.watcher.poll().is_none()), "one change was loaded twice");
        result.map_err(|error| error.to_string())
    }
}

#[test]
fn a_login_guards_everything_except_the_status_code_of_a_health_check() {
    let server = Site::new().serve(&format!("{TLS}{ANN}"));
    for path in ["/", "/metrics", "/status.json", "/dashboard.json", "/x/../health"] {
        assert!(server.get(path, "--path-as-is").ends_with("401"), "{path}");
        assert_eq!(server.get(path, "-u ann:se:cret"), "details 200");
    }
    assert!(server.get("/", "-i").contains("Www-Authenticate: Basic realm=\"crm\""));

    // The right password is remembered by now, which must not help a wrong one.
    for wrong in ["-u ann:se", "-u ann:", "-u bob:se:cret", "-u :", "--oauth2-bearer se:cret"] {
        assert!(server.get("/metrics", wrong).ends_with("401"), "{wrong}");
        assert_eq!(server.get("/health", wrong), "200");
    }
    assert_eq!(server.get("/health/web", "-X OPTIONS"), "200");
    assert_eq!(server.get("/health/down", ""), "503");
    assert_eq!(server.get("/health/down", "-u ann:se:cret"), "details 503");
}

#[test]
fn tls_and_the_login_each_work_alone() {
    assert_eq!(Site::new().serve(TLS).get("/health", ""), "details 200");
    let server = Site::new().serve(BOB);
    assert!(server.curl("http", "/", "").ends_with("401"));
    assert_eq!(server.curl("http", "/health", "-u bob:pässword"), "details 200");
}

#[test]
fn only_an_accepted_password_is_remembered() {
    let policy = Site::new().load(ANN).expect("valid").access.policy();
    let users = policy.users.as_ref().expect("users");
    let login = |header: &str| Login::parse(header.as_bytes()).expect("a login");
    // ann:se:cret and ann:x
    let (right, wrong) = (login("basic YW5uOnNlOmNyZXQ="), login("Basic YW5uOng="));
    assert!(!users.remembers(&right) && !users.verify(&wrong) && !users.remembers(&wrong));
    assert!(users.verify(&right) && users.remembers(&right) && !users.remembers(&wrong));
}

#[test]
fn plain_http_to_the_tls_port_is_told_so_and_gets_nothing() {
    let answer = Site::new().serve(TLS).curl("http", "/metrics", "");
    assert_eq!(answer, "this port expects TLS; use https://\n400");
}

#[test]
fn a_renewal_takes_effect_only_when_it_is_complete() {
    let mut server = Site::new().serve(TLS);
    server.site.write("old.crt", &server.site.read("web.crt"));
    let presents = |server: &Server, name: &str| {
        server.curl("https", "/", &format!("--cacert {name}.crt")) == "details 200"
    };
    let (certificate, key) = (server.site.read("next.crt"), server.site.read("next.key"));

    for (file, text, fault) in [
        ("web.crt", "", "web.yml:2:14: this is not a complete certificate"),
        ("web.crt", &certificate[..300], "web.yml:2:14: this is not a complete certificate"),
        ("web.crt", &certificate, "web.yml:3:13: this key does not belong"),
        ("web.key", &key[..100], "web.yml:3:13: this is not a complete private key"),
    ] {
        let error = server.change(file, text).expect_err(fault);
        assert!(error.contains(fault), "{error}");
        assert!(presents(&server, "old") && !presents(&server, "next"), "{fault}");
    }
    assert_eq!(server.change("web.key", &key), Ok(()));
    assert!(presents(&server, "next") && !presents(&server, "old"));
}

#[test]
fn users_change_without_a_restart_but_a_truncated_file_removes_no_protection() {
    let mut server = Site::new().serve(&format!("{TLS}{ANN}"));
    assert_eq!(server.get("/", "-u ann:se:cret"), "details 200");
    assert_eq!(server.change("web.yml", &format!("{TLS}{BOB}")), Ok(()));
    assert!(server.get("/", "-u ann:se:cret").ends_with("401"));

    let cut = format!("{TLS}{}", &ANN[..40]);
    for (text, fault) in [("", "TLS"), (TLS, "a login"), (BOB, "TLS"), (&cut, "bcrypt")] {
        let error = server.change("web.yml", text).expect_err(fault);
        assert!(error.contains(fault), "{error}");
        assert!(server.get("/", "").ends_with("401"));
        assert_eq!(server.get("/", "-u bob:pässword"), "details 200");
    }
}

#[test]
fn client_certificates_are_verified() {
    let site = Site::new();
    let leaf = "-addext basicConstraints=CA:FALSE";
    site.issue("ca", "");
    site.issue("known", &format!("{leaf} -CA ca.crt -CAkey ca.key"));
    site.issue("unknown", &format!("{leaf} -CA next.crt -CAkey next.key"));
    let config = |kind| format!("{TLS}  client_ca_file: ca.crt\n  client_auth_type: {kind}\n");
    let answers = |server: &Server| {
        ["--cert known.crt --key known.key", "--cert unknown.crt --key unknown.key", ""]
            .map(|options| server.get("/health", options))
    };

    let mut server = site.serve(&config("VerifyClientCertIfGiven"));
    assert_eq!(answers(&server), ["details 200", REFUSED, "details 200"]);
    assert_eq!(server.change("web.yml", &config("RequireAndVerifyClientCert")), Ok(()));
    assert!(server.change("web.yml", TLS).is_err());
    assert_eq!(answers(&server), ["details 200", REFUSED, REFUSED]);
}

#[test]
fn versions_cipher_suites_curves_and_headers_are_honoured() {
    let mut server = Site::new().serve(&format!("{TLS}  min_version: TLS13\n"));
    assert_eq!(server.get("/", "--tls-max 1.2"), REFUSED);
    assert_eq!(server.get("/", ""), "details 200");

    let config = format!(
        "{TLS}  max_version: TLS12\n  curve_preferences: [CurveP521, CurveP384]\n  \
         cipher_suites: [TLS_RSA_WITH_AES_128_CBC_SHA, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]\n\
         http_server_config:\n  http2: true\n  headers:\n    \
         {{Strict-Transport-Security: max-age=60, Content-Security-Policy: default-src 'self'}}\n"
    );
    assert_eq!(server.change("web.yml", &config), Ok(()));
    for options in ["--tlsv1.3", "--ciphers ECDHE-ECDSA-AES128-GCM-SHA256", "--curves X25519:P-256"]
    {
        assert_eq!(server.get("/", options), REFUSED, "{options}");
    }
    let answer = server.get("/", "-i --ciphers ECDHE-ECDSA-AES256-GCM-SHA384");
    assert!(answer.contains("Strict-Transport-Security: max-age=60\r\n"), "{answer}");
    assert!(answer.contains("Policy: default-src 'self'\r\n"), "{answer}");
    assert_eq!(answer.matches("Content-Security-Policy").count(), 1, "{answer}");
}

#[test]
fn an_inline_rsa_key_in_the_traditional_format_works() {
    let site = Site::new();
    site.openssl("genrsa -traditional -out web.key 2048");
    site.openssl("req -x509 -key web.key -subj /CN=127.0.0.1 -out web.crt");
    let [certificate, key] =
        ["web.crt", "web.key"].map(|name| site.read(name).replace('\n', "\n    "));
    let config = format!("tls_server_config:\n  cert: |\n    {certificate}\n  key: |\n    {key}");
    assert_eq!(site.serve(&config).get("/", ""), "details 200");
}

#[test]
fn faults_name_their_position_and_no_secret() {
    let site = Site::new();
    let key = site.read("web.key");
    let key_line = key.lines().nth(1).expect("a line of the key");
    for (config, fault) in [
        ("basic_auth_users: {ann: hunter2}".to_owned(), "1:25: this password is not a bcrypt"),
        (ANN.replace("$04$", "$99$"), "2:8: this password is not a bcrypt"),
        (TLS.replace("web.key", "none.key"), "3:13: cannot read "),
        (TLS.replace("web.key", "web.crt"), "3:13: this is not a complete private key"),
        (TLS.replace("web.key", &format!("{key:?}")), "3:13: expected a file's name"),
        (format!("{TLS}  curve_preferences: [CurveP521]"), "4:23: crm web supports nothing"),
        (format!("{TLS}  cipher_suites: [RC4]"), "4:19: crm web supports nothing"),
    ] {
        let error = site.load(&config).err().expect(fault).to_string();
        assert!(error.contains(&format!("web.yml:{fault}")), "{error}");
        assert!(!error.contains("hunter2") && !error.contains(key_line), "{error}");
    }
}

#[test]
fn unfinished_handshakes_are_closed_and_do_not_fail_a_health_check() {
    let server = Site::new().serve(&format!("{TLS}{ANN}"));
    let connect = |number: usize| {
        let mut stream = TcpStream::connect(server.address).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        // Every other client sends nothing at all.
        stream.write_all(&[22, 3, 1][..number % 2 * 3]).expect("sent");
        stream
    };
    let slow: Vec<TcpStream> = (0..3 * CLIENTS_MAX).map(connect).collect();
    assert_eq!(server.get("/health", ""), "200");
    for mut stream in slow {
        let read = stream.read_to_end(&mut Vec::new());
        assert!(!read.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock));
    }
}

#[test]
fn a_health_check_does_not_wait_behind_the_checks_of_passwords() {
    let server = Site::new().serve(&ANN.replace("$04$", "$11$"));
    let log_in = |_| {
        let mut stream = TcpStream::connect(server.address).expect("it listens");
        let request = b"GET / HTTP/1.1\r\nAuthorization: Basic YW5uOng=\r\n\r\n";
        stream.write_all(request).expect("sent");
        stream
    };
    let queued: Vec<TcpStream> = (0..8).map(log_in).collect();
    assert_eq!(server.curl("http", "/health", "-u ann:x"), "200");

    let is_unanswered =
        |stream: &TcpStream| stream.set_nonblocking(true).is_ok() && stream.peek(&mut [0]).is_err();
    assert!(queued.iter().any(is_unanswered));
}
