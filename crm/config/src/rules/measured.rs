//! Checks a configuration against the local machine and the running cluster's measurements (`crm
//! check` on a node).

use super::Rulebook;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;

/// Facts about the local machine and its links.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Here {
    /// The configuration in force. Its meta-data count for agents that are not installed on this
    /// machine.
    pub in_force: String,
    /// The node that this machine is; `None`: not known.
    pub node: Option<NodeId>,
    /// Links that have been watched for a while.
    pub gaps: Vec<MeasuredGap>,
    /// Watchdog devices of this node's configuration that are not on this machine.
    pub missing_watchdogs: Vec<String>,
    /// Watchdog devices that exist but are unsuitable.
    pub unfit_watchdogs: Vec<UnfitWatchdog>,
    /// Nodes that are online, and whose watchdog is not armed although the configuration in force
    /// names one.
    pub unarmed: Vec<NodeId>,
    /// The witness has no separate key, so it uses the nodes' keys.
    pub witness_has_our_keys: bool,
    /// Resources that init starts at boot although only the cluster should (AS6).
    pub started_at_boot: Vec<StartedAtBoot>,
    pub mismatches: Vec<Mismatch>,
    /// Why this machine's DRBD cannot be the fence of a group with `early_takeover`.
    pub unfit_drbd: Vec<Mismatch>,
}

/// A setting that does not fit this machine, or the volumes of its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The setting, such as `nodes/alpha/links/0`.
    pub path: String,
    pub what: String,
    pub help: String,
}

/// A watchdog device that is unreliable or has a drawback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnfitWatchdog {
    pub device: String,
    pub reason: String,
    /// Advice for the operator.
    pub instead: &'static str,
}

/// A resource that is also started outside crm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedAtBoot {
    pub group: GroupId,
    /// The index of the resource in its group.
    pub resource: usize,
    pub by: BootEntry,
}

/// The entry that starts a resource at boot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootEntry {
    /// The name of an enabled systemd unit.
    Unit(String),
    /// The path of a link in a runlevel.
    RunlevelLink(String),
    /// The device of a line in /etc/fstab.
    Fstab(String),
}

impl std::fmt::Display for BootEntry {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            BootEntry::Unit(name) | BootEntry::RunlevelLink(name) => out.write_str(name),
            BootEntry::Fstab(device) => write!(out, "/etc/fstab ({device})"),
        }
    }
}

/// The longest time between two heartbeats of a peer that was alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasuredGap {
    pub peer: NodeId,
    pub link: u8,
    pub longest_gap: Span,
    /// The shortest deadtime that this supports.
    pub supports: Span,
}

