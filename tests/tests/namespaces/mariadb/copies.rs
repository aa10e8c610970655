//! New copies of a MariaDB replica: their content, their checks, and what the primary feels.

use super::{AT, LIMIT, Pair, shell};
use crate::support::{Agent, TWO};
use crm_core::model::SyncMode;
use crm_tests::namespaces::Options;
use std::process::Stdio;

const SYNCHRONOUS: Agent = Agent::BuiltIn(SyncMode::On);
const CLIENT: &str = "mariadb --no-defaults --default-character-set=utf8mb4 -N \
    -S /run/lock/mysqld/socket";
/// Changes a table of each engine, and some definitions.
const WRITES: &str = "INSERT INTO aria VALUES (); INSERT INTO kinds (x) VALUES (52.520008); \
    UPDATE in_memory SET big = NEXTVAL(numbers); INSERT INTO plain VALUES (1); \
    RENAME TABLE swapped TO t, spare TO swapped, t TO spare; \
    TRUNCATE periods; ALTER TABLE periods ADD n INT; ALTER TABLE periods DROP n; \
    CREATE OR REPLACE TABLE fresh SELECT RAND() AS n";
/// A replica counts each table's next number by itself, and root may not write there.
const DEFINITIONS: &str = "mariadb-dump --no-defaults -S /run/lock/mysqld/socket --force --compact \
    --no-data --routines --system=users,servers,timezones --databases shop 'no tables' \
    | sed -E 's/AUTO_INCREMENT=[0-9]+//; s/ DATA DIRECTORY=[^;]*//; /^GRANT .* TO `root`/d'";

impl Pair {
    /// Unlike `ask_node`, it waits for long statements.
    fn run_sql(&self, node: &str, statements: &str) -> String {
        let script = format!("exec {CLIENT} shop -e \"$0\"");
        let done = self.lab.node(node).run("sh", &["-c", &script, statements]);
        assert_eq!(done.code, 0, "{}", done.stderr);
        done.stdout
    }

    fn checksums(&self, node: &str) -> String {
        let tables = "SELECT GROUP_CONCAT('`', REPLACE(table_name, '`', '``'), '`' ORDER BY 1) \
            FROM information_schema.tables WHERE table_schema = 'shop' AND table_type <> 'VIEW'";
        let tables = self.run_sql("alpha", tables);
        let others = "SELECT f(), COUNT(*) FROM a; SELECT n FROM swapped; SELECT * FROM numbers; \
            SELECT id FROM texts WHERE MATCH (body) AGAINST ('needle')";
        let sums = self.run_sql(node, &format!("CHECKSUM TABLE {tables}; {others}"));
        let mut lines = Vec::from_iter(sums.lines());
        lines.sort_unstable();
        lines.join("\n")
    }

    fn wait_problem(&self, words: &str) {
        let has_it = |_: &_| self.copy("beta").problem.is_some_and(|it| it.contains(words));
        self.lab.wait(words, LIMIT, has_it);
    }

