//! I8: seeded random faults on a MariaDB pair with `sync: on`, while clients write numbered rows.
//! A power cut loses what the guest has not flushed.
//!
//! `CRM_FAULTS` is the number of faults, and `CRM_SEED` chooses them. `CRM_KINDS=Power` leaves
//! only the kinds with that word in their name.

mod judge;
mod site;

use std::time::Duration;

use crm_tests::machines::laboratory::LINKS;
use crm_tests::random::{Draw, Rng};

use site::{CLIENTS, LONG, NAMES, Site};

/// So many acknowledgements cannot all have been under way when the count began.
const RESUMED: u64 = 2 * CLIENTS;
/// For a takeover that may be refused, and for the last rows to reach the replica.
const PATIENCE: Duration = Duration::from_secs(30);

/// The replica's firewall drops the replication, and both servers believe that they are connected.
const DROP_REPLICATION: &str = "nft 'table ip fault { chain in { \
    type filter hook input priority 0; tcp sport 3306 drop; }; }'";

#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerOfPrimary,
    PowerOfReplica,
    PowerOfBoth,
    KillPrimary,
    KillReplica,
    AllLinks,
    ReplicationThenPowerOfPrimary,
}

const FAULTS: [Fault; 7] = [
    Fault::PowerOfPrimary,
    Fault::PowerOfReplica,
    Fault::PowerOfBoth,
    Fault::KillPrimary,
    Fault::KillReplica,
    Fault::AllLinks,
    Fault::ReplicationThenPowerOfPrimary,
];

#[test]
#[ignore = "long: fifteen minutes; tests/run machines-long"]
fn i8_no_acknowledged_row_is_lost_in_random_faults() {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (seed, faults): (u64, u64) = (setting("CRM_SEED", 1), setting("CRM_FAULTS", 20));
    let mut rng = Rng::with_seed(seed);
    let mut site = Site::new();
    judge::wait_whole(&mut site);

    // Each kind comes once before any comes again.
    let (mut deck, word) = (Vec::new(), std::env::var("CRM_KINDS").unwrap_or_default());
    for number in 1..=faults {
        if deck.is_empty() {
            deck.extend(FAULTS.into_iter().filter(|it| format!("{it:?}").contains(&word)));
            rng.shuffle(&mut deck);
        }
        let fault = deck.remove(0);
        let primary = site.wait("a node has the address", Site::primary);
        site.log(&format!("seed {seed}, fault {number}: {fault:?}; {} serves", NAMES[primary]));
        inject(&mut site, fault, primary, &mut rng);
        if judge::wait_whole(&mut site) {
            site.log("the replica had transactions of its own, and has a new copy");
        }
        site.log("the pair is whole");
    }
    let (rows, read) = (site.writes(), site.rows_in("/run/read").len());
    assert!(read > 0, "no row was read");
    site.log(&format!("{faults} faults, {rows} rows acknowledged, {read} read, none lost"));
}

/// Injects the fault among commits at full speed, and lets the cluster react. Afterwards the
/// network works again, but nodes may be off.
fn inject(site: &mut Site, fault: Fault, primary: usize, rng: &mut Rng) {
    let replica = 1 - primary;
    site.client.ok("touch /run/rush").unwrap();
    assert!(is_written(site, rng.u64(20..100), LONG), "clients are not served");
    match fault {
        Fault::PowerOfPrimary => site.nodes[primary].power_cut().unwrap(),
        Fault::PowerOfReplica => site.nodes[replica].power_cut().unwrap(),
        Fault::PowerOfBoth => {
            let first = rng.usize(..2);
            [first, 1 - first].into_iter().for_each(|node| site.nodes[node].power_cut().unwrap());
        }
        Fault::KillPrimary => kill_server(site, primary),
        Fault::KillReplica => kill_server(site, replica),
        Fault::AllLinks => {
            (0..LINKS).for_each(|link| site.lab.link(link).cut_both(NAMES[0], NAMES[1]));
            site.wait("a node is fenced", |site| site.nodes.iter().position(|node| !node.is_on()));
        }
        Fault::ReplicationThenPowerOfPrimary => {
            site.nodes[replica].ok(DROP_REPLICATION).unwrap();
            // The power fails while commits wait, or just after they have stopped waiting.
            is_written(site, 3 * RESUMED, rng.milliseconds(0, 10_000));
            site.nodes[primary].power_cut().unwrap();
            site.nodes[replica].ok("nft delete table ip fault").unwrap();
        }
    }
    site.client.ok("rm /run/rush").unwrap();

    let is_served = match fault {
        Fault::PowerOfBoth => false,
        // The replica must not take over if the primary was allowed to go on without it.
        Fault::ReplicationThenPowerOfPrimary => is_written(site, RESUMED, PATIENCE),
        _ => {
            assert!(is_written(site, RESUMED, LONG), "clients are not served after {fault:?}");
            true
        }
    };
    if is_served {
        site.log("clients are served before any repair");
        judge::assert_kept(site);
    }
    (0..LINKS).for_each(|link| site.lab.link(link).heal());
}

fn kill_server(site: &mut Site, node: usize) {
    site.nodes[node].ok("kill -9 $(pgrep -x mariadbd)").unwrap();
}

/// Whether so many further rows are acknowledged in time.
fn is_written(site: &mut Site, rows: u64, within: Duration) -> bool {
    let wanted = site.writes() + rows;
    site.poll(within, |site| (site.writes() >= wanted).then_some(())).is_some()
}
