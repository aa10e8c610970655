//! The steps on MariaDB and Redis.
//!
//! - A connected replica takes over, and one that is known to be disconnected never does.
//! - A copy that was wiped or restored from a backup costs no row that the other one has shown.

use super::replicas::Replicas;
use super::servers::{Break, Damage, Kind};
use super::site::DatabaseSite;
use crm_core::data::status::ManagedStatus;
use crm_tests::campaign::Outcome::{MayWait, Serves, Stays};
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{self, NAMES, Side, Verdict, steps};
use crm_tests::namespaces::FenceMode;
use crm_tests::random::Draw;
use std::time::Duration;

pub(super) type Campaign = campaign::Campaign<DatabaseSite<Replicas>>;
pub(super) type Step = campaign::Step<DatabaseSite<Replicas>>;

/// Less than the minute that the servers need by themselves to notice a silent link.
pub(super) const PROMPTLY: Duration = Duration::from_secs(45);
const BREAKS: &[Break] = &[Break::Silent, Break::Reconnecting, Break::Misconfigured];

pub(super) fn table(is_synchronous: bool) -> Vec<Step> {
    let mut all = on_the_primary();
    all.extend([
        Step::new("crm service restart", Owner, Serves, |it, node| {
            it.order(node, "crm service restart db --yes")
        }),
        crash(Standby),
        steps::power_cut(Standby),
        steps::shutdown(Standby),
        steps::blackout(),
    ]);
    for how in [Damage::Wipe, Damage::Restore] {
        all.push(damage(Standby, how));
        // A restart discards the replica's relay log, so with `sync: on` the operator has to
        // choose.
        all.extend((!is_synchronous).then(|| damage(Owner, how)));
    }
    all.extend(is_synchronous.then(pulled_plug));
    all.extend(on_the_primary().into_iter().map(|step| just_after_a_break(BREAKS, step)));
    all.extend(on_the_primary().into_iter().map(|step| after_a_known_break(BREAKS, step)));
    all
}

fn on_the_primary() -> Vec<Step> {
    vec![
        steps::migrate(),
        steps::standby(Owner),
        steps::shutdown(Owner),
        restart(),
        stop_and_start(),
        crash(Owner),
        steps::power_cut(Owner),
    ]
}

/// Commits wait until the operator confirms the replica's death, and the status says so.
pub(super) fn pulled_plug() -> Step {
    let step = Step::new("pulled plug of the standby", Standby, Stays, |it, node| {
        it.site.database.lab.set_fencing(FenceMode::Fails);
        it.cut_power(node);
        let command = format!("crm confirm-dead {}", NAMES[node]);
        it.wait("the status has the outage and its remedy", |it| {
            let problems = it.status(1 - node)["problems"].to_string();
            problems.contains("commits wait for the replica") && problems.contains(&command)
        })?;
        it.order(1 - node, &format!("{command} --i-am-certain {}", NAMES[node]))
    });
    step.with_one_cause()
}

pub(super) fn restart() -> Step {
    steps::commands(&["crm restart db --yes"])
}

pub(super) fn stop_and_start() -> Step {
    steps::commands(&["crm stop db --yes", "crm start db --no-wait"]).untimed()
}

pub(super) fn crash(side: Side) -> Step {
    let step = Step::new(format!("crash of the {side}"), side, steps::without(side), |it, node| {
        it.command(node, &format!("pkill -9 -x {}", it.site.database.kind.program()));
        it.note_death(node);
        Ok(())
    });
    step.overlapping()
}

/// The cluster may not have noticed yet. `step` begins with the primary.
pub(super) fn just_after_a_break(ways: &'static [Break], step: Step) -> Step {
    let first = Step::new("a broken link", Owner, MayWait, |it, node| break_link(it, node, ways));
    first.then(step, MayWait).then(election(), Serves)
}

