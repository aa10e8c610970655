//! The faults and repairs that only a volume in a file has.

use crm_tests::campaign::Outcome::KeepsRunning;
use crm_tests::campaign::{Side, Site, Verdict};
use crm_tests::random::Draw;

use super::drbd::DrbdSite;
use super::drbd_steps::{Campaign, Step};
use crate::minimal_nodes::LONG;
use crate::recorded_pair::{CREATE_IN_FILE, VOLUME_FILE};

/// Even root gets no more room.
const FILL: &str = "for size in 1000 100 10; do \
    while fallocate -l ${size}00K $(mktemp /root/filler.XXXXXX); do :; done; done; \
    cat /dev/zero >>/root/filler.rest; sleep 6; rm /root/filler.*";
/// If the kernel has to end a process, it is to be this one.
const TAKE_MEMORY: &str = "echo 1000 >/proc/self/oom_score_adj; \
    left=$(awk '/MemAvailable/ {print $2}' /proc/meminfo); \
    python3 -IS -c \"import time; all = b'x' * ($left - 4000) * 1024; time.sleep(6)\"";
/// The order of QEMU's guest agent: the last mount is frozen first, and thawed last.
const FREEZE: &str = "mountpoint -q /srv/web && volume=/srv/web; \
    for at in $volume /; do fsfreeze -f $at; done; sleep 3; \
    for at in / $volume; do fsfreeze -u $at; done";

/// What a machine may do for some seconds to the filesystem and the memory on which the volume
/// depends.
pub(super) fn strains() -> impl Iterator<Item = Step> {
    let all = [
        ("full system disk", FILL),
        ("fstrim", "fstrim /srv/web; fstrim /"),
        ("no free memory", TAKE_MEMORY),
        ("frozen filesystems", FREEZE),
    ];
    let step = |(name, script): (&str, &'static str), side: Side| {
        let name = format!("{name} on the {side}");
        Step::new(name, side, KeepsRunning, move |it, node| strain(it, node, script)).overlapping()
    };
    all.into_iter().flat_map(move |it| [Side::Owner, Side::Standby].map(|side| step(it, side)))
}

/// After other faults, the next ones overlap with the strain.
fn strain(campaign: &mut Campaign, node: usize, script: &str) -> Verdict {
    let (is_calm, machine) = (campaign.is_calm(), &mut campaign.site.pair.nodes[node]);
    if !is_calm {
        let _ = machine.spawn(script);
        return Ok(());
    }

    machine.ok("dmesg -C").and_then(|_| machine.run_within(script, LONG)).unwrap();
    let is_whole = format!(
        "! dmesg | grep -e 'disk( UpToDate -> Failed' -e BUG: && \
         [ $(($(stat -c '%b * %B >= %s' {VOLUME_FILE}))) = 1 ]"
    );
    machine.ok(&is_whole).unwrap();
    Ok(())
}

/// Returns when the agent has detached the disk.
pub(super) fn spoil(campaign: &mut Campaign, node: usize) -> Verdict {
    let ways = ["rm $f", "cp -a $f $f.new && mv $f.new $f", "truncate -s 5M $f"];
    let way = *campaign.rng.pick(&ways);
    campaign.log(&format!("  {way}"));

    let script = format!("f={VOLUME_FILE}; chattr -a $f && {way} && sync");
    campaign.site.pair.nodes[node].ok(&script).unwrap();
    campaign.wait("the disk is detached", |it| {
        it.site.run(node, "drbdadm dstate r0").is_some_and(|it| it.1.starts_with("Diskless"))
    })
}

impl DrbdSite {
    /// As docs/how-to/replace-a-drbd-disk.md says. A power cut may also have left a full disk.
    pub(super) fn repair_files(&mut self) {
        (0..2).for_each(|node| _ = self.run(node, "rm -f /root/filler.*"));
        let Some(node) = self.damage.failed_disk else { return };
        if !std::mem::replace(&mut self.damage.spoilt_file_is_removed, true) {
            self.run(node, &format!("rm -f {VOLUME_FILE} && sync"));
        }
        match self.pair.nodes[node].run_within(CREATE_IN_FILE, LONG) {
            Ok(output) if output.code == 0 => self.damage.failed_disk = None,
            other => println!("  no new file yet: {other:?}"),
        }
    }
}
