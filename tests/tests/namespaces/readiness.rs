//! I11: a standby that could not take over is reported before it has to.

use super::support::{A_WHILE, THREE, TWO, bring_home, patient, say, wait_whole, with_device};
use crm_core::data::readiness::{Readiness, ReadinessFault};
use crm_tests::namespaces::{Laboratory, Options, crm_program};
use crm_tests::postgresql::Pair;
use crm_tests::readiness::{ADDRESS, BREAKAGES, Breakage, SETUP_BREAKAGES};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// `web` runs on alpha, and the others are ready.
fn serving(names: &[&str], more: &str) -> Laboratory {
    let mut lab = Laboratory::with_software(names, Path::new(env!("CARGO_BIN_EXE_lab-web")), None);
    let group = format!("prefer: [{}]\n    {more}", names.join(", "));
    // A pass counts only if the check took less than the interval, also on a busy machine.
    lab.found(&lab.software_yaml(Duration::from_secs(5), &group));
    bring_home(&lab, "web", "alpha");
    lab.node("alpha").crm(&["clear", "web"]);
    lab.wait_ready();
    lab
}

fn wait_reported(lab: &Laboratory, node: &str, breakage: Breakage) {
    lab.wait(&format!("{node} reports: {}", breakage.name), PATIENCE, |lab| {
        lab.node(node).problem_list().is_some_and(|problems| breakage.is_among(&problems))
    });
}

fn wait_without_alarm(lab: &Laboratory) {
    lab.wait_ready();
    lab.wait("no alarm", PATIENCE, |lab| {
        lab.node("alpha").run("crm", &["status", "--check"]).code == 0
    });
}

fn install_agent(lab: &Laboratory, name: &str, text: &str) {
    for node in lab.nodes.values() {
        let path = node.disk.join("agents").join(name);
        std::fs::write(&path, text).expect("the agent");
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("its mode");
    }
}

#[test]
fn i11_status_why_plan_and_check_name_what_a_standby_lacks_until_it_is_repaired() {
    let lab = serving(TWO, "");
    let missing = Breakage::named("program removed");
    lab.node("beta").script(missing.script);
    TWO.iter().for_each(|node| wait_reported(&lab, node, missing));
    for (node, command) in [
        ("alpha", "status"),
        ("alpha", "why web"),
        ("alpha", "why web beta"),
        ("alpha", "plan --without alpha"),
        ("beta", "check"),
    ] {
        let said = lab.node(node).run("crm", &command.split(' ').collect::<Vec<_>>()).stdout;
        assert!(said.contains("/run/lock/opt/server"), "crm {command}: {said}");
    }
    lab.node("beta").script(missing.repair);
    wait_without_alarm(&lab);

    let others =
        ["state directory read-only", "large datagrams do not arrive"].map(Breakage::named);
    others.iter().for_each(|breakage| lab.node("beta").script(breakage.script));
    others.iter().for_each(|breakage| wait_reported(&lab, "alpha", *breakage));
    let problems = lab.node("alpha").problem_list().unwrap_or_default();
    let mut losses = problems.iter().filter(|problem| problem["code"] == "large-datagrams-lost");
    assert!(losses.all(|loss| loss["details"]["to"] == "beta"), "{problems:?}");
    others.iter().for_each(|breakage| lab.node("beta").script(breakage.repair));
    wait_without_alarm(&lab);
}

#[test]
fn i11_an_unready_node_is_passed_over_and_gets_no_failback_but_is_tried_last() {
    let lab = serving(THREE, "failback: auto");
    let differs = Breakage::named("certificate differs");
    lab.node("beta").script(differs.script);
    wait_reported(&lab, "alpha", differs);
    // Beta knows of the difference by itself, so a new coordinator does too.
    lab.power_off("alpha");
    lab.wait_running("web", "gamma");
    lab.beats("gamma", A_WHILE);
    assert!(lab.node("gamma").has_address(ADDRESS), "{}", lab.logs());
    assert!(!lab.node("beta").log().contains("group web is starting"), "{}", lab.logs());
    let refused = lab.node("gamma").run("crm", &["standby", "gamma"]);
    assert!(refused.code == 1 && refused.stderr.contains("certificate differs"), "{refused:?}");
    lab.node("gamma").crm(&["standby", "gamma", "--force"]);
    lab.wait_running("web", "beta");
}

