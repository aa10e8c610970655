//! `crm init` on a node that was to join: two clusters of one name and with one key, each its own only voter.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, once};
use crm_core::data::record::{Record, Stored};
use crm_core::types::id::{NodeId, StoreId};
use crm_core::types::time::Span;

fn found(lab: &mut Lab, name: &str, config: &str) {
    lab.crash(&name.into());
    if let Some(machine) = lab.machines.get_mut(&NodeId::new(name)) {
        let store = StoreId(machine.disk.store.0 + 100);
        let record = Record::founding(config, &name.into(), store);
        machine.disk = Stored { record: Some(record), ..Stored::new(store) };
    }
    lab.boot(&name.into());
}

fn warnings(lab: &Lab, node: &str) -> String {
    lab.status(node).warnings.join("\n")
}

#[test]
fn h35_cluster_founded_twice_runs_nothing_twice_and_both_sides_warn() {
    let config = "none a b | web@a";
    let mut lab = Lab::founded(config);
    lab.cut("a", "b");
    found(&mut lab, "b", config);
    lab.run(Span::secs(5));
    assert_eq!(lab.coordinators().len(), 2, "two happy clusters");
    lab.cut.clear();
    lab.run(Span::secs(10));
    let (a, b) = (warnings(&lab, "a"), warnings(&lab, "b"));
    assert!(a.contains("parted histories") || b.contains("parted histories"), "{a}\n{b}");
    let tells = |text: &str| text.contains("parted histories") || text.contains("does not accept");
    assert!(tells(&a) && tells(&b), "a: {a}\nb: {b}");
}

/// It has run nothing alone: it becomes a member as if it had never been founded.
#[test]
fn founder_joins_an_existing_cluster_of_the_same_name() {
    let config = "none a b c | web@a";
    let mut lab = Lab::new(config);
    lab.run(Span::secs(4));
    found(&mut lab, "c", config);
    lab.run(Span::secs(10));
    let status = lab.status("a");
    assert!(status.nodes.iter().all(|node| node.voter), "{status:#?}");
    assert_eq!(lab.holders("web"), ["a"]);
    once(&lab);
}

/// Neither knows of the other, until one names it.
#[test]
fn node_with_its_own_cluster_is_warned_that_another_lists_it() {
    let mut lab = Lab::founded("none a b | web@a");
    found(&mut lab, "a", "none a | web@a");
    found(&mut lab, "b", "none b | shop@b");
    lab.run(Span::secs(5));
    apply(&mut lab, "a", 1, "none a b | web@a");
    lab.run(Span::secs(10));
    let told = warnings(&lab, "b");
    assert!(told.contains("node a") && told.contains("`crm join`"), "{told}");
    assert_eq!(lab.holders("shop"), ["b"], "what runs goes on");
}

/// Its name is not in the configuration, or not yet: it is answered, learns which names are, and is let in once it is named.
#[test]
fn r19_joiner_with_an_unknown_name_gets_the_known_names() {
    let mut lab = Lab::founded("none a b | web@a");
    lab.crash(&"b".into());
    found(&mut lab, "a", "none a | web@a");
    lab.run(Span::secs(4));
    lab.contact = Some("a".into());
    lab.boot(&"b".into());
    lab.run(Span::secs(4));
    let (a, b) = (warnings(&lab, "a"), warnings(&lab, "b"));
    assert!(a.contains("node b has the key") && a.contains("crm apply"), "{a}");
    assert!(b.contains("this node, b, is not in the configuration"), "{b}");
    apply(&mut lab, "a", 1, "none a b | web@a");
    lab.run(Span::secs(10));
    assert!(lab.status("a").nodes.iter().all(|node| node.voter), "{}", lab.log.join("\n"));
    let (a, b) = (warnings(&lab, "a"), warnings(&lab, "b"));
    assert!(!a.contains("has the key") && !b.contains("is not in the configuration"), "{a}\n{b}");
    once(&lab);
}
