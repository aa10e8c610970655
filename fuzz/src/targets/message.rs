//! Packets of peers that hold the key: each is decoded as the daemon does, and given to a real node.

use crate::planted;
use crate::talk::Talk;
use crm_core::data::encoding::{read_packet, write_packet};
use crm_core::data::encoding::MINOR_HIGHEST;
use crm_core::data::packet::{Message};

pub fn feed(data: &[u8]) {
    let Some((first, rest)) = data.split_first() else { return };
    if let Ok(packet) = read_packet(rest) {
        let bytes = write_packet(&packet, MINOR_HIGHEST).expect("a packet can be written");
        assert_eq!(read_packet(&bytes), Ok(packet));
    }
    let mut talk = Talk::new(*first);
    talk.said = cfg!(feature = "planted").then(Vec::new);
    talk.play(rest);
    let said = talk.said.unwrap_or_default();
    planted::reached(
        said.iter().any(|packet| matches!(packet.message, Message::StatusReply { .. })),
    );
}
