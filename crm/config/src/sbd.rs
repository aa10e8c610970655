//! The parameters of a `fence_sbd` device, and the times in the header of its disks.

use crate::fence_agent_waits::agent_delay;
use crate::fence_classes::{DeviceKind, FenceTraits};
use crm_core::model::FenceDevice;
use crm_core::types::time::Span;

/// For reading the disks before and after the message.
const MARGIN: Span = Span::secs(2);

/// The settings that the `sbd` program needs to reach one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sbd<'a> {
    pub program: &'a str,
    pub disks: Vec<&'a str>,
    /// The name under which the node's `sbd` daemon has its slot on the disks.
    pub slot: &'a str,
}

impl<'a> Sbd<'a> {
    /// `None` for a device of another kind.
    #[must_use]
    pub fn of(device: &'a FenceDevice, node: &'a str) -> Option<Sbd<'a>> {
        let param = |names: &[&str]| {
            names.iter().find_map(|name| device.params.get(*name)).map(|value| value.trim())
        };
        let disks = param(&["devices"]).unwrap_or_default().split(',').map(str::trim);
        (FenceTraits::of(device).kind == DeviceKind::Sbd).then(|| Sbd {
            program: param(&["sbd_path", "sbd-path"]).unwrap_or("/usr/sbin/sbd"),
            disks: disks.filter(|disk| !disk.is_empty()).collect(),
            slot: param(&["plug", "port", "nodename"]).unwrap_or(node),
        })
    }
}

/// The times that `sbd dump` prints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SbdTimes {
    /// A node that cannot read the disk is reset by its watchdog after this time.
    pub watchdog: Span,
    /// `sbd message` waits this long after it has written the message.
    pub msgwait: Span,
}

impl SbdTimes {
    /// `None` if the header was not dumped.
    #[must_use]
    pub fn parse(dump: &str) -> Option<SbdTimes> {
        let time = |name: &str| {
            let (_, seconds) = dump.lines().find(|line| line.contains(name))?.split_once(':')?;
            seconds.trim().parse::<u32>().ok().map(|seconds| Span::secs(seconds.into()))
        };
        Some(SbdTimes {
            watchdog: time("(watchdog)").unwrap_or_default(),
            msgwait: time("(msgwait)")?,
        })
    }

    /// How long after the message the node is certainly dead. `sbd create` accepts a `msgwait` that ends before the watchdog
    /// fires; then twice the watchdog's time counts, as sbd(8) recommends for `msgwait`.
    #[must_use]
    pub fn wait(self) -> Span {
        if self.msgwait > self.watchdog { self.msgwait } else { self.watchdog * 2 }
    }

    /// The shortest timeout with which `device` can complete a power-off.
    #[must_use]
    pub fn needed_timeout(self, device: &FenceDevice) -> Span {
        agent_delay(device) + self.wait() + MARGIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as3_the_wait_outlasts_the_watchdog_whatever_the_header_says() {
        let wait = |msgwait: u32| {
            let dump = format!("Timeout (watchdog) : 15\nTimeout (msgwait)  : {msgwait}\n");
            SbdTimes::parse(&dump).map(SbdTimes::wait)
        };
        assert_eq!([20, 15, 0].map(wait), [20, 30, 30].map(|secs| Some(Span::secs(secs))));
        assert_eq!(SbdTimes::parse("==Header on disk /dev/sdb NOT dumped\n"), None);
    }
}