    /// The copies and old data on beta.
    fn side_directory(&self) -> Vec<String> {
        let files = std::fs::read_dir(self.lab.node("beta").disk.join("mysql/data/.crm"));
        let names = files.into_iter().flatten().flatten().map(|it| it.file_name());
        let names = names.map(|name| name.to_string_lossy().into_owned());
        names.filter(|name| name != "logs").collect()
    }
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_copy_under_writes_and_ddl_equals_an_awkward_database() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Off), "event_scheduler=ON\n");
    let lab = &pair.lab;
    for node in TWO {
        let script = "install -d -o mysql elsewhere; mkdir -m 700 data/lost+found";
        shell(lab, node, &format!("cd {AT}; {script}"));
    }
    pair.run_sql("alpha", include_str!("awkward.sql"));
    pair.run_sql("alpha", r"SET PASSWORD FOR repl@'%' = PASSWORD('Grüße\\ ''x')");
    for node in TWO {
        std::fs::write(lab.node(node).disk.join("mysql/password"), r"Grüße\ 'x").expect("written");
    }
    for node in TWO {
        shell(lab, node, &format!("cd {AT}/data; install -d -o mysql tls; touch tls/{node}.pem"));
    }

    let mut rejoin = lab.node("alpha").command("crm");
    rejoin.args(["service", "rejoin", "db", "beta", "--yes"]).stdout(Stdio::null());
    let mut rejoin = rejoin.stderr(Stdio::piped()).spawn().expect("the command");
    while rejoin.try_wait().expect("a status").is_none() {
        pair.run_sql("alpha", WRITES);
    }
    let done = rejoin.wait_with_output().expect("its output");
    assert!(done.status.success(), "{done:?}\n{}", lab.logs());

    pair.run_sql("alpha", &format!("{WRITES}; ALTER EVENT e DISABLE"));
    pair.wait_standby("beta");
    assert_eq!(pair.checksums("beta"), pair.checksums("alpha"));
    let [of_alpha, of_beta] =
        ["alpha", "beta"].map(|it| lab.node(it).run("sh", &["-c", DEFINITIONS]));
    assert!(of_alpha.stdout.contains("CREATE TABLE `texts`"), "{}", of_alpha.stdout);
    assert_eq!(of_beta.stdout, of_alpha.stdout);
    assert_eq!(pair.copy("beta").lost, 0, "the event has run on the replica");
    assert_eq!(pair.side_directory().len(), 1, "one copy, so one set of old data");
    shell(lab, "beta", &format!("test -e {AT}/data/tls/beta.pem"));

    // The former primary restarts, and so loses the rows of its MEMORY table.
    pair.switch_over("beta", "alpha");
    pair.run_sql("beta", WRITES);
    lab.wait("it takes a new copy", LIMIT, |lab| lab.logs().contains("new copy from beta"));
    pair.wait_standby("alpha");
    assert_eq!(pair.checksums("alpha"), pair.checksums("beta"));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_copy_fails_if_it_would_lack_rows_of_a_memory_table() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Off), "");
    let (lab, alpha) = (&pair.lab, pair.lab.node("alpha"));
    let rejoin = || alpha.crm(&["service", "rejoin", "db", "beta", "--yes", "--no-wait"]);
    let wait_log = |words: &str| lab.wait(words, LIMIT, |lab| lab.logs().contains(words));
    pair.run_sql(
        "alpha",
        "CREATE TABLE cache ENGINE = MEMORY SELECT seq AS n FROM seq_1_to_9000; \
         CREATE TRIGGER t BEFORE INSERT ON cache FOR EACH ROW SET NEW.n = 0",
    );
    rejoin();
    wait_log("`shop`.`cache` has rows and an INSERT trigger");

    let config = format!("{AT}/my.cnf");
    shell(lab, "beta", &format!("echo max_heap_table_size=16K >>{config}"));
    pair.run_sql("alpha", "DROP TRIGGER t");
    rejoin();
    wait_log("The table 'cache' is full");

    // The incomplete copy is not attached, but replaced without another request.
    shell(lab, "beta", &format!("sed -i /max_heap_table_size/d {config}"));
    wait_log("because the rows of its MEMORY tables were not loaded");
    pair.wait_standby("beta");
    assert_eq!(pair.run_sql("beta", "SELECT COUNT(DISTINCT n) FROM cache").trim(), "9000");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i4_a_copy_follows_the_options_for_page_size_encryption_and_directories() {
    let settings = format!(
        "innodb_page_size=8k\ninnodb_data_file_path=one:12M;two:12M:autoextend\n\
         innodb_data_home_dir={AT}/system\ninnodb_log_group_home_dir={AT}/redo\n\
         innodb_undo_directory={AT}/undo\ninnodb_undo_tablespaces=2\naria_log_dir_path={AT}/redo\n\
         plugin_load_add=file_key_management\nfile_key_management_filename={AT}/keys\n\
         innodb_encrypt_tables=ON\ninnodb_encrypt_log=ON\n!includedir {AT}/tmp/options\n"
    );
    let prepare = format!(
        "cd {AT}; install -d -o mysql system redo undo tmp/options; echo '1;{}' >keys; \
         mount -t tmpfs -o uid=$(id -u mysql) none redo",
        "7a".repeat(32)
    );
    let pair = Pair::installed_after(&prepare, Options::new(TWO, 1), SYNCHRONOUS, &settings);
    pair.lab.node("alpha").crm(&["service", "init", "db"]);
    pair.wait_standby("beta");

    // The options become unreadable during the copy, which must then wait to be put in place.
    let (lab, tool) = (&pair.lab, "/usr/bin/mbstream");
    let spoil = format!(
        "cd {AT}; cp {tool} real; printf '#!/bin/sh\\nrmdir {AT}/tmp/options; {AT}/real \"$@\"' \
         >spoil; chmod +x spoil; mount --bind spoil {tool}"
    );
    shell(lab, "beta", &spoil);
    lab.node("alpha").crm(&["service", "rejoin", "db", "beta", "--yes", "--no-wait"]);
    lab.wait("it fails", LIMIT, |lab| lab.logs().contains("cannot read the server's options"));
    shell(lab, "beta", &format!("umount {tool}; mkdir {AT}/tmp/options"));
    pair.wait_standby("beta");
    let files = "ls .crm/old-*/two .crm/old-*/undo002 .crm/old-*/ib_logfile0; ! ls two; ! ls undo*";
    shell(&pair.lab, "beta", &format!("cd {AT}/data; {files}"));
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
    pair.wait_standby("alpha");
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn the_standby_says_beforehand_why_a_copy_would_fail() {
    let pair = Pair::serving(SYNCHRONOUS, "");
    let (lab, tool) = (&pair.lab, "/usr/bin/mariadb-backup");
    let other_version = format!(
        "printf '#!/bin/sh\\necho 10.5.9-MariaDB' >{AT}/old; chmod +x {AT}/old; \
         mount --bind {AT}/old {tool}"
    );
    let closed_port = "nft 'table ip fault { chain in { type filter hook input priority 0; \
        tcp dport != 3306 drop; }; }'";
    let too_large = format!(
        "cd {AT}/data/shop; fallocate -l 100M 0.junk; \
         for n in $(seq $(($(df --output=size -BM . | tr -dc 0-9) / 100))); \
         do ln 0.junk $n.junk; done"
    );
    // Each fault is found earlier in the check than the one before it.
    for (node, fault, words) in [
        ("alpha", &*too_large, "MiB free"),
        ("beta", &other_version, "mariadb-backup is 10.5"),
        ("alpha", &format!("mount --bind /dev/null {tool}"), "on alpha, mariadb-backup is missing"),
        ("alpha", closed_port, "open TCP port"),
        ("beta", "mount --bind /dev/null /usr/bin/mbstream", "install the package mariadb-backup"),
    ] {
        shell(lab, node, fault);
        pair.wait_problem(words);
    }

    shell(
        lab,
        "alpha",
        &format!("rm {AT}/data/shop/*.junk; umount {tool}; nft delete table ip fault"),
    );
    shell(lab, "beta", &format!("umount {tool} /usr/bin/mbstream"));
    lab.wait("the fault is over", LIMIT, |_| pair.copy("beta").problem.is_none());
    lab.wait("nothing listens", LIMIT, |lab| {
        lab.node("alpha").run("ss", &["-Hltn", "sport != 3306"]).stdout.is_empty()
    });

    shell(lab, "alpha", closed_port);
    pair.wait_problem("open TCP port");
    pair.fails_over("the fault does not prevent a failover", "beta", || pair.crash("alpha"));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i4_a_slow_copy_outlasts_its_timeout_and_holds_no_lock_while_it_waits() {
    let pair = Pair::serving(SYNCHRONOUS, "");
    let (lab, alpha) = (&pair.lab, pair.lab.node("alpha"));
    let table = "CREATE TABLE large ENGINE=MyISAM SELECT RANDOM_BYTES(1000) FROM seq_1_to_70000";
    pair.run_sql("alpha", table);
    let edit = "crm config | sed 's/agent: mysql,/& timeouts: {start: 20s},/' >/run/edited.yaml; \
        crm apply /run/edited.yaml --yes --wait";
    shell(lab, "alpha", edit);
    pair.wait_standby("beta");
    // About 45 s for the table, which is read under the backup's locks.
    let slow = "nft 'table ip slow { chain in { type filter hook input priority 0; \
        tcp sport != 3306 limit rate over 2 mbytes/second burst 1 mbytes drop; }; }'";
    shell(lab, "beta", slow);
    let has_file =
        |_: &_| lab.node("beta").disk.join("mysql/data/.crm/new/shop/large.MYD").exists();

    // A copy that fails leaves nothing, and is repeated.
    alpha.crm(&["service", "rejoin", "db", "beta", "--yes", "--no-wait"]);
    lab.wait("the table is being copied", LIMIT, has_file);
    shell(lab, "alpha", "pkill -f 'mysql send-cop[y]'");
    lab.wait("nothing is left", LIMIT, |_| pair.side_directory().is_empty());
    lab.wait("the table is being copied again", LIMIT, has_file);
    alpha.crm(&["standby", "beta", "--yes", "--no-wait"]);
    lab.wait("a cancelled copy leaves nothing", LIMIT, |_| pair.side_directory().is_empty());
    alpha.crm(&["online", "beta", "--no-wait"]);
    lab.wait("the table is being copied once more", LIMIT, has_file);

    lab.wait("the locks are released", LIMIT, |_| {
        pair.ask_node("alpha", "CREATE OR REPLACE TABLE other (n INT) ENGINE=MyISAM").is_some()
    });
    assert!(has_file(lab), "the locks have lasted for as long as the copy");
    lab.wait("the progress is shown", LIMIT, |_| {
        alpha.run("crm", &["status"]).stdout.contains("copies the data from alpha")
    });
    pair.wait_standby("beta");
    assert!(!lab.logs().contains("timed out"), "{}", lab.logs());
}
