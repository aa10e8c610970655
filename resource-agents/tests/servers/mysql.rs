//! `mysql` with real MariaDB: two instances on one node.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::common::{Answer, Resource, isolated, tool, wait_for};
use crate::pgsql::freeze;
use crm_test_support::may_run;

/// Creates two databases, each on its own filesystem, as an administrator would.
fn databases(directory: &Path) -> [PathBuf; 2] {
    let volumes = ["one", "two"].map(|name| {
        let at = directory.join(name);
        fs::create_dir_all(&at).expect("mount point");
        tool(&format!("mount -t tmpfs tmpfs {}", at.display()));
        at
    });
    // The servers of other tests would remove its temporary tables from a shared directory.
    tool(&format!(
        "env TMPDIR={0} mariadb-install-db --no-defaults --user=mysql --datadir={0}/db \
         --skip-test-db",
        volumes[0].display()
    ));
    tool(&format!("cp -a {0}/db {1}/db", volumes[0].display(), volumes[1].display()));
    volumes
}

fn instance(
    directory: &Path,
    name: &'static str,
    volume: &Path,
    port: &str,
    options: &str,
) -> Resource {
    let datadir = volume.join("db").display().to_string();
    let config = directory.join("empty.cnf");
    fs::write(&config, "[mysqld]\ninnodb_log_file_size=16M\n").expect("config");
    let parameters = [
        ("datadir", datadir.as_str()),
        ("mount", &volume.display().to_string()),
        ("port", port),
        ("bind_address", "127.0.0.1"),
        ("config", &config.display().to_string()),
        ("options", options),
    ];
    Resource::new("mysql", directory, &parameters).named(name).timeout(Duration::from_secs(40))
}

fn pid(answer: &Answer) -> String {
    let line = answer.lines.iter().find_map(|line| line.strip_prefix("watch process "));
    line.unwrap_or_else(|| panic!("no pid in {answer:#?}")).to_owned()
}

