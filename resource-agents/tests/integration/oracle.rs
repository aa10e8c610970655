//! `oracle` with a stand-in for `sqlplus`: two instances on one node.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use crate::common::{self, Resource, isolated};

/// A stand-in for Oracle's `sqlplus`.
const SQLPLUS: &str = include_str!("../common/sqlplus");

#[test]
fn only_a_probe_counts_and_two_instances_stay_apart() {
    isolated(|directory| {
        let bin = directory.join("home/bin");
        fs::create_dir_all(&bin).expect("home");
        fs::write(bin.join("sqlplus"), SQLPLUS).expect("sqlplus");
        fs::set_permissions(bin.join("sqlplus"), fs::Permissions::from_mode(0o755)).expect("mode");
        fs::set_permissions(directory, fs::Permissions::from_mode(0o777)).expect("mode");
        let variables = directory.join("oracle");
        let text = format!(
            "ORACLE_HOME={0}/home\nHERE={0}\nexport COLOUR=blue\nORACLE_SID=WRONG\n",
            directory.display()
        );
        fs::write(&variables, text).expect("environment");
        let instance = |sid: &'static str| {
            Resource::new("oracle", directory, &[("sid", sid), ("user", "nobody")])
                .named(sid)
                .with("environment_file", &variables.display().to_string())
                .timeout(Duration::from_secs(10))
        };
        let flag = |name: &str| fs::write(directory.join(name), "").expect("flag");
        let (one, two) = (instance("TEST01"), instance("TEST02"));
        one.run("validate").ok();
        one.run("status").code(7);
        one.run("stop").ok();
        one.run("start").ok();
        one.run("start").ok();
        two.run("status").code(7);
        two.run("start").ok();
        let answer = one.run("status").ok();
        assert!(answer.has_line("attribute state open"), "{answer:#?}");
        assert!(answer.lines.iter().any(|line| line.starts_with("watch process ")), "{answer:#?}");
        one.run("stop").ok();
        one.run("status").code(7);
        two.run("status").ok();
        // The environment comes from the file, and the SID from the resource.
        let calls = fs::read_to_string(directory.join("calls")).expect("calls");
        assert!(calls.contains("TEST01 blue") && !calls.contains("WRONG"), "{calls}");

        // sqlplus exits with 0 although the instance was not started, or not opened.
        flag("TEST01.broken");
        one.run("start").code(1).because("ORA-00205");
        one.run("status").code(7);
        fs::remove_file(directory.join("TEST01.broken")).expect("flag");
        fs::write(directory.join("TEST01.opens"), "MOUNTED").expect("state");
        let quick = instance("TEST01").timeout(Duration::from_secs(4));
        quick.run("start").code(1).because("to be OPEN after `startup`, found MOUNTED");
        one.run("status").code(1).because("found MOUNTED");
        // A half-started instance is shut down before the next start.
        fs::remove_file(directory.join("TEST01.opens")).expect("state");
        one.run("start").ok();

        // Neither `immediate` nor `abort` stops it. A fifth of the time remains for the kill.
        flag("TEST01.busy");
        let answer = instance("TEST01").timeout(Duration::from_secs(8)).run("stop").ok();
        assert!(answer.stderr.contains("did not stop it"), "{answer:#?}");
        flag("TEST01.stuck");
        one.run("start").ok();
        instance("TEST01").timeout(Duration::from_secs(8)).run("stop").ok();
        one.run("status").code(7);
        two.run("status").ok();
        two.run("stop").ok();

        // Files outside the volume are reported while it runs, before a takeover fails on them.
        let volume = directory.join("volume");
        fs::create_dir_all(directory.join("home/dbs")).expect("dbs");
        fs::create_dir(&volume).expect("volume");
        common::tool(&format!("mount -t tmpfs none {}", volume.display()));
        let placed = instance("TEST01").with("mount", &volume.display().to_string());
        let files = |outside: &str| {
            let text = format!("file={}/system01.dbf\n{outside}", volume.display());
            fs::write(directory.join("TEST01.files"), text).expect("files");
        };
        for flag in ["TEST01.busy", "TEST01.stuck"] {
            fs::remove_file(directory.join(flag)).expect("flag");
        }
        placed.run("start").ok();
        files("");
        let tells = |answer: &common::Answer, what: &str| {
            answer
                .lines
                .iter()
                .any(|line| line.starts_with("attribute degraded ") && line.ends_with(what))
        };
        let answer = placed.run("status").ok();
        assert!(!tells(&answer, ""), "{answer:#?}");
        files("file=/opt/oracle/control02.ctl\n");
        let answer = placed.run("status").ok();
        assert!(tells(&answer, ": /opt/oracle/control02.ctl"), "{answer:#?}");
        files("");
        let passwords = directory.join("home/dbs/orapwTEST01");
        fs::write(&passwords, "").expect("passwords");
        let answer = placed.run("status").ok();
        assert!(tells(&answer, "/home/dbs/orapwTEST01"), "{answer:#?}");
        fs::remove_file(&passwords).expect("passwords");
        fs::write(volume.join("orapwTEST01"), "").expect("passwords");
        std::os::unix::fs::symlink(volume.join("orapwTEST01"), &passwords).expect("link");
        let answer = placed.run("status").ok();
        assert!(!tells(&answer, ""), "a link into the volume is as good: {answer:#?}");
        placed.run("stop").ok();
        common::tool(&format!("umount {}", volume.display()));

        // Another home may have an instance of the same name, and the same user.
        let program = directory.join("other/bin/oracle");
        fs::create_dir_all(directory.join("other/bin")).expect("home");
        fs::copy("/bin/sleep", &program).expect("program");
        fs::copy("/bin/sleep", bin.join("oracle")).expect("our own");
        let mut other = std::process::Command::new("setpriv")
            .args(["--reuid=nobody", "--clear-groups", "bash", "-c"])
            .arg(format!("exec -a ora_pmon_TEST01 {} 6301", program.display()))
            .spawn()
            .expect("a process of it");
        common::wait_for("it", || {
            fs::read_to_string(format!("/proc/{}/cmdline", other.id()))
                .is_ok_and(|line| line.starts_with("ora_pmon"))
        });
        one.run("status").code(7);
        one.run("stop").ok();
        assert!(other.try_wait().expect("wait").is_none(), "somebody else's was ended");
        other.kill().expect("kill");
        other.wait().expect("its end");

        // A start without the environment file fails, but a running instance can still be stopped.
        two.run("start").ok();
        fs::remove_file(&variables).expect("environment");
        one.run("start").code(5).because("cannot read the environment file");
        two.run("status").code(5).because("cannot read the environment file");
        let answer = two.run("stop").ok();
        assert!(answer.stderr.contains("killing"), "{answer:#?}");
        two.run("status").code(7);
        instance("../x").run("start").code(6).because("letters and digits");
    });
}

