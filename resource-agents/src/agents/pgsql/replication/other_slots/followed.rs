//! The names of the slots that follow the primary. They tell a copy whose original was dropped from
//! a slot that was created on the standby, so they must outlast a reboot.

use std::fs;

use super::slot::Slot;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::settings;

const FILE: &str = "followed-slots";

pub(super) fn load(instance: &Instance) -> Vec<String> {
    let path = SideDirectory::of(instance).join(FILE);
    let text = settings::as_owner(instance, || fs::read_to_string(path)).unwrap_or_default();
    super::slot::parse_all(&text).into_iter().map(|slot| slot.name).collect()
}

/// If this fails, a copy outlasts its original, and the status names it.
pub(super) fn store<'a>(instance: &Instance, slots: impl Iterator<Item = &'a Slot>) {
    let mut names = Vec::from_iter(slots.map(|slot| slot.name.as_str()));
    names.sort_unstable();
    let side = SideDirectory::of(instance);
    if load(instance) != names && side.prepare().is_ok() {
        let _ = settings::store_as_owner(instance, &side.join(FILE), &names.join("\n"));
    }
}
