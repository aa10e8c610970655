//! Addresses that follow the roles of a database that others switch over.

use super::support::{HEARTBEAT, TWO, bring_back, holds, say, wait_logged, wait_whole};
use crm_core::data::status::Warning;
use crm_tests::data_guard::{PRIMARY, Pair, READER, STANDBY, WRITER};
use crm_tests::namespaces::{Answer, Laboratory, Options, crm_program};
use std::time::{Duration, Instant};

fn start_pair(service: &str, writer: &str) -> Pair {
    let pair = Pair::new(env!("CARGO_BIN_EXE_lab-web").into(), service, writer);
    wait_whole(&pair.lab);
    pair
}

/// The nodes that have power and this address.
fn holders(pair: &Pair, address: &str) -> Vec<&'static str> {
    TWO.iter().copied().filter(|name| holds(pair.lab.node(name), address)).collect()
}

fn by(answers: &[Answer], node: &str) -> Vec<Answer> {
    answers.iter().filter(|answer| answer.from.as_deref() == Some(node)).cloned().collect()
}

#[test]
fn switchover_swaps_both_addresses_by_polling_alone() {
    let pair = start_pair(", interval: 500ms, events: false", "");
    for (node, has, lacks) in [("alpha", WRITER, READER), ("beta", READER, WRITER)] {
        let node = pair.lab.node(node);
        assert!(node.has_address(has) && !node.has_address(lacks));
    }
    pair.lab.wait_ready();
    pair.switchover("alpha", "beta");
}

#[test]
fn a_switchover_is_seen_at_once_where_the_agent_keeps_its_connection() {
    // No regular look comes while the test waits.
    let pair = start_pair(", interval: 10m, events_interval: 50ms", "");
    pair.switchover("alpha", "beta");
}

/// The account of each statement that the database on alpha has received.
fn audit(pair: &Pair) -> Vec<String> {
    let text = std::fs::read_to_string(pair.lab.directory.join("oracle/alpha.audit"));
    text.unwrap_or_default().lines().map(str::to_owned).collect()
}

#[test]
fn by_default_oracle_gets_at_most_one_statement_a_second() {
    let pair = start_pair("", "");
    let (before, begun) = (audit(&pair).len(), Instant::now());
    pair.lab.wait("seven more", Duration::from_secs(30), |_| audit(&pair).len() >= before + 7);
    // Six intervals lie between seven statements.
    assert!(begun.elapsed() >= Duration::from_secs(6), "seven in {:?}", begun.elapsed());
}

#[test]
fn an_unprivileged_account_replaces_sysdba_and_its_password_is_shown_nowhere() {
    let pair = start_pair("", "");
    let file = pair.lab.directory.join("oracle/password");
    std::fs::write(&file, "s3cret&word\n").expect("password");
    let keys = format!(", interval: 500ms, db_user: watcher, db_password_file: {}", file.display());
    pair.apply(&pair.config(&keys, ""));
    pair.lab.wait("only the account asks", Duration::from_secs(30), |_| {
        audit(&pair).iter().rev().take(6).filter(|account| *account == "watcher").count() == 6
    });
    assert_eq!(holders(&pair, WRITER), ["alpha"]);
    let processes = pair.lab.node("alpha").run("ps", &["axeww"]).stdout;
    assert!(processes.contains("/nolog") && !processes.contains("s3cret"), "{processes}");
    // This stand-in repeats a wrong password in its error.
    std::fs::write(&file, "s3cret-old\n").expect("password");
    wait_logged(&pair.lab, "alpha", "ORA-01017");
    let shown = pair.lab.logs() + &pair.lab.node("alpha").run("crm", &["status", "--json"]).stdout;
    assert!(!shown.contains("s3cret"), "{shown}");
}

