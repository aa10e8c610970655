//! Agents that report a role, and the hooks of a group.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use crate::common::{Resource, isolated};

/// A slow stand-in for `sqlplus`, which reports the instance that it was asked about.
const SQLPLUS: &str = "#!/bin/bash\nwhile read -r line; do case $line in\n\
    \"select 'role='\"*) sleep 0.2; cat \"$ORACLE_BASE/$ORACLE_SID\" ;;\n\
    \"prompt \"*) echo \"${line#prompt }\" ;;\nesac; done\n";

fn home(directory: &Path, name: &str) {
    let bin = directory.join(name).join("bin");
    fs::create_dir_all(&bin).expect("home");
    fs::write(bin.join("sqlplus"), SQLPLUS).expect("sqlplus");
    fs::set_permissions(bin.join("sqlplus"), fs::Permissions::from_mode(0o755)).expect("mode");
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).expect("mode");
}

fn files(directory: &Path) -> usize {
    fs::read_dir(directory).expect("directory").count()
}

#[test]
fn each_check_rereads_the_profile_and_leaves_no_file() {
    isolated(|directory| {
        home(directory, "home");
        home(directory, "newer");
        let instance = |sid: &str, role: &str| {
            fs::write(directory.join(sid), format!("role={role};READ WRITE\n")).expect("state");
        };
        instance("one", "PRIMARY");
        instance("two", "SNAPSHOT STANDBY");
        let profile = directory.join("profile");
        let write = |text: &str| {
            let base = directory.display();
            fs::write(&profile, format!("ORACLE_BASE={base}\n{text}\n")).expect("profile");
        };
        let path = profile.display().to_string();
        let look = || {
            Resource::new("oracle-role", directory, &[("profile", &path), ("user", "nobody")])
                .run("status")
                .ok()
        };
        write("ORACLE_HOME=$ORACLE_BASE/home\nORACLE_SID=one");
        assert!(look().has_line("attribute role primary"));
        let before = files(directory);
        // The other assignment form, with another instance and home. Nothing is restarted.
        write("export ORACLE_HOME=$ORACLE_BASE/newer\nexport ORACLE_SID=two");
        fs::remove_dir_all(directory.join("home")).expect("the old home");
        assert!(look().has_line("attribute role snapshot-standby"));
        // Two concurrent checks each use their own instance, and share no file.
        let of = |sid: &'static str| {
            Resource::new("oracle-role", directory, &[("profile", &path), ("user", "nobody")])
                .with("sid", sid)
        };
        std::thread::scope(|scope| {
            for _ in 0..3 {
                let one = scope.spawn(|| of("one").run("status").ok());
                let two = scope.spawn(|| of("two").run("status").ok());
                let (one, two) = (one.join().expect("one"), two.join().expect("two"));
                assert!(one.has_line("attribute role primary"), "{one:#?}");
                assert!(two.has_line("attribute role snapshot-standby"), "{two:#?}");
            }
        });
        assert_eq!(files(directory), before - 1, "only the old home has gone");
    });
}

#[test]
fn a_hook_runs_as_its_user_logs_timestamps_and_blocks_nothing() {
    isolated(|directory| {
        let hooks = |command: &str| {
            Resource::new("hook", directory, &[("after_start_user", "nobody")])
                .with("after_start", command)
                .with("before_stop", "echo about to leave")
                .with("after_start_timeout", if command == "sleep 600" { "1s" } else { "15s" })
                .timeout(Duration::from_secs(20))
        };
        hooks("true").run("status").code(7);
        // The first line wakes the agent. Once it sleeps again, it has timestamped that line.
        let steps = "id -un; until grep -q ') S ' /proc/$PPID/stat; do :; done; \
                sleep 0.3; echo listener started";
        let started = hooks(steps).run("start").ok();
        let step = |text: &str| {
            let line = started.stderr.lines().find(|line| line.ends_with(text));
            let time = line.and_then(|line| line.split('Z').next()).expect("a step");
            let parts: Vec<f64> = time.split(':').filter_map(|n| n.parse().ok()).collect();
            assert_eq!(parts.len(), 3, "{started:#?}");
            parts[0] * 3600.0 + parts[1] * 60.0 + parts[2]
        };
        let apart = (step("listener started") - step("nobody")).rem_euclid(86_400.0);
        assert!(apart >= 0.25, "each step has its own time: {started:#?}");
        assert!(started.has_line("attribute hook done"), "{started:#?}");
        hooks("true").run("status").ok();
        assert!(hooks("true").run("stop").ok().stderr.contains("about to leave"));
        hooks("true").run("status").code(7);
        for (command, found) in
            [("echo TNS-01150; exit 3", "exit code 3: TNS-01150"), ("sleep 600", "in time")]
        {
            let answer = hooks(command).run("start").ok().because(found);
            assert!(answer.has_line("attribute hook failed"), "{answer:#?}");
            let status = hooks(command).run("status").ok();
            assert!(status.lines.iter().any(|line| line.starts_with("attribute degraded")));
            hooks(command).run("stop").ok();
        }
    });
}

#[test]
fn an_interrupted_after_start_is_followed_by_before_stop() {
    isolated(|directory| {
        let hooks = Resource::new("hook", directory, &[("after_start", "kill -9 $PPID")])
            .with("before_stop", "echo undone");
        assert!(!hooks.begin("start").wait().expect("it ends").success());
        hooks.run("status").code(7);
        assert!(hooks.run("stop").ok().stderr.contains("undone"));
    });
}
