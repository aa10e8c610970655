//! Which nodes gain a vote, and which lose one.

use super::fixture::{Case, EARLIER, Fixture};
use crate::data::packet::GroupPhase;
use crate::outbox::Outbox;
use crate::planning::voters::change_voters;
use crate::types::id::{Epoch, StoreId};

fn voters(fixture: &mut Fixture) -> Vec<&str> {
    let (scene, next, _) = fixture.parts();
    change_voters(scene, &Default::default(), next, &mut Default::default(), &mut Outbox::new());
    fixture.next.voters.keys().map(|name| name.as_str()).collect()
}

/// In this scene the voters become `changed`; any one of the obstacles leaves them as they are.
#[track_caller]
fn changes_unless(fixture: fn() -> Fixture, changed: &[&str], obstacles: &[Case]) {
    assert_eq!(voters(&mut fixture()), changed);
    for (what, obstacle) in obstacles {
        let mut fixture = fixture();
        let before: Vec<_> = fixture.next.voters.keys().map(ToString::to_string).collect();
        obstacle(&mut fixture);
        assert_eq!(voters(&mut fixture), before, "{what}");
    }
}

#[test]
fn r14_leaving_node_keeps_its_vote_until_it_reports_leaving_and_runs_nothing() {
    let b_leaves = || {
        let mut fixture = Fixture::new("device a b | g");
        fixture.next.intents.leaving.insert("b".into());
        fixture.report("b").leaving = true;
        fixture
    };
    let obstacles: &[Case] = &[
        ("it does not say that it leaves", |s| s.report("b").leaving = false),
        ("it is still stopping", |s| s.says("b", "g", GroupPhase::Stopping)),
        ("its stop failed", |s| s.says("b", "g", GroupPhase::StopFailed)),
    ];
    changes_unless(b_leaves, &["a"], obstacles);
}

#[test]
fn r18_only_a_configured_voter_that_lives_and_follows_is_given_a_vote() {
    let c_joins = || {
        let mut fixture = Fixture::new("device a b c | g");
        fixture.next.voters.remove(&"c".into());
        fixture.next.old_voters = fixture.next.voters.clone();
        fixture.base.env.now += fixture.cluster.timing.rejoin_after;
        fixture
    };
    let obstacles: &[Case] = &[
        ("it is not to vote", |s| s.cluster.nodes[2].voter = false),
        ("it is silent", |s| s.peer("c").alive = false),
        ("it was just fenced", |s| s.fence("c")),
        ("it has applied an earlier record", |s| s.beat("c").applied = EARLIER),
        ("its disk has an earlier record", |s| s.beat("c").stamp = EARLIER),
        ("it is in a later epoch", |s| s.beat("c").epoch = Epoch(3)),
    ];
    changes_unless(c_joins, &["a", "b", "c"], obstacles);
}

#[test]
fn h22_changed_disk_id_costs_the_vote_only_if_current_and_the_rest_can_commit() {
    let c_has_another_disk = || {
        let mut fixture = Fixture::new("device a b c | g");
        fixture.beat("c").store = StoreId(2);
        fixture
    };
    let obstacles: &[Case] = &[
        ("it is silent", |s| s.peer("c").alive = false),
        ("it has another history", |s| s.peer("c").forked = true),
        ("the third voter is silent", |s| s.peer("b").alive = false),
        ("the third voter was just fenced", |s| s.fence("b")),
    ];
    changes_unless(c_has_another_disk, &["a", "b"], obstacles);
}

#[test]
fn a_voter_with_a_diverged_history_is_no_spare_vote() {
    let all_follow = || {
        let mut fixture = Fixture::new("device a b c | g");
        for name in ["b", "c"] {
            fixture.beat(name).hears.push("a".into());
        }
        fixture
    };
    assert_eq!(all_follow().base.view().spare_votes(), Some(1));

    let divergences: &[Case] = &[
        ("it has another history", |s| s.peer("c").forked = true),
        ("it refuses the records", |s| s.report("c").refuses = Some(Epoch(2))),
    ];
    for (what, diverge) in divergences {
        let mut fixture = all_follow();
        diverge(&mut fixture);
        assert_eq!(fixture.base.view().spare_votes(), Some(0), "{what}");
    }
}