impl Rulebook<'_> {
    fn measured_pause(&mut self, gap: &MeasuredGap) {
        let (MeasuredGap { peer, longest_gap, supports, .. }, timing) = (gap, self.cluster.timing);
        if *supports > timing.deadtime + timing.tolerated_pause {
            let what = "`tolerated_pause` leaves little room for the measured silences";
            let advised = supports.saturating_sub(timing.deadtime);
            self.findings
                .warning(self.near("tolerated_pause", "deadtime"), what)
                .label(format!("node `{peer}` was once silent for {longest_gap}, and came back"))
                .help(format!("if that can happen again, use at least {advised}"));
        }
    }

    /// Warns about a deadtime that a live peer has exceeded, resources started at boot, and
    /// unusable watchdogs.
    pub(super) fn here(&mut self, here: &Here) {
        let deadtime = self.cluster.timing.deadtime;
        // A peer is unreachable only when all links are down, so each peer's best link counts.
        let mut best: Vec<&MeasuredGap> = Vec::new();
        for gap in &here.gaps {
            match best.iter_mut().find(|known| known.peer == gap.peer) {
                Some(known) if gap.supports < known.supports => *known = gap,
                Some(_) => {}
                None => best.push(gap),
            }
        }
        let worst = best.into_iter().max_by_key(|gap| gap.supports);
        let pause = self.cluster.timing.tolerated_pause;
        if let Some(gap) =
            worst.filter(|it| self.cluster.has_device(&it.peer) && pause > Span::ZERO)
        {
            self.measured_pause(gap);
        } else if let Some(gap) = worst.filter(|gap| gap.supports > deadtime) {
            let MeasuredGap { peer, link, longest_gap, supports } = gap;
            self.findings
                .warning(
                    self.near("deadtime", "keepalive"),
                    "`deadtime` is too short for the measured heartbeat gaps",
                )
                .label(format!(
                    "it is {deadtime}, but heartbeats from node `{peer}` once paused for {longest_gap} on link {link} while it was running"
                ))
                .help(format!(
                    "use at least {supports}; `crm status --links` shows the measurements"
                ));
        }
        if here.witness_has_our_keys && self.cluster.witness_store.is_some() {
            self.findings
                .warning(self.places.find("witness"), "this node has no witness key")
                .label("the value in the store is sealed with that key, so the store cannot vote")
                .help("`crm keygen --witness` creates it");
        }
        if here.witness_has_our_keys && self.cluster.witness.is_some() {
            self.findings
                .warning(self.places.find("witness"), "the witness has the keys of the nodes")
                .label("anyone who controls the witness can run anything as root on every node")
                .help("`crm keygen --witness` gives it a key that can only vote");
        }
        for StartedAtBoot { group, resource, by } in &here.started_at_boot {
            let disable = match by {
                BootEntry::Unit(_) => format!(
                    "run `systemctl disable --now {by}`, unless that unit runs a different server"
                ),
                BootEntry::Fstab(_) => {
                    "write `noauto` among its options, or remove the line".to_owned()
                }
                BootEntry::RunlevelLink(_) => {
                    "take it out of the runlevels: `update-rc.d SCRIPT disable`".to_owned()
                }
            };
            let (path, what) = match self.cluster.managed_by(group) {
                Some(_) => (format!("services/{group}"), format!("service `{group}`")),
                None => (
                    format!("groups/{group}/resources/{resource}"),
                    format!("a resource of group `{group}`"),
                ),
            };
            self.findings
                .warning(
                    self.places.find(&path),
                    format!(
                        "{by} starts {what} when this machine boots, but only crm may start it"
                    ),
                )
                .label("it could then be active on two nodes at once")
                .help(disable);
        }
        for Mismatch { path, what, help } in &here.mismatches {
            self.findings.warning(self.places.find(path), what.clone()).help(help.clone());
        }
        for Mismatch { path, what, help } in &here.unfit_drbd {
            self.findings.error(self.places.find(path), what.clone()).help(help.clone());
        }
        for node in &here.unarmed {
            if self.cluster.node(node).is_some_and(|spec| spec.watchdog.is_some()) {
                self.findings
                    .warning(
                        self.places.find(&format!("nodes/{node}/watchdog")),
                        format!("the watchdog of node `{node}` is not armed"),
                    )
                    .label("if the node becomes unreachable now, nothing proves it dead")
                    .help("it is armed once there are three voters and the node has a lease; `crm events` on that node shows what fails");
            }
        }
        let Some(node) = &here.node else { return };
        for device in &here.missing_watchdogs {
            self.findings
                .warning(
                    self.places.find(&format!("nodes/{node}/watchdog")),
                    format!("there is no {device} on this machine"),
                )
                .label(format!("nothing would reset node `{node}`"))
                .help("load the driver for the machine's hardware watchdog, or softdog");
        }
        for UnfitWatchdog { device, reason, instead } in &here.unfit_watchdogs {
            self.findings
                .warning(
                    self.places.find(&format!("nodes/{node}/watchdog")),
                    format!("{device} is not a suitable watchdog"),
                )
                .label(reason)
                .help(*instead);
        }
    }
}
