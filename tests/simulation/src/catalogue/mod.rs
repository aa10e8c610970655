//! The layouts that the simulator knows by name, and their groups.

use crm_sim::layouts::revisions;
use crm_sim::layouts::{Layout, Shape};

// Random plans recognise these configurations, and add faults that only they can have.
pub(crate) const PAIR_EARLY: &str = include_str!("pair-early.yaml");
pub(crate) const PAIR_PROXY: &str = include_str!("pair-proxy.yaml");
pub(crate) const TRIO_NEEDS: &str = include_str!("trio-needs.yaml");
pub(crate) const TWO_SUPPLIES: &str = include_str!("pair-supplies.yaml");

/// The layout of this name.
#[must_use]
pub fn find(name: &str) -> Option<Layout> {
    LAYOUTS.iter().chain(LARGE).find(|layout| layout.name == name).copied()
}

const DB: Shape = Shape {
    name: "db",
    prefer: &["alpha", "beta"],
    resources: &["disk", "mysql", "address"],
    stateless: false,
    ties: &[],
};
const FILES: Shape = Shape {
    name: "files",
    prefer: &["beta", "alpha"],
    resources: &["mount", "nfs"],
    stateless: false,
    ties: &[],
};
const WEB: Shape = Shape {
    name: "web",
    prefer: &["beta", "alpha"],
    resources: &["vip", "proxy"],
    stateless: true,
    ties: &[],
};
/// Runs on the database's node, and starts after the database.
const REPORTS: Shape = Shape {
    name: "reports",
    prefer: &["beta", "alpha"],
    resources: &["proxy"],
    stateless: false,
    ties: &["runs_with: [db]", "starts_after: [db]"],
};
/// Avoids the database's node, and fails back automatically.
const ARCHIVE: Shape = Shape {
    name: "archive",
    prefer: &["alpha", "gamma"],
    resources: &["mount", "nfs"],
    stateless: false,
    ties: &["avoids: [db]", "failback: auto"],
};
const MAIL: Shape = Shape {
    name: "mail",
    prefer: &["gamma", "alpha"],
    resources: &["vip"],
    stateless: false,
    ties: &["starts_after: [archive, reports]", "priority: 5"],
};

const RW: Shape = Shape {
    name: "rw",
    prefer: &[],
    resources: &["vip"],
    stateless: true,
    ties: &["follow: pg primary"],
};
const RO: Shape = Shape {
    name: "ro",
    prefer: &[],
    resources: &["address"],
    stateless: true,
    ties: &["follow: pg standby", "otherwise: primary"],
};

/// Prefers nodes that do not vote.
const ROAMING: Shape = Shape {
    name: "roaming",
    prefer: &["n30", "n31", "n02"],
    resources: &["disk", "mysql"],
    stateless: false,
    ties: &[],
};
const ROAMING_TOO: Shape = Shape {
    name: "roaming-too",
    prefer: &["n01", "n29"],
    resources: &["mount", "nfs"],
    stateless: false,
    ties: &[],
};

/// A group that the layout's file describes.
const fn named(name: &'static str) -> Shape {
    Shape { name, prefer: &[], resources: &[], stateless: false, ties: &[] }
}

/// A managed database with an address for each role.
const POSTGRES: Layout = Layout {
    name: "pg-pair",
    about: "a managed database on two machines with fencing devices, `sync: on`",
    nodes: &["alpha", "beta"],
    witness: false,
    watchdog: false,
    device: true,
    groups: &[named("rw"), named("ro"), named("pg")],
    file: Some(include_str!("pg-pair.yaml")),
    roles: false,
    store: false,
    survives_one: true,
};

const PROXIES: Layout = Layout {
    name: "pair-proxy",
    about: "two machines, no fencing, a proxy on both, and an address that needs it and a router",
    device: false,
    groups: &[named("front")],
    file: Some(PAIR_PROXY),
    ..POSTGRES
};

