//! The clusters of the ordinary days. They have crm's default times, and one replicated service
//! whose clients use the group `front`.

use crm_sim::layouts::Layout;
use std::fmt::Write;
use std::sync::LazyLock;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Machines {
    Pair,
    /// A pair with fencing devices and a witness.
    Witness,
    /// A pair with watchdogs and a witness.
    Watchdogs,
    Trio,
}

#[derive(Clone, Copy)]
enum Data {
    /// With further keys of the group.
    Drbd(&'static str),
    /// With further keys of the service.
    Postgresql(&'static str),
}

const CLUSTERS: [(&str, Machines, Data); 13] = [
    ("drbd-pair", Machines::Pair, Data::Drbd("")),
    ("drbd-witness", Machines::Witness, Data::Drbd("")),
    ("drbd-watchdogs", Machines::Watchdogs, Data::Drbd("")),
    ("drbd-early", Machines::Watchdogs, Data::Drbd("early_takeover: true")),
    ("drbd-trio", Machines::Trio, Data::Drbd("only_preferred: true")),
    ("sync-pair", Machines::Pair, Data::Postgresql("sync: on")),
    ("sync-witness", Machines::Witness, Data::Postgresql("sync: on")),
    ("sync-trio", Machines::Trio, Data::Postgresql("sync: on")),
    ("sync-one-of-two", Machines::Trio, Data::Postgresql("sync: on, wait_for: one")),
    ("required-watchdogs", Machines::Watchdogs, Data::Postgresql("sync: required")),
    ("async-pair", Machines::Pair, Data::Postgresql("sync: off")),
    ("async-witness", Machines::Witness, Data::Postgresql("sync: off")),
    ("async-trio", Machines::Trio, Data::Postgresql("sync: off")),
];

pub(in crate::directed) fn layout(seed: u64) -> Layout {
    static TEXTS: LazyLock<[String; CLUSTERS.len()]> =
        LazyLock::new(|| CLUSTERS.map(|(_, machines, data)| text(machines, data)));
    let at = (seed % CLUSTERS.len() as u64) as usize;
    let (name, machines, _) = CLUSTERS[at];
    Layout {
        name,
        about: "a cluster of the ordinary days",
        nodes: nodes(machines),
        witness: matches!(machines, Machines::Witness | Machines::Watchdogs),
        watchdog: machines == Machines::Watchdogs,
        device: machines != Machines::Watchdogs,
        groups: &[],
        file: Some(&TEXTS[at]),
        roles: false,
        store: false,
        survives_one: true,
    }
}

fn nodes(machines: Machines) -> &'static [&'static str] {
    match machines {
        Machines::Trio => &["alpha", "beta", "gamma"],
        _ => &["alpha", "beta"],
    }
}

fn text(machines: Machines, data: Data) -> String {
    let has_watchdogs = machines == Machines::Watchdogs;
    let watchdog = if has_watchdogs { ", watchdog: /dev/watchdog" } else { "" };
    let mut text = "cluster: rehearsal\nreboot: {update: upgrade}\nnodes:\n".to_owned();
    for (number, node) in (1..).zip(nodes(machines)) {
        let _ = writeln!(text, "  {node}: {{links: [10.0.0.{number}]{watchdog}}}");
    }
    if matches!(machines, Machines::Witness | Machines::Watchdogs) {
        text += "witness: 10.0.0.99\n";
    }

    text += if has_watchdogs { "fencing: none\n" } else { "fencing:\n" };
    for (number, node) in (1..).zip(nodes(machines)).filter(|_| !has_watchdogs) {
        let login = "username: crm, password_file: /etc/crm/ipmi";
        let _ = writeln!(text, "  {node}: {{agent: fence_ipmilan, ip: 10.1.0.{number}, {login}}}");
    }

    text + &match data {
        Data::Drbd(keys) => format!(
            "groups:
  front:
    prefer: [alpha, beta]
    {keys}
    resources:
      - drbd: r0
      - ocf:rehearsal:mysql: {{name: mysql}}
      - vip: 10.0.0.100/24
"
        ),
        Data::Postgresql(keys) => format!(
            "services:
  pg: {{agent: pgsql, datadir: /srv/pg, {keys}}}
groups:
  front: {{follow: pg primary, resources: [vip: 10.0.0.100/24]}}
"
        ),
    }
}