/// The old primary boots last and opens as primary again: keepalived gave it the address.
#[test]
fn a_stale_primary_gets_no_address_and_is_an_alarm() {
    let hook = ", after_start: {command: \"id -un; echo listener started; exit 3\", user: nobody}";
    let mut pair = start_pair("", hook);
    // The hook failed, and the address is there.
    assert!(pair.lab.node("alpha").has_address(WRITER));
    for words in ["Z nobody", "Z listener started", "exit code 3"] {
        wait_logged(&pair.lab, "alpha", words);
    }
    pair.lab.power_off("alpha");
    pair.database("beta", PRIMARY);
    pair.lab.wait_running("writer", "beta");
    let writer = pair.ask(WRITER);
    writer.wait_for("beta", Instant::now(), Duration::from_secs(10));
    let begun = Instant::now();
    bring_back(&mut pair.lab, "alpha");
    pair.serve("alpha");
    let disputed = |lab: &Laboratory| {
        let warnings = lab.view().map(|status| status.warning_details).unwrap_or_default();
        warnings.iter().any(|warning| matches!(warning, Warning::RoleDisputed { .. }))
    };
    pair.lab.wait("both claim it", Duration::from_secs(30), disputed);
    pair.lab.beats("beta", 20);
    let wrong = by(&writer.answers(), "alpha").iter().filter(|a| a.at > begun).count();
    assert_eq!(wrong, 0, "the stale primary was reached\n{}", pair.lab.logs());
    assert!(!pair.lab.node("alpha").has_address(WRITER));
    assert!(pair.lab.node("beta").has_address(WRITER));
    // While the real primary restarts, the address is nowhere, and the status names the way out.
    pair.database("beta", "ORA-01034: ORACLE not available");
    pair.lab.wait("the status asks", Duration::from_secs(30), |lab| {
        let shown = lab.node("alpha").run("crm", &["status"]).stdout;
        shown.contains("writer is down") && shown.contains("`crm migrate writer alpha`")
    });
    pair.database("beta", PRIMARY);
    pair.lab.wait_running("writer", "beta");
    assert!(by(&writer.answers(), "alpha").iter().all(|answer| answer.at < begun));
    // An operator can go back, and forth again.
    for node in ["alpha", "beta"] {
        pair.lab.node("beta").crm(&["migrate", "writer", node]);
        assert_eq!(holders(&pair, WRITER), [node]);
    }
    // Reinstated, it serves the readers.
    pair.database("alpha", STANDBY);
    pair.lab.wait_running("reader", "alpha");
    assert!(!disputed(&pair.lab));
}

/// Without a quorum the promotion cannot be recorded, so the promoted node has to remember it.
#[test]
fn a_promotion_without_a_quorum_outlasts_a_power_cut() {
    let mut pair = start_pair(", interval: 300ms", "");
    for node in TWO {
        pair.lab.power_off(node);
    }
    pair.database("beta", PRIMARY);
    let boot = |lab: &mut Laboratory, node: &str| {
        lab.power_on(node);
        lab.node_mut(node).start_daemon(&[]);
    };
    boot(&mut pair.lab, "beta");
    let note = pair.lab.node("beta").etc("../state/db.was-primary");
    pair.lab.wait("beta has noted its promotion", Duration::from_secs(30), |_| note.exists());
    pair.lab.power_off("beta");

    pair.database("beta", "ORA-01034: ORACLE not available");
    for node in ["beta", "alpha"] {
        boot(&mut pair.lab, node);
    }
    pair.lab.wait("alpha is stale, and has no address", Duration::from_secs(30), |lab| {
        let warnings = lab.view().map(|status| status.warning_details).unwrap_or_default();
        warnings.iter().any(|it| matches!(it, Warning::StalePrimary { is_serving: false, .. }))
            && holders(&pair, WRITER).is_empty()
    });
    pair.database("beta", PRIMARY);
    pair.lab.wait_running("writer", "beta");
}

