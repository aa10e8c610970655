//! The replication slots of other tools, such as Barman.
//!
//! PostgreSQL does not replicate physical slots. So each standby keeps a copy of those that its
//! primary has, and has them when it is promoted. A slot that was created on a standby is left alone.

mod copies;
mod followed;
mod primary_list;
mod slot;
mod slot_files;
mod warnings;

pub(crate) use copies::hand_over;
pub(crate) use slot_files::SlotFiles;

use crate::agents::pgsql::queries::session::Session;

/// Brings a standby's copies up to date. Returns the warnings about its slots.
pub(crate) fn tend_standby(session: &Session<'_>, streams: bool) -> Vec<String> {
    let Some(primary) = session.call.context.roles.primary.as_deref() else { return Vec::new() };
    if streams && let Some(originals) = primary_list::refresh(session, primary) {
        copies::update(session, &originals);
    }

    let Some(own) = slot::of_server(session) else { return Vec::new() };
    let originals = streams.then(|| primary_list::load(&session.call.context)).flatten();
    warnings::of_standby(session, primary, &own, originals.as_deref())
}

/// Notes a primary's slots for its time as a standby. Returns the warning about those that it lacks.
pub(super) fn tend_primary(session: &Session<'_>) -> Option<String> {
    session.call.context.roles.primary.as_ref()?;
    let own = slot::of_server(session)?;
    followed::store(session.instance, slot::physical(&own));
    primary_list::missing_after_promotion(&session.call.context, &own)
}
