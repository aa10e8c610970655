//! Whole configurations: `tests/TOOL/NAME.txt` has the old files and what comes of them.
//!
//! A line `== NAME` begins a file; `== cluster.yaml`, the last one, is the expectation, or `refused` and why. `== drbd NAME…` and
//! `== scripts NAME…` say what the machine knows besides. With `== disk own` it is keepalived's machine and has no scripts, and
//! with `== disk other` it is another one. `INSTA_UPDATE=always` rewrites the expectations; read the difference before you commit it.

use crate::support::{self, EXPECTED, cases, parts};
use crm_config::{NoCatalog, Severity, check};
use crm_import::{File, ImportError, Imported};
use crm_test_support::assert_file;
use std::fs;

fn import(tool: &str, text: &str) -> Result<Imported, ImportError> {
    let (files, known) = parts(text);
    support::import(tool, files, &known)
}

#[test]
fn every_configuration_becomes_the_expected_one() {
    let cases = cases();
    for (tool, path) in &cases {
        let text = fs::read_to_string(path).unwrap();
        let (given, _) = text.split_once(EXPECTED).unwrap_or((&text, ""));
        let name = path.strip_prefix(env!("CARGO_MANIFEST_DIR")).unwrap().display();
        let came = match import(tool, given) {
            Ok(imported) => {
                let checked = check("cluster.yaml", &imported.yaml, &NoCatalog);
                let errors =
                    checked.diagnostics.iter().filter(|found| found.severity == Severity::Error);
                assert_eq!(errors.count(), 0, "{name}: {}", imported.yaml);
                let warnings = format!("{:?}", checked.diagnostics);
                assert!(!warnings.contains("`initdead` is short"), "{name}: {warnings}");
                for finding in imported.findings.iter().filter(|it| it.kind.needs_decision()) {
                    let words = finding.why.split(' ').next().unwrap();
                    assert!(imported.yaml.contains(words), "{name}: {finding}");
                }
                let file = |file: &File| format!("-- {}\n{}", file.name, file.text);
                let rest = imported.findings.iter().filter(|it| !it.kind.needs_decision());
                let rest: String = rest.map(|finding| finding.to_string() + "\n").collect();
                let files: String = imported.files.iter().map(file).collect();
                format!("{}{files}-- only in the report\n{rest}", imported.yaml)
            }
            Err(refused) => format!("refused: {refused}\n"),
        };
        assert_file(path, &format!("{given}{EXPECTED}{came}"));
    }
    assert!(cases.len() >= 30, "only {} configurations", cases.len());
}

/// Whatever is left of a file, or stands twice in it, is understood or refused.
#[test]
fn broken_files_never_panic() {
    for (tool, path) in cases() {
        let text = fs::read_to_string(path).unwrap();
        let given = text.split_once(EXPECTED).map_or(text.as_str(), |(given, _)| given);
        let (files, known) = parts(given);
        for (number, file) in files.iter().enumerate() {
            let lines: Vec<&str> = file.text.lines().collect();
            for cut in (0..lines.len()).step_by(lines.len() / 12 + 1) {
                let without = [&lines[..cut], &lines[cut + 1..]].concat().join("\n");
                let twice = [&lines[..=cut], &lines[cut..]].concat().join("\n");
                let half =
                    file.text.chars().take(file.text.chars().count() * cut / lines.len()).collect();
                for broken in [without, twice, half] {
                    let mut files = files.clone();
                    files[number].text = broken;
                    if let Ok(imported) = support::import(&tool, files, &known) {
                        assert!(crm_config::parse(&imported.yaml).is_ok(), "{}", imported.yaml);
                    }
                }
            }
        }
    }
}

/// Each size is refused before the work that would grow with it.
#[test]
fn input_past_a_limit_is_refused() {
    let many =
        |count: usize, each: &dyn Fn(usize) -> String| (0..count).map(each).collect::<String>();
    let groups = |count| many(count, &|it| format!("a 10.1.{}.{}\n", it / 250, it % 250 + 1));
    let pair = |groups: String| format!("== ha.cf\nnode a b\n== haresources\n{groups}");
    assert!(import("heartbeat", &pair(groups(100))).unwrap().yaml.contains("address-100:"));
    for (text, limit) in [
        (pair(groups(3000)), "2000 words"),
        (pair(format!("a script{}", "::x".repeat(100_000))), "2000 words"),
        (pair("#".repeat(crm_import::FILE_BYTES_MAX) + "\na 10.1.0.1"), "4194304 bytes"),
        (format!("== ha.cf\n{}", many(33, &|it| format!("node n{it}\n"))), "at most 32"),
    ] {
        let refused = import("heartbeat", &text).unwrap_err();
        assert!(refused.reason.contains(limit), "{refused}");
    }
}

#[test]
fn the_comments_do_not_grow_with_the_number_of_similar_instances() {
    let comments = |count: usize| {
        let instance = |it| {
            format!(
                "vrrp_instance v{it} {{\n interface eth0\n virtual_router_id {it}\n use_vmac\n virtual_ipaddress {{\n 10.9.1.{it}/16\n }}\n}}\n"
            )
        };
        let file: String = (1..=count).map(instance).collect();
        let yaml = import("keepalived", &format!("== keepalived.conf\n{file}")).unwrap().yaml;
        assert_eq!(crm_config::parse(&yaml).unwrap().groups.len(), count);
        yaml.lines().filter(|line| line.trim_start().starts_with('#')).count()
    };
    assert_eq!(comments(250), comments(10));
}
