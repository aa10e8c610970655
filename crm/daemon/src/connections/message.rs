//! A part of the list of an address's connections, as nodes send it to each other.
//!
//! Each message fits one datagram and only adds connections, so loss, duplicates and reordering
//! need no handling. The layout is in `docs/internals/wire.md`.

use super::Connection;
use crate::links::SideProtocol;
use std::net::IpAddr;

/// The bytes of connections in one message. With the header they fit the smallest datagram.
const CONNECTIONS_BYTES: usize = 1000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) address: IpAddr,
    /// Identifies the list that the message is a part of.
    pub(super) list: u64,
    pub(super) connections: Vec<Connection>,
}

/// The payloads that carry these connections, which all have the IP version of `address`.
pub(super) fn write(address: IpAddr, list: u64, connections: &[Connection]) -> Vec<Vec<u8>> {
    let own = octets(address);
    let payload = |part: &[Connection]| {
        let mut payload = SideProtocol::Connections.prefix().to_vec();
        payload.push(if address.is_ipv4() { 4 } else { 6 });
        payload.extend(list.to_be_bytes());
        payload.extend(&own);
        for connection in part {
            payload.extend(octets(connection.client));
            payload.extend(connection.client_port.to_be_bytes());
            payload.extend(connection.port.to_be_bytes());
        }
        payload
    };
    connections.chunks(CONNECTIONS_BYTES / (own.len() + 4)).map(payload).collect()
}

pub(super) fn read(payload: &[u8]) -> Option<Message> {
    match SideProtocol::Connections.body(payload)? {
        [4, rest @ ..] => read_with::<4>(rest),
        [6, rest @ ..] => read_with::<16>(rest),
        _ => None,
    }
}

fn read_with<const OCTETS: usize>(bytes: &[u8]) -> Option<Message>
where
    IpAddr: From<[u8; OCTETS]>,
{
    let (list, rest) = bytes.split_first_chunk()?;
    let (address, rest) = rest.split_first_chunk::<OCTETS>()?;
    let connection = |bytes: &[u8]| {
        let (client, &[a, b, c, d]) = bytes.split_first_chunk::<OCTETS>()? else { return None };
        let (client_port, port) = (u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]));
        Some(Connection { client: IpAddr::from(*client), client_port, port })
    };
    let connections = rest.chunks(OCTETS + 4).map(connection).collect::<Option<_>>()?;
    Some(Message { address: IpAddr::from(*address), list: u64::from_be_bytes(*list), connections })
}

pub(super) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_arrives_whole_in_messages_of_one_datagram() {
        for (address, client) in [("192.0.2.7", "192.0.2.9"), ("2001:db8::7", "2001:db8::9")] {
            let (address, client) = (address.parse().unwrap(), client.parse().unwrap());
            let sent: Vec<Connection> = (1..=10_000)
                .map(|client_port| Connection { client, client_port, port: 5432 })
                .collect();
            let mut received = Vec::new();
            for payload in write(address, 77, &sent) {
                assert!(payload.len() <= 1061, "a datagram of a node with the longest name");
                let message = read(&payload).unwrap();
                assert_eq!((message.address, message.list), (address, 77));
                received.extend(message.connections);
            }
            assert_eq!(received, sent);
        }
    }

    #[test]
    fn the_bytes_are_stable_and_a_damaged_message_is_ignored() {
        let bytes = [0xfc, 4, 0, 0, 0, 0, 0, 0, 0, 9, 192, 0, 2, 7, 192, 0, 2, 9, 1, 2, 0, 80];
        let connection = Connection::new("192.0.2.9:258".parse().unwrap(), 80);
        assert_eq!(write([192, 0, 2, 7].into(), 9, &[connection]), [bytes]);
        for length in (0..bytes.len()).filter(|length| *length != 14) {
            assert_eq!(read(&bytes[..length]), None, "{length} bytes");
        }
        assert_eq!(read(&[&[0xfc, 5], &bytes[2..]].concat()), None);
    }
}
