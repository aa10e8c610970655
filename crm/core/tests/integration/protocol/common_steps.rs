//! Steps that several tests share.

use crate::protocol::cluster::Lab;
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::packet::{Message, Packet};
use crm_core::types::id::RequestId;
use crm_core::types::time::Span;

pub(crate) fn ask(lab: &mut Lab, node: &str, number: u64, command: Command) {
    lab.handle(&node.into(), Input::Operator { request: RequestId(number), command });
}

pub(crate) fn apply(lab: &mut Lab, node: &str, number: u64, text: &str) {
    ask(lab, node, number, Command::Apply { text: text.to_owned(), base: None, options: None });
}

pub(crate) fn stands(packet: &Packet) -> bool {
    matches!(packet.message, Message::PreVote { .. })
}

pub(crate) fn once(lab: &Lab) {
    assert!(lab.twice.is_empty(), "I1: {:?}\n{}", lab.twice, lab.log.join("\n"));
}

/// A cluster that has elected its coordinator and started its groups.
pub(crate) fn settled(config: &str) -> Lab {
    let mut lab = Lab::new(config);
    lab.run(Span::secs(5));
    lab
}

/// Runs in steps of a millisecond until `done` holds. Returns how long that took.
#[track_caller]
pub(crate) fn until(lab: &mut Lab, mut done: impl FnMut(&Lab) -> bool) -> Span {
    let begun = lab.now;
    while !done(lab) {
        assert!(lab.now.since(begun) < Span::secs(60), "no end\n{}", lab.log.join("\n"));
        lab.run(Span::millis(1));
    }
    lab.now.since(begun)
}

/// How many lines of the log have this text.
pub(crate) fn logged(lab: &Lab, text: &str) -> usize {
    lab.log.iter().filter(|line| line.contains(text)).count()
}