/// The policy stops the old primary that opens again, but not during maintenance.
#[test]
fn on_stale_stops_the_second_primary_and_no_other() {
    let mut pair = start_pair("", "");
    let base = pair.lab.directory.join("oracle");
    let stop =
        format!("cd {}; uname -n >>stopped; echo ORA-01034 >$(uname -n).orcl", base.display());
    let policy =
        format!(", interval: 300ms, fall: 1, timeouts: {{status: 2s}}, on_stale: \"{stop}\"");
    pair.apply(&pair.config(&policy, ""));
    pair.lab.power_off("alpha");
    pair.database("beta", PRIMARY);
    pair.lab.wait_running("writer", "beta");
    pair.lab.node("beta").crm(&["maintenance", "on"]);
    bring_back(&mut pair.lab, "alpha");
    let stopped = || std::fs::read_to_string(base.join("stopped")).unwrap_or_default();
    pair.wait_role("alpha", Some("primary"));
    // Longer than the policy waits: two timeouts and the dead time.
    pair.lab.beats("beta", 70);
    assert_eq!(stopped(), "");
    pair.lab.node("beta").crm(&["maintenance", "off"]);
    pair.wait_role("alpha", None);
    pair.lab.wait("the end of the command is told", Duration::from_secs(30), |lab| {
        lab.node("alpha").log().contains("on_stale of service db is done")
    });
    assert_eq!(stopped(), "alpha\n");
    assert_eq!(holders(&pair, WRITER), ["beta"]);
}

/// The slowest case: the old primary tells no other role, so every look of `fall` waits for its interval.
#[test]
fn former_primary_answers_no_longer_than_one_check_plus_fall() {
    let pair = start_pair(", interval: 1s, fall: 2, events: false", "");
    let writer = pair.ask(WRITER);
    writer.wait_for("alpha", Instant::now(), Duration::from_secs(10));
    let ended = pair.database("alpha", "ORA-01034: ORACLE not available");
    pair.database("beta", PRIMARY);
    let arrived = writer.wait_for("beta", ended, Duration::from_secs(20));
    pair.lab.beats("beta", 5);
    let left = by(&writer.answers(), "alpha").last().expect("it has answered").at;
    let wrong = left.saturating_duration_since(ended);
    say(format!("the former primary answered for {wrong:?}; one look plus fall is 3 s"));
    assert!(left < arrived, "the address was on both");
    assert!(wrong < Duration::from_secs(3), "{wrong:?}\n{}", pair.lab.logs());
}

#[test]
fn two_standbys_share_no_address_and_a_lone_primary_serves_readers_only_if_told_to() {
    let pair = start_pair("", "");
    let nowhere = |address: &str| {
        pair.lab
            .wait("it is nowhere", Duration::from_secs(30), |_| holders(&pair, address).is_empty());
    };
    pair.database("alpha", STANDBY);
    pair.wait_role("alpha", Some("standby"));
    nowhere(WRITER);
    for _ in 0..4 {
        pair.lab.beats("beta", 5);
        assert_eq!((holders(&pair, WRITER), holders(&pair, READER)), (vec![], vec!["beta"]));
    }
    pair.lab.power_off("alpha");
    pair.database("beta", PRIMARY);
    pair.lab.wait_running("writer", "beta");
    nowhere(READER);
    pair.apply(&pair.config("", "").replace("db standby", "db standby, otherwise: primary"));
    pair.lab.wait("readers get the primary", Duration::from_secs(30), |_| {
        holders(&pair, READER) == ["beta"]
    });
}

/// The link is cut and both claim the role: one machine is switched off, and the address is never on two.
#[test]
fn two_claimants_that_do_not_hear_each_other_have_one_address() {
    let pair = start_pair("", "");
    pair.lab.isolate("beta", 0, true);
    pair.database("beta", PRIMARY);
    pair.lab.wait("one is switched off", Duration::from_secs(40), |lab| {
        // Beta first: the address may pass from alpha to beta between the two looks.
        let both = holds(lab.node("beta"), WRITER) && holds(lab.node("alpha"), WRITER);
        assert!(!both, "{}", lab.logs());
        !lab.fenced().is_empty()
    });
    let fenced = pair.lab.fenced();
    assert_eq!(fenced.len(), 1, "{fenced:?}");
    let left = if fenced[0] == "alpha" { "beta" } else { "alpha" };
    pair.lab.wait_running("writer", left);
}

