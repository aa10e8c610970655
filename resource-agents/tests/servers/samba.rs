//! `samba` with Debian's Samba server and client.

use crm_collections::SortedSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::{Resource, isolated, tool, wait_for};
use crm_test_support::may_run;

const ADDRESS: &str = "10.77.0.100";

#[test]
#[ignore = "needs samba and smbclient: tests/run namespaces"]
fn samba_serves_its_own_share_on_its_own_address_and_leaves_no_process() {
    isolated(|directory| {
        assert!(may_run("samba", Path::new("/usr/sbin/smbd").exists()));
        tool("ip link set lo up");
        let root = directory.join("volume");
        fs::create_dir_all(root.join("share")).expect("share");
        tool(&format!("chmod 777 {}", root.join("share").display()));
        let config = root.join("smb.conf");
        let text = format!(
            "[global]\nserver role = standalone server\nmap to guest = Bad User\nsmb1 unix extensions = no\n\
             load printers = no\n[share]\npath = {}/share\nread only = no\nguest ok = yes\n",
            root.display()
        );
        fs::write(&config, &text).expect("config");
        let path = config.display().to_string();
        let resource = || {
            let address = format!("{ADDRESS}/24");
            Resource::new("samba", directory, &[("config", &path), ("address", &address)])
                .named("files")
        };
        let samba = resource();
        samba.run("validate").ok();
        samba.run("status").code(7);
        samba.run("start").code(1).because("its `vip` must come before this");
        tool(&format!("ip addr add {ADDRESS}/24 dev lo"));
        let elsewhere = resource().with("mount", "/nowhere");
        elsewhere.run("start").code(5).because("expected a filesystem mounted at /nowhere");
        samba.run("start").ok();
        assert!(samba.serves_at(ADDRESS) && !samba.serves_at("192.0.2.1"));
        samba.run("start").ok();
        samba.run("status").ok();

        // A client writes and reads; nothing answers on another address, and nothing was written elsewhere.
        let file = directory.join("note");
        fs::write(&file, "a note\n").expect("note");
        client(ADDRESS, &format!("put {} note", file.display())).expect("put");
        assert_eq!(fs::read_to_string(root.join("share/note")).expect("there"), "a note\n");
        client("127.0.0.1", "ls").expect_err("it listens on its own address only");
        for part in ["private", "lock", "lib", "cache"] {
            assert!(root.join("state").join(part).is_dir(), "{part}");
        }
        assert!(root.join("state/private/secrets.tdb").exists(), "passwords lie on the volume");

        // A hang and an exit are both detected, and nothing is left.
        let line = samba.run("status").ok().lines.join(" ");
        let pid = line.rsplit(' ').next().expect("a pid").to_owned();
        tool(&format!("kill -STOP {pid}"));
        let answer = samba.run("status").code(1).because("runs and does not serve");
        assert!(answer.has_line("attribute silent server"), "{answer:#?}");
        tool(&format!("kill -CONT {pid}"));
        samba.run("status").ok();
        samba.run("stop").ok();
        samba.run("status").code(7);
        samba.run("stop").ok();
        assert_eq!(processes(), "");

        samba.run("start").ok();
        let line = samba.run("status").ok().lines.join(" ");
        tool(&format!("kill -9 {}", line.rsplit(' ').next().expect("a pid")));
        wait_for("its end", || samba.run("status").code != 0);
        samba.run("stop").ok();
        assert_eq!(processes(), "");

        // A server started by hand with this configuration is adopted, so no second one uses its
        // databases.
        let by_hand = format!(
            "smbd --daemon --configfile={path} --option=interfaces={ADDRESS} --option=bind\u{a0}interfaces\u{a0}only=yes \
             --option=pid\u{a0}directory={0} --option=private\u{a0}dir={0} --option=lock\u{a0}directory={0}",
            directory.display()
        );
        let words: Vec<String> =
            by_hand.split(' ').map(|word| word.replace('\u{a0}', " ")).collect();
        assert!(Command::new(&words[0]).args(&words[1..]).status().expect("smbd").success());
        wait_for("the one by hand", || samba.run("status").code == 0);
        let before = sessions();
        samba.run("start").ok();
        assert_eq!(sessions(), before, "no second one");
        samba.run("stop").ok();
        assert_eq!(processes(), "");

        // The machine's own Samba setup does not override the configuration, and an error in it is
        // reported.
        fs::write(&config, format!("{text}[broken\n")).expect("config");
        samba.run("start").code(6).because("Samba refuses the configuration");
        samba.run("validate").code(6);
        fs::remove_file(&config).expect("remove");
        samba.run("start").code(5).because("is its filesystem mounted");
        samba.run("validate").ok();
    });
}

