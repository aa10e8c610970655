//! After each fault, both nodes give the client's account of it, and a real Alertmanager has had at
//! most two pages and has none left.

use std::time::Duration;

use crm_tests::campaign::Outcome::{KeepsRunning, MayWait};
use crm_tests::campaign::{self, Campaign, NAMES, Outcome, Side, Site, Step, Verdict};

use super::alertmanager::Alertmanager;
use super::drbd::DrbdSite;
use super::mariadb::MariadbSite;
use crate::minimal_nodes::LONG;
use crate::recorded_pair::{GOOD_DISK, RecordedPair, boot_without_daemon};
use crate::resource_files::ResourceFile;

#[test]
#[ignore = "long: ten minutes; tests/run accounts"]
fn the_pages_and_the_records_are_true_afterwards_on_drbd() {
    let mut pair = RecordedPair::serving(ResourceFile::Ours);
    let pager = Alertmanager::start(&mut pair.lab);
    let more = format!("tiebreak: {{ping: {}}}\n{}", pager.address(), pager.yaml());
    let site = DrbdSite::new(pair, ResourceFile::Ours, Some(pager), |text| {
        text.replace("drbd: r0", "drbd: {drbd_resource: r0, disk_timeout: 30s}") + &more
    });

    let all = [
        trial("the owner's data disk hangs", MayWait, hanging_disk),
        trial("a former owner boots in isolation", MayWait, isolated_boot),
        trial("the daemon is replaced on a busy disk", KeepsRunning, reload_on_a_busy_disk),
        trial("a former owner gets its address late", MayWait, late_address),
        blackout().with_one_cause(),
    ];
    campaign::play("accounts", site, |it| all.iter().try_for_each(|step| it.take(step)));
}

/// The pages are not limited here: the quorum, the database's recovery and the replica's each get
/// one.
#[test]
#[ignore = "long: six minutes; tests/run accounts"]
fn no_page_is_left_and_the_records_are_true_after_a_blackout_of_mariadb() {
    campaign::play("accounts", MariadbSite::new(true), |it| it.take(&blackout()));
}

/// `fault` gets the owner.
fn trial<S: Site>(
    name: &str,
    outcome: Outcome,
    fault: fn(&mut Campaign<S>, usize) -> Verdict,
) -> Step<S> {
    Step::<S>::new(name, Side::Owner, outcome, fault).with_one_cause()
}

fn blackout<S: Site>() -> Step<S> {
    Step::<S>::new(
        "both lose power, and the standby returns first",
        Side::Owner,
        MayWait,
        |it, owner| {
            (0..2).for_each(|node| it.cut_power(node));
            it.power_on(1 - owner);
            // It may or may not serve by itself.
            let _ = it.wait_at_most(Duration::from_secs(56), "", |it| it.owner() != owner);
            let said = it.site.run(1 - owner, "crm status").unwrap().1;
            it.log(&said);
            assert!(!said.contains("takes over when"), "{said}");
            Ok(())
        },
    )
}

fn replace_owner(campaign: &mut Campaign<DrbdSite>, owner: usize) -> Verdict {
    campaign.cut_power(owner);
    campaign.wait("the standby takes over", |it| it.owner() != owner)
}

fn hanging_disk(campaign: &mut Campaign<DrbdSite>, owner: usize) -> Verdict {
    campaign.site.pair.nodes[owner].stall_disk(1, true).unwrap();
    campaign.wait("the standby takes over", |it| it.owner() != owner)?;
    let advice = format!("reboot {}", NAMES[owner]);
    campaign.wait(&advice, |it| it.status(1 - owner)["problems"].to_string().contains(&advice))?;
    campaign.shut_down(owner)
}

fn isolated_boot(campaign: &mut Campaign<DrbdSite>, owner: usize) -> Verdict {
    replace_owner(campaign, owner)?;
    let peer = NAMES[1 - owner];
    for (link, other) in [(0, peer), (1, peer), (0, "pager"), (0, "records")] {
        campaign.site.pair.lab.link(link).cut_both(NAMES[owner], other);
    }
    campaign.power_on(owner);
    campaign.wait_write(Duration::from_secs(60))?;

    let said = campaign.site.run(owner, "crm status").unwrap().1;
    assert!(!said.contains("fenced first") && !said.contains("takes over when"), "{said}");
    Ok(())
}

fn reload_on_a_busy_disk(campaign: &mut Campaign<DrbdSite>, owner: usize) -> Verdict {
    let node = &mut campaign.site.pair.nodes[owner];
    node.spawn("dd if=/dev/zero of=/root/busy bs=1M count=60 oflag=sync; rm /root/busy").unwrap();
    node.ok("crm keep").unwrap();
    node.until("test ! -e /root/busy", LONG).unwrap();
    Ok(())
}

fn late_address(campaign: &mut Campaign<DrbdSite>, owner: usize) -> Verdict {
    replace_owner(campaign, owner)?;
    let node = &mut campaign.site.pair.nodes[owner];
    boot_without_daemon(node, Some(GOOD_DISK)).unwrap();
    node.ok("ip address flush eth0 && ip address flush eth1").unwrap();
    campaign.site.start(owner);

    let node = &mut campaign.site.pair.nodes[owner];
    node.until("grep -q 'did not get.*quorum' /var/log/crmd.log", LONG).unwrap();
    for link in 0..2 {
        node.ok(&format!("ip address add {}/24 dev eth{link}", node.address(link))).unwrap();
    }
    node.ok("! grep 'cannot work on this node.*bound' /var/log/crmd.log").unwrap();
    Ok(())
}
