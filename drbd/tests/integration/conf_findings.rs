//! Small configurations of both generations, good and broken, and what the check says of each: `fixtures/judgement/NAME.res`
//! gives `NAME.snap`. `INSTA_UPDATE=always` rewrites the expectations; read the difference before you commit it.
//!
//! The first line of each says what DRBD's own tool makes of it. Where that is installed, it is asked.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crm_drbd::conf::{Configuration, Context, Era, Finding, Severity, check, read};
use crm_test_support::{assert_snapshot, skip};

struct Case {
    path: PathBuf,
    name: String,
    bytes: Vec<u8>,
    era: Era,
    taken: bool,
}

fn cases() -> Vec<Case> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/judgement");
    let mut paths: Vec<PathBuf> =
        fs::read_dir(folder).expect("cases").map(|entry| entry.expect("a case").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "res"));
    paths.sort();
    let cases: Vec<Case> = paths.into_iter().map(case).collect();
    assert!(cases.len() >= 30, "only {} cases found", cases.len());
    cases
}

fn case(path: PathBuf) -> Case {
    let bytes = fs::read(&path).expect("a case");
    let text = String::from_utf8_lossy(&bytes).into_owned();
    let (era, taken) = match text.lines().next().expect("a line") {
        "# drbdadm 9 takes it." => (Era::Nine, true),
        "# drbdadm 9 refuses it." => (Era::Nine, false),
        "# drbdadm 8.4 takes it." => (Era::Eight, true),
        "# drbdadm 8.4 refuses it." => (Era::Eight, false),
        other => panic!("{}: {other}", path.display()),
    };
    let name = path.file_name().expect("a name").to_string_lossy().into_owned();
    Case { path, name, bytes, era, taken }
}

fn findings(configuration: &Configuration, era: Era) -> Vec<Finding> {
    let context = Context { loaded: Some(era), ..Context::default() };
    check(configuration, &context)
}

#[test]
fn findings_match_their_snapshots() {
    for case in cases() {
        let (said, refused): (String, bool) = match read(&case.name, &case.bytes, &mut ()) {
            Ok(configuration) => {
                let findings = findings(&configuration, case.era);
                let refused = findings.iter().any(|finding| finding.severity == Severity::Error);
                let faults =
                    configuration.faults.iter().filter(|one| one.severity == Severity::Error);
                let faults: Vec<String> = faults.map(ToString::to_string).collect();
                assert!(!case.taken || faults.is_empty(), "{}: {faults:#?}", case.name);
                (findings.iter().map(|finding| format!("{finding}\n")).collect(), refused)
            }
            Err(error) => (format!("{error}\n"), true),
        };
        assert!(
            case.taken || refused,
            "{} has no error, and drbdadm refuses it: {said}",
            case.name
        );
        let folder = case.path.parent().expect("a folder");
        assert_snapshot(folder, case.name.trim_end_matches(".res"), &said);
    }
}

/// What `drbdadm dump` prints of a file; `None` if it is not installed. It contacts nobody: it is told that init calls it.
fn dumped(case: &Case) -> Option<Result<Vec<u8>, String>> {
    let programs = match case.era {
        Era::Nine => ["/usr/sbin/drbdadm", "/sbin/drbdadm"],
        Era::Eight => ["/lib/drbd/drbdadm-84", "/usr/lib/drbd/drbdadm-84"],
    };
    let program = programs.iter().find(|program| Path::new(program).exists())?;
    let output = Command::new(program)
        .args(["dump", "--dry-run", "--config-file"])
        .arg(&case.path)
        .env("INIT_VERSION", "test")
        .stdin(Stdio::null())
        .output()
        .expect("runs");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    Some(if output.status.success() { Ok(output.stdout) } else { Err(said) })
}

#[test]
fn drbdadm_agrees_with_the_findings() {
    let (mut wrong, mut asked) = (Vec::new(), 0);
    for case in cases() {
        let Some(dump) = dumped(&case) else { continue };
        asked += 1;
        let dump = match dump {
            Ok(dump) if case.taken => dump,
            Err(_) if !case.taken => continue,
            Ok(_) => {
                wrong.push(format!("{}: drbdadm takes it", case.name));
                continue;
            }
            Err(said) => {
                wrong.push(format!("{}: drbdadm refuses it: {said}", case.name));
                continue;
            }
        };
        // It has written each setting to where it counts: read again, its words must say the same.
        let judged = |name: &str, bytes: &[u8]| {
            let configuration =
                read(name, bytes, &mut ()).unwrap_or_else(|error| panic!("{error}"));
            let errors = findings(&configuration, case.era).into_iter();
            let errors = errors.filter(|finding| finding.severity == Severity::Error);
            let mut errors: Vec<(String, String)> =
                errors.map(|finding| (finding.resource, finding.what)).collect();
            errors.sort();
            errors.dedup();
            errors
        };
        let (ours, theirs) = (judged(&case.name, &case.bytes), judged("dump", &dump));
        if ours != theirs {
            wrong.push(format!(
                "{}: we find {ours:#?}, and in drbdadm's words {theirs:#?}",
                case.name
            ));
        }
    }
    if asked == 0 {
        skip("drbd-utils");
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
