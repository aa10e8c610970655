//! Measures what a user waits for, on real daemons in namespaces, and prints tables. Needs root and
//! a quiet machine.
//!
//! ```text
//! cargo run --release -p crm-tests --bin bench [-- [--rounds N] [SECTION...]]
//! ```
//!
//! Sections: takeover, defaults, migration, repair, observed-roles, idle, scale, placement,
//! simulation, waiting-clients; when named also proxy, proxy-idle, proxy-moves,
//! pair, pauses, postgresql,
//! postgresql-busy, postgresql-release, postgresql-large, silent-node, databases, redis (its second
//! half), mariadb-copy, mariadb-release, mariadb-rejoin, drbd, drbd-alone, drbd-file and
//! early-takeover (in virtual machines) and hour. Nothing it starts outlives it: every namespace ends
//! with the process that keeps it, and that one ends with this one.

mod databases;
mod defaults;
mod drbd;
mod idle;
mod kernel_events;
mod machine;
mod migration;
mod observed_roles;
mod pacemaker;
mod pair;
mod placement;
mod postgresql;
mod proxy;
mod repair;
mod scale;
mod setup;
mod short_deadtime_hour;
mod simulation;
mod table;
mod takeover;
mod thread_priority;
mod timeline;
mod udp_client;
mod untidy_clients;
mod waiting_clients;

use table::Table;

const ROUNDS: usize = 11;
const SECTIONS: [(&str, fn(usize, &mut Table)); 31] = [
    ("takeover", takeover::measure),
    ("defaults", defaults::measure),
    ("migration", migration::measure),
    ("repair", repair::measure),
    ("observed-roles", observed_roles::measure),
    ("idle", idle::measure),
    ("scale", scale::measure),
    ("placement", placement::measure),
    ("simulation", simulation::measure),
    ("waiting-clients", waiting_clients::measure),
    ("proxy", proxy::measure),
    ("proxy-moves", proxy::planned_moves::measure),
    ("untidy-moves", untidy_clients::measure),
    ("proxy-idle", proxy::measure_idle),
    ("pair", pair::measure),
    ("pauses", pair::measure_patient),
    ("postgresql", postgresql::measure),
    ("postgresql-busy", postgresql::measure_busy),
    ("postgresql-release", postgresql::measure_against_release),
    ("postgresql-large", postgresql::large::measure),
    ("silent-node", postgresql::silent_node::measure),
    ("databases", databases::measure),
    ("redis", databases::measure_redis),
    ("mariadb-copy", databases::mariadb_copy::measure),
    ("mariadb-release", databases::mariadb_sync::measure_against_release),
    ("mariadb-rejoin", databases::mariadb_sync::measure_rejoin),
    ("drbd", drbd::measure),
    ("drbd-alone", drbd::measure_alone),
    ("drbd-file", drbd::file::measure),
    ("early-takeover", drbd::early_takeover::measure),
    ("hour", short_deadtime_hour::measure),
];
/// Most need the peers, and one takes an hour.
const ONLY_WHEN_NAMED: [&str; 20] = [
    "pauses",
    "proxy",
    "proxy-idle",
    "proxy-moves",
    "pair",
    "postgresql",
    "postgresql-busy",
    "postgresql-release",
    "postgresql-large",
    "silent-node",
    "databases",
    "redis",
    "mariadb-copy",
    "mariadb-release",
    "mariadb-rejoin",
    "drbd",
    "drbd-alone",
    "drbd-file",
    "early-takeover",
    "hour",
];

fn main() -> std::process::ExitCode {
    let (mut rounds, mut wanted) = (ROUNDS, Vec::new());
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        match word.as_str() {
            "--rounds" => match words.next().and_then(|number| number.parse().ok()) {
                Some(number) if number > 0 => rounds = number,
                _ => return usage(),
            },
            name if SECTIONS.iter().any(|(section, _)| *section == name) => wanted.push(word),
            _ => return usage(),
        }
    }
    println!("{}\n", machine::description());
    let mut table = Table::default();
    for (name, measure) in SECTIONS {
        let usual = wanted.is_empty() && !ONLY_WHEN_NAMED.contains(&name);
        if usual || wanted.iter().any(|word| word == name) {
            eprintln!("measuring: {name}");
            measure(rounds, &mut table);
        }
    }
    table.print();
    std::process::ExitCode::SUCCESS
}

fn usage() -> std::process::ExitCode {
    let names: Vec<&str> = SECTIONS.iter().map(|(name, _)| *name).collect();
    eprintln!("usage: bench [--rounds N] [{}]...", names.join("|"));
    std::process::ExitCode::from(2)
}
