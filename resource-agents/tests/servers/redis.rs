//! `redis` with real servers and Debian's `redis.conf`: which files a server starts from, and which
//! are kept. `CRM_REDIS=valkey` chooses that server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::common::{Answer, Resource, isolated, tool, wait_for};

const DEFAULT_USER_OFF: &str = "user default off\nuser app on >secret ~* +@all";

fn flavour() -> String {
    std::env::var("CRM_REDIS").unwrap_or("redis".to_owned())
}

/// The server of node `a` or `b`.
struct Node {
    name: &'static str,
    home: PathBuf,
}

impl Node {
    fn new(directory: &Path, name: &'static str, settings: &str) -> Node {
        tool("ip link set lo up");
        let node = Node { name, home: directory.join(name) };
        let _ = fs::remove_dir_all(&node.home);
        fs::create_dir_all(node.home.join("data")).expect("a directory");
        fs::write(node.home.join("password"), "secret").expect("written");
        node.configure(settings);
        node
    }

    fn configure(&self, settings: &str) {
        let (home, last) = (self.home.display(), if self.name == "a" { 2 } else { 3 });
        let text = format!(
            "include /etc/{0}/{0}.conf\ndir {home}/data\nlogfile {home}/log\nbind 127.0.0.{last}\n\
             unixsocket {home}/socket\npidfile {home}/pid\nrepl-diskless-sync-delay 0\n\
             protected-mode no\n{settings}\n",
            flavour()
        );
        fs::write(self.home.join("redis.conf"), text).expect("written");
    }

    fn has_login(&self) -> bool {
        fs::read_to_string(self.home.join("redis.conf")).expect("read").contains("user app")
    }

    /// The agent, as the daemon calls it while `primary` has that role.
    fn agent(&self, primary: &str) -> Resource {
        let path = |name| self.home.join(name).display().to_string();
        let agent = Resource::new("redis", &self.home, &[("user", "root"), ("node", self.name)])
            .timeout(Duration::from_secs(60))
            .with("program", &format!("{}-server", flavour()))
            .with("config", &path("redis.conf"))
            .with("socket", &path("socket"))
            .with("pid_file", &path("pid"))
            .with("role_peers", "a=127.0.0.2 b=127.0.0.3")
            .with("role_primary", primary);
        match self.has_login() {
            true => agent.with("login", "app").with("password_file", &path("password")),
            false => agent,
        }
    }

    /// Runs a script in the data directory. `ask` talks to the server.
    #[track_caller]
    fn script(&self, script: &str) -> String {
        let login = if self.has_login() { "--user app" } else { "" };
        let password = if self.has_login() { "REDISCLI_AUTH=secret" } else { "" };
        let ask = format!("{password} {}-cli {login} -s {}/socket", flavour(), self.home.display());
        let text = format!("ask() {{ {ask} \"$@\"; }}; {script}");
        let mut shell = Command::new("sh");
        let done = shell.current_dir(self.home.join("data")).args(["-ec", &text]).output();
        let done = done.expect("a shell");
        assert!(done.status.success(), "{script}: {done:?}");
        String::from_utf8_lossy(&done.stdout).trim().to_owned()
    }

    fn add(&self, first: u32, last: u32) {
        self.script(&format!("seq -f 'set rec-%.0f v' {first} {last} | ask"));
    }

    fn records(&self) -> usize {
        self.script("ask keys 'rec-*'").lines().count()
    }

    fn info_has(&self, words: &str) -> bool {
        self.script("ask info 2>&1 || true").contains(words)
    }

    fn wait_log(&self) {
        wait_for("a log", || self.info_has("aof_enabled:1\r\naof_rewrite_in_progress:0"));
    }

    /// Runs the server without the agent.
    fn by_hand(&self, arguments: &str, work: impl FnOnce()) {
        self.script(&format!("{}-server ../redis.conf {arguments}", flavour()));
        wait_for("the server", || self.info_has("\nloading:0"));
        work();
        self.crash();
    }

    fn crash(&self) {
        // While its disk is slow, the server holds writes back for up to two seconds.
        let is_flushed = || !self.info_has("aof_buffer_length") || self.info_has("buffer_length:0");
        wait_for("the writes to the log", is_flushed);
        self.script("kill -9 $(cat ../pid)");
        wait_for("its end", || self.agent(self.name).run("status").code == 7);
    }

    /// Starts it as the primary, and returns what it publishes.
    fn serve(&self) -> String {
        let agent = self.agent(self.name);
        agent.run("start").ok();
        let published = attribute(&agent.run("promote").ok(), "published");
        agent.run("status").ok();
        published.expect("a text")
    }

