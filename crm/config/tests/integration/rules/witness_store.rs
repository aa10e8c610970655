//! A witness in etcd or S3.

use crate::rules::{ARMED, errors, warnings};
use crm_config::{NoCatalog, Protection, budget, check, parse};
use crm_core::model::WitnessStore;
use crm_core::types::time::Span;

const ETCD: &str = "{etcd: {endpoints: [https://etcd1:2379/, \"https://[fd00::2]:2379\"], \
                    ca_file: /ca, cert_file: /cert, key_file: /key}}";
const S3: &str = "{s3: {url: https://s3.example.org/bucket/shop, credentials_file: /etc/crm/s3}}";

fn with(witness: &str) -> String {
    format!("{ARMED}fencing: none\nwitness: {witness}\n")
}

#[test]
fn a_store_is_a_third_vote_that_lets_watchdogs_protect_data() {
    for witness in [ETCD, S3] {
        let groups = "groups: {db: {resources: [{systemd: db}]}}\n";
        let text = format!("cluster: x\n{}{groups}", with(witness));
        let checked = check("x", &text, &NoCatalog);
        let cluster = checked.cluster.unwrap_or_else(|| panic!("{:?}", checked.diagnostics));
        assert_eq!(budget(&cluster)[0].protection, Protection::Watchdog);
        assert_eq!((cluster.witness, cluster.timing.lease), (None, Span::secs(5)));
    }
    let cluster = parse(&format!("cluster: x\n{}", with(ETCD))).unwrap();
    let Some(WitnessStore::Etcd(etcd)) = cluster.witness_store else { panic!("no etcd") };
    assert_eq!(etcd.endpoints, ["https://etcd1:2379", "https://[fd00::2]:2379"]);
    assert_eq!(etcd.key, "/crm/x/witness");
}

#[test]
fn each_mistake_in_a_store_is_one_error() {
    let s3 = |url: &str| format!("{{s3: {{url: \"{url}\", credentials_file: /s3}}}}");
    let urls = [
        "s3://b/k",
        "https://h",
        "https://k:s@h/b",
        "https://h:0/b",
        "https://h/b?x",
        "https://h/../b",
    ];
    for url in urls {
        assert_eq!(errors(&with(&s3(url))), ["invalid value for `url`"], "{url}");
    }
    for (witness, error) in [
        ("{etcd: {}}", "`etcd` has no `endpoints`"),
        ("{etcd: {endpoints: []}}", "invalid value for `endpoints`"),
        ("{etcd: {endpoints: [etcd1:2379]}}", "invalid value for `endpoints`"),
        ("{etcd: {endpoints: [https://e/v3]}}", "invalid value for `endpoints`"),
        ("{etcd: {endpoints: https://e, cert_file: /c}}", "`etcd` has no `key_file`"),
        ("{etcd: {endpoints: http://e, ca_file: /c}}", "`ca_file` has no effect without TLS"),
        ("{etcd: {endpoints: https://e, password: x}}", "`etcd` has no key `password`"),
        ("{s3: {url: https://h/b}}", "`s3` has no `credentials_file`"),
        ("{s3: {url: https://h/b, credentials_file: s3}}", "invalid value for `credentials_file`"),
        ("{address: 10.0.0.9, etcd: {endpoints: https://e}}", "a cluster has only one witness"),
    ] {
        assert_eq!(errors(&with(witness)), [error], "{witness}");
    }
    let alone = format!("nodes: {{a: {{links: [10.0.0.1]}}}}\nfencing: none\nwitness: {S3}\n");
    assert_eq!(errors(&alone), ["a witness in a store needs two voting nodes"]);
}

#[test]
fn a_lease_without_room_for_a_slow_request_is_a_warning() {
    let is_warned = |heartbeat: &str| {
        let found = warnings(&format!("{}heartbeat: {heartbeat}\n", with(S3)));
        found.iter().any(|warning| warning == "`lease` is short for a witness in a store")
    };
    assert_eq!(
        ["{lease: 2s}", "{lease: 4s}", "{deadtime: 9s}"].map(is_warned),
        [true, false, false]
    );
}

#[test]
fn unfit_providers_and_times_are_refused_unless_they_are_in_force() {
    let at = |host| with(&S3.replace("s3.example.org", host));
    for (text, error) in [
        (at("b.storage.googleapis.com:443"), "Google Cloud Storage cannot hold the witness's vote"),
        (at("a.r2.cloudflarestorage.com"), "Cloudflare R2 cannot hold the witness's vote"),
        (with(S3) + "heartbeat: {deadtime: 10s}\n", "`watchdog` is too short for this `deadtime`"),
    ] {
        assert_eq!(errors(&text), [error]);
        assert!(parse(&format!("cluster: x\n{text}")).is_ok());
    }
}

#[test]
fn a_lease_must_outlast_an_election_in_etcd() {
    let is_warned = |lease: &str| {
        let found = warnings(&format!("{}heartbeat: {{lease: {lease}}}\n", with(ETCD)));
        found.iter().any(|warning| warning == "`lease` is short for an election in etcd")
    };
    assert_eq!(["3900ms", "4s"].map(is_warned), [true, false]);
}
