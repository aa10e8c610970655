//! `pgsql`: verified TLS between the nodes, with real certificates.

use std::path::Path;
use std::process::Command;

use crate::common::isolated;
use crate::pgsql_managed_settings::{managed, optional, streams};
use crate::pgsql_pair::{Pair, attribute};

/// Makes two CAs. The first one signs certificates for the servers, for another host, and for the replication role.
fn make_certificates(directory: &Path) {
    let script = "key='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
        for ca in ca other-ca; do openssl req -x509 $key -subj /CN=$ca -keyout $ca.key -out $ca.crt; done
        for name in 127.0.0.1 elsewhere replicator; do
            openssl req $key -subj /CN=$name -keyout $name.key | openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -out $name.crt
        done
        chown postgres *.key *.crt; chmod 600 *.key";
    let done =
        Command::new("sh").args(["-ec", script]).current_dir(directory).output().expect("sh");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn copy_streaming_and_rewind_verify_the_server_and_use_the_client_certificate() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        make_certificates(directory);
        let file = |name: &str| directory.join(name).display().to_string();
        let with_server = |name, primary, server: &str| {
            let files = [
                ("cert", format!("{server}.crt")),
                ("key", format!("{server}.key")),
                ("ca", "ca.crt".to_owned()),
            ];
            let [cert, key, ca] =
                files.map(|(kind, name)| format!("ssl_{kind}_file={}", file(&name)));
            managed(&pair, name, primary, &["ssl=on", &cert, &key, &ca])
                // Nothing works without TLS and the client certificate.
                .with(
                    "role_hba",
                    "local all postgres trust\nhostssl all,replication replicator all cert",
                )
                .with("sslrootcert", &file("ca.crt"))
                .with("sslcert", &file("replicator.crt"))
                .with("sslkey", &file("replicator.key"))
        };
        let node = |name, primary| with_server(name, primary, "127.0.0.1");
        let foreign =
            |name, primary| node(name, primary).with("sslrootcert", &file("other-ca.crt"));

        node("b", "a").run("start").code(1).because("does not support SSL");
        let seen = with_server("a", "a", "elsewhere").run("status").ok();
        assert_eq!(optional(&seen, "settings_fault"), "");
        node("b", "a").run("start").code(1).because("does not match host name");
        node("a", "a").run("status").ok();
        foreign("b", "a")
            .run("start")
            .code(1)
            .because("certificate verify failed")
            .because("`sslrootcert`");
        let before_init = foreign("b", "a").with("role_primary", "").run("status").code(7);
        assert!(
            attribute(&before_init, "unfit").contains("certificate verify failed"),
            "{before_init:#?}"
        );

        node("b", "a").run("start").ok();
        streams(&node("b", "a"));
        let client = "SELECT client_dn FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)";
        assert_eq!(pair.sql("a", client), "/CN=replicator");

        // A change to a certificate that the standby would reject is taken back.
        let seen = with_server("a", "a", "elsewhere").run("status").ok();
        assert!(
            attribute(&seen, "settings_fault").contains("does not match host name"),
            "{seen:#?}"
        );

        // A standby that has its data starts nevertheless, and reports why it does not stream.
        node("b", "a").run("stop").ok();
        foreign("b", "a").run("start").ok();
        let seen = foreign("b", "a").run("status").ok();
        assert!(attribute(&seen, "degraded").contains("certificate verify failed"), "{seen:#?}");
        assert_eq!(attribute(&seen, "streams"), "no");
        node("b", "a").run("start").ok();
        streams(&node("b", "a"));
        assert_eq!(optional(&node("b", "a").run("status").ok(), "degraded"), "");

        pair.diverge();
        node("b", "b").run("promote").ok();
        foreign("a", "b").run("start").code(1).because("certificate verify failed");
        let started = node("a", "b").run("start").ok();
        let said = |text: &str| started.lines.iter().any(|line| line.contains(text));
        assert!(said("rewinding") && !said("a new copy"), "{started:#?}");
        streams(&node("a", "b"));
        assert_eq!(pair.sql("b", client), "/CN=replicator");

        node("a", "b").with("sslmode", "prefer").run("validate").code(6).because("without TLS");
        node("a", "b")
            .with("sslkey", &file("a/client.key"))
            .run("validate")
            .code(6)
            .because("outside `datadir`");
    });
}
