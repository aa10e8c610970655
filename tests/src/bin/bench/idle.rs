//! What a daemon costs while nothing happens, everything watched and looked at.

use crate::scene::{self, SLOW};
use crate::table::Table;
use crm_tests::namespaces::{Laboratory, Options};
use std::net::UdpSocket;
use std::path::PathBuf;
use std::time::Duration;

/// The goals are for a minute.
const FOR: Duration = Duration::from_secs(60);
/// The nodes, and their goals in seconds a minute.
const NODES: [(&str, &str, f64); 2] =
    [("alpha", "runs the group", 0.11), ("beta", "runs nothing", 0.06)];
/// Processor times differ much between machines. Those goals are half of what the first release took on theirs.
const CPU_RATIO_GOAL: f64 = 0.5;
/// Lines of `smaps_rollup`, and their goals in MiB.
const MEMORY: [(&str, &str, Option<f64>); 3] = [
    ("Rss:", "RSS of crmd", Some(12.0)),
    ("Pss:", "PSS of crmd (two here share one program)", Some(5.0)),
    ("Anonymous:", "its own memory (anonymous)", None),
];

pub(crate) fn measure(_rounds: usize, table: &mut Table) {
    let ours = idle_pair(None);
    let released = scene::released().map(|program| idle_pair(Some(program)));
    // The announcements of the address end after five seconds.
    std::thread::sleep(Duration::from_secs(6));
    let before = (cpu_of(&ours), released.as_ref().map(cpu_of));
    let bare = bare_loop(FOR);
    let used = |lab: &Laboratory, before: [f64; 2]| {
        let after = cpu_of(lab);
        [after[0] - before[0], after[1] - before[1]]
    };
    let own = used(&ours, before.0);
    let theirs = released.as_ref().zip(before.1).map(|(lab, before)| used(lab, before));
    for (i, (_, what, goal)) in NODES.into_iter().enumerate() {
        table.values(
            &format!("idle CPU with agents, node that {what}"),
            &[own[i]],
            "s/min",
            Some(goal),
        );
        if let Some(theirs) = theirs {
            table.values("  the first release", &[theirs[i]], "s/min", None);
            table.values(
                "  ratio to the first release",
                &[own[i] / theirs[i]],
                "",
                Some(CPU_RATIO_GOAL),
            );
        }
    }
    table.values("a bare loop of as many datagrams, for comparison", &[bare], "s/min", None);
    for (line, what, goal) in MEMORY {
        table.values(what, &megabytes(&ours, line), "MiB", goal);
        if let Some(lab) = &released {
            table.values("  the first release", &megabytes(lab, line), "MiB", None);
        }
    }
}

/// A pair with an address and a service. It logs no more than usual.
fn idle_pair(program: Option<PathBuf>) -> Laboratory {
    let mut lab = Laboratory::new(Options { program, ..Options::new(scene::TWO, 1) });
    let config = scene::configuration(&lab, SLOW, "300ms", &scene::web_group("web", "alpha, beta"));
    lab.found(&config);
    lab.wait_running("web", "alpha");
    lab
}

fn read(lab: &Laboratory, node: &str, file: &str) -> String {
    let pid = lab.node(node).daemon_pid().expect("a daemon");
    lab.node(node).run("sh", &["-c", &format!("cat /proc/{pid}/{file}")]).stdout
}

fn cpu_of(lab: &Laboratory) -> [f64; 2] {
    NODES.map(|(node, ..)| cpu_seconds(|file| read(lab, node, file)))
}

fn megabytes(lab: &Laboratory, name: &str) -> [f64; 2] {
    NODES.map(|(node, ..)| {
        let text = read(lab, node, "smaps_rollup");
        let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        line.split_whitespace().next().and_then(|kib| kib.parse().ok()).unwrap_or(f64::NAN) / 1024.0
    })
}

/// Of the daemon's threads, and of its children that have ended.
fn cpu_seconds(read: impl Fn(&str) -> String) -> f64 {
    // Nanoseconds on a processor, by thread; ticks of a hundredth for the children.
    let own: f64 = read("task/*/schedstat")
        .lines()
        .filter_map(|line| line.split_whitespace().next()?.parse::<f64>().ok())
        .sum();
    let stat = read("stat");
    let fields: Vec<&str> =
        stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let children: f64 =
        fields.get(13..15).unwrap_or_default().iter().filter_map(|f| f.parse::<f64>().ok()).sum();
    own / 1e9 + children / 100.0
}

/// What a program costs that does nothing but send and receive a datagram as often as a node of two
/// does: the part that no daemon can save, on this machine as busy as it is.
fn bare_loop(time: Duration) -> f64 {
    let work = move || -> std::io::Result<f64> {
        crate::urgent::this_thread();
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        let own = socket.local_addr()?;
        let mut datagram = [0; 180];
        let end = std::time::Instant::now() + time;
        while std::time::Instant::now() < end {
            std::thread::sleep(Duration::from_millis(100));
            socket.send_to(&datagram, own)?;
            std::thread::sleep(Duration::from_millis(100));
            socket.recv_from(&mut datagram)?;
        }
        let stat = std::fs::read_to_string("/proc/thread-self/schedstat")?;
        Ok(stat.split_whitespace().next().and_then(|n| n.parse().ok()).unwrap_or(f64::NAN) / 1e9)
    };
    let thread = std::thread::spawn(work);
    thread.join().ok().and_then(Result::ok).unwrap_or(f64::NAN)
}
