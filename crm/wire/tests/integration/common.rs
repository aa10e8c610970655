//! What the tests of this crate share: keys, endpoints, payloads.

use crm_wire::{AuthKeys, ClusterId, Endpoint, Opened, add_key, generate, switch_sending};
use fastrand::Rng;

pub(crate) fn random_bytes(start: u8) -> [u8; 32] {
    std::array::from_fn(|i| start.wrapping_mul(31).wrapping_add(i as u8))
}

pub(crate) fn keys(start: u8) -> AuthKeys {
    AuthKeys::parse("authkeys", &generate(random_bytes(start))).unwrap()
}

/// The three files of a rotation: old only, both (old sends), both (new sends).
pub(crate) fn rotation() -> [AuthKeys; 3] {
    let old = generate(random_bytes(1));
    let (id, both) = add_key("authkeys", &old, random_bytes(2)).unwrap();
    let switched = switch_sending("authkeys", &both, id).unwrap();
    [&old, &both, &switched].map(|text| AuthKeys::parse("authkeys", text).unwrap())
}

pub(crate) fn endpoint(name: &str, incarnation: u128) -> Endpoint {
    Endpoint::new(keys(1), ClusterId::of("shop"), name, incarnation).unwrap()
}

pub(crate) fn seal(from: &mut Endpoint, payload: &[u8]) -> Vec<Vec<u8>> {
    let mut out = Vec::new();
    from.seal(payload, &mut out).unwrap();
    out
}

pub(crate) fn seal_one(from: &mut Endpoint, payload: &[u8]) -> Vec<u8> {
    let mut out = seal(from, payload);
    assert_eq!(out.len(), 1);
    out.remove(0)
}

pub(crate) fn open_one(to: &mut Endpoint, datagram: &[u8]) -> Opened {
    to.open(0, datagram).unwrap().expect("whole")
}

pub(crate) fn payload(length: usize, seed: u64) -> Vec<u8> {
    let mut bytes = vec![0; length];
    Rng::with_seed(seed).fill(&mut bytes);
    bytes
}
