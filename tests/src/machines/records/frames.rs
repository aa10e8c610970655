//! The Ethernet frames of the record client: ARP, and UDP over IPv4.

use std::net::Ipv4Addr;

pub(super) type Mac = [u8; 6];

/// The client's own addresses, on the laboratory's link 0.
pub(super) const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 9, 0, 250);
const CLIENT_MAC: Mac = [0x52, 0x54, 0, 9, 0, 250];
const PORT: [u8; 2] = 7000_u16.to_be_bytes();

const ARP: [u8; 2] = [8, 6];
const IPV4: [u8; 2] = [8, 0];
const UDP: u8 = 17;
const ARP_REQUEST: u8 = 1;
const ARP_REPLY: u8 = 2;

/// A frame that matters to the client.
pub(super) enum Frame<'a> {
    /// Any ARP packet. `wanted` is set in a request.
    Arp { mac: Mac, address: Ipv4Addr, wanted: Option<Ipv4Addr> },
    /// The payload of a datagram for the client.
    Datagram(&'a [u8]),
}

pub(super) fn parse(frame: &[u8]) -> Option<Frame<'_>> {
    let (kind, packet) = (field(frame, 12)?, frame.get(14..)?);
    match kind {
        ARP => Some(Frame::Arp {
            mac: field(packet, 8)?,
            address: field::<4>(packet, 14)?.into(),
            wanted: (packet[7] == ARP_REQUEST).then_some(field::<4>(packet, 24)?.into()),
        }),
        IPV4 if field(packet, 16)? == CLIENT.octets() && packet[9] == UDP => {
            let datagram = packet.get(usize::from(packet[0] & 15) * 4..)?;
            let length = u16::from_be_bytes(field(datagram, 4)?);
            datagram.get(8..usize::from(length)).map(Frame::Datagram)
        }
        _ => None,
    }
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

pub(super) fn arp_request(address: Ipv4Addr) -> Vec<u8> {
    arp(ARP_REQUEST, [0xff; 6], address)
}

pub(super) fn arp_reply(mac: Mac, address: Ipv4Addr) -> Vec<u8> {
    arp(ARP_REPLY, mac, address)
}

fn arp(operation: u8, mac: Mac, address: Ipv4Addr) -> Vec<u8> {
    let header = [0, 1, 8, 0, 6, 4, 0, operation];
    [&mac[..], &CLIENT_MAC, &ARP, &header, &CLIENT_MAC, &CLIENT.octets(), &mac, &address.octets()]
        .concat()
}

/// The datagram that carries record `number`. It has no UDP checksum, which IPv4 allows.
pub(super) fn record(mac: Mac, address: Ipv4Addr, number: usize) -> Vec<u8> {
    let payload = number.to_string();
    let length = 8 + u8::try_from(payload.len()).expect("a number has at most 20 digits");
    let udp = [&PORT[..], &PORT, &[0, length, 0, 0], payload.as_bytes()].concat();

    let fixed = [0x45, 0, 0, 20 + length, 0, 0, 0x40, 0, 64, UDP, 0, 0];
    let mut ip = [&fixed[..], &CLIENT.octets(), &address.octets()].concat();
    let sum = ip.chunks(2).fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes([word[0], word[1]]));
        sum + u16::from(carry)
    });
    ip[10..12].copy_from_slice(&(!sum).to_be_bytes());

    [&mac[..], &CLIENT_MAC, &IPV4, &ip, &udp].concat()
}
