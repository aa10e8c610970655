//! `systemd:` with a real systemd, which runs in a private pid namespace.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::common::{Resource, isolated, wait_for};
use crm_test_support::may_run;

/// Test units, each with one property that the agent must handle.
const UNITS: [(&str, &str); 31] = [
    (
        "noisy.service",
        "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo hello; echo FATAL: no table; seq 9; exit 1'",
    ),
    // Without these capabilities it leaves the kernel's log and its auditing alone.
    (
        "journal.service",
        "[Service]\nType=notify\nExecStart=/lib/systemd/systemd-journald\nStandardOutput=null\n\
         CapabilityBoundingSet=~CAP_AUDIT_READ CAP_AUDIT_CONTROL CAP_SYSLOG",
    ),
    ("good.service", "[Service]\nExecStart=/bin/sleep 6200"),
    ("bad.service", "[Service]\nExecStart=/bin/false\nType=oneshot"),
    ("slow.service", "[Service]\nExecStart=/bin/sleep 6201\nExecStartPost=/bin/sleep 13"),
    ("short.service", "[Service]\nExecStart=/bin/true"),
    // Like containerd, libvirtd and cron.
    (
        "leaves.service",
        "[Service]\nExecStart=/bin/sh -c 'sleep 6210 & exec sleep 6211'\nKillMode=process",
    ),
    // Like MariaDB.
    (
        "deaf.service",
        "[Service]\nExecStart=/bin/sh -c 'trap \"\" TERM; while :; do sleep 1; done'\n\
         SendSIGKILL=no\nTimeoutStopSec=1",
    ),
    ("knock.socket", "[Socket]\nListenStream=127.0.0.1:7007"),
    ("knock.service", "[Service]\nExecStart=/bin/sleep 6220"),
    ("tick.timer", "[Timer]\nOnActiveSec=100ms\nAccuracySec=10ms"),
    ("tick.service", "[Service]\nExecStart=/bin/sleep 6225"),
    ("first.service", "[Service]\nExecStart=/bin/sleep 6221"),
    (
        "umbrella.service",
        "Wants=part@1.service part@2.service\n\
         [Service]\nType=oneshot\nExecStart=/bin/true\nRemainAfterExit=yes",
    ),
    (
        "part@.service",
        "PartOf=umbrella.service\nBefore=umbrella.service\n[Service]\nExecStart=/bin/sleep 623%i",
    ),
    // It starts a unit that does not stop with it, and that no other unit wants.
    ("loose.target", "Wants=alone.service"),
    ("alone.service", "[Service]\nExecStart=/bin/sleep 6240"),
    ("nothing.service", "[Service]\nType=oneshot\nExecStart=/bin/true\nRemainAfterExit=yes"),
    // Like a unit generated from an init script.
    (
        "script.service",
        "[Service]\nType=forking\nRemainAfterExit=yes\nGuessMainPID=no\nKillMode=process\n\
         ExecStart=/bin/sh -c 'setsid sleep 6250 &'",
    ),
    // Like a unit that loads firewall rules.
    (
        "rules.service",
        "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'exit 0'\nRemainAfterExit=yes",
    ),
    ("again.service", "[Service]\nExecStartPre=/bin/sleep 2\nExecStart=/bin/sleep 6260"),
    ("holder.service", "Upholds=upheld.service\n[Service]\nExecStart=/bin/sleep 6270"),
    ("upheld.service", "[Service]\nExecStart=/bin/sleep 6271"),
    ("no-program.service", "[Service]\nExecStart=/volume/server"),
    ("no-user.service", "[Service]\nExecStart=/volume/server\nUser=no-such-user"),
    ("no-directory.service", "[Service]\nExecStart=/bin/sleep 1\nWorkingDirectory=/gone"),
    ("any-directory.service", "[Service]\nExecStart=sleep 1\nWorkingDirectory=-/gone"),
    ("nothing.target", ""),
    (
        "hung.service",
        "[Service]\nExecStart=/usr/bin/env --ignore-signal=TERM sleep 6280\nTimeoutStopSec=100",
    ),
    (
        "limited.service",
        "StartLimitBurst=1\nStartLimitIntervalSec=1h\n[Service]\nExecStart=/bin/sleep 6281",
    ),
    ("shutdown.target", "After=crmd.service"),
];

