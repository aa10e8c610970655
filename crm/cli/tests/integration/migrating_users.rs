//! Users who come from another tool: their files, their commands, and the names that their shell
//! completes.

use crm_test_support::TempDir;
use std::fs;
use std::process::{Command, Output, Stdio};

/// A directory that is gone after the test.
struct Home(TempDir);

impl Home {
    fn new() -> Home {
        let home = TempDir::new();
        fs::create_dir_all(home.join("etc")).expect("a directory");
        Home(home)
    }

    fn write(&self, file: &str, text: &str) -> String {
        let path = self.0.join(file);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(&path, text).expect("a file");
        path.display().to_string()
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .env("CRM_CONFIG_DIR", self.0.join("etc"))
            .env("CRM_RUN", self.0.join("run"))
            .env_remove("CLICOLOR_FORCE")
            .stdin(Stdio::null());
        command
    }

    fn crm(&self, arguments: &[&str]) -> Output {
        self.command(env!("CARGO_BIN_EXE_crm")).args(arguments).output().expect("crm")
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn imported_configuration_passes_check() {
    let home = Home::new();
    let hosts = home.write("hosts", "10.9.0.1 alpha\n10.9.0.2 beta\n");
    home.write("ha.d/alpha/ha.cf", "node alpha beta\nhopfudge 1\n");
    home.write("ha.d/alpha/haresources", "alpha 10.9.0.100/24 mine::x\n");
    home.write("ha.d/alpha/resource.d/mine", "#!/bin/sh\n");
    let heartbeat = home.0.join("ha.d").display().to_string();
    let keepalived = home.write(
        "keepalived.conf",
        "vrrp_instance web {\n state MASTER\n interface lo\n virtual_ipaddress {\n 10.9.0.100/24\n }\n}\n",
    );
    let pacemaker =
        home.write("cib.txt", "node alpha\nnode beta\nprimitive ip IPaddr2 params ip=10.9.0.100\n");
    for (tool, file) in
        [("heartbeat", &heartbeat), ("keepalived", &keepalived), ("pacemaker", &pacemaker)]
    {
        let imported = home.crm(&["import", tool, file, "--hosts", &hosts]);
        let said = text(&imported.stderr);
        assert!(imported.status.success(), "{tool}: {said}");
        assert!(said.lines().last().is_some_and(|line| line.contains("complete: ")), "{said}");
        let yaml = home.write("etc/cluster.yaml", &text(&imported.stdout));
        let checked = home.crm(&["check", &yaml]);
        assert!(checked.status.success(), "{tool}: {}", text(&checked.stdout));
    }
    let refused = home.crm(&["import", "heartbeat", &home.0.join("etc").display().to_string()]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused.stderr).contains("has no ha.cf\n\nhint: "), "{}", text(&refused.stderr));
}

#[test]
fn the_summary_and_strict_tell_whether_an_import_is_complete() {
    let home = Home::new();
    let hosts = home.write("hosts", "10.9.0.1 alpha\n10.9.0.2 beta\n");
    home.write("ha.d/haresources", "alpha 10.9.0.100/24\n");
    let directory = home.0.join("ha.d").display().to_string();
    let import = |more: &str, hosts: &str| {
        home.write("ha.d/ha.cf", &format!("node alpha beta\nlogfile /var/log/ha\n{more}"));
        let lenient = home.crm(&["import", "heartbeat", &directory, "--hosts", hosts]);
        let strict = home.crm(&["import", "heartbeat", &directory, "--hosts", hosts, "--strict"]);
        assert!(lenient.status.success() && lenient.stdout == strict.stdout);
        let checked = home.crm(&["check", &home.write("new.yaml", &text(&strict.stdout))]);
        assert!(checked.status.success());
        let marks = text(&checked.stdout).matches("mark is left").count();
        (strict.status.code(), text(&strict.stderr).lines().last().unwrap().to_owned(), marks)
    };
    assert_eq!(import("", &hosts), (Some(0), "complete: everything was carried over".into(), 0));
    let lost = "not complete: 1 not carried over";
    assert_eq!(import("serial /dev/ttyS0", &hosts), (Some(1), lost.into(), 0));
    let open = "not complete: 2 to fill in; nothing was lost or changed";
    assert_eq!(import("", "/dev/null"), (Some(1), open.into(), 2));
    // A file that cannot be read is a finding, and an endless one is not read to its end.
    for unreadable in [directory.as_str(), "/dev/zero"] {
        assert_eq!(import("", unreadable), (Some(1), format!("{lost}, 2 to fill in"), 2));
    }
    assert_eq!(home.crm(&["import", "pacemaker", "/dev/zero"]).status.code(), Some(1));
}

/// One example for each built-in agent that has rules beyond its meta-data.
#[test]
fn check_refuses_parameters_with_which_an_agent_cannot_start() {
    let home = Home::new();
    let check = |resource: &str| {
        let yaml = format!(
            "cluster: x\nfencing: none\nnodes: {{a: {{links: [10.0.0.1]}}}}\ngroups: {{g: {{resources: [{resource}]}}}}\n"
        );
        let checked = home.crm(&["check", &home.write("new.yaml", &yaml)]);
        (checked.status.success(), text(&checked.stdout))
    };
    for (template, good, bad) in [
        ("filesystem: {device: /dev/sdz, at: /nowhere/x, type: X}", "xfs", "''"),
        ("filesystem: {device: /dev/sdz, at: /nowhere/x, type: X}", "xfs", "auto"),
        ("filesystem: {device: X, at: /x, type: xfs}", "-L x", "''"),
        ("filesystem: {device: X, at: /x, type: xfs}", "/dev/sdz", "sdz"),
        ("vip: X", "10.0.0.7/24", "10.0.0.255/24"),
        ("vip: {address: 10.0.0.7, interface: X}", "absent0", "'eth0:1'"),
        ("vip: {address: 10.0.0.7/24, prefix: X}", "24", "16"),
        ("drbd: X", "r0", "all"),
        ("process: {command: X, user: absent}", "absent", "\"a 'b\""),
        ("process: {command: a, stop_signal: X}", "INT", "SOON"),
        ("process: {command: a, user: 'X'}", "www:www", ";:/bin/b"),
        ("mysql: {datadir: /x, port: X}", "3307", "70000"),
        ("pgsql: {datadir: /x, user: X}", "absent", "root"),
        ("oracle: {sid: X, home: /x}", "A1", "A-1"),
        ("apache: {url: X}", "'http://a/'", "a"),
        ("tomcat: {base: /x, environment: X}", "A=1", "A"),
        ("nfs: {mount: /x, directories: X, clients: '*'}", "/x/a", "/y"),
        ("samba: {config: /x/smb.conf, address: X}", "10.0.0.7", "0.0.0.0"),
    ] {
        let (accepted, said) = check(&template.replace('X', good));
        assert!(accepted, "{template}: {said}");
        let (accepted, said) = check(&template.replace('X', bad));
        assert!(!accepted && said.contains("of `g` cannot start"), "{template}: {said}");
    }
}

#[test]
fn commands_of_other_tools_get_a_hint() {
    let home = Home::new();
    for (typed, expected) in [
        ("resource move web beta", "the equivalent is crm migrate GROUP [NODE]"),
        ("crm_mon -1", "the equivalent is crm status --watch"),
        ("pcs status", "the equivalent is crm status"),
        ("--run /x node standby alpha", "the equivalent is crm standby NODE"),
    ] {
        let answer = home.crm(&typed.split(' ').collect::<Vec<_>>());
        assert_eq!(answer.status.code(), Some(2), "{typed}");
        assert!(text(&answer.stderr).contains(expected), "{typed}: {}", text(&answer.stderr));
    }
    // A slip of the hand is still met by the nearest command.
    assert!(text(&home.crm(&["stauts"]).stderr).contains("'status'"));
}

#[test]
fn the_shell_completes_groups_and_nodes() {
    let home = Home::new();
    home.write(
        "etc/cluster.yaml",
        "cluster: x\nfencing: none\nnodes: {alpha: {links: [10.0.0.1]}, beta: {links: [10.0.0.2]}}\n\
         groups: {web: {resources: [vip: 10.0.0.3]}, wiki: {resources: [vip: 10.0.0.4]}}\n",
    );
    let script = home.write("crm.bash", &text(&home.crm(&["generate", "bash"]).stdout));
    let complete = |words: &str, at: usize, word: &str| {
        let program = env!("CARGO_BIN_EXE_crm");
        let ask = format!(
            "crm() {{ {program} \"$@\"; }}; . {script}; COMP_WORDS=(crm {words}); COMP_CWORD={at}; \
             _crm_names crm '{word}' x; echo \"${{COMPREPLY[*]}}\""
        );
        text(&home.command("bash").args(["-c", &ask]).output().expect("bash").stdout)
            .trim()
            .to_owned()
    };
    assert_eq!(complete("migrate ''", 2, ""), "web wiki");
    assert_eq!(complete("migrate we", 2, "we"), "web");
    assert_eq!(complete("migrate web ''", 3, ""), "alpha beta");
    assert_eq!(complete("standby b", 2, "b"), "beta");
    assert!(complete("migrate --no", 2, "--no").contains("--no-wait"));
    assert!(complete("mig", 1, "mig").contains("migrate"));
    for (shell, expected) in
        [("zsh", ":_crm_groups'"), ("fish", "-a \"(crm generate nodes 2>/dev/null)\"")]
    {
        assert!(text(&home.crm(&["generate", shell]).stdout).contains(expected), "{shell}");
    }
}

/// The directory of a copied file stands for `/etc/keepalived`.
#[test]
fn keepalived_includes_and_scripts_are_read_beside_a_copy() {
    let home = Home::new();
    let main = home.write(
        "alpha/keepalived.conf",
        "include /etc/keepalived/conf.d/*.conf\ninclude /etc/passwd\ninclude missing.conf\n",
    );
    home.write(
        "alpha/conf.d/web.conf",
        "vrrp_instance web {\n interface lo\n include more/web\n}\n",
    );
    home.write("alpha/conf.d/web.conf.old", "vrrp_instance old {\n}\n");
    home.write(
        "alpha/conf.d/more/web",
        "virtual_ipaddress {\n 10.9.0.100/24\n}\nnotify_fault /etc/keepalived/give-up\n",
    );
    home.write("alpha/give-up", "#!/bin/sh\nsystemctl stop keepalived\n");
    let imported = home.crm(&["import", "keepalived", &main, "--hosts", "/dev/null"]);
    let (yaml, said) = (text(&imported.stdout), text(&imported.stderr));
    assert!(
        yaml.contains("- vip: {address: 10.9.0.100/24") && !yaml.contains(" old:"),
        "{yaml}{said}"
    );
    for finding in ["conf:2: not carried over", "conf:3: not carried over", "more/web:4: changed"] {
        assert!(said.contains(finding), "{finding}: {said}");
    }
}
