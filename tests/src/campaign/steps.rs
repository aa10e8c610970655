//! The steps that are the same on every site.

use super::site::{NAMES, Site};
use super::step::Outcome::{KeepsRunning, MayWait, Stays, TakesOver};
use super::step::{Outcome, Side, Step};

pub use super::ordinary_days::ordinary_days;

/// The outcome if the node on this side stops working.
#[must_use]
pub fn without(side: Side) -> Outcome {
    if side == Side::Owner { TakesOver } else { Stays }
}

#[must_use]
pub fn power_cut<S: Site>(side: Side) -> Step<S> {
    let step =
        Step::<S>::new(format!("power cut of the {side}"), side, without(side), |it, node| {
            it.cut_power(node);
            Ok(())
        });
    step.overlapping().with_one_cause()
}

#[must_use]
pub fn blackout<S: Site>() -> Step<S> {
    Step::<S>::new("power cut of both", Side::Owner, MayWait, |it, _| {
        let first = it.rng.usize(..2);
        [first, 1 - first].into_iter().for_each(|node| it.cut_power(node));
        Ok(())
    })
}

/// For a site whose daemons were started by [`super::start_daemon`].
#[must_use]
pub fn shutdown<S: Site>(side: Side) -> Step<S> {
    let outcome = if side == Side::Owner { TakesOver } else { KeepsRunning };
    let name = format!("shutdown of the {side}");
    Step::<S>::new(name, side, outcome, |it, node| it.shut_down(node))
        .overlapping()
        .with_one_cause()
}

/// The node boots while other faults last. Only for the same sites.
#[must_use]
pub fn reboot<S: Site>(side: Side) -> Step<S> {
    let step =
        Step::<S>::new(format!("reboot of the {side}"), side, Outcome::Serves, |it, node| {
            it.shut_down(node).map(|()| it.power_on(node))
        });
    step.overlapping().with_one_cause()
}

#[must_use]
pub fn migrate<S: Site>() -> Step<S> {
    let step = Step::<S>::new("crm migrate", Side::Owner, TakesOver, |it, node| {
        it.order(node, &format!("crm migrate {} {} --yes --no-wait", S::GROUPS[0], NAMES[1 - node]))
    });
    step.overlapping().with_one_cause()
}

#[must_use]
pub fn standby<S: Site>(side: Side) -> Step<S> {
    let outcome = if side == Side::Owner { TakesOver } else { KeepsRunning };
    let step = Step::<S>::new(format!("crm standby of the {side}"), side, outcome, |it, node| {
        it.order(node, &format!("crm standby {} --yes --no-wait", NAMES[node]))
    });
    step.overlapping()
}

/// Switches it on, or off if it is on.
#[must_use]
pub fn maintenance<S: Site>() -> Step<S> {
    let step = Step::<S>::new("crm maintenance", Side::Owner, KeepsRunning, |it, node| {
        let switch = if it.status(node)["maintenance"].is_null() { "on" } else { "off" };
        it.order(node, &format!("crm maintenance {switch}"))
    });
    step.overlapping()
}

/// Gives these commands on the owner, which then serves again.
#[must_use]
pub fn commands<S: Site>(all: &'static [&'static str]) -> Step<S> {
    Step::<S>::new(all.join("; "), Side::Owner, Stays, |it, node| {
        all.iter().try_for_each(|command| it.order(node, command))
    })
}

/// Gives the cluster the time in which it would take over. It has no outcome by itself.
#[must_use]
pub fn time_for_a_takeover<S: Site>() -> Step<S> {
    Step::<S>::new("a wait", Side::Owner, MayWait, |it, _| {
        std::thread::sleep(it.site.times().detection);
        Ok(())
    })
}