#[test]
fn i11_a_second_copy_is_stopped_and_in_maintenance_only_reported() {
    let lab = serving(TWO, "");
    let copy = Breakage::named("second copy");
    let runs = |node: &str| lab.node(node).run("/etc/init.d/mailer", &["status"]).code == 0;
    lab.node("beta").script(copy.script);
    lab.wait("the copy is stopped", PATIENCE, |_| !runs("beta"));
    super::support::wait_logged(&lab, "beta", "kind=\"found-running\"");
    wait_without_alarm(&lab);

    lab.node("alpha").crm(&["maintenance", "on"]);
    wait_whole(&lab);
    lab.node("beta").script(copy.script);
    wait_reported(&lab, "alpha", copy);
    lab.beats("beta", A_WHILE);
    assert!(runs("beta"), "{}", lab.logs());
    lab.node("alpha").crm(&["maintenance", "off"]);
    lab.wait("the copy is stopped after the maintenance", PATIENCE, |_| !runs("beta"));
    assert!(runs("alpha") && !lab.node("alpha").log().contains("group web is stopping"));
}

/// The script ignores its argument, so each node finds the other node's group running.
#[test]
fn i11_what_another_group_may_share_is_reported_and_never_stopped() {
    let mut lab = Laboratory::with_software(TWO, Path::new("/bin/false"), None);
    for node in lab.nodes.values() {
        node.script("sed -i 's/^case \"$1\"/case \"$2\"/' $OPT/init.d/mailer");
    }
    let group = |name: &str, node: &str| {
        format!("  {name}: {{prefer: {node}, resources: [lsb:mailer: {{args: [{name}]}}]}}\n")
    };
    let groups = group("one", "alpha") + &group("two", "beta") + "readiness: {interval: 1s}\n";
    lab.found(&patient(&with_device(&lab, &groups)));
    bring_home(&lab, "one", "alpha");
    bring_home(&lab, "two", "beta");
    lab.wait("both report it", PATIENCE, |lab| {
        [("one", "beta"), ("two", "alpha")].iter().all(|(group, node)| {
            let faults = lab.readiness(group, node).map(|it| it.faults().to_vec());
            matches!(faults.as_deref(), Some([ReadinessFault::SecondCopy { resource: Some(_) }]))
        })
    });
    let stops =
        || TWO.iter().map(|it| lab.node(it).log().matches("is stopping").count()).sum::<usize>();
    let before = stops();
    lab.beats("alpha", A_WHILE);
    assert_eq!(stops(), before, "{}", lab.logs());
    TWO.iter().for_each(|node| lab.node(node).script("test -e /run/lock/mailer.runs"));
}

#[test]
fn i1_a_takeover_goes_to_the_node_whose_copy_is_only_reported() {
    let mut lab = Laboratory::with_software(THREE, Path::new("/bin/false"), None);
    let groups = "  web:\n    prefer: [alpha, beta, gamma]\n    \
        resources: [lsb:mailer: {check: test -e /run/lock/mailer.runs}]\nreadiness: {interval: 2s}\n";
    lab.found(&patient(&with_device(&lab, groups)));
    bring_home(&lab, "web", "alpha");
    let copy = Breakage::named("second copy");
    lab.node("gamma").script(copy.script);
    wait_reported(&lab, "alpha", copy);
    lab.power_off("alpha");
    lab.wait_running("web", "gamma");
    lab.node("beta").script("test ! -e /run/lock/mailer.runs");
}

#[test]
fn i1_a_second_copy_of_an_address_is_removed_at_once_and_the_owner_announces_its_own() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let group = format!("  web: {{resources: [vip: {ADDRESS}/24]}}\n");
    lab.found(&patient(&with_device(&lab, &group)));
    bring_home(&lab, "web", "alpha");
    lab.wait_ready();
    let neighbour = |words: String| {
        let done = lab.client("ip").arg("neighbour").args(words.split(' ')).output().expect("ip");
        assert!(done.status.success(), "{done:?}");
        String::from_utf8_lossy(&done.stdout).into_owned()
    };
    let route = lab.client("ip").args(["route", "get", ADDRESS]).output().expect("ip").stdout;
    let route = String::from_utf8_lossy(&route).into_owned();
    let device = route.split(' ').skip_while(|word| *word != "dev").nth(1).expect("a device");
    let wrong = "02:00:00:00:99:99";
    neighbour(format!("replace {ADDRESS} lladdr {wrong} dev {device} nud stale"));
    lab.node("beta").script(&format!("ip address add {ADDRESS}/24 dev eth0"));
    lab.wait("the client learns the owner's address", Duration::from_secs(20), |lab| {
        !lab.node("beta").has_address(ADDRESS)
            && !neighbour(format!("show {ADDRESS}")).contains(wrong)
    });
}

