//! Plans that try to fork the record's history (H1, H4).

use crate::directed::driver::{Driver, FOR_LONG, committed, leader, on_disk};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};

/// A version alone does not order records (H1). The coordinator is cut off, and writes one more
/// record to its own disk only. A second node is elected and writes its first record, with the same
/// version, to a majority, but the acknowledgements are delayed. The first node returns, stands for
/// election, and is shown that record. Then the second node receives the acknowledgements.
pub(in crate::directed) fn same_version(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let first = leader(&driver.world)?;
    let others = driver.others(&[first]);
    let before = committed(&driver.world);
    let cut = driver.parts(&[first], &others);
    driver.waits(MILLI)?;
    driver.world.wish(first, Wish::Standby { node: *others.first()? })?;
    driver.until(9 * SECOND, |world| on_disk(world, first) > before)?;
    driver.until(9 * SECOND, |world| leader(world) != Some(first))?;
    let second = leader(&driver.world)?;
    let third = *driver.others(&[first, second]).first()?;
    driver.inject(Kind::Hold { from: third, to: second }, FOR_LONG);
    driver.until(9 * SECOND, |world| on_disk(world, third).epoch > before.epoch)?;
    driver.repairs(cut);
    driver.parts(&[first], &[second]);
    driver.until(9 * SECOND, |world| {
        committed(world).epoch > before.epoch && leader(world) == Some(first)
    })?;
    driver.release_held(third, second);
    driver.waits(SECOND)
}

/// Four nodes are split into two pairs for longer than T_out (H4). Neither half may continue: a
/// silent node has stopped its groups, but may still elect itself.
pub(in crate::directed) fn halves(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let first = leader(&driver.world)?;
    let others = driver.others(&[first]);
    let beside = driver.one_of(&others)?;
    let rest = driver.others(&[first, beside]);
    driver.parts(&[first, beside], &rest);
    driver.waits(25 * SECOND)
}
