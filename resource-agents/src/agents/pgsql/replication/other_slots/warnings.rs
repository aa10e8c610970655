//! What an operator must know about the slots of other tools on a standby.

use super::followed;
use super::slot::{self, Slot};
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::data::segments::Segments;
use crate::agents::pgsql::queries::session::Session;
use crm_metadata::replica::Position;

/// The order is that of the warnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    NotCopied,
    LacksWal,
    UsedOnStandby,
    Lags,
    Unused,
}

/// `originals` are the primary's slots, if they are known.
pub(super) fn of_standby(
    session: &Session<'_>,
    primary: &str,
    own: &[Slot],
    originals: Option<&[Slot]>,
) -> Vec<String> {
    let known = followed::load(session.instance);
    let mut faults = Vec::new();
    for original in slot::physical(originals.unwrap_or_default()) {
        let fault = of_copy(session, original, slot::find(own, &original.name));
        faults.extend(fault.map(|fault| (fault, original.name.as_str())));
    }
    for idle in own.iter().filter(|slot| !slot.is_in_use) {
        let is_missing = originals.is_some_and(|all| slot::find(all, &idle.name).is_none());
        if is_missing || idle.is_far_behind {
            let is_copy = !is_missing && known.contains(&idle.name);
            faults.push((if is_copy { Fault::Lags } else { Fault::Unused }, idle.name.as_str()));
        }
    }

    faults.sort_unstable();
    let warning = |same: &[(Fault, &str)]| {
        let names = Vec::from_iter(same.iter().map(|(_, name)| *name));
        Some(same.first()?.0.describe(&names.join(", "), primary))
    };
    faults.chunk_by(|left, right| left.0 == right.0).filter_map(warning).collect()
}

fn of_copy(session: &Session<'_>, original: &Slot, copy: Option<&Slot>) -> Option<Fault> {
    let Some(copy) = copy.filter(|copy| copy.is_physical) else { return Some(Fault::NotCopied) };
    let needed = original.keeps_from?;
    if copy.is_in_use {
        return (!original.is_in_use).then_some(Fault::UsedOnStandby);
    }
    // A new copy begins at the standby's last restartpoint, which a slow tool has not reached.
    (copy.keeps_from? > needed && oldest_wal(session)? > needed).then_some(Fault::LacksWal)
}

fn oldest_wal(session: &Session<'_>) -> Option<Position> {
    let size = session.ask(&["SELECT pg_size_bytes(current_setting('wal_segment_size'))"]).ok()?;
    let segments = Segments::of_size(size.parse().ok()?)?;
    let names = files::names(&session.instance.datadir.join("pg_wal"));
    names.iter().filter_map(|name| Some(segments.parse(name.to_str()?)?.1)).min()
}

impl Fault {
    fn describe(self, slots: &str, primary: &str) -> String {
        match self {
            Fault::NotCopied => format!(
                "this standby could not copy the replication slots {slots}, so a change of roles \
                 loses them. Check its `max_replication_slots` and its log"
            ),
            Fault::LacksWal => format!(
                "this standby lacks older WAL that the replication slots {slots} keep on {primary}. \
                 Let their tools catch up before the roles change"
            ),
            Fault::UsedOnStandby => format!(
                "the replication slots {slots} are used on this standby, and keep WAL unused on \
                 {primary}. Connect their tools to the primary's address, or drop the slots there"
            ),
            Fault::Lags => format!(
                "the replication slots {slots} keep much WAL on this standby. Let their tools catch \
                 up, or drop the slots on {primary}"
            ),
            Fault::Unused => format!(
                "this standby keeps WAL for the unused replication slots {slots}. Drop them here \
                 with pg_drop_replication_slot, and create them on {primary} if their tools need them"
            ),
        }
    }
}
