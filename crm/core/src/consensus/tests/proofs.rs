//! How long a node counts as proved dead.

use super::fixture::{FIRST_RUN, SECOND_RUN, Voter, nodes};
use crate::outbox::Outbox;

fn with_b_proved_dead() -> Voter {
    let mut a = Voter::new("device a b");
    a.members.prove_by_operator(&"b".into(), &mut Outbox::new());
    assert_eq!(a.view().proved(), nodes("b"));
    a
}

#[test]
fn r12_authority_for_a_later_instance_ends_the_proof() {
    let mut a = with_b_proved_dead();
    a.members.spend_proof(&"b".into());
    assert_eq!(a.view().proved(), nodes("b"));
    a.meet("b", SECOND_RUN);
    a.members.spend_proof(&"b".into());
    assert_eq!(a.view().proved(), nodes(""));
}

#[test]
fn only_a_later_packet_of_the_same_instance_refutes_a_proof() {
    let mut a = with_b_proved_dead();
    let later = a.members.next_number();
    for (run, seen, dead) in
        [(FIRST_RUN, later - 1, "b"), (SECOND_RUN, later, "b"), (FIRST_RUN, later, "")]
    {
        a.members.doubt_proof(&"b".into(), run, seen, &mut Outbox::new());
        assert_eq!(a.view().proved(), nodes(dead), "{run:?} has seen packet {seen}");
    }
}

#[test]
fn h5_a_proof_ends_with_its_epoch() {
    let mut a = with_b_proved_dead();
    a.members.expire_proofs();
    assert_eq!(a.view().proved(), nodes(""));
}
