//! Real sockets on loopback.

use super::*;
use crm_core::data::encoding::{MINOR_HIGHEST, MINOR_LOWEST};
use crm_core::data::packet::{Message, Packet};
use crm_core::data::record::Record;
use crm_core::types::id::{Epoch, LinkId, Stamp};
use crm_core::{Destination, Input};
use crm_wire::KeyId;
use std::time::Duration;

fn keys(byte: u8) -> AuthKeys {
    AuthKeys::parse(
        "authkeys",
        &crm_wire::generate(std::array::from_fn(|place| place as u8 ^ byte)),
    )
    .expect("keys")
}

fn packet(to: &str, message: Message) -> Packet {
    Packet {
        to: NodeId::new(to),
        number: 1,
        echo: None,
        seen: 0,
        minor_lowest: MINOR_LOWEST,
        minor_highest: MINOR_HIGHEST,
        message,
        lock: None,
        refused: false,
    }
}

fn links(name: &str, address: &str, key: u8, contact: Option<SocketAddr>) -> Links {
    let (to_loop, _) = EventSender::channel();
    let mut links =
        Links::new(to_loop, &NodeId::new(name), Incarnation(7), keys(key), contact).expect("links");
    let link = vec![address.parse().expect("address")];
    links.bind_unconfigured(Time(0), &Unconfigured { link, port: 0 });
    links
}

fn address_of(links: &Links) -> SocketAddr {
    links.links[0].socket().expect("bound").get_ref().local_addr().expect("address")
}

async fn arrival(links: &Links) {
    let arrived = tokio::time::timeout(Duration::from_secs(5), links.readable()).await;
    assert!(arrived.is_ok(), "nothing arrives");
}

