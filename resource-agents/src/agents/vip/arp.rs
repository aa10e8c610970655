//! ARP for IPv4: builds RFC 5227 probes and gratuitous announcements, and recognises conflicts.

use std::net::Ipv4Addr;

use super::raw_socket::{Mac, OtherHolder, header};

pub(crate) const PROTOCOL: u16 = 0x0806;

/// A request for `ip` with sender 0.0.0.0, so that no neighbour updates its ARP cache.
pub(crate) fn probe(own: Mac, ip: Ipv4Addr) -> Vec<u8> {
    request(own, Ipv4Addr::UNSPECIFIED, ip)
}

pub(crate) fn request(own: Mac, source: Ipv4Addr, ip: Ipv4Addr) -> Vec<u8> {
    packet(REQUEST, own, source, [0; 6], ip)
}

/// Gratuitous ARP as both a request and a reply, because some equipment accepts only one of them.
pub(crate) fn announcements(own: Mac, ip: Ipv4Addr) -> [Vec<u8>; 2] {
    [packet(REQUEST, own, ip, [0; 6], ip), packet(REPLY, own, ip, BROADCAST, ip)]
}

/// Recognises a frame in which another machine claims `ip`. A mere probe is not a claim.
pub(crate) fn claim(frame: &[u8], ip: Ipv4Addr, own: &[Mac]) -> Option<OtherHolder> {
    let body = frame.get(14..42)?;
    if frame.get(12..14)? != PROTOCOL.to_be_bytes() || body.get(..6)? != ETHERNET_IPV4 {
        return None;
    }
    let sender: Mac = body.get(8..14)?.try_into().ok()?;
    let claimed = body.get(14..18)? == ip.octets();
    (claimed && !own.contains(&sender)).then_some(OtherHolder(sender))
}

/// The reply, if the frame asks for `ip` and is neither a probe nor an announcement.
pub(crate) fn answer(frame: &[u8], ip: Ipv4Addr, own: Mac) -> Option<Vec<u8>> {
    let body = frame.get(14..42)?;
    let mac: Mac = body[8..14].try_into().ok()?;
    let sender = Ipv4Addr::from(<[u8; 4]>::try_from(&body[14..18]).ok()?);
    let asks =
        body[..6] == ETHERNET_IPV4 && body[6..8] == [0, REQUEST] && body[24..] == ip.octets();
    (asks && !sender.is_unspecified() && sender != ip).then(|| {
        let mut reply = packet(REPLY, own, ip, mac, sender);
        reply[..6].copy_from_slice(&mac);
        reply
    })
}

fn packet(kind: u8, own: Mac, sender: Ipv4Addr, other: Mac, target: Ipv4Addr) -> Vec<u8> {
    let mut frame = header(BROADCAST, own, PROTOCOL);
    frame.extend(ETHERNET_IPV4);
    frame.extend([0, kind]);
    frame.extend(own);
    frame.extend(sender.octets());
    frame.extend(other);
    frame.extend(target.octets());
    frame
}

const BROADCAST: Mac = [0xff; 6];
const REQUEST: u8 = 1;
const REPLY: u8 = 2;
/// The hardware type (Ethernet), the protocol (IPv4), and their address lengths.
const ETHERNET_IPV4: [u8; 6] = [0, 1, 8, 0, 6, 4];

#[cfg(test)]
mod tests {
    use super::*;

    const US: Mac = [2, 0, 0, 0, 0, 1];
    const THEM: Mac = [2, 0, 0, 0, 0, 2];
    const IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);

    #[test]
    fn a_probe_has_the_form_of_rfc_5227() {
        let frame = probe(US, IP);
        assert_eq!(frame.len(), 42);
        assert_eq!(&frame[..14], [255, 255, 255, 255, 255, 255, 2, 0, 0, 0, 0, 1, 8, 6]);
        assert_eq!(&frame[14..22], [0, 1, 8, 0, 6, 4, 0, 1]);
        assert_eq!(&frame[28..32], [0, 0, 0, 0], "sender address");
        assert_eq!(&frame[38..42], [192, 0, 2, 7], "target address");
    }

    #[test]
    fn only_claims_of_others_count() {
        let reply = packet(REPLY, THEM, IP, US, Ipv4Addr::UNSPECIFIED);
        assert_eq!(claim(&reply, IP, &[US]), Some(OtherHolder(THEM)));
        for announcement in announcements(THEM, IP) {
            assert_eq!(claim(&announcement, IP, &[US]), Some(OtherHolder(THEM)));
            assert_eq!(claim(&announcement, IP, &[US, THEM]), None, "own interface");
        }
        assert_eq!(claim(&probe(THEM, IP), IP, &[US]), None, "somebody only asks");
        assert_eq!(claim(&reply, Ipv4Addr::new(192, 0, 2, 8), &[US]), None);
        assert_eq!(claim(&reply[..41], IP, &[US]), None, "cut short");
        assert_eq!(claim(&[], IP, &[US]), None);
    }

    #[test]
    fn a_client_is_answered_but_no_probe_or_announcement() {
        let request = packet(REQUEST, THEM, Ipv4Addr::new(192, 0, 2, 9), [0; 6], IP);
        let reply = answer(&request, IP, US).expect("a reply");
        assert_eq!((&reply[..6], claim(&reply, IP, &[])), (&THEM[..], Some(OtherHolder(US))));
        for frame in
            announcements(THEM, IP).into_iter().chain([probe(THEM, IP), request[..41].to_vec()])
        {
            assert_eq!(answer(&frame, IP, US), None);
        }
    }
}
