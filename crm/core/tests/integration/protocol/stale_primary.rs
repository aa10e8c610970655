//! R49: the address of an observed service never returns to a stale primary.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, once};
use crm_core::Input;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::packet::RoleReport;
use crm_core::data::preview::Scenario;
use crm_core::data::primary_history::WAS_PRIMARY_ATTRIBUTE;
use crm_core::data::status::Warning;
use crm_core::types::time::Span;

const WRITER: &str = "writer:follow=db/primary";

/// `NODE=ROLE …` at one moment. `-` is no role, and `+` adds that it was a primary earlier.
fn tell(lab: &mut Lab, service: &str, roles: &str) {
    for (node, word) in roles.split_whitespace().filter_map(|it| it.split_once('=')) {
        let role = Some(word.trim_end_matches('+').to_owned()).filter(|it| it != "-");
        let earlier = word.ends_with('+').then(|| (WAS_PRIMARY_ATTRIBUTE.into(), String::new()));
        let report = RoleReport { role, attributes: earlier.into_iter().collect() };
        lab.handle(&node.into(), Input::RoleSeen { service: service.into(), report });
    }
}

/// The roles change, and a little later exactly these nodes have the address.
#[track_caller]
fn step(lab: &mut Lab, roles: &str, holders: &[&str]) {
    tell(lab, "db", roles);
    lab.run(Span::secs(8));
    once(lab);
    assert_eq!(lab.holders("writer"), holders, "{roles}\n{}", lab.log.join("\n"));
}

fn served_by_a(head: &str, roles: &str) -> Lab {
    let mut lab = Lab::new(&format!("{head} | {WRITER}"));
    step(&mut lab, roles, &["a"]);
    lab
}

/// `b` was promoted while `a` was dead, and `a` has opened as a primary again.
fn after_a_failover(head: &str) -> Lab {
    let mut lab = served_by_a(head, "a=primary b=standby");
    lab.crash(&"a".into());
    lab.run(Span::secs(20));
    step(&mut lab, "b=primary", &["b"]);
    lab.boot(&"a".into());
    step(&mut lab, "a=primary", &["b"]);
    lab.run(Span::secs(20));
    lab.done.clear();
    lab
}

#[track_caller]
fn never_started_on_a(lab: &Lab) {
    assert!(!lab.done.contains(&"start writer on a".to_owned()), "{}", lab.log.join("\n"));
}

fn coordinator(lab: &Lab) -> String {
    lab.coordinators().pop_last().expect("a coordinator")
}

fn stale_nodes(lab: &Lab) -> Vec<String> {
    let warnings = lab.status(&coordinator(lab)).warning_details.into_iter();
    let stale = warnings.filter_map(|warning| match warning {
        Warning::StalePrimary { node, .. } => Some(node.to_string()),
        _ => None,
    });
    stale.collect()
}

fn migrate(to: Option<&str>) -> Command {
    Command::Migrate { group: "writer".into(), to: to.map(Into::into) }
}

#[test]
fn r49_the_address_waits_for_the_real_primary_until_the_stale_one_has_been_a_standby() {
    for head in ["device a b", "device a b c", "stateless a b"] {
        let mut lab = after_a_failover(head);
        assert_eq!(stale_nodes(&lab), ["a"], "{head}");
        for restarting in ["b=-", "b=mounted-primary", "b=standby"] {
            step(&mut lab, restarting, &[]);
            step(&mut lab, "b=primary", &["b"]);
        }
        step(&mut lab, "a=starting", &["b"]);
        step(&mut lab, "a=primary", &["b"]);
        lab.crash(&"b".into());
        lab.run(Span::secs(30));
        never_started_on_a(&lab);

        lab.boot(&"b".into());
        step(&mut lab, "b=primary+", &["b"]);
        step(&mut lab, "a=mounted-standby", &["b"]);
        step(&mut lab, "b=- a=primary", &["a"]);
    }
}

#[test]
fn r49_the_mark_outlasts_restarts_of_all_machines_and_a_new_name_of_the_service() {
    let mut lab = after_a_failover("device a b");
    ["a", "b"].iter().for_each(|node| lab.crash(&(*node).into()));
    ["a", "b"].iter().for_each(|node| lab.boot(&(*node).into()));
    step(&mut lab, "a=primary+ b=-", &[]);

    apply(&mut lab, "a", 1, "device a b | writer:follow=other/primary");
    lab.run(Span::secs(2));
    tell(&mut lab, "other", "a=primary b=-");
    lab.run(Span::secs(8));
    never_started_on_a(&lab);
    tell(&mut lab, "other", "b=primary");
    step(&mut lab, "", &["b"]);
}

#[test]
fn r49_only_a_migration_that_names_the_stale_node_chooses_it_and_previews_agree() {
    for real in ["b=primary", "b=-"] {
        let mut lab = after_a_failover("device a b c");
        tell(&mut lab, "db", real);
        lab.run(Span::secs(3));
        let targets = |scenario| {
            let node = lab.machines[&coordinator(&lab).as_str().into()].node.clone();
            let changes = node.expect("a node").dry_run(scenario).groups.into_iter();
            Vec::from_iter(changes.filter_map(|it| Some(it.to?.to_string())))
        };
        assert_eq!(targets(Scenario::Without("b".into())), Vec::<String>::new());
        assert_eq!(targets(Scenario::Command(migrate(Some("a")))), ["a"]);

        ask(&mut lab, "b", 1, migrate(None));
        lab.run(Span::secs(3));
        assert!(matches!(lab.replies.last(), Some((_, 1, Outcome::Refused { .. }))));
        never_started_on_a(&lab);

        ask(&mut lab, "b", 2, migrate(Some("a")));
        step(&mut lab, "", &["a"]);
        step(&mut lab, "a=- b=primary+", &[]);
        assert_eq!(stale_nodes(&lab), ["b"]);
    }
}

