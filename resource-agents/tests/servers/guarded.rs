//! A server that the distribution's unit runs and restarts, under a private systemd.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::common::{Resource, isolated, wait_for};
use crm_test_support::may_run;

/// Becomes systemd as process 1 of this namespace, with a child that runs the test there.
const INSIDE: &str = r#"set -e
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs tmpfs /run
ip link set lo up
export SYSTEMD_UNIT_PATH=$1/units container=lab
(code=0
 "$2" --exact guarded::inside --include-ignored --nocapture --test-threads=1 >$1/said 2>&1 || code=$?
 echo $code >$1/code.new; mv $1/code.new $1/code) &
exec /lib/systemd/systemd --unit=nothing.target --log-target=null --show-status=0
"#;

#[test]
#[ignore = "needs systemd and apache2: tests/run namespaces"]
fn i1_a_unit_does_not_restart_a_stopped_server() {
    assert!(may_run("systemd", Path::new("/lib/systemd/systemd").exists()));
    isolated(|directory| {
        let units = directory.join("units");
        fs::create_dir_all(&units).expect("units");
        let write = |name: &str, text: &str| {
            let text = format!("[Unit]\nDefaultDependencies=no\n{text}\n");
            fs::write(units.join(name), text).expect("unit");
        };
        write("nothing.target", "");
        let config = crate::apache::configure(directory, "one", "127.0.0.1:80", "");
        let server = format!("/usr/sbin/apache2 -f {config} -DFOREGROUND");
        let again = "Restart=always\nRestartSec=100ms";
        write("web.service", &format!("[Service]\nExecStart={server}\n{again}"));
        // A unit that also runs other processes must not be stopped.
        let both = format!("/bin/sh -c 'trap : TERM; sleep 6701 & while :; do {server}; done'");
        write("both.service", &format!("[Service]\nExecStart={both}"));
        let script = directory.join("inside");
        fs::write(&script, INSIDE).expect("script");
        let mut machine = Command::new("unshare")
            .args(["-m", "-p", "-C", "-u", "-i", "-n", "--fork", "--kill-child", "--mount-proc"])
            .arg("bash")
            .arg(&script)
            .arg(directory)
            .arg(std::env::current_exe().expect("own path"))
            .env("CRM_TEST_GUARDED", directory)
            .env_remove("CRM_TEST_INSIDE")
            .spawn()
            .expect("unshare");
        let until = Instant::now() + Duration::from_secs(60);
        while !directory.join("code").exists() && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(20));
        }
        // Its first process exits with it, which ends the namespace.
        machine.kill().expect("kill");
        machine.wait().expect("its end");
        let read = |name| fs::read_to_string(directory.join(name)).unwrap_or_default();
        assert_eq!(read("code").trim(), "0", "{}", read("said"));
        assert!(read("said").contains("1 passed"), "{}", read("said"));
    });
}

/// The part that runs under systemd. It does nothing when run directly.
#[test]
#[ignore = "runs under the systemd of another test"]
fn inside() {
    let Ok(place) = std::env::var("CRM_TEST_GUARDED") else { return };
    let directory = Path::new(&place);
    wait_for("systemd", || UnixStream::connect("/run/systemd/private").is_ok());
    let systemctl = |words: &[&str]| {
        let output = Command::new("systemctl").args(words).output().expect("systemctl");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    let config = directory.join("one/httpd.conf").display().to_string();
    let web =
        Resource::new("apache", directory, &[("config", &config)]).timeout(Duration::from_secs(30));
    systemctl(&["start", "web"]);
    wait_for("the page", || web.run("status").code == 0);
    let answer = web.run("stop").ok();
    assert!(answer.stderr.contains("stopping web.service"), "{answer:#?}");
    assert_eq!(systemctl(&["is-active", "web"]), "inactive");
    web.run("status").code(7);

    systemctl(&["start", "both"]);
    wait_for("the page", || web.run("status").code == 0);
    web.run("stop").code(1).because("(sh) starts it again");
    assert_eq!(systemctl(&["is-active", "both"]), "active");
}