/// A stand-in for `sysresv`, which prints the test's data for the instance in the real format.
const SYSRESV: &str = "#!/bin/sh\ncat \"$HERE/$ORACLE_SID.ipc\"\n";

fn installed(directory: &Path, more: &str) -> Resource {
    let bin = directory.join("home/bin");
    fs::create_dir_all(&bin).expect("home");
    for (name, text) in [("sqlplus", SQLPLUS), ("sysresv", SYSRESV)] {
        fs::write(bin.join(name), text).expect("stand-in");
        fs::set_permissions(bin.join(name), fs::Permissions::from_mode(0o755)).expect("mode");
    }
    let variables = directory.join("oracle");
    let text = format!("ORACLE_HOME={0}/home\nHERE={0}\n{more}\n", directory.display());
    fs::write(&variables, text).expect("environment");
    Resource::new("oracle", directory, &[("sid", "FREE"), ("user", "root")])
        .with("environment_file", &variables.display().to_string())
        .timeout(Duration::from_secs(20))
}

#[test]
fn an_instance_is_seen_and_stopped_whatever_its_processes_are_called() {
    isolated(|directory| {
        // The last one is recognised only because it answers.
        for title in ["db_pmon", "xe_pmon", "unheard-of"] {
            let instance = installed(directory, &format!("TITLE={title}"));
            instance.run("start").ok();
            instance.run("status").ok();
            let pid = fs::read_to_string(directory.join("FREE.pid")).expect("pid");
            instance.run("stop").ok();
            let line = fs::read(format!("/proc/{}/cmdline", pid.trim())).unwrap_or_default();
            assert!(line.is_empty(), "{title} still runs");
            instance.run("status").code(7);
        }
    });
}

#[test]
fn backup_mode_is_ended_after_a_crash_unless_that_is_switched_off() {
    isolated(|directory| {
        for error in ["ORA-10873: file 1 needs to be", "ORA-01113: file 1 needs media recovery"] {
            fs::write(directory.join("FREE.backup"), error).expect("backup mode");
            let careful = installed(directory, "").with("end_backup", "false");
            careful.run("start").code(1).because("in backup mode");
            let instance = installed(directory, "");
            instance.run("start").ok();
            assert!(!directory.join("FREE.backup").exists());
            instance.run("stop").ok();
        }
    });
}

/// The segments and semaphores are real.
#[test]
fn only_the_ipc_of_this_instance_is_removed_and_its_users_are_ended_first() {
    isolated(|directory| {
        let instance = installed(directory, "").timeout(Duration::from_secs(6));
        // The id and the key of each.
        let objects = |table: &str| -> Vec<String> {
            let text = fs::read_to_string(format!("/proc/sysvipc/{table}")).expect("table");
            let object = |line: &str| {
                let mut fields = line.split_whitespace();
                let key: i32 = fields.next()?.parse().ok()?;
                Some(format!("{}\t0x{key:08x}", fields.next()?))
            };
            text.lines().filter_map(object).collect()
        };
        common::tool("ipcmk -M 4096 -S 1");
        let others = [objects("shm"), objects("sem")];
        let crash = || {
            common::tool("ipcmk -M 4096 -S 1");
            let [memory, semaphores] = [("shm", 0), ("sem", 1)].map(|(table, at)| {
                objects(table).into_iter().find(|it| !others[at].contains(it)).expect("a new one")
            });
            let text =
                format!("Shared Memory:\nID\tKEY\n{memory}\nSemaphores:\nID\tKEY\n{semaphores}\n");
            fs::write(directory.join("FREE.ipc"), text).expect("list");
            memory.split('\t').next().expect("id").to_owned()
        };
        crash();
        instance.run("start").ok();
        assert_eq!([objects("shm"), objects("sem")], others);
        instance.run("stop").ok();

        let attach = format!(
            "import ctypes, time; ctypes.CDLL(None).shmat({}, None, 0); time.sleep(60)",
            crash()
        );
        let mut user =
            std::process::Command::new("python3").args(["-c", &attach]).spawn().expect("python3");
        common::wait_for("a process in its memory", || instance.run("status").code == 1);
        instance.run("stop").ok();
        assert!(!user.wait().expect("its end").success());
        assert_eq!([objects("shm"), objects("sem")], others);
    });
}
