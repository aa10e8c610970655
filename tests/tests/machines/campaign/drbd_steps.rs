//! The steps on DRBD.

use std::time::{Duration, Instant};

use crm_tests::campaign::Outcome::{KeepsRunning, MayWait, Serves};
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{self, NAMES, Side, Site, steps};
use crm_tests::machines::snapshot::Contents;

use super::drbd::DrbdSite;
use super::volume_file;
use crate::recorded_pair::change_backing;

pub(super) type Campaign = campaign::Campaign<DrbdSite>;
pub(super) type Step = campaign::Step<DrbdSite>;

/// The notes of `replication_note.py`.
pub(super) const REPLICATED: &str = "replicated";
const MARKED: &str = "marked";
/// The longest time from the first write without the peer to its stale mark. It covers the dead
/// time and the fencing of a silent peer.
const MARKED_WITHIN: Duration = Duration::from_secs(15);

pub(super) fn table() -> Vec<Step> {
    let mut all = vec![
        cut_replication(),
        super::cut_all_links(|site: &DrbdSite| &site.pair.lab).overlapping(),
        revert_standby(),
        steps::migrate(),
        steps::maintenance(),
        steps::shutdown(Standby),
    ];
    for side in [Owner, Standby] {
        all.extend([disconnect(side), fail_disk(side), steps::power_cut(side)]);
        all.extend([steps::reboot(side), steps::standby(side)]);
    }
    all.extend(dangerous_combinations());
    all
}

/// Chance alone would rarely produce them.
fn dangerous_combinations() -> Vec<Step> {
    let dies = || steps::power_cut(Owner).then(steps::time_for_a_takeover(), MayWait);
    let in_maintenance = steps::maintenance().then(steps::shutdown(Standby), MayWait);
    let mut all = vec![
        steps::migrate().then(steps::power_cut(Owner), MayWait),
        in_maintenance.then(steps::maintenance(), KeepsRunning),
        revert_standby()
            .then(steps::migrate(), MayWait)
            .then(steps::time_for_a_takeover(), MayWait),
    ];
    for order in [steps::migrate, || steps::standby(Owner)] {
        let alone = cut_replication().then(write_alone(), MayWait);
        all.push(alone.then(order(), MayWait).then(stale_mark(), KeepsRunning));
        all.push(
            cut_replication().then(order(), MayWait).then(steps::time_for_a_takeover(), MayWait),
        );
    }
    for fault in [cut_replication, || disconnect(Owner), || fail_disk(Standby)] {
        let marked = fault().then(stale_mark(), MayWait);
        all.push(marked.then(steps::migrate(), MayWait).then(dies(), MayWait));
        all.push(fault().then(write_alone(), MayWait).then(dies(), MayWait));
    }
    all
}

/// Heartbeats continue on the other link.
fn cut_replication() -> Step {
    let step = Step::new("cut of the replication", Owner, KeepsRunning, |it, _| {
        it.site.pair.lab.link(1).cut_both(NAMES[0], NAMES[1]);
        Ok(())
    });
    step.overlapping()
}

fn disconnect(side: Side) -> Step {
    let name = format!("drbdadm disconnect on the {side}");
    Step::new(name, side, KeepsRunning, |it, node| it.order(node, "drbdadm disconnect r0"))
        .overlapping()
}

/// Every request to the backing device fails. A file is deleted, replaced or shortened.
fn fail_disk(side: Side) -> Step {
    let outcome = if side == Owner { Serves } else { KeepsRunning };
    let step = Step::new(format!("failed disk of the {side}"), side, outcome, |it, node| {
        it.site.damage.failed_disk = Some(node);
        if it.site.is_in_file {
            return volume_file::spoil(it, node);
        }
        let code = it.site.run(node, &change_backing("0 24576 error")).map_or(0, |(code, _)| code);
        assert_eq!(code, 0, "the disk did not fail");
        Ok(())
    });
    // No promise covers the loss of both disks. A file's fault is noticed only by the next status
    // check, so it must not hit the only copy.
    step.overlapping_if(|it| {
        let damage = &it.site.damage;
        !it.site.is_in_file && damage.failed_disk.is_none() && damage.reverted.is_none()
    })
}

/// Takes a snapshot of the standby's disks, and some records later boots the node from it. The
/// owner must keep writing meanwhile, so no other fault comes before it.
fn revert_standby() -> Step {
    let step = Step::new("reverted snapshot of the standby", Standby, Serves, |it, node| {
        let pair = &mut it.site.pair;
        pair.aged_snapshot(node, Contents::Disks).revert(&mut pair.nodes[node]).unwrap();
        it.site.damage.reverted = Some(node);
        it.wait_write(Duration::ZERO)?;
        it.power_on(node);
        Ok(())
    });
    step.overlapping_if(|_| false)
}

fn has_note(campaign: &Campaign, is_wanted: fn(&str) -> bool) -> bool {
    campaign.site.pair.client.latest().is_some_and(|ack| is_wanted(&ack.note))
}

fn write_alone() -> Step {
    Step::new("a write without the peer", Owner, MayWait, |it, _| {
        it.wait("writes continue without the peer", |it| has_note(it, |note| note != REPLICATED))
    })
}

fn stale_mark() -> Step {
    let mark = Step::new("the stale mark", Owner, MayWait, |it, _| {
        let began = Instant::now();
        let is_marked = |it: &mut Campaign| has_note(it, |note| note == MARKED);
        it.wait_at_most(MARKED_WITHIN, "the peer is marked as stale", is_marked)?;
        it.log(&format!("  marked as stale after {:.1?}", began.elapsed()));
        Ok(())
    });
    write_alone().then(mark, MayWait)
}
