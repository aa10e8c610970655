//! Timed maintenance (`--for`) ends at the requested time, even if the coordinator changes.
//!
//! The record holds the duration but no start time, because the clocks of two nodes cannot be
//! compared. So every node notes when it first saw the current maintenance setting. It counts from
//! that moment if it becomes the coordinator. A daemon that started later has missed that moment,
//! so the coordinator writes the remaining time into the record.

use crate::consensus::View;
use crate::data::record::{Maintenance, Record};
use crate::types::id::GroupId;
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::hash::Hash;

/// A daemon passes only the cluster's timer on to its next instance. The remaining time of a group
/// is written into the record this often, which bounds what a reload can add to it.
const GROUP_REFRESH: Span = Span::secs(60);

/// The maintenance setting of the newest record, and since when this node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MaintenanceSeen {
    /// The duration in the record, counted from `at`. `None` if the maintenance has no time limit.
    pub lasts: Option<Span>,
    pub at: Time,
}

#[derive(Clone, Debug)]
pub(crate) struct MaintenanceTimer {
    /// By group. `None` stands for the whole cluster, here and in the arguments below.
    seen: SortedMap<Option<GroupId>, MaintenanceSeen>,
}

fn settings(record: &Record) -> impl Iterator<Item = (Option<GroupId>, Maintenance)> {
    let groups = record.intents.maintained.iter().map(|(id, it)| (Some(id.clone()), *it));
    groups.chain(record.intents.maintenance.map(|it| (None, it)))
}

impl MaintenanceTimer {
    pub(crate) fn new(seen: Option<MaintenanceSeen>) -> MaintenanceTimer {
        MaintenanceTimer { seen: seen.into_iter().map(|seen| (None, seen)).collect() }
    }

    /// See [`crate::Node::maintenance_seen`].
    pub(crate) fn maintenance_seen(&self) -> Option<MaintenanceSeen> {
        self.seen.get(&None).copied()
    }

    /// Since when this setting is known, if it is.
    fn since(&self, group: &Option<GroupId>, lasts: Option<Span>) -> Option<Time> {
        self.seen.get(group).filter(|seen| seen.lasts == lasts).map(|seen| seen.at)
    }

    /// Notes when the maintenance settings of the newest record changed.
    pub(crate) fn note_maintenance(&mut self, view: View<'_>) {
        let all = view.record().into_iter().flat_map(settings).map(|(group, setting)| {
            let at = self.since(&group, setting.lasts).unwrap_or(view.env.now);
            (group, MaintenanceSeen { lasts: setting.lasts, at })
        });
        self.seen = all.collect();
    }

    /// The operator's command begins maintenance now. The record must change even if the duration
    /// is the same as before.
    pub(crate) fn begin_maintenance(
        &self,
        group: Option<&GroupId>,
        lasts: Option<Span>,
    ) -> Maintenance {
        let same = self.since(&group.cloned(), lasts).is_some();
        Maintenance { lasts: lasts.map(|lasts| if same { lasts + Span(1) } else { lasts }) }
    }

    /// Ends each maintenance whose time is up. Returns when to check again.
    pub(crate) fn end_maintenance(&mut self, view: View<'_>, next: &mut Record) -> Option<Time> {
        let (now, mut checks) = (view.env.now, Vec::new());
        for (group, mut setting) in Vec::from_iter(settings(next)) {
            let Some(lasts) = setting.lasts else { continue };
            let mut since = self.since(&group, setting.lasts).unwrap_or(now);
            let ends = since + lasts;

            if view.peers().values().any(|peer| peer.alive && peer.run_since > since)
                || (group.is_some() && now.since(since) >= GROUP_REFRESH)
            {
                (setting.lasts, since) = (Some(ends.since(now)), now);
                self.seen.insert(group.clone(), MaintenanceSeen { lasts: setting.lasts, at: now });
            }
            if now < ends {
                checks.push(if group.is_some() { ends.min(since + GROUP_REFRESH) } else { ends });
            }

            match (group, (now < ends).then_some(setting)) {
                (None, setting) => next.intents.maintenance = setting,
                (Some(group), Some(setting)) => _ = next.intents.maintained.insert(group, setting),
                (Some(group), None) => _ = next.intents.maintained.remove(&group),
            }
        }
        checks.into_iter().min()
    }

    fn left(&self, group: Option<GroupId>, setting: Maintenance, now: Time) -> Option<Span> {
        Some((self.since(&group, setting.lasts).unwrap_or(now) + setting.lasts?).since(now))
    }

    /// The remaining time of a timed maintenance of the cluster.
    pub(crate) fn maintenance_left(&self, view: View<'_>, now: Time) -> Option<Span> {
        self.left(None, view.record()?.intents.maintenance?, now)
    }

    /// The groups in a maintenance of their own, each with its remaining time.
    pub(crate) fn maintained(&self, view: View<'_>, now: Time) -> SortedMap<GroupId, Option<Span>> {
        let all = view.record().into_iter().flat_map(|record| &record.intents.maintained);
        all.map(|(id, it)| (id.clone(), self.left(Some(id.clone()), *it, now))).collect()
    }

    /// The text for the status, such as `on, ends in 25m`.
    pub(crate) fn describe_maintenance(&self, view: View<'_>, now: Time) -> Option<String> {
        view.record()?.intents.maintenance?;
        let Some(left) = self.maintenance_left(view, now) else { return Some("on".to_owned()) };
        let left = left.as_micros();
        // Round up, so that the maintenance does not end before the time shown.
        let unit = if left > 120_000_000 { 60_000_000 } else { 1_000_000 };
        Some(format!("on, ends in {}", Span::micros(left.div_ceil(unit) * unit)))
    }
}
