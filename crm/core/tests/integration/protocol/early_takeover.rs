//! R46: when the standby gets the grant of a silent owner. The simulator judges the writes.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, until};
use crate::protocol::stale_copies::{ORDERS, is_stale, notice, set};
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::guard::{EarlyTakeover, NotEarly};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

/// The dead time, the tolerated pause of three seconds, and an election.
const EARLY: Span = Span::secs(5);

fn guarded(owner: &str, standby: &str) -> Lab {
    guarded_with(owner, standby, "copy")
}

fn guarded_with(owner: &str, standby: &str, resources: &str) -> Lab {
    let order = format!("{owner},{standby}");
    let groups = format!("db@{order}:only:early:of={resources} web@{order}:only");
    let mut lab = Lab::new(&format!("none P=3 a+ b+ c+ | {groups}"));
    for node in [owner, standby] {
        set(&mut lab, node, "peers", "peer=current");
        set(&mut lab, node, "generation", &format!("first-of-{node}"));
    }
    lab.run(Span::secs(15));
    assert_eq!((lab.holders("copy"), not_early(&lab)), (vec![owner.to_owned()], None));
    lab
}

fn not_early(lab: &Lab) -> Option<NotEarly> {
    let coordinator = lab.coordinators().first().cloned().expect("a coordinator");
    lab.status(&coordinator).groups[0].takeover.expect("the time of db").not_early
}

fn owner_of<'a>(lab: &'a Lab, group: &str) -> Option<&'a str> {
    lab.record().owner(&group.into()).map(NodeId::as_str)
}

#[test]
fn r46_the_standby_takes_over_after_the_tolerated_pause_and_other_groups_wait() {
    for (owner, standby) in ORDERS {
        let mut lab = guarded(owner, standby);
        lab.crash(&owner.into());
        let took = until(&mut lab, |lab| lab.holders("copy") == [standby]);
        assert!(Span::millis(3_700) < took && took < EARLY, "{took}");
        assert_eq!(owner_of(&lab, "web"), Some(owner));

        let generation = format!("first-of-{standby}");
        let told = &lab.told[&NodeId::new(standby)].early_takeover;
        assert_eq!(*told, EarlyTakeover::FormerOwner { generation });
    }
}

#[test]
fn r46_a_coordinator_without_a_quorum_announces_no_takeover() {
    let mut lab = Lab::new("none P=0 a+ b+ c+ | db@a,b:only:early:of=copy");
    for node in ["a", "b"] {
        set(&mut lab, node, "peers", "peer=current");
        set(&mut lab, node, "generation", &format!("first-of-{node}"));
    }
    lab.run(Span::secs(15));
    assert_eq!((lab.coordinators(), not_early(&lab)), (["b".to_owned()].into(), None));

    lab.crash(&"c".into());
    lab.run(Span::millis(500));
    lab.crash(&"a".into());
    lab.run(EARLY);
    assert_eq!(logged(&lab, "early takeover"), 0, "{:#?}", lab.log);
}

#[test]
fn r46_a_doubt_or_a_lack_of_a_successor_leaves_the_watchdog_wait() {
    type Doubt = fn(&mut Lab, &str, &str);
    let doubts: [(Doubt, Option<NotEarly>); 5] = [
        (|lab, owner, _| set(lab, owner, "peers", "peer=behind"), Some(NotEarly::StaleCopy)),
        (|lab, owner, _| forget_generation(lab, owner), Some(NotEarly::Unconfirmed)),
        (|lab, _, standby| forget_generation(lab, standby), Some(NotEarly::Standby)),
        (
            |lab, owner, standby| {
                set(lab, owner, "peers", "peer=unknown");
                set(lab, standby, "generation", "second");
            },
            Some(NotEarly::Unconfirmed),
        ),
        (|lab, owner, standby| ask(lab, owner, 1, Command::Standby { node: standby.into() }), None),
    ];
    for ((owner, standby), (doubt, why)) in
        ORDERS.into_iter().flat_map(|it| doubts.map(|doubt| (it, doubt)))
    {
        let mut lab = guarded(owner, standby);
        doubt(&mut lab, owner, standby);
        [owner, standby].into_iter().for_each(|node| notice(&mut lab, node));
        assert_eq!(not_early(&lab), why);

        lab.crash(&owner.into());
        lab.run(EARLY * 2);
        assert_eq!(owner_of(&lab, "db"), Some(owner), "{why:?}");
        assert_eq!(not_early(&lab).is_some(), why.is_some(), "the status still gives a reason");
    }
}