/// `nginx -t` binds the addresses of the configuration, and the agent's `validate-all` insists on
/// a status page that its `start` does not need.
#[test]
fn i11_ocf_nginx_on_the_groups_address_is_ready_until_its_configuration_is_damaged() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let file = lab.directory.join("nginx.conf");
    let healthy = format!(
        "pid /run/lock/nginx.pid;\nerror_log /run/lock/nginx.log;\nevents {{\n}}\n\
         http {{\naccess_log off;\nserver {{\nlisten {ADDRESS}:80;\n}}\n}}\n"
    );
    std::fs::write(&file, &healthy).expect("written");
    let nginx = format!("ocf:heartbeat:nginx: {{configfile: {}}}", file.display());
    let groups = format!(
        "  web: {{resources: [vip: {ADDRESS}/24, {nginx}]}}\nreadiness: {{interval: 10s}}\n"
    );
    lab.found(&patient(&with_device(&lab, &groups)));
    bring_home(&lab, "web", "alpha");
    lab.wait_ready();
    std::fs::write(&file, format!("load_module gone.so;\n{healthy}")).expect("written");
    wait_reported(&lab, "alpha", Breakage::named("OCF configuration damaged"));
}

/// Stands in for DRBD, which namespaces cannot have, and for NFS, which needs the host's kernel.
const IDLE: &str = "#!/bin/sh\ncase $1 in status) echo attribute eligible yes >&3; exit 7;; stop|validate) ;; *) exit 3;; esac\n";

/// The servers' real agents check nodes on which no volume is mounted and no device exists.
#[test]
fn i11_standbys_of_the_documented_layouts_raise_no_alarm_for_what_is_on_the_volume() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let home = lab.directory.join("oracle");
    for directory in ["oracle/bin", "tomcat/bin"] {
        std::fs::create_dir_all(lab.directory.join(directory)).expect("a directory");
    }
    for program in ["oracle/bin/sqlplus", "tomcat/bin/catalina.sh"] {
        std::fs::copy("/bin/false", lab.directory.join(program)).expect("a program");
    }
    let first = "  first: {resources: [vip: 10.77.0.100/24]}\n";
    lab.found(&patient(&with_device(&lab, first)));
    lab.node("alpha").crm(&["stop", "--all", "--yes"]);
    let environment = lab.directory.join("oracle/environment");
    std::fs::write(&environment, format!("ORACLE_HOME={}\n", home.display())).expect("written");
    let oracle = format!("- oracle: {{user: root, environment_file: {}, ", environment.display());
    let tomcat = format!("- tomcat: {{user: root, home: {}/tomcat, ", lab.directory.display());
    for name in ["idle-drbd", "idle-nfs"] {
        install_agent(&lab, name, IDLE);
    }
    for layout in ["database", "databases", "web", "files", "oracle"] {
        let path = format!("{}/../docs/layouts/{layout}.yaml", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).expect("the layout");
        let groups = text.split_once("\ngroups:\n").expect("its groups").1;
        let groups = crm_tests::layouts::without_uplink(groups)
            .replace("192.168.123.", "10.77.0.")
            .replace("- oracle: {", &oracle)
            .replace("- tomcat: {", &tomcat)
            .replace("- nfs: {", "- idle-nfs: {");
        let groups = groups.lines().map(|line| match line.split_once("- drbd: ") {
            Some((indent, rest)) => {
                let name = rest.split_whitespace().next().unwrap_or_default();
                format!("{indent}- idle-drbd: {{volume: {name}}}\n")
            }
            None => format!("{line}\n"),
        });
        let config = patient(&with_device(&lab, &groups.collect::<String>()));
        std::fs::write(lab.node("alpha").etc("cluster.yaml"), config).expect("written");
        lab.node("alpha").crm(&["apply", "--yes"]);
        wait_whole(&lab);
        lab.wait_ready();
        let group = lab.view().expect("a view").groups.remove(0);
        let unverified = match group.readiness.get(&"beta".into()) {
            Some(Readiness::Ready { unverified }) => unverified.len(),
            _ => 0,
        };
        assert!(unverified > 0, "{layout}: /dev/drbd0 cannot be checked: {:?}", group.readiness);
    }
    assert!(!lab.logs().contains("kind=\"not-ready\""), "{}", lab.logs());
}

