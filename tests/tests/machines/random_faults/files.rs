//! The faults and repairs that only a volume in a file has.

use super::Trial;
use super::judge::REPLICATED;
use super::plan::Strain;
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

impl Trial {
    /// Whether nothing has happened to the pair in this round.
    pub(super) fn is_calm(&self) -> bool {
        let round = &self.round;
        round.last_damage.is_none()
            && !(round.disrupted || round.maintenance || round.standby.contains(&true))
    }

    /// A healthy pair must go on as before. In any other, the next faults overlap with the strain.
    pub(super) fn strain(&mut self, node: usize, strain: Strain) {
        let script = match strain {
            Strain::FullSystemDisk => FILL,
            Strain::Trim => "fstrim /srv/web; fstrim /",
            Strain::NoFreeMemory => TAKE_MEMORY,
            Strain::FreezeFilesystems => FREEZE,
        };
        if !self.is_calm() {
            self.round.disrupted = true;
            self.round.last_damage = Some(std::time::Instant::now());
            return drop(self.pair.nodes[node].spawn(script));
        }

        let before = self.pair.wait_write();
        self.pair.nodes[node].run_within(script, LONG).unwrap();
        let after = self.pair.wait_write();
        assert_eq!((after.node, after.instance), (before.node, before.instance), "it was stopped");
        let is_whole = format!(
            "! dmesg | grep -e 'disk( UpToDate -> Failed' -e BUG: && \
             [ $(($(stat -c '%b * %B >= %s' {VOLUME_FILE}))) = 1 ]"
        );
        self.pair.nodes[node].ok(&format!("{is_whole} && dmesg -C")).unwrap();
        if after.note != REPLICATED {
            self.count("strains that broke the connection");
        }
        assert!(self.repair().is_empty(), "records are lost");
        self.count("strains that stopped nothing");
    }

    /// Returns when the agent has detached the disk.
    pub(super) fn spoil_file(&mut self, node: usize) {
        let spoil = ["rm $f", "cp -a $f $f.new && mv $f.new $f", "truncate -s 5M $f"];
        let spoil = spoil[self.counts.get("spoilt files").map_or(0, |it| *it as usize) % 3];
        self.log(&format!("  {spoil}"));
        self.count("spoilt files");

        let machine = &mut self.pair.nodes[node];
        machine.ok(&format!("f={VOLUME_FILE}; chattr -a $f && {spoil} && sync")).unwrap();
        machine.until("drbdadm dstate r0 | grep ^Diskless", LONG).unwrap();
    }

    /// As docs/how-to/replace-a-drbd-disk.md says. A power cut may also have left a full disk.
    pub(super) fn repair_files(&mut self) {
        for node in 0..2 {
            self.command(node, "rm -f /root/filler.*");
        }
        let Some(node) = self.round.failed_disk else { return };
        if !std::mem::replace(&mut self.round.spoilt_file_is_removed, true) {
            self.command(node, &format!("rm -f {VOLUME_FILE} && sync"));
        }
        let replace = format!("{CREATE_IN_FILE} && dmesg -C");
        match self.pair.nodes[node].run_within(&replace, LONG) {
            Ok(output) if output.code == 0 => self.round.failed_disk = None,
            other => self.log(&format!("  no new file yet: {other:?}")),
        }
    }
}
