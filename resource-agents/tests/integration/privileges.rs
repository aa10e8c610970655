//! A service's user cannot make root act on its behalf. Tested with real processes, and a directory
//! that the user owns.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::common::{Resource, isolated, sleepers, tool, wait_for};

/// The home directory of the user `nobody`, and a directory that only root can read.
fn homes(directory: &Path) -> [PathBuf; 2] {
    let [home, secret] = ["home", "secret"].map(|name| directory.join(name));
    for (path, mode) in [(&home, 0o755), (&secret, 0o700)] {
        fs::create_dir_all(path).expect("directory");
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("mode");
    }
    tool(&format!("chown nobody {}", home.display()));
    [home, secret]
}

/// Runs a command as `nobody`.
fn as_nobody(command: &str) {
    let done = Command::new("setpriv")
        .args(["--reuid=nobody", "--regid=nogroup", "--clear-groups", "sh", "-c", command])
        .status();
    assert!(done.expect("setpriv").success(), "{command}");
}

fn service(directory: &Path, command: &str) -> Resource {
    Resource::new("process", directory, &[("command", command), ("shell", "true")])
        .with("user", "nobody")
}

#[test]
fn a_log_file_that_links_to_a_root_file_is_not_written() {
    isolated(|directory| {
        let [home, secret] = homes(directory);
        let precious = secret.join("precious");
        fs::write(&precious, "root's\n").expect("file");
        as_nobody(&format!("ln -s {} {}/log", precious.display(), home.display()));
        as_nobody(&format!("ln -s {} {}/logs", secret.display(), home.display()));
        for log in ["log", "logs/precious", "logs/new"] {
            let log = home.join(log).display().to_string();
            let talks = service(directory, "echo mine; exec sleep 6501").with("log_file", &log);
            talks.run("start").code(4).because("a link that root did not make");
            // The same holds for a service that runs as root, in a directory that others can write
            // to.
            let as_root = Resource::new("process", directory, &[("command", "sleep 6501")]);
            as_root.with("log_file", &log).run("start").code(4);
        }
        assert_eq!(fs::read_to_string(&precious).expect("file"), "root's\n");
        assert!(!secret.join("new").exists());

        // The user gets its own files, and root's files through root's own links.
        let own = home.join("own");
        symlink(&secret, directory.join("linked")).expect("link");
        for (log, owner) in [(own, 65534), (directory.join("linked/roots"), 0)] {
            let talks = service(directory, "echo mine; exec sleep 6501")
                .with("log_file", &log.display().to_string());
            talks.run("start").ok();
            wait_for("its words", || fs::read_to_string(&log).is_ok_and(|text| text == "mine\n"));
            assert_eq!(fs::metadata(&log).expect("log").uid(), owner);
            talks.run("stop").ok();
        }
    });
}

#[test]
fn a_pid_file_cannot_get_another_users_process_killed() {
    isolated(|directory| {
        let [home, secret] = homes(directory);
        let mut other = Command::new("setsid");
        let mut other = other.args(["sleep", "6511"]).stdout(Stdio::null()).spawn().expect("sleep");
        // It was started after the resource.
        let file = home.join("pid").display().to_string();
        let late = format!("sleep 0.2; pgrep -nx sleep -u root >{file}; exec sleep 6512");
        let service =
            service(directory, &late).with("pid_file", &file).timeout(Duration::from_secs(3));
        let begun = service.begin("start");
        let mut young = Command::new("setsid").args(["sleep", "6513"]).spawn().expect("sleep");
        let output = begun.wait_with_output().expect("its end");
        assert_eq!(output.status.code(), Some(1));
        service.run("start").code(1).because("which the command has not started");
        service.run("status").code(7);
        service.run("stop").ok();
        for other in [&mut other, &mut young] {
            assert!(other.try_wait().expect("wait").is_none(), "somebody else's was ended");
            other.kill().expect("kill");
            other.wait().expect("its end");
        }

        // A start removes the old pid file, but must not follow a symlink to root's file.
        let precious = secret.join("pid");
        fs::write(&precious, "1\n").expect("file");
        as_nobody(&format!("ln -s {} {}/run", secret.display(), home.display()));
        let file = home.join("run/pid").display().to_string();
        service.with("pid_file", &file).run("start").code(4);
        assert!(precious.exists());
    });
}