/// Hundreds of looks leave no trace: not in memory, not in descriptors, not in the log.
#[test]
fn steady_state_costs_nothing_that_grows() {
    let pair = start_pair(", interval: 50ms, events: false", "");
    let node = pair.lab.node("alpha");
    let looks = || {
        let file = pair.lab.directory.join("oracle/alpha.looks");
        std::fs::metadata(file).map_or(0, |meta| meta.len())
    };
    let after = |count: u64| {
        pair.lab.wait("it looks", Duration::from_secs(240), |_| looks() >= count);
        let pid = node.daemon_pid().expect("crmd").to_string();
        // Several calls can be under way at once. A leak raises the lowest count too.
        let script = "grep VmRSS /proc/$0/status | tr -dc 0-9; echo; \
            for _ in $(seq 50); do ls /proc/$0/fd | wc -l; sleep 0.01; done | sort -n";
        let seen = node.run("sh", &["-c", script, &pid]).stdout;
        let numbers: Vec<u64> = seen.lines().filter_map(|line| line.trim().parse().ok()).collect();
        say(format!("between {} and {} descriptors", numbers[1], numbers[numbers.len() - 1]));
        let roles = node.log().matches(" is primary here").count();
        (numbers[0], numbers[1], roles)
    };
    let first = looks();
    let (memory, files, told) = after(first + 100);
    let (memory_later, files_later, told_later) = after(first + 500);
    say(format!(
        "400 looks: memory {memory} to {memory_later} KiB, descriptors {files} to {files_later}"
    ));
    assert!(memory_later < memory + 1024, "{memory} to {memory_later} KiB");
    // A running status check holds five descriptors.
    assert!(files_later <= files + 5, "{files} to {files_later}");
    assert_eq!((told, told_later), (1, 1), "{}", node.log());
}

/// What a step of the real pair prints; it must succeed.
fn done(lab: &Laboratory, node: &str, script: &str) -> String {
    let done = lab.node(node).run("sh", &["-ec", script]);
    assert_eq!(done.code, 0, "{node}: {script}\n{}{}", done.stdout, done.stderr);
    done.stdout.trim().to_owned()
}