/// Becomes systemd as process 1 of this namespace, with a child that runs the test there.
const INSIDE: &str = r#"set -e
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs tmpfs /run
mkdir -p /run/systemd/journald.conf.d
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n' >/run/systemd/journald.conf.d/test.conf
export SYSTEMD_UNIT_PATH=$1/units:/run/systemd/system container=lab
(code=0
 "$2" systemd::inside:: --include-ignored --nocapture --test-threads=1 >$1/said 2>&1 || code=$?
 echo $code >$1/code.new; mv $1/code.new $1/code) &
exec /lib/systemd/systemd --unit=nothing.target --log-target=null --show-status=0
"#;

#[test]
#[ignore = "needs systemd: tests/run namespaces"]
fn units_are_managed_under_a_real_systemd() {
    assert!(may_run("systemd", Path::new("/lib/systemd/systemd").exists()));
    isolated(|directory| {
        let units = directory.join("units");
        fs::create_dir_all(&units).expect("units");
        for (name, text) in UNITS {
            let text = format!("[Unit]\nDefaultDependencies=no\n{text}\n");
            fs::write(units.join(name), text).expect("unit");
        }
        std::os::unix::fs::symlink("first.service", units.join("second.service")).expect("alias");
        let script = directory.join("inside");
        fs::write(&script, INSIDE).expect("script");
        let place = directory.display().to_string();
        let mut machine = Command::new("unshare")
            .args(["-m", "-p", "-C", "-u", "-i", "-n", "--fork", "--kill-child", "--mount-proc"])
            .arg("bash")
            .arg(&script)
            .arg(&place)
            .arg(std::env::current_exe().expect("own path"))
            .env("CRM_TEST_SYSTEMD", &place)
            .env_remove("CRM_TEST_INSIDE")
            .spawn()
            .expect("unshare");
        let until = Instant::now() + Duration::from_secs(180);
        while !directory.join("code").exists() && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(20));
        }
        // Its first process exits with it, which ends the namespace.
        machine.kill().expect("kill");
        machine.wait().expect("its end");
        let read = |name| fs::read_to_string(directory.join(name)).unwrap_or_default();
        assert_eq!(read("code").trim(), "0", "{}", read("said"));
        assert!(read("said").contains("15 passed"), "{}", read("said"));
    });
}

/// The part that runs under systemd. It does nothing when run directly.
mod inside {
    use super::*;
    use crate::common::tool;
    use std::net::TcpStream;

    /// The resource for one of the units. `None` when not running under the test's systemd.
    fn unit(name: &str) -> Option<Resource> {
        let place = std::env::var("CRM_TEST_SYSTEMD").ok()?;
        wait_for("systemd", || UnixStream::connect("/run/systemd/private").is_ok());
        let resource = Resource::new("systemd", Path::new(&place), &[("unit", name)]);
        // Use a separate name, so that each has its own start record.
        let name: &'static str = Box::leak(name.to_owned().into_boxed_str());
        Some(resource.named(name).timeout(Duration::from_secs(15)))
    }

    /// Whether a `sleep` with this number runs.
    fn sleeps(number: u32) -> bool {
        let all = tool("ps -eo args");
        all.lines()
            .any(|line| line == format!("sleep {number}") || line == format!("/bin/sleep {number}"))
    }

