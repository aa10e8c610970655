//! `cluster.yaml` as people type it.

use crm_config::{NoCatalog, Severity, check, outage_limits};
use crm_core::model::Cluster;
use crm_core::types::time::Span;

const USUAL: &str = "cluster: x
fencing: none
heartbeat: {deadtime: 1s, initdead: 60s}
nodes:
  a: {links: [10.0.0.1, 10.1.0.1], voter: true}
  b: {links: [10.0.0.2, 10.1.0.2]}
groups:
  web:
    prefer: [a, b]
    only_preferred: false
    resources:
      - vip: 10.0.0.9/24
      - vip: {address: 10.0.0.10, prefix: 23}
      - systemd:nginx
      - lsb:postfix
      - ocf:heartbeat:Dummy
";

fn with(usual: &str, typed: &str) -> String {
    assert!(USUAL.contains(usual), "{usual}");
    USUAL.replacen(usual, typed, 1)
}

#[test]
fn unambiguous_spellings_give_the_same_model() {
    let model = |text: &str| {
        let checked = check("x", text, &NoCatalog);
        checked.cluster.unwrap_or_else(|| panic!("{:?}", checked.diagnostics))
    };
    let expected: Cluster = model(USUAL);
    for (usual, typed) in [
        ("voter: true", "voter: yes"),
        ("voter: true", "voter: True"),
        ("only_preferred: false", "only_preferred: no"),
        ("only_preferred: false", "only_preferred: OFF"),
        ("/24", "/255.255.255.0"),
        ("prefix: 23", "prefix: 255.255.254.0"),
        ("systemd:nginx", "systemd: nginx"),
        ("lsb:postfix", "lsb: postfix"),
        ("ocf:heartbeat", "ocf::heartbeat"),
        ("Dummy\n", "Dummy\n---"),
        ("Dummy\n", "Dummy\r\n--- # end\r\n\r\n# more\r\n"),
    ] {
        assert_eq!(model(&with(usual, typed)), expected, "{typed}");
    }
    assert_eq!(model(&format!("---\n{USUAL}")), expected);
    let limits = outage_limits(&with("only_preferred: false", "max_outage: 10 sec"));
    assert_eq!(limits[&"web".into()], Span::secs(10));
}

#[test]
fn other_spellings_get_one_error_with_the_real_cause() {
    for (usual, typed, line, cause) in [
        ("web:", "web: &web", 8, "anchors"),
        ("[a, b]", "*nodes", 9, "aliases"),
        ("prefer: [a, b]", "<<: {prefer: a}", 9, "merge keys"),
        ("[a, b]", "!include nodes", 9, "tags"),
        ("groups:", "---\ngroups:", 7, "second YAML document"),
        ("[a, b]", "a, b", 9, "`prefer` has no brackets"),
        ("[a, b]", "a b", 9, "`prefer` has no brackets"),
        ("{links: [10.0.0.2, 10.1.0.2]}", "\n    links: 10.0.0.2, 10.1.0.2", 7, "has no brackets"),
        ("[10.0.0.2, 10.1.0.2]", "10.0.0.2, 10.1.0.2", 6, "a comma ends the value of `links`"),
        ("Dummy", "Dummy: {options: noatime,ro,sync}", 16, "a comma ends the value of `options`"),
        ("/24", "/255.0.255.0", 12, "must be an address"),
        ("60s", "1M", 3, "not a time"),
        ("voter: true", "voter: maybe", 5, "invalid value"),
    ] {
        let mut errors = check("x", &with(usual, typed), &NoCatalog).diagnostics;
        errors.retain(|found| found.severity == Severity::Error);
        let is_right =
            matches!(&errors[..], [only] if only.line == line && only.message.contains(cause));
        assert!(is_right, "{typed}: {errors:?}");
    }
}
