//! Who sees secrets and other values of the configuration, in files and in messages.

use crate::alerts_and_status_page::get;
use crate::permissions::as_nobody;
use crate::report::report;
use crate::support::{Machine, said};
use crm_test_support::may_run_as_root;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;

const PLAIN: &str = "  web: {resources: [ocf:test:switch]}\n";
/// crm knows that the first value is a secret. It cannot know that of the second.
const WITH_VALUES: &str = "ocf:test:switch: {password: hunter2, word: swordfish}";
const ERROR: &str = "no login with hunter2 at swordfish";
const FOR_ROOT: &str = "no login with *** at swordfish";
const FOR_OTHERS: &str = "no login with *** at ***";

fn mode(machine: &Machine, file: &str) -> u32 {
    fs::metadata(machine.home.join(file)).map_or(0, |meta| meta.permissions().mode() & 0o777)
}

fn set_mode(machine: &Machine, file: &str, mode: u32) {
    fs::set_permissions(machine.home.join(file), fs::Permissions::from_mode(mode)).expect("chmod");
}

fn succeed(machine: &Machine, words: &[&str]) -> String {
    let done = machine.crm(words);
    assert!(done.status.success(), "{words:?}: {}", said(&done));
    said(&done)
}

fn edit(machine: &Machine, old: &str, new: &str) {
    machine.write("new.yaml", &succeed(machine, &["config"]).replace(old, new));
    succeed(machine, &["apply", "--yes", &machine.home.join("new.yaml").display().to_string()]);
}

fn fail_with_values(machine: &Machine) {
    machine.wait_for("web", "running");
    machine.write("broken", ERROR);
    edit(machine, "ocf:test:switch", WITH_VALUES);
    machine.wait("the error", |machine| said(&machine.crm(&["events"])).contains(FOR_ROOT));
}

#[track_caller]
fn assert_masked(text: &str) {
    assert!(
        text.contains(FOR_OTHERS) && !text.contains("hunter2") && !text.contains("swordfish"),
        "{text}"
    );
}

fn restricted(machine: &Machine, words: &[&str]) -> String {
    // As for a member of the group `crm`.
    set_mode(machine, "run/crm.sock", 0o666);
    said(&as_nobody(machine, words))
}

#[test]
fn new_copies_of_the_configuration_are_private_and_existing_files_keep_their_modes() {
    let (alpha, beta) = Machine::pair(PLAIN, true);
    alpha.write("existing.yaml", "old");
    set_mode(&alpha, "existing.yaml", 0o644);
    set_mode(&alpha, "etc/cluster.yaml", 0o644);
    edit(&alpha, "groups:", "# edited\ngroups:");
    succeed(&alpha, &["apply", "--yes", "--rollback"]);
    for machine in [&alpha, &beta] {
        machine.wait("the backup", |machine| {
            fs::read_to_string(machine.home.join("etc/cluster.yaml.old"))
                .is_ok_and(|it| it.contains("edited"))
                && mode(machine, "etc/cluster.yaml.old") == 0o600
        });
        assert_eq!(mode(machine, "state/revisions"), 0o600);
    }
    assert_eq!([&alpha, &beta].map(|it| mode(it, "etc/cluster.yaml")), [0o644, 0o600]);

    for (name, expected) in [("copy.yaml", 0o600), ("existing.yaml", 0o644)] {
        let file = fs::File::create(alpha.home.join(name)).expect("as the shell does");
        assert!(alpha.command().arg("config").stdout(file).status().expect("crm").success());
        assert_eq!(mode(&alpha, name), expected, "{name}");
    }
}

#[test]
fn root_sees_an_error_without_known_secrets_and_other_readers_without_any_value() {
    if !may_run_as_root() {
        return;
    }
    let machine = Machine::start(PLAIN);
    let alerts = machine.home.join("alerts");
    machine.program("pager", &format!("#!/bin/sh\nenv >>{}\n", alerts.display()));
    let pager = machine.home.join("pager");
    let more = format!(
        "operate_only: [nobody]\nalerts: [command: {} --token hunter2]\ngroups:",
        pager.display()
    );
    edit(&machine, "groups:", &more);
    let _service = machine.spawn(&["alerts", "serve"]);
    fail_with_values(&machine);

    machine.wait("the status", |machine| said(&machine.crm(&["status"])).contains(FOR_ROOT));
    let log = fs::read_to_string(machine.home.join("log")).expect("the log");
    assert!(log.contains(FOR_ROOT) && !log.contains("hunter2"), "{log}");
    for words in [&["status"][..], &["status", "--json"], &["why", "web"], &["events", "--json"]] {
        assert_masked(&restricted(&machine, words));
    }

    let sent = || fs::read_to_string(&alerts).unwrap_or_default();
    machine.wait("an alert", |_| sent().contains("no login"));
    assert_masked(&sent());

    let mut web = machine.spawn(&["web", "--listen", "127.0.0.1:0"]);
    let mut first = String::new();
    BufReader::new(web.child().stderr.take().expect("a pipe"))
        .read_line(&mut first)
        .expect("a line");
    let address = first.trim().trim_end_matches('/').rsplit('/').next().expect("an address");
    for path in ["/status.json", "/dashboard.json"] {
        assert_masked(&get(address, path).1);
    }

    // A restricted user works without the file and without its secrets.
    set_mode(&machine, "etc/cluster.yaml", 0o600);
    for (words, expected) in [
        (&["config"][..], "password: \"***\""),
        (&["check"], "the configuration in force is used"),
        (&["generate", "groups"], "web\n"),
        (&["alerts", "test"], "sent: "),
    ] {
        let text = restricted(&machine, words);
        assert!(
            text.contains(expected) && !text.contains("hunter2") && !text.contains("NOT"),
            "{text}"
        );
    }
    machine.write("etc/cluster.yaml", &restricted(&machine, &["config"]));
    assert!(said(&machine.crm(&["apply", "--yes"])).contains("in place of its secrets"));
}