fn forget_generation(lab: &mut Lab, node: &str) {
    lab.data_attributes.entry(node.into()).or_default().remove("generation");
}

#[test]
fn r46_a_copy_that_changes_while_its_owner_is_silent_is_marked() {
    for (owner, standby) in ORDERS {
        let mut lab = guarded(owner, standby);
        lab.crash(&owner.into());
        set(&mut lab, standby, "generation", "second");
        notice(&mut lab, standby);
        lab.run(Span::secs(60));
        assert!(is_stale(&lab, standby) && lab.holders("copy").is_empty());

        // The owner may have written to the standby alone, so its copy has to meet that one first.
        set(&mut lab, owner, "peers", "peer=unknown");
        lab.boot(&owner.into());
        lab.run(Span::secs(20));
        assert!(is_stale(&lab, standby) && !lab.told[&NodeId::new(owner)].freshest);

        set(&mut lab, owner, "peers", "peer=current");
        notice(&mut lab, owner);
        until(&mut lab, |lab| !is_stale(lab, standby) && not_early(lab).is_none());
    }
}

#[test]
fn r46_an_operator_can_end_the_doubt_in_favour_of_the_former_owner() {
    let mut lab = guarded("a", "b");
    lab.crash(&"a".into());
    set(&mut lab, "b", "generation", "second");
    notice(&mut lab, "b");
    set(&mut lab, "a", "peers", "peer=unknown");
    ask(&mut lab, "b", 1, Command::Stop { group: "db".into() });
    lab.run(Span::secs(60));
    lab.boot(&"a".into());
    lab.run(Span::secs(20));
    assert!(is_stale(&lab, "b") && !lab.told[&NodeId::new("a")].freshest);

    ask(
        &mut lab,
        "a",
        2,
        Command::PromoteStale { group: "db".into(), node: "a".into(), mark: None },
    );
    ask(&mut lab, "a", 3, Command::Start { group: "db".into() });
    until(&mut lab, |lab| lab.holders("copy") == ["a"]);
    assert!(lab.told[&NodeId::new("a")].freshest);
}

#[test]
fn r46_a_planned_move_cuts_nothing_off_and_is_guarded_again() {
    for (owner, standby) in ORDERS {
        let mut lab = guarded(owner, standby);
        ask(&mut lab, owner, 1, Command::Migrate { group: "db".into(), to: Some(standby.into()) });
        until(&mut lab, |lab| lab.holders("copy") == [standby]);
        assert_eq!(lab.told[&NodeId::new(standby)].early_takeover, EarlyTakeover::On);
        lab.run(Span::secs(2));
        assert_eq!(not_early(&lab), None);
    }
}

#[test]
fn r46_a_failed_stop_does_not_count_against_a_former_owner() {
    for (owner, standby) in ORDERS {
        let mut lab = guarded(owner, standby);
        lab.freeze(owner);
        set(&mut lab, standby, "peers", "peer=behind");
        until(&mut lab, |lab| lab.holders("copy").len() == 2 && is_stale(lab, owner));

        lab.stop_fails = Some(owner.into());
        lab.thaw(owner);
        until(&mut lab, |lab| logged(lab, "the watchdog is no longer fed") > 0);
        lab.run(Span::secs(1));
        assert_eq!(lab.record().failures.get(&"db".into()), None);
    }
}