#[test]
fn r49_switchovers_need_no_command_even_if_they_are_not_seen_in_full() {
    let whole = ["a=standby b=primary", "b=standby a=primary", "a=- b=primary"];
    let without_standbys = ["a=- b=primary", "b=- a=primary", "a=- b=primary"];
    let standby_unseen = ["a=standby b=primary", "b=- a=primary", "a=standby b=-"];
    for (first, steps) in [("standby", whole), ("-", without_standbys), ("-", standby_unseen)] {
        let mut lab = served_by_a("device a b", &format!("a=primary b={first}"));
        for roles in steps {
            let primary = roles.split(' ').find_map(|it| it.strip_suffix("=primary"));
            step(&mut lab, roles, primary.as_slice());
        }
    }

    // The new primary is seen first.
    let mut lab = served_by_a("device a b", "a=primary b=-");
    step(&mut lab, "b=primary", &["a"]);
    step(&mut lab, "a=-", &["b"]);

    // No daemon runs meanwhile.
    let mut lab = served_by_a("device a b", "a=primary b=standby");
    ["a", "b"].iter().for_each(|node| lab.restart_daemon(&(*node).into()));
    step(&mut lab, "a=standby b=primary", &["b"]);
}

#[test]
fn r49_a_replaced_primary_keeps_its_clients_until_it_stops() {
    let mut lab = served_by_a("device a b", "a=primary b=standby");
    step(&mut lab, "b=primary", &["a"]);
    // That promotion was a mistake.
    step(&mut lab, "b=standby", &["a"]);
    step(&mut lab, "a=-", &[]);
    step(&mut lab, "a=primary+", &["a"]);

    step(&mut lab, "b=primary", &["a"]);
    assert_eq!(stale_nodes(&lab), ["a"]);
    step(&mut lab, "a=- b=-+", &[]);
    step(&mut lab, "a=primary+", &[]);
    step(&mut lab, "b=primary+", &["b"]);
}

#[test]
fn r49_a_promotion_without_a_quorum_counts_when_the_quorum_returns() {
    for real in ["b=primary", "b=primary+", "b=-+"] {
        let mut lab = served_by_a("none a b", "a=primary b=standby");
        lab.crash(&"a".into());
        lab.run(Span::secs(20));
        tell(&mut lab, "db", real);
        lab.done.clear();
        lab.boot(&"a".into());
        tell(&mut lab, "db", "a=primary+");
        lab.run(Span::secs(10));
        step(&mut lab, "b=primary", &["b"]);
        never_started_on_a(&lab);
    }
}

#[test]
fn r49_a_second_primary_that_was_never_a_standby_is_stale_once_the_dispute_has_lasted() {
    let mut lab = served_by_a("device a b", "a=primary b=-");
    tell(&mut lab, "db", "b=primary");
    lab.run(Span::secs(30));
    step(&mut lab, "a=-", &[]);
    step(&mut lab, "a=primary+", &["a"]);
}

#[test]
fn r49_two_primaries_at_the_first_start_wait_until_one_is_left() {
    let mut lab = Lab::new(&format!("device a b | {WRITER}"));
    step(&mut lab, "a=primary b=primary", &[]);
    step(&mut lab, "a=-", &["b"]);
}

#[test]
fn r49_a_primary_in_a_minority_waits_for_a_migration_unless_it_has_served_all_along() {
    for has_served in [true, false] {
        let mut lab = served_by_a("device a b c", "a=primary b=standby c=standby");
        if !has_served {
            lab.crash(&"a".into());
            lab.run(Span::secs(20));
            step(&mut lab, "b=primary", &["b"]);
        }
        ["b", "c"].iter().for_each(|node| lab.crash(&(*node).into()));
        if !has_served {
            lab.boot(&"a".into());
        }
        tell(&mut lab, "db", "a=primary");
        lab.run(Span::secs(10));
        for (number, node) in (1..).zip(["b", "c"]) {
            ask(&mut lab, "a", number, Command::OverrideQuorum { node: node.into() });
            lab.run(Span::secs(1));
        }

        step(&mut lab, "", if has_served { &["a"] } else { &[] });
        assert_eq!(stale_nodes(&lab).is_empty(), has_served);
        ask(&mut lab, "a", 3, migrate(Some("a")));
        step(&mut lab, "", &["a"]);
    }
}

#[test]
fn r49_a_primary_needs_no_migration_after_both_nodes_have_lost_power() {
    let mut lab = served_by_a("device a b", "a=primary b=standby");
    ["a", "b"].iter().for_each(|node| lab.crash(&(*node).into()));
    lab.boot(&"a".into());
    step(&mut lab, "a=primary", &[]);
    ask(&mut lab, "a", 1, Command::ConfirmDead { node: "b".into() });
    step(&mut lab, "", &["a"]);
}
