//! Thin wrappers around the operating system: clock, ping, randomness, systemd and timer.

pub(crate) mod clock;
pub(crate) mod icmp;
pub(crate) mod packet_tap;
pub(crate) mod random;
pub(crate) mod socket_holders;
pub(crate) mod systemd_notify;
pub(crate) mod timer;