#[test]
fn an_environment_file_reveals_nothing_that_the_user_cannot_read() {
    isolated(|directory| {
        let [home, secret] = homes(directory);
        let roots = secret.join("environment");
        fs::write(&roots, "PASSWORD=very-secret\n").expect("file");
        let shows = format!("echo \"$PASSWORD\" >{}/seen; exec sleep 6521", home.display());
        as_nobody(&format!("ln -s {} {}/environment", roots.display(), home.display()));
        let linked = home.join("environment").display().to_string();
        service(directory, &shows).with("environment_file", &linked).run("start").code(5);
        assert!(!home.join("seen").exists());
        // The administrator has configured this path directly.
        let named =
            service(directory, &shows).with("environment_file", &roots.display().to_string());
        named.run("start").ok();
        wait_for("what it shows", || {
            fs::read_to_string(home.join("seen")).is_ok_and(|text| text == "very-secret\n")
        });
        named.run("stop").ok();
    });
}

#[test]
fn a_check_that_the_user_can_modify_runs_as_that_user() {
    isolated(|directory| {
        let [home, _] = homes(directory);
        let script = home.join("check");
        as_nobody(&format!(
            "printf '#!/bin/sh\\nid -un >>{0}/ran\\n' >{0}/check; chmod 755 {0}/check; touch {0}/ran",
            home.display()
        ));
        let script = script.display().to_string();
        let checked = service(directory, "exec sleep 6531").with("ready", &script);
        let checked = checked.with("check", &format!("exec '{script}' now"));
        checked.run("start").ok();
        checked.run("status").ok();
        assert_eq!(fs::read_to_string(home.join("ran")).expect("ran"), "nobody\nnobody\n");
        let roots = format!("id -un >{}/roots", directory.display());
        service(directory, "exec sleep 6531").with("check", &roots).run("status").ok();
        assert_eq!(fs::read_to_string(directory.join("roots")).expect("ran"), "root\n");
        checked.run("stop").ok();
    });
}

/// MariaDB's user owns the data directory, and so controls its content.
#[test]
fn the_database_user_cannot_redirect_root_with_symlinks() {
    isolated(|directory| {
        let [home, secret] = homes(directory);
        let precious = secret.join("precious");
        fs::write(&precious, "root's\n").expect("file");
        as_nobody(&format!("mkdir {0}/mysql; ln -s {1} {0}/run", home.display(), secret.display()));
        let text = |path: PathBuf| path.display().to_string();
        let mysql = |name: &str| {
            Resource::new("mysql", directory, &[("datadir", &text(home.clone()))])
                .with("user", "nobody")
                .with("program", "/bin/false")
                .with(name, &text(home.join("run/precious")))
        };
        mysql("log_file").run("start").code(4).because("a link that root did not make");
        // A regular file refuses connections just as a stale socket does.
        mysql("socket").run("start").code(4);
        assert_eq!(fs::read_to_string(&precious).expect("file"), "root's\n");
    });
}

/// The service's user can read the environment marker and copy it into any of its processes.
#[test]
fn a_forged_marker_gets_no_other_process_killed() {
    isolated(|directory| {
        service(directory, "exec sleep 6541").run("start").ok();
        let note = fs::read_to_string(directory.join("state/group.process.process")).expect("note");
        let mark = note.lines().find_map(|line| line.strip_prefix("mark ")).expect("a mark");
        // A root server with a worker that runs as `nobody`, in one session.
        let worker =
            format!("setpriv --reuid=nobody env CRM_PROCESS={mark} CRM_NODE=here sleep 6542");
        for loses in [false, true] {
            let earlier = sleepers("6543");
            let mut server = Command::new("setsid")
                .args(["sh", "-c", &format!("{worker} & sleep 6543; :")])
                .spawn()
                .expect("a server");
            let lives = |word: &str| {
                tool("ps -eo stat=,args=").lines().any(|line| {
                    !line.starts_with('Z')
                        && line.ends_with(&format!("sleep {word}"))
                        && !line.contains("sh -c")
                })
            };
            wait_for("its worker", || sleepers("6542") == 1 && sleepers("6543") > earlier);
            if loses {
                fs::remove_dir_all(directory.join("state")).expect("lost");
            }
            service(directory, "exec sleep 6541").run("stop").ok();
            assert!(
                server.try_wait().expect("wait").is_none() && lives("6543"),
                "root's was ended"
            );
            assert!(!lives("6542") && !lives("6541"));
            server.kill().expect("kill");
            server.wait().expect("its end");
        }
    });
}
