//! The evidence that `crm why` gives for a decision.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{settled, until};
use crm_core::types::time::Span;

fn decisions(lab: &Lab) -> String {
    let coordinator = lab.coordinators().pop_last().expect("a coordinator");
    lab.status(&coordinator).groups[0].decisions.join("\n")
}

#[test]
fn a_takeover_names_what_was_known_of_each_node() {
    for (nodes, silence, proof) in [
        ("device a b c", "a: silent for 1", "proved dead by its device"),
        ("none W=2 a+ b+ c+", "a: silent for 9", "reset by its watchdog"),
        ("stateless a b c", "a: silent for 1s", "not proved dead"),
    ] {
        let mut lab = settled(&format!("{nodes} | g@a,c"));
        lab.crash(&"a".into());
        until(&mut lab, |lab| lab.holders("g") == ["c"]);
        let text = decisions(&lab);
        let proof = format!("{proof}, last reported it running");
        for part in [silence, &proof, " ago, reported it stopped"] {
            assert!(text.contains(part), "`{part}` is not in: {text}");
        }
        assert!(!text.contains("more that are reachable"), "{text}");
    }
}

#[test]
fn the_nodes_after_the_sixth_are_only_counted() {
    let mut lab = Lab::new("device a b c d e f g h | web");
    lab.run(Span::secs(3));
    let text = decisions(&lab);
    assert!(text.contains("; and 2 more that are reachable]"), "{text}");
}
