//! Whatever is in maintenance pages nobody.

use crm_collections::SortedMap;
use crm_core::data::status::Status;
use crm_core::types::id::GroupId;

/// The time that a group has to come back after its maintenance, in microseconds.
const GRACE: u64 = 10_000_000;

/// Until when each group raises no alert, on the history's clock.
#[derive(Debug, Default)]
pub(crate) struct Silences(SortedMap<GroupId, u64>);

impl Silences {
    pub(crate) fn update(&mut self, status: &Status, now: u64) {
        for until in self.0.values_mut() {
            *until = (*until).min(now + GRACE);
        }
        let services = status.everywhere.iter().map(|service| GroupId::new(&service.name));
        let all = status.groups.iter().map(|group| group.id.clone()).chain(services);
        self.0.extend(all.filter(|id| status.in_maintenance(id)).map(|id| (id, u64::MAX)));
    }

    /// Whether what happened to this group at that time goes unreported.
    pub(crate) fn cover(&self, group: Option<&GroupId>, at: u64) -> bool {
        group.and_then(|id| self.0.get(id)).is_some_and(|until| at <= *until)
    }
}
