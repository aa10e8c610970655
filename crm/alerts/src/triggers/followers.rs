//! One cause, one page: the outage of a database covers that of the address which follows it.

use super::{Present, Watch};
use crate::alert::Alert;
use crate::conditions;
use crm_core::data::served::database;
use crm_core::data::status::Status;
use crm_core::types::id::GroupId;

impl Watch {
    /// A follower pages by itself if it is still down some time after its database.
    pub(super) fn cover_followers(&self, present: &mut Present, status: &Status) {
        for group in &status.groups {
            let service = GroupId::new(database(&group.id, group.follows.as_ref()));
            let (own, cause) = (conditions::down(&group.id), conditions::down(&service));
            let has_own_page = self.marks.open(&own).is_some_and(|open| !open.alert.is_covered);
            let would_page = |name| present.get(name).is_some_and(|it: &Alert| !it.is_covered);
            // The address starts a moment after its database.
            let is_following = self.marks.open(&own).is_some() && self.has_just_recovered(&service);
            let has_cause = would_page(&cause) || is_following;
            if own == cause || has_own_page || !would_page(&own) || !has_cause {
                continue;
            }

            present.get_mut(&own).into_iter().for_each(|alert| alert.is_covered = true);
            if let Some(alert) = present.get_mut(&cause).filter(|it| !it.groups.contains(&group.id))
            {
                alert.text += &format!(". Down with it: {}", group.id);
                alert.groups.push(group.id.clone());
            }
        }
    }
}
