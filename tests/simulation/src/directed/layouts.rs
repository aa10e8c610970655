//! Layouts that only directed plans need.

use crm_sim::layouts::{Layout, Shape};

const DB: Shape = Shape { name: "db", prefer: &[], resources: &[], stateless: false, ties: &[] };

const WEB: Shape = Shape { name: "web", ..DB };

/// The lease (L) is longer than the watchdog's timeout (W). Only then can a chain of two leases
/// outlast T_out, which has a margin of W.
const LONG_LEASES: &str = "\
cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1], watchdog: /dev/watchdog}
  beta: {links: [10.0.0.2, 10.0.1.2], watchdog: /dev/watchdog}
  gamma: {links: [10.0.0.3, 10.0.1.3], watchdog: /dev/watchdog}
  delta: {links: [10.0.0.4, 10.0.1.4], watchdog: /dev/watchdog}
  epsilon: {links: [10.0.0.5, 10.0.1.5], watchdog: /dev/watchdog}
heartbeat: {deadtime: 1s, initdead: 5s, lease: 20s, stop_margin: 2s, watchdog: 4s}
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - ocf:rehearsal:disk: {name: disk, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - ocf:rehearsal:mysql: {name: mysql, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
";

/// One link and few heartbeats, because they are most of the work of a long run without faults.
const EMPTY: &str = "\
cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1]}
  beta: {links: [10.0.0.2]}
  gamma: {links: [10.0.0.3]}
heartbeat: {keepalive: 330ms, deadtime: 1s, initdead: 5s}
fencing:
  alpha: {agent: command, command: /usr/local/sbin/off-alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/off-beta, timeout: 10s}
  gamma: {agent: command, command: /usr/local/sbin/off-gamma, timeout: 10s}
fencing_delay: 12s
groups: {}
";

/// The same for two nodes.
macro_rules! empty_pair {
    (fenced $($more:literal)?) => {
        empty_pair!(
            "fencing:\n"
            "  alpha: {agent: command, command: /usr/local/sbin/off-alpha, timeout: 10s}\n"
            "  beta: {agent: command, command: /usr/local/sbin/off-beta, timeout: 10s}\n"
            "fencing_delay: 12s\n"
            $($more)?
        )
    };
    ($($lines:literal)*) => {
        concat!(
            "cluster: rehearsal\n",
            "nodes:\n  alpha: {links: [10.0.0.1]}\n  beta: {links: [10.0.0.2]}\n",
            "heartbeat: {keepalive: 330ms, deadtime: 1s, initdead: 5s}\n",
            $($lines,)*
            "groups: {}\n"
        )
    };
}

/// A lease that outlasts a boot.
const DEVICES: &str = "\
cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta: {links: [10.0.0.2, 10.0.1.2]}
  gamma: {links: [10.0.0.3, 10.0.1.3]}
  delta: {links: [10.0.0.4, 10.0.1.4]}
  epsilon: {links: [10.0.0.5, 10.0.1.5]}
heartbeat: {deadtime: 1s, initdead: 5s, lease: 10s}
fencing:
  alpha: {agent: command, command: /usr/local/sbin/off-alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/off-beta, timeout: 10s}
  gamma: {agent: command, command: /usr/local/sbin/off-gamma, timeout: 10s}
  delta: {agent: command, command: /usr/local/sbin/off-delta, timeout: 10s}
  epsilon: {agent: command, command: /usr/local/sbin/off-epsilon, timeout: 10s}
fencing_delay: 12s
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - ocf:rehearsal:disk: {name: disk, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - ocf:rehearsal:mysql: {name: mysql, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
";

/// The devices' power-off times are measured, and determine how long a node waits in a tie.
const MEASURED: &str = "\
cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta: {links: [10.0.0.2, 10.0.1.2]}
heartbeat: {initdead: 5s}
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2}
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - ocf:rehearsal:disk: {name: disk, interval: 60s, timeouts: {start: 8s, stop: 8s, status: 4s}}
  web:
    prefer: [beta, alpha]
    resources:
      - ocf:rehearsal:ip: {name: ip, interval: 60s, timeouts: {start: 8s, stop: 8s, status: 4s}}
";

const FOUR: &str = "\
cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1], watchdog: /dev/watchdog}
  beta: {links: [10.0.0.2, 10.0.1.2], watchdog: /dev/watchdog}
  gamma: {links: [10.0.0.3, 10.0.1.3], watchdog: /dev/watchdog}
  delta: {links: [10.0.0.4, 10.0.1.4], watchdog: /dev/watchdog}
heartbeat: {deadtime: 1s, initdead: 5s, watchdog: 4s}
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - ocf:rehearsal:disk: {name: disk, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
";

const fn layout(
    name: &'static str,
    about: &'static str,
    nodes: &'static [&'static str],
    file: &'static str,
) -> Layout {
    Layout {
        name,
        about,
        nodes,
        witness: false,
        watchdog: true,
        device: false,
        groups: &[DB],
        file: Some(file),
        roles: false,
        store: false,
        survives_one: true,
    }
}

const fn pair(name: &'static str, about: &'static str, device: bool, file: &'static str) -> Layout {
    Layout { watchdog: false, device, groups: &[], ..layout(name, about, &["alpha", "beta"], file) }
}

const DIRECTED: &[Layout] = &[
    pair("pair-empty", "two machines, fencing devices, no groups yet", true, empty_pair!(fenced)),
    pair(
        "pg-empty",
        "two machines with PostgreSQL, no groups yet",
        true,
        empty_pair!(fenced "services:\n  pg: {agent: pgsql, datadir: /srv/pg, bindir: /opt/pg0}\n"),
    ),
    pair(
        "unfenced-empty",
        "two machines without fencing, a check, no groups yet",
        false,
        empty_pair!(
            "fencing: none\n"
            "checks:\n  uplink: {ping: 10.0.0.254, interval: 500ms, timeout: 200ms}\n"
        ),
    ),
    Layout {
        watchdog: false,
        device: true,
        groups: &[],
        ..layout(
            "trio-empty",
            "three machines, fencing devices, no groups yet",
            &crate::random_operator::NODES,
            EMPTY,
        )
    },
    layout(
        "five-long-leases",
        "five machines with armed watchdogs, leases longer than the watchdogs' margin",
        &["alpha", "beta", "gamma", "delta", "epsilon"],
        LONG_LEASES,
    ),
    layout(
        "four-watchdog",
        "four machines with armed watchdogs, no devices",
        &["alpha", "beta", "gamma", "delta"],
        FOUR,
    ),
    Layout {
        watchdog: false,
        device: true,
        groups: &[DB, WEB],
        ..layout(
            "pair-measured",
            "two machines, fencing devices that were measured",
            &["alpha", "beta"],
            MEASURED,
        )
    },
    Layout {
        watchdog: false,
        device: true,
        ..layout(
            "five-devices",
            "five machines, fencing devices, leases longer than a boot",
            &["alpha", "beta", "gamma", "delta", "epsilon"],
            DEVICES,
        )
    },
];

/// The layout of this name.
pub(super) fn find(name: &str) -> Option<Layout> {
    DIRECTED.iter().find(|layout| layout.name == name).copied()
}

#[cfg(test)]
mod tests {
    use crate::directed::COURSES;

    #[test]
    fn every_course_has_a_layout_that_parses() {
        for (name, course, _) in COURSES {
            let layout = course.layout().unwrap_or_else(|error| panic!("{name}: {error}"));
            let cluster = crm_sim::layouts::parse(&layout.text());
            let cluster = cluster.unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(cluster.nodes.len(), layout.nodes.len());
        }
    }
}
