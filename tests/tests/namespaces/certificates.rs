//! Certificates that expire soon or have expired, in health checks and in managed services.

use super::support::{TWO, WEB, bring_home, patient, wait_whole, with_device};
use crm_test_support::TempDir;
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::postgresql::{Pair, WRITERS};
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);
const CODE: &str = "certificate-expiry";

/// Writes `server.pem` for `localhost`, with its key `key.pem` and its authority `ca.pem`. Returns
/// its expiry in RFC 3339. `end` is a time for `date`.
pub(crate) fn issue_certificate(directory: &Path, end: &str) -> String {
    let script = "test -e key.pem || openssl ecparam -genkey -name prime256v1 -noout -out key.pem
        test -e ca.pem || openssl req -x509 -key key.pem -subj /CN=ca -days 900 -out ca.pem
        printf '%s\\n' [ca] default_ca=c [c] database=index serial=serial new_certs_dir=. \
            default_md=sha256 policy=p copy_extensions=copy [p] commonName=supplied >ca.cnf
        : >index; echo 01 >serial; end=$(date -d \"$0\" +%s)
        openssl req -new -key key.pem -subj /CN=localhost -addext subjectAltName=DNS:localhost >csr
        openssl ca -batch -notext -config ca.cnf -cert ca.pem -keyfile key.pem -in csr -out new \
            -startdate 200101000000Z -enddate $(date -ud @$end +%y%m%d%H%M%SZ)
        mv new server.pem; chmod 755 .; chmod 644 *.pem; date -ud @$end +%FT%TZ";
    let done = Command::new("sh").args(["-ec", script, end]).current_dir(directory).output();
    let done = done.expect("a shell");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8_lossy(&done.stdout).trim().to_owned()
}

/// Waits until the problems with this code in beta's status are as expected, and returns them.
fn wait_problems(lab: &Laboratory, code: &str, is_it: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let mut found = Vec::new();
    lab.wait(&format!("the expected problems {code}"), LIMIT, |lab| {
        std::thread::sleep(Duration::from_millis(200));
        let status = lab.node("beta").run("crm", &["status", "--json"]).stdout;
        let status: Value = serde_json::from_str(&status).unwrap_or_default();
        let Some(all) = status["problems"].as_array() else { return false };
        found = all.iter().filter(|problem| problem["code"] == code).cloned().collect();
        is_it(&found)
    });
    found
}

/// Waits until one risk names the certificate of both nodes, and until a renewal has ended it.
pub(crate) fn is_reported_until_renewed(lab: &Laboratory, directory: &Path, expires: &str) {
    let of_both = |all: &[Value]| all.len() == 1 && all[0]["details"]["nodes"][1] == "beta";
    let problem = wait_problems(lab, CODE, of_both).remove(0);
    let what = problem["what"].as_str().expect("a text");
    assert!(what.contains("server.pem of service") && what.ends_with(expires), "{what}");
    assert_eq!(problem["gravity"], "risk");

    issue_certificate(directory, "15 days");
    wait_problems(lab, CODE, <[Value]>::is_empty);
}

/// The command of a web server on this port, and a check of it.
fn web_server(directory: &Path, port: u16) -> (String, String) {
    let at = directory.display();
    let settings = format!(
        "daemon off; pid /run/lock/{port}.pid; events {{}} http {{ access_log off; server {{ \
         listen {port} ssl; ssl_certificate {at}/server.pem; ssl_certificate_key {at}/key.pem; \
         return 200; }} }}"
    );
    std::fs::write(directory.join(format!("{port}.conf")), settings).expect("a file");
    (
        format!("/usr/sbin/nginx -e stderr -c {at}/{port}.conf"),
        format!("{{http: 'https://localhost:{port}/', ca_file: {at}/ca.pem, interval: 500ms}}"),
    )
}

/// A resource, a service and a named check that see one certificate. No start would time out.
fn web_pair(end: &str) -> (Laboratory, String) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let expires = issue_certificate(&lab.directory, end);
    let [(web, web_check), (proxy, proxy_check)] =
        [443, 444].map(|port| web_server(&lab.directory, port));
    let slow = "timeouts: {start: 1h}";
    let rest = format!(
        "  web:
    prefer: alpha
    needs: [proxy, page]
    resources:
      - process: {{command: {web}, check: {web_check}, {slow}}}
      - vip: {WEB}/24
services:
  proxy: {{agent: process, kind: everywhere, command: {proxy}, check: {proxy_check}, {slow}}}
checks:
  page: {proxy_check}
  lax: {{http: 'https://localhost:444/', tls_verify: false}}
"
    );
    lab.found(&patient(&with_device(&lab, &rest)));
    (lab, expires)
}

