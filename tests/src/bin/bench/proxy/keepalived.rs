//! Debian's keepalived on the proxy pair.
//!
//! The kernel reports the exit of a process only to the host's namespaces. So keepalived starts there, with a `/run` of its own,
//! and enters the node's network by its option `--namespace`.

use super::{CHECK_INTERVAL, Fault, HEARTBEAT_INTERVAL, Manager, Packet};
use crate::idle;
use crm_collections::SortedMap;
use crm_tests::proxy_pair::{ADDRESS, HEALTH, NODES, ProxyPair, ROUTER};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const PROGRAM: &str = "/usr/sbin/keepalived";
/// `$0` is the node's first process, and `$1` its disk.
const START: &str = "mount -t tmpfs none /run && mkdir /run/netns && touch /run/netns/node && \
    mount --bind /proc/$0/ns/net /run/netns/node && exec setpriv --pdeathsig TERM /usr/sbin/keepalived \
    --namespace node --vrrp --dont-fork --log-console --no-syslog -f $1/keepalived.conf >$1/keepalived.log 2>&1";

/// How it watches the proxy.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tracking {
    Process,
    Script,
}

pub(super) struct Keepalived {
    tracking: Tracking,
    daemons: SortedMap<String, Daemon>,
}

struct Daemon(Child);

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = kill(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGTERM);
        let _ = self.0.wait();
    }
}

pub(super) fn is_installed() -> bool {
    std::path::Path::new(PROGRAM).exists()
}

impl Keepalived {
    pub(super) fn start(pair: &ProxyPair, tracking: Tracking) -> Keepalived {
        let mut keepalived = Keepalived { tracking, daemons: SortedMap::new() };
        NODES.into_iter().for_each(|node| keepalived.boot(pair, node));
        keepalived
    }

    fn boot(&mut self, pair: &ProxyPair, node: &str) {
        self.daemons.remove(node);
        pair.start_proxy(node);
        set_drained(pair, node, false);
        let disk = &pair.lab.node(node).disk;
        std::fs::write(disk.join("keepalived.conf"), self.configuration(pair, node))
            .expect("a file");
        std::fs::write(disk.join("keepalived.log"), "").expect("a file");
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", START, &pair.lab.process_of(node).to_string()])
            .arg(disk);
        let child = command.stdin(Stdio::null()).spawn().expect("unshare (util-linux)");
        self.daemons.insert(node.to_owned(), Daemon(child));
    }

    /// A backup takes over after 3 + (256 - priority) / 256 advertisement intervals. With these priorities that is 1 s.
    fn configuration(&self, pair: &ProxyPair, node: &str) -> String {
        let script = |name: &str, command: String| {
            format!(
                "vrrp_script {name} {{\nscript \"{command}\"\ninterval 1\ntimeout 1\nfall 1\nrise 1\n}}\n"
            )
        };
        let uplink = script("uplink", format!("/bin/ping -qnc 1 -W 1 {ROUTER}"));
        let (proxy, tracked) = match self.tracking {
            Tracking::Process => (
                format!("vrrp_track_process proxy {{\nprocess {}\n}}\n", pair.process_name(node)),
                "track_process {\nproxy\n}\ntrack_script {\nuplink\n}",
            ),
            Tracking::Script => (
                script("proxy", format!("/usr/bin/curl --noproxy * -fsm 1 -o /dev/null {HEALTH}")),
                "track_script {\nproxy\nuplink\n}",
            ),
        };
        let drained = pair.lab.node(node).disk.join("drained");
        let priority = if node == "alpha" { 110 } else { 109 };
        let advert_int = HEARTBEAT_INTERVAL.as_secs_f64();
        format!(
            "global_defs {{\nvrrp_version 3\nscript_user root\n}}\n{uplink}{proxy}\
             track_file drained {{\nfile {}\n}}\n\
             vrrp_instance front {{\nstate BACKUP\nnopreempt\ninterface eth0\nvirtual_router_id 7\npriority {priority}\n\
             advert_int {advert_int:.2}\nvirtual_ipaddress {{\n{ADDRESS}/24\n}}\n{tracked}\ntrack_file {{\ndrained weight 0\n}}\n}}\n",
            drained.display()
        )
    }

    /// Of the parent, the VRRP process, and the scripts that have ended.
    pub(super) fn cpu_seconds(&self, node: &str) -> f64 {
        let read = |pid: &str, file: &str| {
            let path = format!("/proc/{pid}/{}", file.replace('*', pid));
            std::fs::read_to_string(path).unwrap_or_default()
        };
        let parent = self.daemons[node].0.id().to_string();
        let children = read(&parent, "task/*/children");
        let pids = children.split_whitespace().chain([&*parent]);
        pids.map(|pid| idle::cpu_seconds(|file| read(pid, file))).sum()
    }
}

/// A planned move puts the owner into the fault state, in which it hands the address over at once.
fn set_drained(pair: &ProxyPair, node: &str, drained: bool) {
    let file = pair.lab.node(node).disk.join("drained");
    std::fs::write(file, if drained { "1\n" } else { "0\n" }).expect("a file");
}

impl Manager for Keepalived {
    fn wait_until_ready(&self, pair: &ProxyPair) {
        pair.lab.wait("keepalived has a master and a backup", Duration::from_secs(60), |lab| {
            let mut states = NODES.map(|node| {
                let log = std::fs::read_to_string(lab.node(node).disk.join("keepalived.log"));
                let log = log.unwrap_or_default();
                let state =
                    log.rsplit_once("Entering ").and_then(|(_, rest)| rest.split(' ').next());
                state.unwrap_or_default().to_owned()
            });
            states.sort();
            states == ["BACKUP", "MASTER"]
        });
    }

    fn notices_by(&self, fault: Fault) -> Option<(Packet, Duration)> {
        match (fault, self.tracking) {
            (Fault::ProxyKilled | Fault::ProxyHung, Tracking::Script) => {
                Some((Packet::HealthRequest, CHECK_INTERVAL))
            }
            (Fault::UplinkCut | Fault::NodeDead, _) => {
                Some((Packet::Advertisement, HEARTBEAT_INTERVAL))
            }
            _ => None,
        }
    }

    fn begin_move(&self, pair: &ProxyPair, from: &str, _to: &str) {
        set_drained(pair, from, true);
    }

    fn recover(&mut self, pair: &mut ProxyPair, fault: Fault, node: &str) {
        match fault {
            Fault::ProxyKilled => pair.start_proxy(node),
            Fault::ProxyHung => pair.signal_proxy(node, "CONT"),
            Fault::NodeDead => self.boot(pair, node),
            Fault::PlannedMove => set_drained(pair, node, false),
            Fault::UplinkCut => {}
        }
    }
}