#[test]
fn i11_a_healthy_postgresql_pair_is_ready_and_its_standby_is_no_second_copy() {
    let pair = Pair::new(&[]);
    let (primary, _) = pair.wait_for_standby();
    let file = pair.lab.node(primary).etc("cluster.yaml");
    let config = std::fs::read_to_string(&file).expect("the configuration");
    std::fs::write(file, config + "\nreadiness: {interval: 4s}\n").expect("written");
    pair.lab.node(primary).crm(&["apply", "--yes"]);
    pair.lab.beats(primary, 3 * A_WHILE);
    pair.lab.wait_ready();
    assert!(!pair.lab.logs().contains("kind=\"not-ready\""), "{}", pair.lab.logs());
}

#[test]
#[ignore = "takes six minutes; tests/run standbys"]
fn i11_soak_of_broken_standbys_takes_over_whenever_the_status_was_clean() {
    assert!(crm_program().exists());
    let mut soak = Command::new(env!("CARGO_BIN_EXE_soak-standbys"));
    let done = soak.arg("--short").stdin(Stdio::null()).output().expect("the soak");
    let summary: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap_or_default();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    say(&summary);
    let broken = summary["broken"].as_object().map(|all| all.len());
    assert_eq!(broken, Some(BREAKAGES.len() + SETUP_BREAKAGES.len()));
    assert!(summary["takeovers"].as_u64() >= Some(3));
}

#[test]
fn i11_validate_commands_and_uids_are_checked_and_why_shows_the_evidence() {
    let mut lab = Laboratory::new(Options::new(TWO, 2));
    for node in lab.nodes.values() {
        node.script("cd /run/lock; mkdir -p disk/data; chown nobody disk/data; touch site.conf");
    }
    let validate = "validate: cat /run/lock/site.conf";
    let rest = format!(
        "  web:
    prefer: [alpha, beta]
    resources:
      - filesystem: {{device: /run/lock/disk, at: /run/lock/volume, options: bind}}
      - process: {{name: site, command: sleep 7001, {validate}}}
      - process: {{name: store, command: sleep 7002, validate: ls /run/lock/volume/data}}
services:
  proxy: {{agent: process, kind: everywhere, command: sleep 7003, {validate}}}
readiness: {{interval: 5s}}
"
    );
    lab.found(&patient(&with_device(&lab, &rest)));
    bring_home(&lab, "web", "alpha");
    let alpha = lab.node("alpha");
    let wait_why = |text: &str| {
        lab.wait(text, PATIENCE, |_| alpha.run("crm", &["why", "web"]).stdout.contains(text));
    };
    wait_why("site (its program, and its validate command)");
    wait_why("not verified: store cannot be checked here");

    lab.nodes.values().for_each(|node| node.script("rm /run/lock/site.conf"));
    let servers = || {
        TWO.iter()
            .map(|node| lab.node(node).run("pgrep", &["-f", "sleep 700"]).stdout)
            .collect::<String>()
    };
    let before = servers();
    for name in ["web", "proxy"] {
        let done = alpha.run("crm", &["restart", name]);
        assert!(
            done.code != 0 && done.stderr.contains("site.conf"),
            "{}{}",
            done.stdout,
            done.stderr
        );
    }
    assert_eq!(servers(), before);
    wait_why("not ready: site: its `validate` command failed");

    lab.nodes.values().for_each(|node| node.script("touch /run/lock/site.conf"));
    alpha.crm(&["restart", "web"]);
    alpha.crm(&["restart", "proxy"]);
    alpha.script("cd /run/lock; sed s/^nobody:x:[0-9]*/nobody:x:4321/ /etc/passwd >passwd; mount --bind passwd /etc/passwd");
    alpha.crm(&["migrate", "web", "beta"]);
    wait_why("the user nobody has uid 4321 here");
    wait_why("last ran there");

    // The same on the other node, because only one of the two is the coordinator.
    alpha.script("umount /etc/passwd");
    wait_why("alpha: ready");
    let beta = lab.node("beta");
    alpha.crm(&["migrate", "web", "alpha"]);
    beta.script("sed s/^nobody:x:[0-9]*/nobody:x:4322/ /etc/passwd >/run/lock/passwd");
    beta.script("mount --bind /run/lock/passwd /etc/passwd");
    wait_why("the user nobody has uid 4322 here");
    let refused = alpha.run("crm", &["migrate", "web", "beta"]);
    assert!(refused.code == 1 && refused.stderr.contains("has uid 4322"), "{refused:?}");
    beta.script("umount /etc/passwd");
    alpha.crm(&["migrate", "web", "beta"]);
}
