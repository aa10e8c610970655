//! When a node that was fenced loses its vote, and when it gets it back.

use crate::protocol::common_steps::{settled, until};
use crm_core::model::Timing;
use crm_core::types::time::Span;

#[test]
fn r19_a_fenced_node_keeps_its_vote_while_the_others_are_a_majority() {
    let mut lab = settled("device a b c | g@a");
    lab.crash(&"a".into());
    lab.run(Span::secs(4));
    assert_eq!(lab.fenced, ["a".into()]);
    assert_eq!(lab.record().voters.len(), 3);
}

#[test]
fn r18_a_node_that_returns_votes_only_after_it_was_stable() {
    let mut lab = settled("device a b");
    lab.crash(&"b".into());
    until(&mut lab, |lab| lab.record().voters.len() == 1);
    lab.run(Span::secs(2));
    lab.boot(&"b".into());
    let waited = until(&mut lab, |lab| lab.record().voters.len() == 2);
    assert!(waited >= Timing::default().rejoin_after, "{waited}");
}
