//! Addresses that follow the roles of a database that others switch over.

use super::support::{HEARTBEAT, TWO, bring_back, holds, say, wait_logged, wait_whole};
use crm_core::data::status::Warning;
use crm_tests::namespaces::{Answer, Laboratory, Metronome, Options, Probe};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// No Oracle was at hand.
const SQLPLUS: &str = include_str!("sqlplus-role");

const PRIMARY: &str = "PRIMARY;READ WRITE";
const STANDBY: &str = "PHYSICAL STANDBY;READ ONLY WITH APPLY";
const MOUNTED: &str = "PHYSICAL STANDBY;MOUNTED";

const WRITER: &str = "10.77.0.233";
const READER: &str = "10.77.0.234";

/// Two nodes with a database of Data Guard each, and on each a server that says where it runs.
struct Pair {
    lab: Laboratory,
    servers: Vec<Child>,
}

impl Pair {
    /// `service` are further keys of the service, `writer` of the group that follows the primary.
    fn new(service: &str, writer: &str, primary: &str, standby: &str) -> Pair {
        let lab = Laboratory::new(Options::new(TWO, 1));
        let base = lab.directory.join("oracle");
        let bin = base.join("home/bin");
        std::fs::create_dir_all(&bin).expect("ORACLE_HOME");
        std::fs::write(bin.join("sqlplus"), SQLPLUS).expect("sqlplus");
        let mode = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(bin.join("sqlplus"), mode).expect("its mode");
        let profile = format!(
            "ORACLE_BASE={}; export ORACLE_BASE\nexport ORACLE_HOME=$ORACLE_BASE/home\nexport ORACLE_SID=orcl\n",
            base.display()
        );
        std::fs::write(base.join("profile"), profile).expect("the profile");
        let mut pair = Pair { lab, servers: Vec::new() };
        pair.database(primary, PRIMARY);
        pair.database(standby, STANDBY);
        let config = pair.config(service, writer);
        pair.lab.found(&config);
        wait_whole(&pair.lab);
        for node in TWO {
            pair.serve(node);
        }
        pair.lab.wait_running("writer", primary);
        pair.lab.wait_running("reader", standby);
        pair
    }

    fn config(&self, service: &str, writer: &str) -> String {
        format!(
            "cluster: lab\n{}{HEARTBEAT}{}services:\n\
             \x20 db: {{agent: oracle-role, user: root, profile: {}{service}}}\n\
             groups:\n\
             \x20 writer: {{follow: db primary, resources: [vip: {WRITER}/24]{writer}}}\n\
             \x20 reader: {{follow: db standby, resources: [vip: {READER}/24]}}\n",
            self.lab.nodes_yaml(),
            self.lab.fencing_yaml("5s", "300ms"),
            self.lab.directory.join("oracle/profile").display(),
        )
    }

    fn serve(&mut self, node: &str) {
        let web = env!("CARGO_BIN_EXE_lab-web");
        let mut command = self.lab.node(node).command(web);
        let started = command.arg("0.0.0.0:80").stdin(Stdio::null()).spawn();
        self.servers.push(started.expect("the server"));
    }

    /// What a node's database says from now on.
    fn database(&self, node: &str, says: &str) -> Instant {
        let file = self.lab.directory.join(format!("oracle/{node}.orcl"));
        let fresh = file.with_extension("new");
        std::fs::write(&fresh, format!("{says}\n")).expect("written");
        std::fs::rename(fresh, file).expect("renamed");
        Instant::now()
    }

    fn apply(&self, config: &str) {
        let file = self.lab.directory.join("next.yaml");
        std::fs::write(&file, config).expect("written");
        self.lab.node("beta").crm(&["apply", "--yes", &file.to_string_lossy()]);
    }

    /// Waits until the cluster knows this role of a node.
    fn wait_role(&self, node: &str, role: Option<&str>) {
        self.lab.wait(&format!("{node} tells {role:?}"), Duration::from_secs(30), |lab| {
            let mut answers =
                lab.view().into_iter().flat_map(|view| view.services).flat_map(|it| it.answers);
            answers.any(|(of, answer)| of.as_str() == node && answer.role.as_deref() == role)
        });
    }

