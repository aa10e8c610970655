//! The judge of what the cluster reports: its record of outages, and the pages that it has opened.

use super::failure::{Failure, Verdict};
use super::node::{NodeView, is_standing_risk};
use super::site::Site;
use super::state::Campaign;
use super::step::Step;
use crm_collections::SortedSet;
use serde_json::Value;
use std::time::Duration;

const PAGES_MAX: usize = 2;
/// An outage that ends this soon may fall between two checks.
const MAY_PASS_UNSEEN: Duration = Duration::from_secs(3);

/// The figures at a rest.
pub(super) struct Account {
    recorded: Vec<Duration>,
    alerts: usize,
}

impl Account {
    pub(super) fn open<S: Site>(campaign: &mut Campaign<S>) -> Account {
        let recorded = recorded::<S>(&campaign.status(0));
        Account { recorded, alerts: campaign.site.alerts().fired.len() }
    }

    /// Call it at the next rest.
    pub(super) fn judge<S: Site>(self, campaign: &mut Campaign<S>, step: &Step<S>) -> Verdict {
        let (times, now) = (campaign.site.times(), Account::open(campaign));
        let added = now.recorded.iter().zip(self.recorded);
        let recorded = added.map(|(now, before)| now.saturating_sub(before)).max();
        let recorded = recorded.unwrap_or_default();
        let gaps = campaign.writes.array_windows().map(|[one, next]| next.at - one.at);
        let seen = Vec::from_iter(gaps.filter(|gap| *gap > times.poll * 2));

        let fired = campaign.site.alerts().fired.split_off(self.alerts);
        let pages = SortedSet::from_iter(fired.into_iter().filter(|key| !is_standing(key)));
        let pages = Vec::from_iter(pages);
        let figures = format!("the client saw {seen:.1?}, and the nodes {recorded:.1?}");
        campaign.log(&format!("  {figures}; pages: {pages:?}"));

        let total: Duration = seen.iter().sum();
        let is_true = total.abs_diff(recorded) <= times.record_tolerance
            || recorded <= total && total <= MAY_PASS_UNSEEN;
        (is_true || !step.is_timed).ok_or(Failure::WrongRecord { recorded, seen })?;
        (pages.len() <= PAGES_MAX || !step.has_one_cause).ok_or(Failure::TooManyPages(pages))
    }
}

/// At a rest, both nodes have the same record, and no alert is open.
pub(super) fn obstacle<S: Site>(campaign: &mut Campaign<S>, views: &[NodeView]) -> Option<String> {
    if recorded::<S>(&views[0].status) != recorded::<S>(&views[1].status) {
        return Some("the nodes' records differ".to_owned());
    }
    let open = campaign.site.alerts().open.into_iter().find(|key| !is_standing(key));
    open.map(|key| format!("the alert {key} is open"))
}

/// A key begins with its problem's code.
fn is_standing(key: &str) -> bool {
    key.split('/').next().is_some_and(is_standing_risk)
}

fn recorded<S: Site>(status: &Value) -> Vec<Duration> {
    let millis = |group: &&str| status["availability"][group]["day"]["down_ms"].as_u64();
    S::GROUPS.iter().map(|group| Duration::from_millis(millis(group).unwrap_or(0))).collect()
}