#[test]
#[ignore = "needs samba-vfs-modules, smbclient and loop devices: tests/run namespaces"]
fn a_closed_file_is_on_the_disk_unless_the_configuration_says_otherwise() {
    isolated(|directory| {
        assert!(may_run("samba", Path::new("/usr/sbin/smbd").exists()));
        tool("ip link set lo up");
        let at = directory.display();
        tool(&format!("mkfs.ext4 -q {at}/disk 32M"));
        tool(&format!("mkdir {at}/volume {at}/after"));
        tool(&format!("mount -o loop {at}/disk {at}/volume"));
        tool(&format!("chmod 777 {at}/volume"));
        fs::write(directory.join("note"), "a note\n").expect("note");
        fs::write(directory.join("empty"), "").expect("empty");
        fs::write(directory.join("more.conf"), "Sync Always = no\n").expect("config");
        let config = format!("{at}/two  spaces.conf");
        let samba =
            Resource::new("samba", directory, &[("config", &config), ("address", "127.0.0.1")]);

        let include = format!("include = {at}/more.conf");
        let settings = [
            ("", "", true),
            ("sync always = no", "", false),
            ("", "sync always = no", false),
            ("", include.as_str(), false),
            ("strict sync = no", "", false),
            ("sync always = no", "sync always = yes", true),
        ];
        for (name, (global, share, is_kept)) in settings.into_iter().enumerate() {
            let text = format!(
                "[global]\nmap to guest = Bad User\nload printers = no\n{global}\n\
                 [share]\npath = {at}/volume\nread only = no\nguest ok = yes\n{share}\n"
            );
            fs::write(&config, text).expect("config");
            samba.run("start").ok();
            client("127.0.0.1", &format!("put {at}/note {name}")).expect("put");
            if global.is_empty() && is_kept {
                let copy = format!("scopy {name} copy; put {at}/empty empty; rename copy renamed");
                client("127.0.0.1", &copy).expect("copied");
            }
            // A power cut keeps what has reached the device.
            tool(&format!("cp {at}/disk {at}/cut"));
            samba.run("stop").ok();
            tool(&format!("mount -o loop {at}/cut {at}/after"));
            let found = fs::read_to_string(format!("{at}/after/{name}")).unwrap_or_default();
            let copy = fs::read_to_string(format!("{at}/after/renamed")).unwrap_or_default();
            let has_empty_file = directory.join("after/empty").exists();
            tool(&format!("umount {at}/after"));
            assert!(copy == "a note\n" && has_empty_file, "{copy:?}");
            tool(&format!("rm {at}/cut"));
            assert_eq!(found == "a note\n", is_kept, "{global:?}, {share:?}");
        }
        tool(&format!("umount {at}/volume"));
    });
}

/// The client's output, or its error message.
fn client(address: &str, command: &str) -> Result<String, String> {
    let mut smbclient = Command::new("smbclient");
    smbclient.arg(format!("//{address}/share")).args(["-N", "-t", "5", "-c", command]);
    let output = smbclient.output().expect("smbclient runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Each server has one session. Its children come and go with the connections.
fn sessions() -> SortedSet<String> {
    let all = processes();
    let servers = all.lines().filter(|line| line.contains("smbd"));
    servers.filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned).collect()
}

/// All live Samba processes in this pid namespace.
fn processes() -> String {
    let output = Command::new("ps").args(["-eo", "stat=,sid=,args="]).output().expect("ps runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let ours =
        |line: &&str| !line.starts_with('Z') && (line.contains("smbd") || line.contains("samba-"));
    text.lines().filter(ours).collect::<Vec<_>>().join("\n")
}