fn sql(volume: &Path, statement: &str) -> String {
    let socket = volume.join("db/mysqld.sock").display().to_string();
    let output = Command::new("mariadb")
        .args(["--no-defaults", "-N", "-B", "-uroot", "-S", &socket, "-e", statement])
        .output()
        .expect("client");
    assert!(output.status.success(), "{statement}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Until the file is closed, a starting server waits for its lock (at most 30 s) and creates no
/// socket.
fn hold_back(volume: &Path) -> fs::File {
    let path = volume.join("db/aria_log_control");
    let file = fs::File::options().write(true).open(path).expect("control file");
    let l_type = nix::libc::F_WRLCK as nix::libc::c_short;
    let whole = nix::libc::flock { l_type, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    nix::fcntl::fcntl(&file, nix::fcntl::FcntlArg::F_SETLK(&whole)).expect("lock");
    file
}

fn lives(pid: &str) -> bool {
    // Its sockets are closed only when its last thread has exited.
    let threads = fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    threads > 1 || (threads == 1 && !stat.contains(") Z "))
}

#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn two_instances_start_answer_recover_and_stop_apart() {
    isolated(|directory| {
        assert!(may_run("mariadb-server", Path::new("/usr/sbin/mariadbd").exists()));
        tool("ip link set lo up");
        let volumes = databases(directory);
        let [first, second] = &volumes;
        let one = instance(directory, "one", first, "3311", "");
        let two = instance(directory, "two", second, "3312", "");
        one.run("validate").ok();
        assert!(one.run("status").code(7).has_line("attribute state stopped"));
        one.run("stop").ok();

        let started = one.run("start").ok();
        let own = pid(&started);
        assert_eq!(pid(&one.run("start").ok()), own, "a second start starts nothing");
        two.run("status").code(7);
        let other = pid(&two.run("start").ok());
        assert_ne!(own, other);
        assert!(one.run("status").ok().has_line("attribute state running"));
        sql(
            first,
            "CREATE DATABASE shop; CREATE TABLE shop.t (n INT); INSERT INTO shop.t VALUES (1)",
        );

        // After a crash and recovery, acknowledged writes are still there.
        tool(&format!("kill -9 {own}"));
        wait_for("its end", || !lives(&own));
        one.run("status").code(7);
        let own = pid(&one.run("start").ok());
        assert_eq!(sql(first, "SELECT n FROM shop.t"), "1");

        // If the login is refused, the server still counts as up, and the password appears nowhere.
        let options = directory.join("client.cnf");
        fs::write(&options, "[client]\nuser=watcher\npassword=very-secret\n").expect("options");
        let denied = instance(directory, "one", first, "3311", "")
            .with("client_options", &options.display().to_string());
        let answer = denied.run("status").ok();
        assert!(answer.lines.iter().any(|line| line.contains("query refused")), "{answer:#?}");
        assert!(!format!("{answer:?}").contains("very-secret"), "{answer:#?}");

        // A hung server is reported as failed, not as starting.
        freeze(&own);
        let quick = instance(directory, "one", first, "3311", "").timeout(Duration::from_secs(1));
        let answer = quick.run("status").code(1).because("does not serve");
        assert!(answer.has_line("attribute state failed"), "{answer:#?}");
        assert!(answer.has_line("attribute silent server"), "{answer:#?}");
        // The same holds once its queue of connections is full.
        let socket = socket2::SockAddr::unix(first.join("db/mysqld.sock")).expect("an address");
        let connect = || {
            let client = socket2::Socket::new(socket2::Domain::UNIX, socket2::Type::STREAM, None)?;
            client.set_nonblocking(true).and_then(|()| client.connect(&socket))
        };
        while connect().is_ok() {}
        let answer = quick.run("status").code(1);
        assert!(answer.has_line("attribute silent server"), "{answer:#?}");
        tool(&format!("kill -CONT {own}"));
        one.run("status").ok();

        one.run("stop").ok();
        assert!(!lives(&own));
        one.run("status").code(7);
        assert_eq!(pid(&two.run("status").ok()), other, "the other goes on");

        // Settings that belong to the other instance are refused with the reason.
        let socket = second.join("db/mysqld.sock").display().to_string();
        let wrong = instance(directory, "one", first, "3311", "").with("socket", &socket);
        wrong.run("start").code(1).because("a server of another data directory");
        let wrong = instance(directory, "one", first, "3312", "");
        wrong.run("start").code(1).because("Address already in use");
        one.run("status").code(7);

        // It is killed if it does not exit in time, which loses no acknowledged write.
        let hasty = instance(directory, "one", first, "3311", "").with("stop_timeout", "1ms");
        let own = pid(&hasty.run("start").ok());
        hasty.run("stop").ok();
        assert!(!lives(&own));

        // It refuses to start on the wrong filesystem or in an empty directory.
        two.run("stop").ok();
        tool(&format!("umount {}", second.display()));
        two.run("start").code(5).because("expected a filesystem mounted at");
        fs::create_dir_all(second.join("db")).expect("below the mount point");
        two.run("start").code(5).because("expected a filesystem mounted at");
        let empty = second.join("db").display().to_string();
        let bare = Resource::new("mysql", directory, &[("datadir", &empty)]).named("bare");
        bare.run("start").code(5).because("this agent never does");
        assert_eq!(fs::read_dir(&empty).expect("directory").count(), 0, "nothing was created");
        two.run("status").code(7);
        two.run("stop").ok();
    });
}

#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn a_starting_server_is_recognised_and_an_unmanaged_one_is_stopped() {
    isolated(|directory| {
        assert!(may_run("mariadb-server", Path::new("/usr/sbin/mariadbd").exists()));
        tool("ip link set lo up");
        let volumes = databases(directory);
        // It accepts no connections until this is done, as during a recovery.
        let init = directory.join("init.sql");
        fs::write(&init, "DO SLEEP(2);\n").expect("init");
        let options = format!("--init-file={}", init.display());
        let slow = instance(directory, "one", &volumes[0], "3311", &options);
        let lock = hold_back(&volumes[0]);
        let mut start = slow.begin("start");
        let mut seen = slow.run("status");
        wait_for("a server that starts", || {
            seen = slow.run("status");
            seen.code == 1
        });
        assert!(seen.has_line("attribute state starting"), "{seen:#?}");
        seen.because("is starting");
        drop(lock);
        assert!(start.wait().expect("its end").success());
        slow.run("status").ok();
        slow.run("stop").ok();

        let datadir = volumes[0].join("db").display().to_string();
        let mut unmanaged = Command::new("mariadbd")
            .args(["--no-defaults", "--user=mysql", "--skip-networking"])
            .arg(format!("--datadir={datadir}"))
            .arg(format!("--socket={datadir}/mysqld.sock"))
            .stderr(Stdio::null())
            .spawn()
            .expect("mariadbd");
        let one = instance(directory, "one", &volumes[0], "3311", "");
        wait_for("the unmanaged server", || one.run("status").code == 0);
        assert_eq!(pid(&one.run("start").ok()), unmanaged.id().to_string(), "it is the one");
        one.run("stop").ok();
        assert!(unmanaged.wait().expect("its end").success(), "a clean shutdown");
    });
}

/// `mysqld_safe` treats a killed server as crashed, and restarts it.
#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn i1_a_supervisor_does_not_restart_a_stopped_server() {
    isolated(|directory| {
        let volumes = databases(directory);
        let datadir = volumes[0].join("db").display().to_string();
        let one = instance(directory, "one", &volumes[0], "3311", "").with("stop_timeout", "1s");
        let guarded = |guardian: &mut Command| {
            let mut guardian = guardian
                .args(["--no-defaults", "--skip-networking", "--user=mysql"])
                .arg(format!("--datadir={datadir}"))
                .arg(format!("--socket={datadir}/mysqld.sock"))
                .arg(format!("--pid-file={datadir}/mysqld.pid"))
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .expect("a guardian");
            wait_for("its server", || one.run("status").code == 0);
            // It hangs, so it has to be killed.
            freeze(&pid(&one.run("status").ok()));
            let answer = one.run("stop");
            std::thread::sleep(Duration::from_secs(3));
            let later = one.run("status").code;
            let _ = guardian.kill();
            guardian.wait().expect("its end");
            (answer, later)
        };
        let (answer, later) = guarded(&mut Command::new("mysqld_safe"));
        assert_eq!((answer.code, later), (0, 7), "{answer:#?}");

        // An unknown supervisor is named, and the stop fails.
        let script = directory.join("respawner");
        fs::write(&script, "#!/bin/sh\nwhile :; do mariadbd \"$@\"; done\n").expect("respawner");
        tool(&format!("chmod 755 {}", script.display()));
        let (answer, _) = guarded(&mut Command::new(&script));
        answer.code(1).because("(respawner)");
        one.run("stop").ok();
        one.run("status").code(7);
    });
}