#[test]
fn every_https_check_names_a_certificate_that_expires_within_two_weeks() {
    let (lab, expires) = web_pair("13 days");
    bring_home(&lab, "web", "alpha");
    let problems = wait_problems(&lab, CODE, |all| all.len() == 4);
    for problem in &problems {
        assert_eq!(problem["gravity"], "risk");
        assert_eq!(problem["details"]["expires"], expires);
        assert_eq!(problem["details"]["has_expired"], false);
    }

    issue_certificate(&lab.directory, "15 days");
    for node in TWO {
        lab.node(node).script("kill -HUP $(cat /run/lock/44?.pid)");
    }
    wait_problems(&lab, CODE, <[Value]>::is_empty);
    assert!(!lab.logs().contains("resource-failed"), "{}", lab.logs());
}

#[test]
fn an_expired_certificate_delays_no_takeover() {
    let (lab, _) = web_pair("1 day ago");
    wait_whole(&lab);
    let has_expired = |problem: &Value| problem["details"]["has_expired"] == true;
    wait_problems(&lab, CODE, |all| all.len() == 4 && all.iter().all(has_expired));
    let mut owner = None;
    lab.wait("a node has the address", LIMIT, |lab| {
        owner = TWO.iter().position(|node| lab.node(node).has_address(WEB));
        owner.is_some()
    });

    let owner = owner.expect("an owner");
    lab.power_off(TWO[owner]);
    lab.wait("the other node serves", LIMIT, |lab| lab.node(TWO[1 - owner]).has_address(WEB));
}

#[test]
fn postgresql_names_its_certificate_and_a_read_only_primary_without_a_restart() {
    let (pair, directory) = (Pair::new(&["sync: on"]), TempDir::new());
    let expires = issue_certificate(&directory, "13 days");
    let at = directory.path().display();
    pair.lab.node("alpha").script(&format!("chown postgres {at}/key.pem; chmod 600 {at}/key.pem"));
    let set = |node: &str, setting: &str| {
        pair.sql(node, &format!("ALTER SYSTEM {setting}"));
        pair.sql(node, "SELECT pg_reload_conf()");
    };
    for node in TWO {
        set(node, &format!("SET ssl_cert_file = '{at}/server.pem'"));
        set(node, &format!("SET ssl_key_file = '{at}/key.pem'"));
        set(node, "SET ssl = on");
    }
    is_reported_until_renewed(&pair.lab, &directory, &expires);

    let started = || pair.sql("alpha", "SELECT pg_postmaster_start_time(), pg_is_in_recovery()");
    let before = started();
    let wait_remedy = |remedy: &str| {
        let has_remedy = |problem: &Value| problem["why"].to_string().contains(remedy);
        wait_problems(&pair.lab, "server-fault", |all| all.iter().any(has_remedy));
    };
    set("alpha", "SET default_transaction_read_only = on");
    wait_remedy("ALTER SYSTEM RESET");
    set("alpha", "RESET default_transaction_read_only");
    wait_problems(&pair.lab, "server-fault", <[Value]>::is_empty);
    assert_eq!(started(), before);
}

#[test]
fn a_managed_primary_serves_and_fails_over_with_an_expired_certificate_in_its_check() {
    let (mut pair, directory) = (Pair::without_database(Options::new(TWO, 1)), TempDir::new());
    issue_certificate(&directory, "1 day ago");
    let (server, check) = web_server(&directory, 443);
    pair.install("--data-checksums");
    for node in TWO {
        pair.lab.node(node).script(&format!("{server} </dev/null >/dev/null 2>&1 &"));
    }
    pair.found(&pair.protection_yaml(), &["sync: on", &format!("check: {check}")]);
    pair.init();
    let (primary, standby) = pair.wait_for_standby();
    wait_problems(&pair.lab, CODE, |all| all.len() == 1);

    pair.lab.power_off(primary);
    pair.lab.wait("the standby serves", LIMIT, |lab| lab.node(standby).has_address(WRITERS));
    assert_eq!(pair.sql(standby, "SELECT pg_is_in_recovery()").trim(), "f");
}