    fn kill(number: u32) {
        // systemd calls a unit active before its process runs the program.
        wait_for("the process", || sleeps(number));
        let all = tool("ps -eo pid,args");
        let line = all.lines().find(|line| line.ends_with(&format!("sleep {number}")));
        let pid = line.and_then(|line| line.split_whitespace().next()).expect("a process");
        tool(&format!("kill -9 {pid}"));
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn a_failed_unit_is_explained_by_its_first_error() {
        let Some(journal) = unit("journal") else { return };
        journal.run("start").ok();
        let noisy = unit("noisy").expect("inside");
        // On a busy machine the agent may give up on the journal.
        wait_for("the error", || {
            noisy.run("start").code(1).has_line(
                "reason noisy.service did not start: systemd reports `failed` (exit-code), \
             after it printed: FATAL: no table; see `systemctl status noisy.service`",
            )
        });
        wait_for("the error", || {
            noisy.run("status").code(7).has_line(
                "reason noisy.service is failed (exit-code), after it printed: FATAL: no table; \
             see `systemctl status noisy.service`",
            )
        });
        journal.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn job_results_and_states_are_reported() {
        let Some(good) = unit("good") else { return };
        let unit = |name: &str| unit(name).expect("inside");
        good.run("validate").ok();
        let on_standby = |name| unit(name).with("absent_mounts", "/volume").run("validate");
        unit("no-program").run("validate").code(5).because("/volume/server");
        on_standby("no-program").ok();
        on_standby("no-user").code(5).because("no-such-user");
        on_standby("no-directory").code(5).because("/gone");
        on_standby("any-directory").ok();
        assert!(good.run("status").code(7).has_line("watch unit good.service"));
        good.run("stop").ok();
        good.run("start").ok();
        good.run("start").ok();
        assert!(good.run("status").ok().has_line("watch unit good.service"));
        good.run("stop").ok();
        good.run("status").code(7);

        unit("bad").run("start").code(1).because("systemd reports `failed` (exit-code)");
        unit("bad").run("status").code(7).because("is failed (exit-code)");
        unit("bad").run("stop").ok();
        // systemd reports the start as done, and the exit only a moment later.
        let short = unit("short");
        short.run("start");
        wait_for("its end", || short.run("status").code == 7);
        unit("none").run("start").code(5).because("not-found");
        unit("none").run("status").code(5).because("not-found");
        unit("none").run("stop").ok();
        unit("part@").run("start").code(6).because("missing the instance name");

        // A job that outlasts the action, and a unit that is between two states meanwhile.
        let slow = unit("slow");
        let quick = unit("slow").timeout(Duration::from_secs(2));
        quick.run("start").code(1).because("did not end");
        // The agent reserves a tenth of its time for the final check, which must outlast a stall.
        unit("slow").timeout(Duration::from_secs(8)).run("status").code(1).because("activating");
        slow.run("status").ok();
        slow.run("start").ok();
        slow.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn i1_a_stop_ends_also_the_processes_that_systemd_leaves() {
        let Some(leaves) = unit("leaves") else { return };
        leaves.run("start").ok();
        wait_for("both", || sleeps(6210) && sleeps(6211));
        tool("systemctl stop leaves");
        assert!(sleeps(6210), "systemd leaves it");
        leaves.run("status").code(1).because("processes of it still run");
        leaves.run("stop").ok();
        assert!(!sleeps(6210));
        leaves.run("status").code(7);
        let deaf = unit("deaf").expect("inside");
        deaf.run("start").ok();
        wait_for("the loop after the trap", || sleeps(1));
        deaf.run("stop").ok();
        deaf.run("status").code(7);
        assert!(!tool("ps -eo args").contains("trap"), "it is killed");
        // A timer runs what it starts.
        let tick = unit("tick.timer").expect("inside");
        tick.run("start").ok();
        wait_for("its work", || sleeps(6225));
        tool("systemctl stop tick.timer");
        tick.run("status").code(1).because("processes of it still run");
        tick.run("stop").ok();
        assert!(!sleeps(6225));
        tick.run("status").code(7);
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn i1_triggers_stop_and_start_with_their_unit() {
        let Some(knock) = unit("knock") else { return };
        tool("systemctl start knock.socket");
        knock.run("status").code(1).because("knock.socket would start it again");
        knock.run("start").ok();
        knock.run("stop").ok();
        assert!(TcpStream::connect("127.0.0.1:7007").is_err(), "nobody listens");
        knock.run("status").code(7);
        knock.run("start").ok();
        assert!(TcpStream::connect("127.0.0.1:7007").is_ok(), "what the stop took is back");
        knock.run("stop").ok();

        let upheld = unit("upheld").expect("inside").timeout(Duration::from_secs(8));
        upheld.run("start").ok();
        upheld.run("stop").ok();
        tool("systemctl start holder");
        wait_for("its start", || sleeps(6271));
        upheld.run("stop").code(1).because("holder.service");
        upheld.run("start").code(6).because("take `Upholds=upheld.service` out of holder.service");
        tool("systemctl stop holder");
        upheld.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn i1_a_unit_is_found_after_its_alias_is_gone() {
        let Some(second) = unit("second") else { return };
        let start = second.run("start").ok();
        assert!(start.has_line("watch unit first.service"), "{start:?}");
        let place = std::env::var("CRM_TEST_SYSTEMD").expect("inside");
        fs::remove_file(Path::new(&place).join("units/second.service")).expect("alias");
        tool("systemctl daemon-reload");
        second.run("status").ok();
        second.run("stop").ok();
        assert!(!sleeps(6221));
        second.run("status").code(5);
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn an_umbrella_unit_runs_as_long_as_its_parts_do() {
        let Some(umbrella) = unit("umbrella") else { return };
        assert!(umbrella.run("start").ok().has_line("watch unit part@1.service"));
        umbrella.run("status").ok();
        kill(6231);
        wait_for("its end", || umbrella.run("status").code != 0);
        umbrella
            .run("status")
            .code(1)
            .because("part@1.service, a part of umbrella.service, is failed");
        kill(6232);
        wait_for("its end", || umbrella.run("status").code == 7);
        umbrella.run("start").ok();
        wait_for("all parts", || sleeps(6231) && sleeps(6232));
        umbrella.run("stop").ok();
        assert!(!sleeps(6231) && !sleeps(6232), "the stop waits for the parts");
        umbrella.run("status").code(7);

        let loose = unit("loose.target").expect("inside");
        loose.run("start").ok();
        loose.run("stop").ok();
        assert!(!sleeps(6240), "only this target wanted it");
        unit("nothing").expect("inside").run("start").code(6).because("runs nothing itself");
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn an_exited_unit_is_compared_with_what_its_start_left() {
        let Some(script) = unit("script") else { return };
        script.run("start").ok();
        script.run("status").ok();
        kill(6250);
        wait_for("its end", || script.run("status").code == 7);
        script.run("start").ok();
        // Starting an active unit does nothing, so it is restarted.
        wait_for("its process", || sleeps(6250));
        script.run("stop").ok();
        assert!(!sleeps(6250));
        let rules = unit("rules").expect("inside");
        rules.run("start").ok();
        rules.run("status").ok();
        rules.run("stop").ok();
        rules.run("status").code(7);
    }

    fn install(name: &str, text: &str) {
        let text = format!("[Unit]\nDefaultDependencies=no\n{text}\n");
        fs::write(format!("/run/systemd/system/{name}.service"), text).expect("a unit");
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn the_timeouts_and_the_start_limit_of_a_unit_cause_no_failure() {
        let Some(hung) = unit("hung") else { return };
        assert!(hung.run("start").ok().has_line("attribute stop_timeout_ms 120000"));
        wait_for("its process", || sleeps(6280));
        hung.timeout(Duration::from_secs(8)).run("stop").ok();
        assert!(!sleeps(6280));
        let warnings = |secs| {
            crm_agents::agents::systemd::review_timeouts(
                "hung",
                [None, Some(Duration::from_secs(secs))],
            )
            .len()
        };
        assert_eq!((warnings(99), warnings(100)), (1, 0));

        let limited = unit("limited").expect("inside");
        for action in ["start", "stop", "start", "stop"] {
            limited.run(action).ok();
        }
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn a_unit_that_has_asked_for_more_time_to_stop_is_not_killed() {
        let Some(flushing) = unit("flushing") else { return };
        install(
            "flushing",
            "[Service]\nExecStart=/bin/sleep 6285\nNotifyAccess=all\nTimeoutStopSec=3\n\
             ExecStop=/bin/sh -c 'systemd-notify EXTEND_TIMEOUT_USEC=100000000; exec sleep 6286'",
        );
        flushing.run("start").ok();
        let flushing = flushing.timeout(Duration::from_secs(12));
        flushing.run("stop").code(1).because("more time");
        assert!(sleeps(6286));
        kill(6286);
        flushing.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn a_unit_that_is_stopped_while_certbot_holds_its_lock_is_busy() {
        let Some(good) = unit("good") else { return };
        good.run("start").ok();
        tool("mount -t tmpfs tmpfs /var/lib");
        fs::create_dir("/var/lib/letsencrypt").expect("certbot's directory");
        let file = fs::File::create("/var/lib/letsencrypt/.certbot.lock").expect("its lock");
        let l_type = nix::libc::F_WRLCK as _;
        let lock = nix::libc::flock { l_type, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
        nix::fcntl::fcntl(&file, nix::fcntl::FcntlArg::F_SETLK(&lock)).expect("locked");

        tool("systemctl stop good");
        let waiting = good.run("status").code(1);
        assert!(waiting.has_line("attribute busy certbot is at work"));
        let frozen = "attribute frozen good.service was stopped while certbot is at work";
        assert!(waiting.has_line(frozen), "{waiting:#?}");
        drop(file);
        tool("umount /var/lib");
        good.run("status").code(7);
        good.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn i2_a_shutdown_leaves_a_unit_to_the_daemon() {
        let Some(kept) = unit("kept") else { return };
        let service = "Conflicts=shutdown.target\n[Service]\nExecStart=/bin/sleep";
        install("kept", &format!("{service} 6290"));
        install("crmd", &format!("{service} 6291\nExecStop=/bin/sleep 6292"));
        tool("systemctl start crmd");
        kept.run("start").ok();
        tool("systemctl daemon-reload");

        tool("systemctl start --no-block --job-mode=replace-irreversibly shutdown.target");
        wait_for("the daemon's stop", || sleeps(6292));
        assert!(sleeps(6290));
        let stop = kept.run("stop").ok();
        assert!(!stop.lines.iter().any(|line| line.contains("killing")), "{stop:?}");
        kill(6292);
        tool("systemctl start shutdown.target");
        tool("systemctl stop shutdown.target");
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn a_start_outlasts_a_reexec_of_systemd() {
        let Some(gated) = unit("gated") else { return };
        install("gated", "[Service]\nExecStartPre=-/bin/sleep 6295\nExecStart=/bin/sleep 6296");
        let operator = std::thread::spawn(|| {
            wait_for("the start", || sleeps(6295));
            tool("systemctl daemon-reexec");
            kill(6295);
        });
        gated.run("start").ok();
        operator.join().expect("the reexec");
        gated.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn i11_all_that_a_unit_declares_is_validated() {
        if unit("good").is_none() {
            return;
        }
        tool("install -m 700 /bin/true /run/gone-for-others");
        let cases = [
            ("Requires=gone.service", 5),
            ("Requires=no-directory.service", 5),
            ("ConditionPathExists=/gone", 5),
            ("AssertHost=gone", 5),
            ("[Service]\nEnvironmentFile=-/none\nEnvironmentFile=/gone", 5),
            ("[Service]\nExecStop=/bin/true\nExecStop=/gone", 5),
            ("[Service]\nBindPaths=/bin:/mnt\nExecReload=/mnt/true\nExecStop=/gone", 5),
            ("[Service]\nGroup=gone", 5),
            ("[Service]\nReadWritePaths=-/none /gone", 5),
            ("[Service]\nBindReadOnlyPaths=-/none /gone:/mnt", 5),
            ("[Service]\nStandardOutput=append:/gone/log", 5),
            ("[Service]\nUser=nobody\nExecStop=/run/gone-for-others", 5),
            ("[Service]\nUser=nobody\nExecStop=+/run/gone-for-others", 0),
            ("[Service]\nLoadCredential=key:/gone", 5),
            ("[Service]\nStateDirectory=new\nReadWritePaths=/var/lib/new /volume/gone", 0),
            ("ConditionPathExists=|/gone\nConditionPathExists=|!/gone", 0),
            ("ConditionPathExists=/volume/gone\nWants=gone.service", 0),
            ("[Service]\nExecStartPre=-/none\nExecStartPre=cp /bin/true /gone\nExecStop=/gone", 0),
        ];
        for (number, (text, _)) in cases.iter().enumerate() {
            install(
                &format!("case{number}"),
                &format!("{text}\n[Service]\nExecStart=/bin/sleep 1"),
            );
        }
        for (number, (text, code)) in cases.into_iter().enumerate() {
            let case = unit(&format!("case{number}")).expect("inside");
            let answer = case.with("absent_mounts", "/volume").run("validate");
            assert_eq!(answer.code, code, "{text}: {answer:?}");
            assert!(code == 0 || answer.lines.iter().any(|it| it.contains("gone")), "{answer:?}");
        }
    }

    /// For example by `needrestart`, after a certificate renewal, or by an administrator.
    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn a_restart_by_another_program_is_waited_for() {
        let Some(again) = unit("again") else { return };
        again.run("start").ok();
        tool("systemctl restart --no-block again");
        let status = again.run("status").ok();
        assert!(status.took > Duration::from_millis(500), "{status:?}");
        tool("systemctl restart --no-block again");
        again.run("start").ok();
        again.run("stop").ok();
    }

    #[test]
    #[ignore = "runs under the systemd of another test"]
    fn problems_with_a_unit_are_reported_before_it_is_used() {
        if unit("good").is_none() {
            return;
        }
        let told = |name: &str| {
            let all = crm_agents::agents::systemd::review(name).expect("systemd answers");
            all.into_iter().map(|one| (one.refuses, format!("{}; {}", one.what, one.instead)))
        };
        assert_eq!(told("good").count(), 0);
        assert_eq!(told("umbrella").count(), 0);
        for (name, refuses, text) in [
            ("none", false, "knows no unit none.service"),
            ("nothing", true, "starts nothing on this machine"),
            ("part@", true, "`name@instance`"),
        ] {
            let found: Vec<(bool, String)> = told(name).collect();
            assert!(
                found.iter().any(|(refused, said)| *refused == refuses && said.contains(text)),
                "{name}: {found:?}"
            );
        }
    }
}
