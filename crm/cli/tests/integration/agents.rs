//! `crm agents test`, called by root among ordinary users.

use crm_test_support::{TempDir, may_run_as_root};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

const CRM: &str = env!("CARGO_BIN_EXE_crm");
/// `nobody`.
const USER: u32 = 65534;

/// Somebody who knows how the directories are called has made one under the very name that root's would have had, to
/// read and to change what root's agents keep there.
#[test]
fn directory_prepared_by_another_user_is_not_used() {
    if !may_run_as_root() {
        return;
    }
    let common = TempDir::new();
    fs::set_permissions(&common, fs::Permissions::from_mode(0o1777)).expect("as /tmp");
    let agent = common.join("ocf/resource.d/test/seen");
    fs::create_dir_all(agent.parent().expect("a parent")).expect("directories");
    // It runs as long as its file is there, and tells who may enter its state directory.
    let text = "#!/bin/sh\nruns=$OCF_ROOT/runs\ncase $1 in\n\
        meta-data) echo '<resource-agent name=\"seen\"><actions><action name=\"start\"/><action name=\"stop\"/>\
        <action name=\"monitor\"/><action name=\"meta-data\"/></actions></resource-agent>' ;;\n\
        start) stat -c '%a %u' \"${CRM_STATE_DIR%/*}\" >>$OCF_ROOT/modes; touch $runs ;;\n\
        stop) rm -f $runs ;;\nmonitor) [ -e $runs ] || exit 7 ;;\n*) exit 3 ;;\nesac\n";
    fs::write(&agent, text).expect("the agent");
    fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).expect("its mode");
    // The shell becomes `crm`, and keeps its number.
    let prepare = format!(
        "setpriv --reuid {USER} --clear-groups sh -c 'mkdir -m 777 \"$0\" && echo trap >\"$0/file\"' \
         \"$TMPDIR/crm-agents-test-$$\" && exec {CRM} agents test ocf:test:seen"
    );
    let output = Command::new("sh")
        .args(["-c", &prepare])
        .env("TMPDIR", common.path())
        .env("OCF_ROOT", common.join("ocf"))
        .output()
        .expect("runs");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let modes = fs::read_to_string(common.join("ocf/modes")).unwrap_or_default();
    let left: Vec<_> = fs::read_dir(&common).expect("entries").flatten().collect();
    let prepared: Vec<_> = left.iter().filter(|entry| entry.path() != common.join("ocf")).collect();
    let owners: Vec<u32> =
        prepared.iter().filter_map(|entry| Some(entry.metadata().ok()?.uid())).collect();
    let untouched = prepared.iter().all(|entry| is_as_it_was(&entry.path()));
    assert!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(owners, [USER], "only the other's directory is left, and it is still there");
    assert!(untouched, "and nobody has written to it");
    assert!(!modes.is_empty() && modes.lines().all(|line| line == "700 0"), "{modes}");
}

fn is_as_it_was(directory: &Path) -> bool {
    let names = fs::read_dir(directory).into_iter().flatten().flatten();
    names.map(|entry| entry.file_name()).eq(["file"])
}
