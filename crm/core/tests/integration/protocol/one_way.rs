//! A node that sends heartbeats but receives none (R28).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, settled};
use crm_core::data::command::{Command, Outcome};
use crm_core::types::time::Span;

/// `web` runs on `serving`. From now on `deaf` receives nothing from `from`.
fn one_way(nodes: &str, serving: &str, from: &str, deaf: &str) -> Lab {
    let mut lab = Lab::new(&format!("device {nodes} | web@{serving}"));
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("web"), [serving]);
    lab.cut.insert((from.into(), deaf.into()));
    lab
}

fn named_links(lab: &Lab, node: &str) -> Vec<String> {
    let links = lab.status(node).one_way_links.into_iter();
    links.map(|link| format!("{} to {}", link.from, link.to)).collect()
}

#[test]
fn r28_the_serving_node_wins_whichever_node_is_deaf_or_coordinates() {
    for (serving, standby) in [("a", "b"), ("b", "a")] {
        for (from, deaf) in [(serving, standby), (standby, serving)] {
            let mut lab = one_way("a b", serving, from, deaf);
            lab.run(Span::secs(30));
            assert_eq!(lab.fenced, [standby.into()], "{deaf} is deaf: {:#?}", lab.log);
            assert_eq!(lab.holders("web"), [serving]);
        }
    }
}

#[test]
fn r28_a_node_that_still_sends_cannot_be_confirmed_dead_and_rejoins_when_it_receives() {
    let mut lab = one_way("a b", "b", "b", "a");
    lab.fence_fails = true;
    lab.run(Span::secs(10));
    assert_eq!(named_links(&lab, "b"), ["b to a"]);
    ask(&mut lab, "b", 1, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(1));
    assert!(matches!(lab.replies[..], [(_, _, Outcome::Refused { .. })]), "{:?}", lab.replies);
    lab.cut.clear();
    lab.run(Span::secs(5));
    assert!(lab.status("b").quorum && named_links(&lab, "b").is_empty(), "{:#?}", lab.log);
    assert_eq!(lab.holders("web"), ["b"]);
}

#[test]
fn r28_a_node_that_boots_behind_a_firewall_is_named() {
    let mut lab = one_way("a b", "b", "b", "a");
    lab.crash(&"a".into());
    lab.run(Span::secs(10));
    assert!(named_links(&lab, "b").is_empty(), "it is simply off");
    lab.boot(&"a".into());
    lab.run(Span::secs(5));
    assert_eq!(named_links(&lab, "b"), ["b to a"]);
}

#[test]
fn r28_a_coordinator_fences_no_node_that_a_third_one_knows_to_receive_it() {
    let mut lab = settled("device a b c | web@a");
    let coordinator = lab.coordinators().pop_first().expect("a coordinator");
    let serving = if coordinator == "c" { "b" } else { "c" };
    ask(&mut lab, "a", 1, Command::Migrate { group: "web".into(), to: Some(serving.into()) });
    lab.run(Span::secs(2));
    lab.cut.insert((serving.into(), coordinator.as_str().into()));
    lab.run(Span::secs(30));
    assert!(lab.fenced.is_empty(), "{:#?}", lab.log);
    assert_eq!(lab.holders("web"), [serving]);
    assert_eq!(named_links(&lab, &coordinator), [format!("{serving} to {coordinator}")]);
    lab.crash(&serving.into());
    lab.run(Span::secs(2));
    assert_eq!(lab.holders("web").len(), 1, "{:#?}", lab.log);
}

#[test]
fn r28_a_node_that_still_sends_after_its_power_off_is_not_proved_dead() {
    let mut lab = one_way("a b", "b", "b", "a");
    lab.fence_lies = true;
    lab.run(Span::secs(10));
    assert!(lab.fenced.contains(&"a".into()), "{:#?}", lab.log);
    assert!(!lab.log.iter().any(|line| line.contains(" b fenced: ")), "{:#?}", lab.log);
}