async fn next(links: &mut Links) -> Option<Input> {
    let heard = async {
        loop {
            links.readable().await;
            if let Some((input, origin)) = links.receive(Time(1)).pop() {
                links.note_accepted(origin, true);
                return input;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(5), heard).await.ok()
}

#[tokio::test(flavor = "current_thread")]
async fn a_joining_node_is_answered_at_its_source_address() {
    let mut member = links("alpha", "127.0.0.1", 1, None);
    member.enter(ClusterId::of("shop")).expect("enter");
    let mut joiner = links("beta", "127.0.0.1", 1, Some(address_of(&member)));
    let store = crm_core::types::id::StoreId(9);
    joiner.send(&Destination::Contact, &mut packet("", Message::Join { store }), MINOR_LOWEST);
    let Some(Input::Packet { from, packet: asked, .. }) = next(&mut member).await else {
        panic!("the member hears nothing")
    };
    assert_eq!(from, NodeId::new("beta"));
    assert_eq!(asked.message, Message::Join { store });
    member.send(&Destination::Node(from), &mut packet("beta", Message::Hello), MINOR_LOWEST);
    let Some(Input::Packet { from, link, .. }) = next(&mut joiner).await else {
        panic!("the joiner hears nothing")
    };
    assert_eq!((from, link), (NodeId::new("alpha"), LinkId(0)));
    // Now it knows the cluster id and is treated like any other node.
    joiner.send(
        &Destination::Node(NodeId::new("alpha")),
        &mut packet("alpha", Message::Hello),
        MINOR_LOWEST,
    );
    assert!(matches!(next(&mut member).await, Some(Input::Packet { .. })));
}

#[tokio::test(flavor = "current_thread")]
async fn only_join_requests_are_accepted_without_a_cluster_id() {
    let mut member = links("alpha", "127.0.0.1", 1, None);
    member.enter(ClusterId::of("shop")).expect("enter");
    let mut unknown_node = links("beta", "127.0.0.1", 1, Some(address_of(&member)));
    unknown_node.send(&Destination::Contact, &mut packet("alpha", Message::Hello), MINOR_LOWEST);
    arrival(&member).await;
    assert!(member.receive(Time(1)).is_empty());
    assert_eq!(member.report(&Default::default()).not_understood, 1);
}

/// Whoever controls the witness could name any program there, to be run as root.
#[test]
fn i9_a_record_that_no_node_sealed_is_not_taken_from_the_witness() {
    let own = crm_wire::AuthKey::new(KeyId(255), &mut std::array::from_fn(|at| at as u8 ^ 99));
    let voter = AuthKeys::parse("witness.authkeys", &crm_wire::file_with(&own)).expect("keys");
    let both = keys(1).with_keys_for("witness", &voter).expect("keys");
    let (to_loop, _) = EventSender::channel();
    let mut links =
        Links::new(to_loop, &NodeId::new("alpha"), Incarnation(7), both, None).expect("links");
    let (epoch, store) = (Epoch(9), crm_core::types::id::StoreId(9));
    let stamp = Stamp { epoch, version: 9 };
    let record = Box::new(Record { stamp, ..Record::default() });
    // Whether the vote keeps its record; `None` if the vote does not count.
    let voted = |links: &mut Links, with: u8, record: &Record| {
        let record = Some(Box::new(record.clone()));
        let mut vote = packet("alpha", Message::Vote { epoch, store, record });
        links.verify_record(KeyId(with), &mut vote).then(|| match vote.message {
            Message::Vote { record, .. } => record.is_some(),
            _ => false,
        })
    };
    assert_eq!(voted(&mut links, 255, &record), None);
    assert_eq!(voted(&mut links, 1, &record), Some(true), "an older set-up goes on to work");
    let mut given = packet("witness", Message::Propose { epoch, record: record.clone() });
    links.seal_record(&mut given);
    let Message::Propose { record: sealed, .. } = given.message else { panic!("another message") };
    assert_eq!(voted(&mut links, 255, &sealed), Some(true));
    // A record that this node already has is not needed, so the vote counts.
    links.set_newest_stamp(stamp);
    assert_eq!(voted(&mut links, 255, &record), Some(false));
}

#[tokio::test(flavor = "current_thread")]
async fn another_key_is_refused_and_counted_by_reason() {
    let mut member = links("alpha", "127.0.0.1", 1, None);
    member.enter(ClusterId::of("shop")).expect("enter");
    let mut unknown_node = links("beta", "127.0.0.1", 2, Some(address_of(&member)));
    let store = crm_core::types::id::StoreId(9);
    unknown_node.send(
        &Destination::Contact,
        &mut packet("", Message::Join { store }),
        MINOR_LOWEST,
    );
    arrival(&member).await;
    assert!(member.receive(Time(1)).is_empty());
    let mut rejected = member.report(&Default::default()).rejected;
    rejected.retain(|_, count| *count > 0);
    assert_eq!(rejected, [("authentication".to_owned(), 1)].into());
}

#[tokio::test(flavor = "current_thread")]
async fn a_flood_is_taken_in_bounded_batches_and_costs_nothing_but_counters() {
    let mut member = links("alpha", "127.0.0.1", 1, None);
    let target = address_of(&member);
    let flood = std::net::UdpSocket::bind("127.0.0.1:0").expect("bind");
    for number in 0..1000u32 {
        let _ = flood.send_to(&number.to_le_bytes(), target);
    }
    arrival(&member).await;
    assert!(member.receive(Time(1)).is_empty());
    assert!(member.links[0].datagrams_in <= 64, "one batch at a time");
    let taken = member.links[0].datagrams_in;
    member.receive(Time(1));
    assert!(member.links[0].datagrams_in > taken, "and the next one after it");
}

#[tokio::test(flavor = "current_thread")]
async fn a_missing_address_is_reported_once_and_bound_later() {
    let (to_loop, mut inbox) = EventSender::channel();
    let mut links =
        Links::new(to_loop, &NodeId::new("alpha"), Incarnation(7), keys(1), None).expect("links");
    // No machine has an address from the documentation range.
    links.rebind(Time(0), vec![Ok("192.0.2.77:0".parse().expect("address"))]);
    assert_eq!(links.deadline(), Some(Time(0) + socket::RETRY));
    links.bind_missing(Time(1));
    links.bind_missing(Time(2));
    let first = inbox.try_recv().expect("an event");
    assert!(format!("{first:?}").contains("192.0.2.77"), "{first:?}");
    assert!(inbox.try_recv().is_err(), "told once");
    assert!(links.report(&Default::default()).links[0].problem.is_some());
    links.rebind(Time(3), vec![Ok("127.0.0.1:0".parse().expect("address"))]);
    assert_eq!(links.deadline(), None);
}

/// A busy loop never sleeps, so Tokio never reports the socket as readable.
#[tokio::test(flavor = "current_thread")]
async fn a_loop_that_never_sleeps_still_receives() {
    use nix::poll::{PollFd, PollFlags, poll};
    use std::os::fd::AsFd;
    let mut member = links("alpha", "127.0.0.1", 1, None);
    member.enter(ClusterId::of("shop")).expect("enter");
    let mut joiner = links("beta", "127.0.0.1", 1, Some(address_of(&member)));
    let store = crm_core::types::id::StoreId(9);
    joiner.send(&Destination::Contact, &mut packet("", Message::Join { store }), MINOR_LOWEST);
    let socket = member.links[0].socket().expect("bound").get_ref().as_fd();
    assert_eq!(poll(&mut [PollFd::new(socket, PollFlags::POLLIN)], 5000_u16), Ok(1));
    assert_eq!(member.receive(Time(1)).len(), 1);
}