/// The other server refuses the login, and so does not reveal its data directory.
#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn i1_another_server_at_the_socket_is_not_taken_for_ours() {
    isolated(|directory| {
        tool("ip link set lo up");
        let volumes = databases(directory);
        let options = directory.join("client.cnf");
        fs::write(&options, "[client]\nuser=watcher\npassword=x\n").expect("options");
        let one = instance(directory, "one", &volumes[0], "3311", "")
            .with("client_options", &options.display().to_string());
        one.run("start").ok();
        one.run("status").ok();
        let socket = volumes[0].join("db/mysqld.sock").display().to_string();
        fs::remove_file(&socket).expect("the socket");
        let mut other = Command::new("mariadbd")
            .args(["--no-defaults", "--user=mysql", "--skip-networking"])
            .arg(format!("--datadir={}/db", volumes[1].display()))
            .arg(format!("--socket={socket}"))
            .stderr(Stdio::null())
            .spawn()
            .expect("mariadbd");
        wait_for("the other one", || UnixStream::connect(&socket).is_ok());
        one.run("status").code(1).because("another server answers at the socket");
        one.run("stop").ok();
        assert!(other.try_wait().expect("wait").is_none(), "the other one was ended");
        other.kill().expect("kill");
        other.wait().expect("its end");
    });
}

#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn a_drain_spares_the_session_of_another_host_with_the_same_port() {
    isolated(|directory| {
        tool("ip link set lo up");
        let [volume, _] = databases(directory);
        let server = instance(directory, "one", &volume, "3311", "--skip-name-resolve")
            .with("bind_address", "0.0.0.0");
        server.run("start").ok();
        sql(&volume, "CREATE USER app");

        fs::write("/proc/sys/net/ipv4/ip_local_port_range", "40000 40000").expect("one port");
        let clients = ["10.9.0.1", "10.9.0.2"].map(|address| {
            tool(&format!("ip address add {address}/32 dev lo"));
            let mut client = Command::new("mariadb");
            client.args(["--no-defaults", "-uapp", "-P3311", "-h", address]);
            client.stdin(Stdio::piped()).spawn().expect("client")
        });
        let query = "SELECT host FROM information_schema.processlist WHERE user = 'app' ORDER BY 1";
        wait_for("both logins", || sql(&volume, query) == "10.9.0.1:40000\n10.9.0.2:40000");

        let server = server.with("client_addresses", "10.9.0.1");
        server.run("drain").ok();
        wait_for("only the other session", || sql(&volume, query) == "10.9.0.2:40000");
        server.run("stop").ok();
        for mut client in clients {
            client.wait().expect("it ends with its input");
        }
    });
}