const PAIR_STORE: Layout = Layout {
    name: "pair-store-watchdog",
    about: "two machines with armed watchdogs and a witness in a store, no devices",
    nodes: &["alpha", "beta"],
    witness: false,
    watchdog: true,
    device: false,
    groups: &[DB, FILES],
    file: None,
    roles: false,
    store: true,
    survives_one: true,
};

/// Every layout that `crm-sim` runs when none is named.
pub const LAYOUTS: &[Layout] = &[
    Layout {
        name: "single",
        about: "one machine",
        nodes: &["alpha"],
        witness: false,
        watchdog: false,
        device: false,
        groups: &[DB],
        file: None,
        roles: false,
        store: false,
        survives_one: false,
    },
    Layout {
        name: "pair",
        about: "two machines, fencing devices",
        nodes: &["alpha", "beta"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[DB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "both-ha",
        about: "two machines that back one another up, fencing devices",
        nodes: &["alpha", "beta"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[DB, FILES],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "pair-stateless",
        about: "two machines, no fencing, an address that moves on silence",
        nodes: &["alpha", "beta"],
        witness: false,
        watchdog: false,
        device: false,
        groups: &[WEB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "pair-roles",
        about: "two machines, fencing devices, two addresses that follow the roles of a service",
        nodes: &["alpha", "beta"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[RW, RO],
        file: None,
        roles: true,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "example",
        about: "cluster.yaml.example: both back each other up, devices and watchdogs",
        nodes: &["alpha", "beta"],
        witness: false,
        watchdog: true,
        device: true,
        groups: &[named("db1"), named("db2"), named("web")],
        file: Some(include_str!("../../../../cluster.yaml.example")),
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "pair-supplies",
        about: "two machines with two power supplies each, outlets and BMCs",
        nodes: &["alpha", "beta"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[named("db"), named("files")],
        file: Some(TWO_SUPPLIES),
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "trio",
        about: "three machines, fencing devices",
        nodes: &["alpha", "beta", "gamma"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[DB, FILES],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "trio-tied",
        about: "three machines, fencing devices; groups that wait for, follow and avoid one another",
        nodes: &["alpha", "beta", "gamma"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[DB, REPORTS, ARCHIVE, MAIL],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "trio-nodevice",
        about: "three machines, no fencing: data waits for its owner",
        nodes: &["alpha", "beta", "gamma"],
        witness: false,
        watchdog: false,
        device: false,
        groups: &[DB, FILES],
        file: None,
        roles: false,
        store: false,
        survives_one: false,
    },
    Layout {
        name: "five",
        about: "five machines, fencing devices",
        nodes: &["alpha", "beta", "gamma", "delta", "epsilon"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[DB, FILES, WEB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "pair-witness",
        about: "two machines and a witness, fencing devices",
        nodes: &["alpha", "beta"],
        witness: true,
        watchdog: false,
        device: true,
        groups: &[DB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "trio-watchdog",
        about: "three machines with armed watchdogs, no devices",
        nodes: &["alpha", "beta", "gamma"],
        witness: false,
        watchdog: true,
        device: false,
        groups: &[DB, FILES],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "pair-witness-watchdog",
        about: "two machines with armed watchdogs and a witness, no devices",
        nodes: &["alpha", "beta"],
        witness: true,
        watchdog: true,
        device: false,
        groups: &[DB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "five-watchdog",
        about: "five machines with armed watchdogs, no devices",
        nodes: &["alpha", "beta", "gamma", "delta", "epsilon"],
        witness: false,
        watchdog: true,
        device: false,
        groups: &[DB, FILES, WEB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    POSTGRES,
    Layout {
        name: "pg-required",
        about: "a managed database on two machines with watchdogs and a witness, `sync: required`",
        witness: true,
        watchdog: true,
        device: false,
        file: Some(include_str!("pg-required.yaml")),
        ..POSTGRES
    },
    Layout {
        name: "pg-trio",
        about: "a managed database on three machines, `sync: on`; one address is for standbys only",
        nodes: &["alpha", "beta", "gamma"],
        file: Some(include_str!("pg-trio.yaml")),
        ..POSTGRES
    },
    Layout {
        name: "pg-async",
        about: "a managed database on three machines, `sync: off`",
        nodes: &["alpha", "beta", "gamma"],
        file: Some(include_str!("pg-async.yaml")),
        ..POSTGRES
    },
    Layout {
        name: "pg-quorum",
        about: "a managed database on three machines; commits wait for one standby, and the primary fails back",
        nodes: &["alpha", "beta", "gamma"],
        file: Some(revisions::QUORUM),
        ..POSTGRES
    },
    Layout {
        name: "pg-mixed",
        about: "a managed database on four machines, `sync: required`; commits wait for one standby, and one is asynchronous and never promoted",
        nodes: &["alpha", "beta", "gamma", "delta"],
        file: Some(revisions::MIXED),
        ..POSTGRES
    },
    PROXIES,
    Layout {
        name: "trio-needs",
        about: "three machines, fencing devices; a database that stops without its storage, and groups that need a proxy and a router",
        nodes: &["alpha", "beta", "gamma"],
        device: true,
        groups: &[named("db"), named("reports"), named("front")],
        file: Some(TRIO_NEEDS),
        ..PROXIES
    },
    PAIR_STORE,
    Layout {
        name: "pair-store",
        about: "two machines and a witness in a store, fencing devices",
        watchdog: false,
        device: true,
        ..PAIR_STORE
    },
];

/// The slow layouts, which run only when they are named.
pub const LARGE: &[Layout] = &[
    Layout {
        name: "pair-early",
        about: "two machines that can be paused, a witness, and two groups with `early_takeover`",
        witness: true,
        watchdog: true,
        device: false,
        groups: &[named("db"), named("files")],
        file: Some(PAIR_EARLY),
        ..POSTGRES
    },
    Layout {
        name: "four-store",
        about: "four machines with armed watchdogs and a witness in a store, no devices",
        nodes: &["alpha", "beta", "gamma", "delta"],
        ..PAIR_STORE
    },
    Layout {
        name: "pair-store-or-witness",
        about: "two machines with armed watchdogs that change between a store and a witness process",
        witness: true,
        ..PAIR_STORE
    },
    Layout {
        name: "seven",
        about: "seven machines, fencing devices",
        nodes: &["alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta"],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[DB, FILES, WEB],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
    Layout {
        name: "crowd",
        about: "thirty-two machines, fencing devices; the first seven vote",
        nodes: &[
            "n01", "n02", "n03", "n04", "n05", "n06", "n07", "n08", "n09", "n10", "n11", "n12",
            "n13", "n14", "n15", "n16", "n17", "n18", "n19", "n20", "n21", "n22", "n23", "n24",
            "n25", "n26", "n27", "n28", "n29", "n30", "n31", "n32",
        ],
        witness: false,
        watchdog: false,
        device: true,
        groups: &[ROAMING, ROAMING_TOO],
        file: None,
        roles: false,
        store: false,
        survives_one: true,
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crm_sim::layouts::{FEWER_VOTERS, parse};

    #[test]
    fn every_layout_parses_and_every_revision_differs() {
        for layout in LAYOUTS.iter().chain(LARGE) {
            let cluster = parse(&layout.text()).unwrap_or_else(|e| panic!("{}: {e}", layout.name));
            assert_eq!(cluster.nodes.len(), layout.nodes.len());
            assert_eq!(cluster.groups.len(), layout.groups.len());
            assert_ne!(layout.text(), layout.text_of_revision(1));
            for revision in 1..=FEWER_VOTERS {
                let parsed = parse(&layout.text_of_revision(revision));
                assert!(parsed.is_ok(), "{} {revision}: {parsed:?}", layout.name);
            }
        }
    }
}