    fn follow(&self, primary: &Node, published: &str) -> Resource {
        let agent = self.agent(primary.name).with("role_published", published);
        for action in ["start", "status", "start"] {
            agent.run(action).ok();
        }
        wait_for("a stream", || agent.run("status").has_line("attribute streams yes"));
        agent
    }

    fn stop(&self) {
        self.agent(self.name).run("stop").ok();
    }

    fn kept(&self, series: &str) -> usize {
        self.script(&format!("find . -name 'crm-{series}-*'")).lines().count()
    }

    fn has_kept(&self, record: &str) -> bool {
        !self.script(&format!("grep -rl {record} crm-old-* || true")).is_empty()
    }
}

fn attribute(answer: &Answer, name: &str) -> Option<String> {
    let start = format!("attribute {name} ");
    answer.lines.iter().find_map(|it| it.strip_prefix(&start)).map(str::to_owned)
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_server_starts_from_its_newest_files_and_logs_its_first_write() {
    fn snapshot(node: &Node) {
        node.by_hand("--appendonly no", || {
            node.add(1, 100);
            node.script("ask save");
        });
    }
    fn newer_log(node: &Node) {
        node.by_hand("--appendonly yes", || {
            node.add(1, 10);
            node.script("ask save");
            node.add(11, 100);
        });
    }
    let situations: [(&str, fn(&Node)); 9] = [
        ("only a snapshot", snapshot),
        ("only a log", |node| node.by_hand("--appendonly yes", || node.add(1, 100))),
        ("a newer log", newer_log),
        ("a stale log", |node| {
            node.by_hand("--appendonly yes", || node.add(1, 10));
            snapshot(node);
        }),
        ("an empty log", |node| {
            snapshot(node);
            node.by_hand("--appendonly yes", || {});
        }),
        ("half of a first log", |node| {
            snapshot(node);
            node.script("mkdir appendonlydir; touch appendonly.aof");
            node.script("head -c 200 dump.rdb >appendonlydir/appendonly.aof.1.base.rdb");
        }),
        ("the single log of Redis 6", |node| {
            newer_log(node);
            node.script("cat appendonlydir/*.rdb appendonlydir/*.aof >appendonly.aof");
            node.script("rm -r appendonlydir");
        }),
        ("a truncated log", |node| {
            newer_log(node);
            node.script(r"printf '*3\r\n$3\r\nse' >>$(ls appendonlydir/*.incr.aof)");
        }),
        ("files that were copied", |node| {
            newer_log(node);
            node.script("cp dump.rdb copy; mv copy dump.rdb; touch -d '1 hour' appendonlydir/*");
        }),
    ];
    isolated(|directory| {
        for settings in ["", "appendonly yes", "rename-command CONFIG ''"] {
            for (situation, arrange) in situations {
                let node = Node::new(directory, "a", settings);
                arrange(&node);
                node.serve();
                assert_eq!(node.records(), 100, "{situation}, {settings}");
                node.add(101, 110);
                node.crash();
                node.serve();
                assert_eq!(node.records(), 110, "after a crash: {situation}, {settings}");
                assert!(situation != "a stale log" || node.has_kept("rec-10"));
                node.stop();
            }
        }
    });
}

/// `cp -r` makes a leftover log look newer than the snapshot.
#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn the_configuration_chooses_between_files_whose_times_are_those_of_a_copy() {
    isolated(|directory| {
        for (settings, records) in [("", 100), ("appendonly yes", 10)] {
            let node = Node::new(directory, "a", settings);
            node.by_hand("--appendonly yes", || node.add(1, 10));
            // Snapshots are told apart by their second.
            let now = || node.script("date +%s");
            let second_of_log = now();
            wait_for("the next second", || now() != second_of_log);
            node.by_hand("--appendonly no", || {
                node.add(1, 100);
                node.script("ask save");
            });
            node.script("mv appendonlydir ../old; cp -r ../old appendonlydir");

            node.serve();
            assert_eq!(node.records(), records, "{settings}");
            assert!(node.has_kept(if records == 100 { "rec-10" } else { "rec-100" }));
            node.stop();
        }
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_stopped_server_can_run_without_the_agent_or_get_a_backup() {
    isolated(|directory| {
        let node = Node::new(directory, "a", "");
        node.serve();
        node.add(1, 10);
        // Snapshots are told apart by their second.
        node.script("ask save; cp dump.rdb ../backup; sleep 1");
        node.add(11, 20);
        node.stop();

        node.by_hand("", || {
            assert_eq!(node.records(), 20);
            node.add(21, 30);
            node.script("sleep 1; ask save");
        });
        node.serve();
        assert_eq!(node.records(), 30);
        node.stop();

        node.script("cp -p ../backup dump.rdb");
        node.serve();
        assert_eq!(node.records(), 10);
        node.add(11, 15);
        assert_eq!(node.script("ask config rewrite"), "OK");
        node.stop();
        node.serve();
        assert_eq!(node.records(), 15);
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_running_server_gets_a_log_once_the_service_is_set_up_unless_it_is_a_cache() {
    isolated(|directory| {
        let node = Node::new(directory, "a", "");
        node.by_hand("", || {
            node.add(1, 10);
            node.agent("").run("status").ok();
            assert!(node.info_has("aof_enabled:0"));
            node.agent("a").run("status").ok();
            node.wait_log();
        });
        node.serve();
        assert_eq!(node.records(), 10);
        node.stop();

        node.configure("save ''");
        for _ in 0..2 {
            node.serve();
            assert!(node.info_has("aof_enabled:0") && node.records() == 10);
            node.stop();
        }
        assert_eq!(node.script("find . -name 'appendonly.*'"), "");

        let node = Node::new(directory, "a", "rename-command CONFIG ''");
        node.by_hand("", || {
            let warning = attribute(&node.agent("a").run("status").ok(), "warning");
            assert!(warning.is_some_and(|it| it.contains("crm service restart")));
        });
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn transactions_survive_a_crash_although_the_default_user_has_no_rights() {
    isolated(|directory| {
        let node = Node::new(directory, "a", DEFAULT_USER_OFF);
        node.serve();
        node.script(r"printf 'multi\nset rec-1 v\nset rec-2 v\nexec\n' | ask");
        node.crash();
        node.serve();
        assert_eq!(node.records(), 2);
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn instances_that_share_a_directory_do_not_share_a_log() {
    isolated(|directory| {
        let first = Node::new(directory, "a", "");
        let shared = format!("dir {}/data\ndbfilename other.rdb", first.home.display());
        let second = Node::new(directory, "b", &shared);
        for (node, records) in [(&first, 10), (&second, 5)] {
            node.serve();
            node.add(1, records);
            node.crash();
        }
        first.serve();
        assert_eq!(first.records(), 10);
        first.stop();
        second.configure(&shared);
        second.serve();
        assert_eq!(second.records(), 5);
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_relative_dir_leads_out_of_run_also_under_the_ocf_name() {
    isolated(|directory| {
        tool("mount -t tmpfs -o mode=755 none /run");
        tool("mount -t tmpfs -o mode=755 none /var/lib");
        tool("ip link set lo up");
        let user = flavour();
        tool(&format!("install -d -o {user} /run/kv"));
        fs::write("/var/lib/kv.conf", "dir ./\ndaemonize yes\n").expect("written");
        let program = format!("/usr/bin/{user}-server");
        let parameters = [("config", "/var/lib/kv.conf"), ("rundir", "/run/kv"), ("user", &user)];
        let agent = Resource::new("ocf-redis", directory, &parameters)
            .with("bin", &program)
            .with("role_peers", "here=127.0.0.1")
            .with("role_primary", "here");
        let ask = |words: &str| tool(&format!("{user}-cli -s /run/kv/redis.sock {words}"));

        // A server that the agent has not started.
        tool(&format!(
            "setpriv --reuid {user} env -C /run/kv {program} /var/lib/kv.conf --unixsocket \
             /run/kv/redis.sock"
        ));
        wait_for("the server", || agent.run("status").code == 0);
        ask("set old v");
        let warning = attribute(&agent.run("status").ok(), "warning");
        assert!(warning.is_some_and(|it| it.contains("/run/kv")));
        agent.run("stop").ok();

        tool("mount -t tmpfs -o mode=755 none /run");
        for action in ["start", "promote"] {
            agent.run(action).ok();
        }
        assert_eq!(
            (ask("get old").trim(), ask("config get dir").trim()),
            ("v", "dir\n/var/lib/kv")
        );
        assert_eq!(attribute(&agent.run("status").ok(), "warning"), None);
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_stopped_node_reports_whether_it_has_data_until_the_service_is_set_up() {
    isolated(|directory| {
        for setting in ["no", "yes"] {
            let node = Node::new(directory, "a", &format!("appendonly {setting}"));
            let position = |primary| attribute(&node.agent(primary).run("status"), "data_position");
            node.by_hand("", || drop(node.script("ask save")));
            assert_eq!(position("").as_deref(), Some("0"));
            node.by_hand("", || {
                node.add(1, 1);
                node.script(if setting == "no" { "ask save" } else { "true" });
            });
            assert_eq!((position("").as_deref(), position("b")), (Some("1"), None));
        }
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn only_files_that_may_hold_more_than_the_primary_are_kept_and_only_the_last_three() {
    isolated(|directory| {
        let (a, b) = (Node::new(directory, "a", ""), Node::new(directory, "b", ""));
        let published = a.serve();
        a.add(1, 10);
        b.follow(&a, &published);
        b.wait_log();
        b.crash();
        b.follow(&a, &published);
        b.wait_log();

        // A switchover needs no full copy either.
        a.stop();
        let published = b.serve();
        a.follow(&b, &published);
        assert!(b.info_has("sync_full:0"));
        assert_eq!((a.kept("old"), b.kept("old")), (0, 0));

        // The agent leaves these alone.
        a.script("mkdir crm-old-1");
        for round in 1..=4 {
            a.wait_log();
            b.stop();
            a.serve();
            a.add(1000 + round, 1000 + round);
            // The successor lacks that record, also if the stop was clean.
            if round == 2 {
                a.stop()
            } else {
                a.crash()
            }
            a.follow(&b, &b.serve());
            assert!(a.records() == 10 && a.has_kept(&format!("rec-{}", 1000 + round)));
        }
        assert!(a.kept("old") == 4 && !a.has_kept("rec-1001") && a.has_kept("rec-1002"));
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn only_a_replica_and_only_for_damage_gives_up_its_files() {
    isolated(|directory| {
        let (a, b) = (Node::new(directory, "a", ""), Node::new(directory, "b", ""));
        let published = a.serve();
        a.add(1, 10);
        let agent = b.follow(&a, &published);
        for damage in [
            "sed -i s/rec-11/x/ appendonlydir/*.incr.aof",
            "truncate -s 100 appendonlydir/*.base.rdb",
            "echo nonsense >$(ls appendonlydir/*.manifest)",
            "rm appendonlydir/*.manifest dump.rdb",
            "rm -r appendonlydir; truncate -s 100 dump.rdb",
        ] {
            b.wait_log();
            a.add(11, 12);
            wait_for("the records", || b.script("cat appendonlydir/*.incr.aof").contains("rec-12"));
            b.crash();

            b.configure("maxmemroy 1");
            agent.run("start").code(1).because("maxmemroy");
            assert!(b.script("cat appendonlydir/*.incr.aof").contains("rec-12"));
            b.configure("");

            // A later snapshot would supersede the log.
            b.script(&format!("touch -d '1 hour ago' dump.rdb; {damage}"));
            b.agent("b").run("start").code(1);
            agent.run("start").ok();
            assert_eq!(attribute(&agent.run("status").ok(), "data_position"), None, "{damage}");
            b.follow(&a, &published);
            assert!(attribute(&agent.run("status").ok(), "data_position").is_some());
            assert_eq!((b.records(), b.kept("unused"), b.kept("old")), (12, 1, 0), "{damage}");
        }
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_replica_that_writes_its_first_log_stops_when_that_is_done() {
    isolated(|directory| {
        let a = Node::new(directory, "a", "");
        let published = a.serve();
        a.add(1, 2);
        for setting in ["yes", "no"] {
            let settings = format!("appendonly {setting}\nrdb-key-save-delay 1500000");
            let b = Node::new(directory, "b", &settings);
            let agent = b.follow(&a, &published);
            assert!(b.info_has("aof_rewrite_in_progress:1"));
            assert!(agent.run("stop").ok().took < Duration::from_secs(20));
            b.serve();
            assert_eq!(b.records(), 2);
            b.crash();
        }
    });
}

#[test]
#[ignore = "needs Redis: tests/run namespaces"]
fn a_full_disk_costs_no_record_and_no_start() {
    isolated(|directory| {
        let node = Node::new(directory, "a", "");
        tool(&format!("mount -t tmpfs -o size=4m none {}/data", node.home.display()));
        let fill = || node.script("cat /dev/zero >filler || true");
        node.by_hand("", || {
            node.add(1, 10);
            node.script("ask save");
        });
        fill();
        node.serve();
        assert!(attribute(&node.agent("a").run("status"), "warning").is_some());
        node.script("rm filler");
        node.agent("a").run("status").ok();
        node.wait_log();
        node.add(11, 20);
        node.stop();

        fill();
        node.serve();
        assert_eq!(node.records(), 20);
    });
}