pub(super) fn after_a_known_break(ways: &'static [Break], step: Step) -> Step {
    let first = Step::new("a link that is known to be broken", Owner, MayWait, |it, node| {
        break_link(it, node, ways)?;
        it.wait_at_most(PROMPTLY, "the status warns of the replica", |it| {
            let problems = it.status(node)["problems"].to_string();
            let codes = ["no-standby", "standby-behind", "server-fault"];
            service(it).ledger.is_some_and(|it| it.standing(&NAMES[1 - node].into()).is_none())
                && codes.iter().any(|code| problems.contains(code))
        })?;
        it.wait_write(Duration::ZERO)
    });
    first.then(step, MayWait).then(election(), Stays)
}

fn break_link(campaign: &mut Campaign, primary: usize, ways: &[Break]) -> Verdict {
    let how = *campaign.rng.pick(ways);
    campaign.log(&format!("  {how:?}"));
    campaign.site.database.disconnect(NAMES[1 - primary], how);
    if campaign.site.database.is_synchronous {
        // A commit now waits for the replica.
        campaign.site.database.lab.beats(NAMES[primary], 5);
        return Ok(());
    }
    campaign.wait_write(Duration::ZERO)
}

/// Boots a primary that is off, once the replica has the role or has had its chance to get it.
fn election() -> Step {
    Step::new("the election", Owner, MayWait, |it, primary| {
        if it.site.database.lab.node(NAMES[primary]).is_up() {
            return Ok(());
        }
        let replica = NAMES[1 - primary];
        it.wait("the election has ended", |it| {
            let ManagedStatus { ledger, copies, .. } = service(it);
            ledger.zip(copies.get(&replica.into())).is_some_and(|(ledger, copy)| {
                ledger.primary.as_str() == replica || ledger.is_final(copy)
            })
        })?;
        it.site.database.lab.beats(replica, 5);
        it.power_on(primary);
        Ok(())
    })
}

/// If it hits the primary, both machines lose their power, so that no running replica takes over.
pub(super) fn damage(side: Side, how: Damage) -> Step {
    let name = format!("{how:?} of the data of the {side}");
    let step = Step::new(name, side, steps::without(side), move |it, node| {
        if how == Damage::Restore {
            back_up(it, node)?;
        }
        it.cut_power(node);
        let other = NAMES[1 - node];
        if side == Owner {
            it.cut_power(1 - node);
        } else {
            it.wait("the replica is given up", |it| {
                service(it).ledger.is_some_and(|it| it.standing(&NAMES[node].into()).is_none())
            })?;
        }

        let Replicas { lab, kind, .. } = &it.site.database;
        kind.damage(lab, NAMES[node], how);
        it.power_on(node);
        if side == Standby {
            return Ok(());
        }
        it.power_on(1 - node);

        // If the data may have been restored on purpose, the cluster waits for an operator's
        // choice.
        it.wait("the replica's data count", |it| {
            let Some(ledger) = service(it).ledger else { return false };
            let waits = ledger.rollback().is_some() && ledger.vacancy().is_some();
            if waits && it.site.database.kind == Kind::Mariadb {
                it.command(1 - node, &format!("crm service promote db {other} --yes --no-wait"));
            }
            ledger.primary.as_str() == other
        })
    });
    step.untimed()
}

/// Returns when the backup is noticeably old.
fn back_up(campaign: &mut Campaign, node: usize) -> Verdict {
    let Replicas { lab, kind, .. } = &campaign.site.database;
    kind.back_up(lab, NAMES[node]);

    let replica = NAMES[1 - campaign.owner()].into();
    let position = |it: &Campaign| service(it).copies.get(&replica)?.data_position;
    for _ in 0..3 {
        let before = position(campaign);
        campaign.wait("the data position rises", |it| position(it) > before)?;
    }
    campaign.rest()
}

fn service(campaign: &Campaign) -> ManagedStatus {
    let status = campaign.site.database.lab.view();
    status.and_then(|mut status| status.services.pop()?.managed).unwrap_or_default()
}