    /// The nodes that have power and this address.
    fn holders(&self, address: &str) -> Vec<&str> {
        TWO.iter().copied().filter(|name| holds(self.lab.node(name), address)).collect()
    }

    fn ask(&self, address: &str) -> Probe {
        self.lab.probe(&format!("{address}:80"), Duration::from_millis(10))
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        for name in TWO {
            self.lab.power_off(name);
        }
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}

fn by(answers: &[Answer], node: &str) -> Vec<Answer> {
    answers.iter().filter(|answer| answer.from.as_deref() == Some(node)).cloned().collect()
}

/// The seed's switchover: the old primary is no longer one, a second later the other one is, and the old one serves readers.
/// Returns for how long the readers' address was away, the writers' address led to the old primary, and the writers'
/// address was away once there was a new one.
fn switchover(pair: &Pair, old: &str, new: &str) -> [Duration; 3] {
    let (writer, reader) = (pair.ask(WRITER), pair.ask(READER));
    let begun = Instant::now();
    writer.wait_for(old, begun, Duration::from_secs(10));
    reader.wait_for(new, begun, Duration::from_secs(10));
    let ended = pair.database(old, MOUNTED);
    std::thread::sleep(Duration::from_secs(1));
    pair.database(old, STANDBY);
    let promoted = pair.database(new, PRIMARY);
    let writes = writer.wait_for(new, promoted, Duration::from_secs(20));
    let reads = reader.wait_for(old, promoted, Duration::from_secs(20));
    let last =
        |probe: &Probe, node: &str| by(&probe.answers(), node).last().map(|answer| answer.at);
    let read_last = last(&reader, new).expect("it has answered");
    let wrote_last = last(&writer, old).expect("it has answered");
    assert!(wrote_last < writes, "the address was on both");
    [
        reads.saturating_duration_since(read_last),
        wrote_last.saturating_duration_since(ended),
        writes.saturating_duration_since(promoted),
    ]
}

fn compare(how: &str, [reader, stale, writer]: [Duration; 3]) {
    say(format!("{how}: standby address away {reader:?} (keepalived: 24 s)"));
    say(format!("{how}: primary address at a former primary {stale:?} (keepalived: 18 s)"));
    say(format!("{how}: primary address away {writer:?} (keepalived: 2 s)"));
}

#[test]
fn switchover_swaps_both_addresses_by_polling_alone() {
    let pair = Pair::new(", interval: 500ms, events: false", "", "alpha", "beta");
    for (node, has, lacks) in [("alpha", WRITER, READER), ("beta", READER, WRITER)] {
        let node = pair.lab.node(node);
        assert!(node.has_address(has) && !node.has_address(lacks));
    }
    pair.lab.wait_ready();
    compare("looks every 500 ms", switchover(&pair, "alpha", "beta"));
}

#[test]
fn a_switchover_is_seen_at_once_where_the_agent_keeps_its_connection() {
    // No regular look comes while the test waits.
    let pair = Pair::new(", interval: 10m, events_interval: 50ms", "", "alpha", "beta");
    compare("events", switchover(&pair, "alpha", "beta"));
}

#[test]
#[ignore = "judges speed, and needs a quiet machine; tests/run load"]
fn the_gaps_of_a_switchover_meet_their_goals() {
    for (how, keys, goal) in [
        ("looks every 500 ms", ", interval: 500ms, events: false", 1000),
        ("events", ", events_interval: 50ms", 200),
    ] {
        let pair = Pair::new(keys, "", "alpha", "beta");
        let metronome = Metronome::start();
        let gaps = switchover(&pair, "alpha", "beta");
        compare(how, gaps);
        let most = Duration::from_millis(goal) + metronome.longest_stall();
        assert!(gaps.iter().all(|gap| *gap < most), "{gaps:?}\n{}", pair.lab.logs());
    }
}

/// The account of each statement that the database on alpha has received.
fn audit(pair: &Pair) -> Vec<String> {
    let text = std::fs::read_to_string(pair.lab.directory.join("oracle/alpha.audit"));
    text.unwrap_or_default().lines().map(str::to_owned).collect()
}

#[test]
fn by_default_oracle_gets_at_most_one_statement_a_second() {
    let pair = Pair::new("", "", "alpha", "beta");
    let (before, begun) = (audit(&pair).len(), Instant::now());
    pair.lab.wait("seven more", Duration::from_secs(30), |_| audit(&pair).len() >= before + 7);
    // Six intervals lie between seven statements.
    assert!(begun.elapsed() >= Duration::from_secs(6), "seven in {:?}", begun.elapsed());
}

#[test]
fn an_unprivileged_account_replaces_sysdba_and_its_password_is_shown_nowhere() {
    let pair = Pair::new("", "", "alpha", "beta");
    let file = pair.lab.directory.join("oracle/password");
    std::fs::write(&file, "s3cret&word\n").expect("password");
    let keys = format!(", interval: 500ms, db_user: watcher, db_password_file: {}", file.display());
    pair.apply(&pair.config(&keys, ""));
    pair.lab.wait("only the account asks", Duration::from_secs(30), |_| {
        audit(&pair).iter().rev().take(6).filter(|account| *account == "watcher").count() == 6
    });
    assert_eq!(pair.holders(WRITER), ["alpha"]);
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
    let mut pair = Pair::new("", hook, "alpha", "beta");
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
    // Reinstated, it serves the readers.
    pair.database("alpha", STANDBY);
    pair.lab.wait_running("reader", "alpha");
    assert!(!disputed(&pair.lab));
}

/// The policy stops the old primary that opens again, but not during maintenance.
#[test]
fn on_stale_stops_the_second_primary_and_no_other() {
    let mut pair = Pair::new("", "", "alpha", "beta");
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
    assert_eq!(pair.holders(WRITER), ["beta"]);
}

/// The slowest case: the old primary tells no other role, so every look of `fall` waits for its interval.
#[test]
fn former_primary_answers_no_longer_than_one_check_plus_fall() {
    let pair = Pair::new(", interval: 1s, fall: 2, events: false", "", "alpha", "beta");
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
    let pair = Pair::new("", "", "alpha", "beta");
    let nowhere = |address: &str| {
        pair.lab
            .wait("it is nowhere", Duration::from_secs(30), |_| pair.holders(address).is_empty());
    };
    pair.database("alpha", STANDBY);
    pair.wait_role("alpha", Some("standby"));
    nowhere(WRITER);
    for _ in 0..4 {
        pair.lab.beats("beta", 5);
        assert_eq!((pair.holders(WRITER), pair.holders(READER)), (vec![], vec!["beta"]));
    }
    pair.lab.power_off("alpha");
    pair.database("beta", PRIMARY);
    pair.lab.wait_running("writer", "beta");
    nowhere(READER);
    pair.apply(&pair.config("", "").replace("db standby", "db standby, otherwise: primary"));
    pair.lab.wait("readers get the primary", Duration::from_secs(30), |_| {
        pair.holders(READER) == ["beta"]
    });
}

/// The link is cut and both claim the role: one machine is switched off, and the address is never on two.
#[test]
fn two_claimants_that_do_not_hear_each_other_have_one_address() {
    let pair = Pair::new("", "", "alpha", "beta");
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
    let pair = Pair::new(", interval: 50ms, events: false", "", "alpha", "beta");
    wait_whole(&pair.lab);
    let node = pair.lab.node("alpha");
    let looks = || {
        let file = pair.lab.directory.join("oracle/alpha.looks");
        std::fs::metadata(file).map_or(0, |meta| meta.len())
    };
    let after = |count: u64| {
        pair.lab.wait("it looks", Duration::from_secs(240), |_| looks() >= count);
        let pid = node.daemon_pid().expect("crmd").to_string();
        let script = "grep VmRSS /proc/$0/status | tr -dc 0-9; echo; ls /proc/$0/fd | wc -l";
        let seen = node.run("sh", &["-c", script, &pid]).stdout;
        let numbers: Vec<u64> = seen.lines().filter_map(|line| line.trim().parse().ok()).collect();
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
    // A look that is under way has some.
    assert!(files_later <= files + 8, "{files} to {files_later}");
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
