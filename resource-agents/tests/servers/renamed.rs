//! Real servers whose programs have unusual names, beside processes that only look like servers.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::common::{Resource, isolated, tool, wait_for};
use crate::{apache, pgsql};

fn spawn(directory: &Path, script: &str) -> Child {
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).current_dir(directory);
    shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("sh")
}

/// The bystander is never taken for the server. The server is found, adopted and stopped.
fn only_the_server_counts(resource: &Resource, directory: &Path, bystander: &str, server: &str) {
    let mut bystander = spawn(directory, bystander);
    let name = format!("/proc/{}/comm", bystander.id());
    wait_for("the bystander", || fs::read_to_string(&name).is_ok_and(|name| name == "tail\n"));
    resource.run("status").code(7);
    let mut server = spawn(directory, server);
    wait_for("the server", || resource.run("status").code == 0);
    assert!(resource.run("start").ok().has_line(&format!("watch process {}", server.id())));
    resource.run("stop").ok();
    assert!(server.try_wait().expect("wait").is_some(), "the stop succeeded and the server runs");
    resource.run("status").code(7);
    assert!(bystander.try_wait().expect("wait").is_none(), "the bystander was killed");
    bystander.kill().expect("kill");
    bystander.wait().expect("its end");
}

#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn mariadb() {
    isolated(|directory| {
        let data = directory.join("db").display().to_string();
        tool(&format!(
            "env TMPDIR={data} mariadb-install-db --no-defaults --user=mysql --datadir={data} \
             --skip-test-db"
        ));
        fs::copy("/usr/sbin/mariadbd", directory.join("mysqld.bin")).expect("copy");
        let resource = Resource::new("mysql", directory, &[("datadir", &data)]);
        let server = format!(
            "exec ./mysqld.bin --no-defaults --user=mysql --skip-networking --datadir={data}"
        );
        let at_our_socket = format!("{server} --socket={data}/mysqld.sock");
        only_the_server_counts(&resource, directory, "cd db; exec tail -f ibdata1", &at_our_socket);

        // On another socket it counts as unhealthy, not as stopped.
        let mut server = spawn(directory, &format!("{server} --socket={data}/other.sock"));
        wait_for("its socket", || directory.join("db/other.sock").exists());
        resource.run("status").code(1);
        resource.run("stop").ok();
        assert!(server.try_wait().expect("wait").is_some(), "it still runs");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn postgresql() {
    isolated(|directory| {
        let data = pgsql::database(directory, "db", "");
        let resource = pgsql::instance(directory, "db", &data, "5432");
        // It finds its libraries relative to its program, so the copy lies in a copy of that directory.
        let programs = pgsql::programs().display().to_string();
        tool(&format!("cp -a {programs} {}/bin", directory.display()));
        fs::copy(directory.join("bin/postgres"), directory.join("bin/edb-postgres")).expect("copy");
        tool(&format!("mount --bind {}/bin {programs}", directory.display()));
        let user = "exec setpriv --reuid=postgres --regid=postgres --clear-groups";
        let server = format!("{user} {programs}/edb-postgres -D {}", data.display());
        let bystander = format!("cd db; {user} tail -f global/pg_control");
        only_the_server_counts(&resource, directory, &bystander, &server);

        // A power cut may leave the lock file empty.
        fs::write(data.join("postmaster.pid"), "").expect("lock file");
        tool(&format!("chown postgres {}/postmaster.pid", data.display()));
        resource.run("start").ok();
        resource.run("stop").ok();
    });
}

#[test]
#[ignore = "needs apache2: tests/run namespaces"]
fn apache() {
    isolated(|directory| {
        tool("ip link set lo up");
        let config = apache::configure(directory, "one", "127.0.0.1:80", "");
        fs::copy("/usr/sbin/apache2", directory.join("httpd.worker")).expect("copy");
        let resource = Resource::new("apache", directory, &[("config", &config)]);
        // Apache signals its whole process group.
        let server = format!("exec setsid ./httpd.worker -f {config} -DFOREGROUND");
        only_the_server_counts(&resource, directory, &format!("exec tail -f {config}"), &server);
    });
}

#[test]
#[ignore = "needs samba: tests/run namespaces"]
fn samba() {
    isolated(|directory| {
        tool("ip link set lo up");
        let config = directory.join("smb.conf").display().to_string();
        let places = [
            "private dir",
            "lock directory",
            "state directory",
            "cache directory",
            "pid directory",
            "ncalrpc dir",
        ];
        let own = directory.join("own");
        fs::create_dir(&own).expect("directory");
        let places = places.map(|name| format!("{name} = {}\n", own.display())).concat();
        let text =
            format!("[global]\nload printers = no\nlog file = {}/log\n{places}", own.display());
        fs::write(&config, text).expect("config");
        fs::copy("/usr/sbin/smbd", directory.join("smbd4")).expect("copy");
        let resource =
            Resource::new("samba", directory, &[("config", &config), ("address", "127.0.0.1")]);
        let server = format!(
            "exec setsid ./smbd4 --foreground --no-process-group --debug-stdout -s {config}"
        );
        only_the_server_counts(&resource, directory, &format!("exec tail -f {config}"), &server);
    });
}
