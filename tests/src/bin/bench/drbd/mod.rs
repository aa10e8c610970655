//! The main job in emulated machines: DRBD, a filesystem and an address. Measures the time from the owner's power
//! cut to the first fsynced write through the address. The managers take turns, because each needs all processors.

mod by_hand;
mod crm;
pub(crate) mod early_takeover;
pub(crate) mod file;
mod heartbeat;
mod nodes;
mod pacemaker;

use std::time::{Duration, Instant};

use crm_tests::machines::records::RecordClient;
use crm_tests::machines::{Laboratory, Machine, Result};

use self::nodes::{ADDRESS, RECORDS};
use crate::table::{Table, median};

const PATIENCE: Duration = Duration::from_secs(300);
/// The time between two records, which is the resolution of the figures.
const INTERVAL: Duration = Duration::from_millis(40);

/// What moves the service to the surviving node.
trait Manager: Sync {
    fn name(&self) -> &'static str;

    /// Configures and starts the manager on two nodes whose copies are in sync.
    fn found(&self, nodes: &mut [Machine; 2]) -> Result<()>;

    /// Starts the manager on a node that has booted.
    fn start(&self, node: &mut Machine) -> Result<()>;

    /// Waits until the standby could take over and the manager has nothing left to do.
    fn wait_idle(&self, standby: &mut Machine) -> Result<()>;

    /// Returns the time of the cut.
    fn cut_power(&self, owner: &mut Machine, _standby: &mut Machine) -> Result<Instant> {
        let cut = Instant::now();
        owner.power_cut().map(|()| cut)
    }
}

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let managers: [&dyn Manager; 4] =
        [&by_hand::ByHand, &crm::Crm, &heartbeat::Heartbeat, &pacemaker::Pacemaker];
    let [floor, crm, heartbeat, pacemaker] = managers.map(|manager| {
        let name = manager.name();
        let (outages, lost) =
            takeovers(manager, rounds).unwrap_or_else(|error| panic!("{name}: {error}"));
        table.times(&format!("DRBD, power cut to first write: {name}"), &outages, None);
        table.values("  acknowledged writes that were lost", &[lost as f64], "writes", Some(0.0));
        median(&outages).as_secs_f64()
    });

    let better_peer = heartbeat.min(pacemaker);
    table.values("DRBD, crm / the better peer", &[crm / better_peer], "times", Some(1.0 / 6.0));
    table.values("DRBD, crm / the floor", &[crm / floor], "times", Some(1.5));
}

/// crm alone. To compare two releases, run it with each one's package in `CRM_PACKAGE`.
pub(crate) fn measure_alone(rounds: usize, table: &mut Table) {
    let (outages, lost) = takeovers(&crm::Crm, rounds).unwrap_or_else(|error| panic!("{error}"));
    table.times("DRBD, power cut to first write: crm", &outages, None);
    table.values("  acknowledged writes that were lost", &[lost as f64], "writes", Some(0.0));
}

/// Returns the outage of each round, and the number of acknowledged records that are missing at the end.
fn takeovers(manager: &dyn Manager, rounds: usize) -> Result<(Vec<Duration>, usize)> {
    let mut lab = Laboratory::with_peers()?;
    let mut nodes = nodes::replicated(&mut lab)?;
    manager.found(&mut nodes)?;

    let client = RecordClient::start(&lab, ADDRESS, INTERVAL)?;
    if client.wait_write(Instant::now(), PATIENCE)?.node != nodes[0].name() {
        nodes.reverse();
    }
    let [owner, standby] = &mut nodes;

    let mut outages = Vec::new();
    for round in 0..rounds {
        if round > 0 {
            nodes::boot_again(standby)?;
            manager.start(standby)?;
        }
        manager.wait_idle(standby)?;
        nodes::wait_in_sync(standby)?;
        // The owner needs the files of its manager to rejoin.
        owner.ok("sync -f /")?;
        let serving = client.wait_write(Instant::now(), PATIENCE)?.node;
        assert_eq!(serving, owner.name(), "the service moved without a fault: is the host busy?");

        let cut = manager.cut_power(owner, standby)?;
        std::mem::swap(owner, standby);
        let first = client.wait_for(PATIENCE, |ack| ack.sent > cut && ack.node == owner.name())?;
        eprintln!("  {}: {:.2?}", manager.name(), first.received - cut);
        outages.push(first.received - cut);
    }
    Ok((outages, client.missing(owner, RECORDS)?.len()))
}
