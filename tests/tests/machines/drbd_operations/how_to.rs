//! Follows the how-to pages. The commands are read from their `sh` blocks; `dmsetup` stands in for LVM.

use crm_tests::machines::records::SERVER;

use super::{ALPHA, BETA, wait_healthy, wait_status_line};
use crate::minimal_nodes::{ALL_GOOD, LONG, SERVICE};
use crate::recorded_pair::{BACKING, RECORDS, RecordedPair, change_backing};
use crate::resource_files::guests_have_drbd_9;

const EXISTING: &str = include_str!("../../../../docs/how-to/put-drbd-under-existing-data.md");
const GROW: &str = include_str!("../../../../docs/how-to/grow-a-drbd-volume.md");
const VERIFY: &str = include_str!("../../../../docs/how-to/verify-a-drbd-volume.md");
const REPLACE: &str = include_str!("../../../../docs/how-to/replace-a-drbd-disk.md");

/// The backing device grows from 12 to 13 and then 24 MiB. The new disk is an unused part of `/dev/vdb`.
const WITH_METADATA: &str = "0 26624 linear /dev/vdb 0";
pub(super) const GROWN: &str = "0 49152 linear /dev/vdb 0";
const NEW_DISK: &str = "0 49152 linear /dev/vdb 65536";

/// Leaves the group on beta.
pub(super) fn put_under_existing_data(pair: &mut RecordedPair) {
    let [create, declare_good, migrate] = commands(EXISTING);
    let alpha = &mut pair.nodes[ALPHA];
    alpha.ok(&format!("mke2fs -qt ext4 {BACKING} && mount --mkdir {BACKING} /srv/web")).unwrap();
    alpha.ok(&format!("ip address add {SERVICE}/24 dev eth0")).unwrap();
    alpha.spawn(&format!("echo $$ >/run/server.pid; exec {SERVER} {RECORDS}")).unwrap();
    pair.wait_write();
    pair.on_both("crm drbd check");

    let alpha = &mut pair.nodes[ALPHA];
    alpha
        .ok(&format!("kill $(cat /run/server.pid) && ip address del {SERVICE}/24 dev eth0"))
        .unwrap();
    alpha.until("umount /srv/web", LONG).unwrap();
    pair.on_both(&change_backing(WITH_METADATA));
    // Without a terminal, the confirmation is given as an option.
    pair.on_both(&create.replace("create-md", "create-md --force"));
    limit_resync(pair, "40k");
    pair.nodes[ALPHA].until("drbdadm dstate r0 | grep /Inconsistent", LONG).unwrap();
    pair.nodes[ALPHA].ok(&declare_good).unwrap();

    pair.start_cluster();
    pair.nodes[BETA].ok("drbdadm dstate r0 | grep ^Inconsistent").unwrap();
    limit_resync(pair, "100M");
    wait_healthy(pair);
    pair.nodes[ALPHA].ok(&migrate).unwrap();
    assert_eq!(pair.wait_write().node, "beta");
}

pub(super) fn grow(pair: &mut RecordedPair) {
    let [resize_device, resize_filesystem] = commands(GROW);
    pair.on_both(&change_backing(GROWN));
    pair.nodes[BETA].ok(&resize_device).unwrap();
    wait_healthy(pair);
    pair.nodes[BETA].ok(&resize_filesystem).unwrap();

    let size = pair.nodes[BETA].ok("df -m --output=size /srv/web | tail -n 1").unwrap();
    assert!(size.trim().parse::<u32>().unwrap() >= 20, "the filesystem has {size} MiB");
}

/// A block that was damaged behind DRBD's back is a RISK until it is repaired.
pub(super) fn verify(pair: &mut RecordedPair) {
    let [adjust, verify, disconnect, connect, invalidate, _timer] = commands(VERIFY);
    let damage = format!("dd if=/dev/urandom of={BACKING} bs=4k seek=5800 count=1 oflag=direct");
    pair.nodes[ALPHA].ok(&damage).unwrap();

    pair.on_both("sed -i 's/^  net {/& verify-alg crc32c;/' /etc/drbd.d/r0.res");
    pair.on_both(&adjust);
    wait_healthy(pair);
    pair.nodes[BETA].ok(&verify).unwrap();
    pair.nodes[BETA].until("s=$(drbdadm status r0) && ! echo $s | grep Verify", LONG).unwrap();
    pair.nodes[BETA].ok("dmesg | grep 'Out of sync'").unwrap();
    wait_status_line(pair, &["RISK", "differ"]);
    let refusal = pair.nodes[BETA].run("crm migrate web alpha --yes 2>&1").unwrap();
    assert!(refusal.code == 3 && refusal.text.contains("differs"), "{}", refusal.text);

    if guests_have_drbd_9() {
        pair.nodes[ALPHA].ok(&invalidate).unwrap();
    } else {
        pair.nodes[ALPHA].ok(&disconnect).unwrap();
        pair.wait_write();
        pair.nodes[ALPHA].ok(&connect).unwrap();
    }
    wait_healthy(pair);
    let digest =
        format!("dd if={BACKING} bs=4k skip=5800 count=1 iflag=direct status=none | md5sum");
    let [alpha, beta] = pair.nodes.each_mut().map(|node| node.ok(&digest).unwrap());
    assert_eq!(alpha, beta, "the block was not repaired");
}

/// The resync is slowed down until the status has shown its progress.
pub(super) fn replace_disk(pair: &mut RecordedPair) {
    let [standby, detach, attach, online] = commands(REPLACE);
    pair.nodes[ALPHA].ok(&standby).unwrap();
    let moved = pair.wait_write();
    assert_eq!(moved.node, "beta");

    limit_resync(pair, "200k");
    for command in [detach, change_backing(NEW_DISK), attach] {
        pair.nodes[ALPHA].ok(&command).unwrap();
    }
    wait_status_line(pair, &["%", " left"]);
    wait_resync_on_the_web(pair);
    limit_resync(pair, "100M");
    pair.nodes[ALPHA].until(ALL_GOOD, LONG).unwrap();

    pair.nodes[ALPHA].ok(&online).unwrap();
    assert_eq!(pair.wait_write().instance, moved.instance, "the server was restarted");
}

fn wait_resync_on_the_web(pair: &mut RecordedPair) {
    let beta = &mut pair.nodes[BETA];
    beta.spawn("exec crm web").unwrap();
    for (path, pattern) in [
        ("metrics", "^crm_resync_done_ratio{.*} 0[.]"),
        ("metrics", "^crm_resync_remaining_bytes{.*} [1-9]"),
        ("metrics", "^crm_resync_remaining_seconds{.*} [1-9]"),
        ("metrics", "^crm_copy_stale{.*alpha.*} 1"),
        ("dashboard.json", "% done, about .* left"),
    ] {
        let is_shown =
            format!("busybox wget -qO- http://127.0.0.1:7790/{path} | grep -q '{pattern}'");
        beta.until(&is_shown, LONG).unwrap();
    }
}

fn limit_resync(pair: &mut RecordedPair, rate: &str) {
    let edit = format!("sed -i 's/resync-rate .*/resync-rate {rate};/' /etc/drbd.d/r0.res");
    pair.on_both(&format!("{edit} && drbdadm adjust r0"));
}

/// The `sh` blocks of a page, each as a script that stops at the first failure.
fn commands<const N: usize>(page: &str) -> [String; N] {
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let scripts: Vec<_> = blocks.map(|block| format!("set -e\n{block}")).collect();
    scripts.try_into().expect("the test must follow every block of the page")
}