/// A real primary and its standby, switched over by hand.
#[test]
fn the_addresses_follow_a_real_postgresql_pair() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let base = lab.directory.join("pg").display().to_string();
    let bin = "P=$(ls -d /usr/lib/postgresql/*/bin | tail -1); as() { runuser -u postgres -- \"$@\"; }; cd /";
    let start = |node: &str| {
        let options = "-k /run/lock -c listen_addresses=* -c fsync=off -c shared_buffers=16MB -c dynamic_shared_memory_type=mmap";
        format!(
            "{bin}; chmod 777 /run/lock; as $P/pg_ctl -w -t 120 -D {base}/{node} -l {base}/{node}.log -o '{options}' start >/dev/null"
        )
    };
    let access = "host all,replication all 10.77.0.0/24 trust";
    done(
        &lab,
        "alpha",
        &format!(
            "{bin}; mkdir {base}; chown postgres {base}; as $P/initdb -D {base}/alpha -A trust >/dev/null; \
             echo '{access}' >>{base}/alpha/pg_hba.conf"
        ),
    );
    done(&lab, "alpha", &start("alpha"));
    let copy =
        format!("as $P/pg_basebackup -h 10.77.0.1 -U postgres -D {base}/beta -R -X stream -c fast");
    done(&lab, "beta", &format!("{bin}; {copy}"));
    done(&lab, "beta", &start("beta"));
    let config = format!(
        "cluster: lab\n{}{HEARTBEAT}{}services:\n  pg: {{agent: pgsql-role, socket: /run/lock, interval: 500ms}}\n\
         groups:\n  writer: {{follow: pg primary, resources: [vip: {WRITER}/24]}}\n\
         \x20 reader: {{follow: pg standby, resources: [vip: {READER}/24]}}\n",
        lab.nodes_yaml(),
        lab.fencing_yaml("5s", "300ms"),
    );
    lab.found(&config);
    lab.wait_running("writer", "alpha");
    lab.wait_running("reader", "beta");
    let recovers = |address: &str| {
        let question = ["-h", address, "-U", "postgres", "-Atc", "select pg_is_in_recovery()"];
        let answer = lab.client("timeout").args(["5", "psql"]).args(question).output();
        String::from_utf8_lossy(&answer.expect("psql").stdout).trim().to_owned()
    };
    assert_eq!((recovers(WRITER).as_str(), recovers(READER).as_str()), ("f", "t"));
    done(&lab, "alpha", &format!("{bin}; as $P/pg_ctl -w -D {base}/alpha -m fast stop >/dev/null"));
    done(&lab, "beta", &format!("{bin}; as $P/pg_ctl -w -D {base}/beta promote >/dev/null"));
    let promoted = Instant::now();
    lab.wait_running("writer", "beta");
    say(format!(
        "PostgreSQL: the primary's address followed a promotion after {:?}",
        promoted.elapsed()
    ));
    let source = "primary_conninfo = ''host=10.77.0.2 user=postgres''".replace("''", "'");
    let follow = format!(
        "{bin}; as touch {base}/alpha/standby.signal; cat >>{base}/alpha/postgresql.auto.conf <<'EOF'\n{source}\nEOF\n"
    );
    done(&lab, "alpha", &follow);
    done(&lab, "alpha", &start("alpha"));
    lab.wait_running("reader", "alpha");
    assert_eq!((recovers(WRITER).as_str(), recovers(READER).as_str()), ("f", "t"));
    let why = lab.node("alpha").crm(&["why", "writer"]);
    assert!(why.contains("it follows the role primary of service pg, held by beta"), "{why}");
}

#[test]
fn i12_a_bad_edit_of_an_observed_service_takes_no_address_down() {
    let mut pair = start_pair(", interval: 200ms", "");
    let good = pair.config(", interval: 200ms", "").replace("deadtime: 1s", "deadtime: 4s");
    pair.apply(&good);
    let stops = |pair: &Pair| pair.lab.logs().matches("is stopping").count();
    let outdated = |lab: &Laboratory| {
        let rollouts = lab.view().into_iter().flat_map(|status| status.rollouts.into_values());
        rollouts.filter(|it| it.failure.is_some()).flat_map(|it| it.outdated).count()
    };
    let (before, limit) = (stops(&pair), Duration::from_secs(30));

    let file = pair.lab.node("beta").etc("cluster.yaml");
    std::fs::write(file, good.replace("oracle/profile", "oracle/typo")).expect("an edit");
    let done = pair.lab.node("beta").run("crm", &["apply", "--yes", "--wait"]);
    assert!(done.code == 1 && done.stderr.contains("keeps its earlier definition"), "{done:?}");
    pair.lab.node_mut("alpha").upgrade(&crm_program());
    wait_whole(&pair.lab);
    pair.lab.wait("both nodes are shown as outdated", limit, |lab| outdated(lab) == 2);
    assert_eq!((holders(&pair, WRITER), stops(&pair)), (vec!["alpha"], before));

    // The earlier definition still follows the role, and the new one takes over when it works.
    pair.switchover("alpha", "beta");
    let oracle = pair.lab.directory.join("oracle");
    std::fs::copy(oracle.join("profile"), oracle.join("typo")).expect("a repair");
    pair.lab.wait("both use the new definition", limit, |lab| {
        lab.view().is_some_and(|status| status.rollouts.is_empty())
    });
    std::fs::remove_file(oracle.join("profile")).expect("the earlier file");
    pair.switchover("beta", "alpha");
}
