//! A record that changes more often than heartbeats go out.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::ask;
use crm_core::data::command::Command;
use crm_core::types::time::Span;

#[test]
fn r13_many_changes_in_a_row_cost_no_node_its_lease() {
    // With the slower disks a record is always under way, and the quorum does not wait for node c.
    for write in [2, 20] {
        move_again_and_again(Span::millis(write));
    }
}

fn move_again_and_again(write: Span) {
    let mut lab = Lab::new("none a+ b+ c+ | web@a mail@c");
    lab.run(Span::secs(6));
    lab.slow_disks = lab.machines.keys().map(|name| (name.clone(), write)).collect();
    lab.slow_disks.insert("c".into(), write * 2);
    let before = lab.record().stamp.version;
    for (request, to) in (1..300).zip(["b", "a"].into_iter().cycle()) {
        ask(&mut lab, "a", request, Command::Migrate { group: "web".into(), to: Some(to.into()) });
        lab.run(Span::millis(37));
        assert_eq!(lab.holders("mail"), ["c"], "after {request} changes: {:#?}", lab.log);
    }
    assert!(lab.record().stamp.version > before + 100);
    let lapsed: Vec<_> = lab.log.iter().filter(|line| line.contains("renews")).collect();
    assert!(lapsed.is_empty(), "{lapsed:#?}");
}