#[test]
fn r46_the_standby_is_not_believed_after_the_removal_of_its_mark() {
    for is_confirmed in [true, false] {
        let mut lab = guarded("a", "b");
        set(&mut lab, "a", "peers", "peer=behind");
        notice(&mut lab, "a");
        assert!(is_stale(&lab, "b"));

        // The owner's check is older than a second resync, which may have been cut at its end.
        set(&mut lab, "b", "generation", "third");
        notice(&mut lab, "b");
        set(&mut lab, "a", "peers", "peer=current");
        let (group, resource) = ("db".into(), "copy".into());
        lab.handle(&"a".into(), Input::Changed { group, resource, what: String::new() });
        until(&mut lab, |lab| !is_stale(lab, "b"));
        if is_confirmed {
            until(&mut lab, |lab| not_early(lab).is_none());
        }

        lab.crash(&"a".into());
        lab.run(Span::secs(60));
        assert_eq!(lab.holders("copy"), Vec::from_iter(is_confirmed.then_some("b")));
    }
}

#[test]
fn r46_a_maintenance_does_not_hide_a_resync() {
    for has_changed in [false, true] {
        let mut lab = guarded("a", "b");
        ask(&mut lab, "b", 1, Command::Maintenance { on: true, lasts: None });
        lab.run(Span::secs(2));
        lab.crash(&"a".into());
        if has_changed {
            set(&mut lab, "b", "generation", "second");
        }
        notice(&mut lab, "b");
        lab.run(EARLY);

        ask(&mut lab, "b", 2, Command::Maintenance { on: false, lasts: None });
        lab.run(EARLY);
        assert_eq!((is_stale(&lab, "b"), logged(&lab, "early takeover")), (has_changed, 0));
    }
}

#[test]
fn r46_a_group_returns_if_its_new_owner_dies_before_its_first_check() {
    let mut lab = guarded("b", "a");
    ask(&mut lab, "b", 1, Command::Migrate { group: "db".into(), to: Some("a".into()) });
    until(&mut lab, |lab| owner_of(lab, "db") == Some("a"));
    assert_eq!(not_early(&lab), Some(NotEarly::Unconfirmed));

    lab.crash(&"a".into());
    lab.run(Span::secs(60));
    assert_eq!(lab.holders("copy"), ["b"]);
}

#[test]
fn r46_a_maintenance_spares_a_former_owner_only_if_it_gives_its_address_up() {
    for (resources, hanging, resets) in [
        ("copy,unit,port-address", "unit", 0),
        ("copy,port-address,unit", "copy", 0),
        ("copy,port-address,unit", "unit", 1),
    ] {
        let mut lab = guarded_with("a", "b", resources);
        lab.freeze("a");
        set(&mut lab, "b", "peers", "peer=behind");
        until(&mut lab, |lab| lab.holders("unit").len() == 2 && is_stale(lab, "a"));
        ask(&mut lab, "b", 1, Command::Maintenance { on: true, lasts: None });
        until(&mut lab, |lab| lab.record().intents.maintenance.is_some());

        lab.hanging_stop = Some(hanging);
        lab.thaw("a");
        lab.run(Span::secs(20));
        let case = format!("{hanging} hangs in {resources}: {:#?}", lab.log);
        assert_eq!(lab.holders("port-address"), ["b"], "{case}");
        assert_eq!(logged(&lab, "RESET"), resets, "{case}");
    }
}

#[test]
fn r46_a_maintenance_does_not_spare_a_former_owner_whose_address_fails_to_stop() {
    let mut lab = guarded_with("a", "b", "copy,unit,port-address");
    lab.freeze("a");
    set(&mut lab, "b", "peers", "peer=behind");
    until(&mut lab, |lab| lab.holders("unit").len() == 2 && is_stale(lab, "a"));
    ask(&mut lab, "b", 1, Command::Maintenance { on: true, lasts: None });
    until(&mut lab, |lab| lab.record().intents.maintenance.is_some());

    lab.stop_fails = Some("a".into());
    lab.thaw("a");
    lab.run(Span::secs(20));
    assert_eq!(lab.holders("port-address"), ["b"], "{:#?}", lab.log);
    assert_eq!(logged(&lab, "RESET"), 1, "{:#?}", lab.log);
    assert_eq!(logged(&lab, "stop of port-address"), 1, "{:#?}", lab.log);
}
