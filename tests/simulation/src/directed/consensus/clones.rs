//! R27 and R28: a second machine under a node's name, and a node that receives nothing.

use crate::directed::driver::{Driver, FOR_LONG, owner};
use crm_sim::clock::SECOND;
use crm_sim::faults::Kind;
use crm_sim::models::network::Path;

/// A clone of the node that runs a group boots. Later the daemon of another node restarts, and
/// meets both instances anew.
pub(in crate::directed) fn clone_boots(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let original = owner(&driver.world, 0)?;
    driver.inject(Kind::Clone { seat: original }, FOR_LONG);
    driver.waits(5 * SECOND)?;
    let others = driver.others(&[original]);
    let seat = driver.one_of(&others)?;
    driver.inject(Kind::DaemonCrash { seat }, SECOND / 10);
    driver.waits(5 * SECOND)?;
    driver.world.cloned.is_some().then_some(())
}

/// The node that runs no group stops receiving. The other one must stay on.
pub(in crate::directed) fn standby_receives_nothing(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let serving = owner(&driver.world, 0)?;
    for group in 1..driver.world.cluster.groups.len() {
        driver.brings(group, serving)?;
    }
    let standby = *driver.others(&[serving]).first()?;
    let boot = driver.world.machines[serving].boot;
    driver.inject(Kind::Cut(vec![Path { from: serving, to: standby, link: None }]), FOR_LONG);
    driver.waits(30 * SECOND)?;
    let machine = &driver.world.machines[serving];
    if !machine.powered || machine.boot != boot {
        let detail = format!("{} served, and was switched off", machine.id);
        driver.world.blame("the_serving_node_wins_a_one_way_link", detail);
    }
    Some(())
}