#[test]
fn the_history_stays_masked_after_edits_and_a_restart_also_on_a_node_that_missed_the_values() {
    if !may_run_as_root() {
        return;
    }
    let (mut alpha, mut beta) = Machine::pair(PLAIN, true);
    succeed(&beta, &["leave"]);
    alpha.wait("beta has left", |_| !beta.home.join("run/crm.sock").exists());
    fail_with_values(&alpha);
    alpha.write("broken", "");
    edit(&alpha, WITH_VALUES, "ocf:test:switch: {word: other}");
    edit(&alpha, "other", "third");

    succeed(&alpha, &["keep"]);
    alpha.start_again();
    beta.start_again();
    beta.wait("the history", |beta| said(&beta.crm(&["events"])).contains(FOR_ROOT));
    assert_masked(&restricted(&beta, &["events", "--json"]));

    alpha.kill();
    let files = report(&alpha, "without-daemon", "5s");
    assert_masked(&files.into_values().collect::<String>());
}

#[test]
fn the_values_of_a_file_are_masked_in_the_output_of_every_program() {
    let machine = Machine::start(PLAIN);
    machine.wait_for("web", "running");
    let home = machine.home.display();
    machine.write("shop.env", "DB_PASSWORD=swordfish\nLICENCE=Zq7mK2vXw9Lp\nPORT=80\nTLS=true\n");
    // The agent cuts the second line off inside the password.
    let script = format!(
        "#!/bin/sh\n. {home}/shop.env\n\
         echo \"$1 failed: $DB_PASSWORD $LICENCE $PORT $TLS amqp://app:tiger@mq:\"\n\
         [ $1 != server ] || echo \"$(printf %0166d 0) $DB_PASSWORD\"\nexit 1\n"
    );
    machine.program("shop", &script);
    let more = format!(
        "checks: {{probe: {{command: {home}/shop probe}}}}\ngroups:\n  \
         hooked: {{resources: [process: sleep 600], after_start: {home}/shop hook}}\n  \
         checked: {{resources: [process: sleep 601], needs: [probe]}}\n  \
         shop: {{resources: [process: {{command: {home}/shop server, settle: 10s, \
         environment_file: {home}/shop.env}}]}}"
    );
    machine.write("new.yaml", &succeed(&machine, &["config"]).replace("groups:", &more));
    machine.crm(&["apply", "--yes", &format!("{home}/new.yaml")]);

    let log = || fs::read_to_string(machine.home.join("log")).expect("the log");
    for program in ["server", "hook", "probe"] {
        let line = format!("{program} failed: *** *** 80 true amqp://app:***@mq");
        machine.wait(&line, |_| log().contains(&line));
    }
    assert!(log().contains("0 ***…"), "{}", log());
    let mut shown = log() + &report(&machine, "report", "5s").into_values().collect::<String>();
    shown.extend(["status", "events"].map(|it| said(&machine.crm(&[it, "--json"]))));
    for part in ["swor", "Zq7m", "tiger"] {
        assert!(!shown.contains(part), "{part}: {shown}");
    }
}

#[test]
fn a_role_is_read_from_unmasked_output() {
    let service = "services:\n  db: {observe: {command: PASSWORD=primary echo primary}}\n";
    let machine = Machine::start(&format!("{PLAIN}{service}"));
    machine.wait("the role", |machine| {
        said(&machine.crm(&["status", "--json"])).contains("\"role\": \"primary\"")
    });
}

#[test]
fn root_sees_what_a_hook_misses_even_before_an_empty_line() {
    let hook = "after_start: echo no table uplink2; echo; exit 1";
    let machine = Machine::start(&format!("  web: {{resources: [ocf:test:switch], {hook}}}\n"));
    machine
        .wait("the error", |machine| said(&machine.crm(&["status"])).contains("no table uplink2"));
}
