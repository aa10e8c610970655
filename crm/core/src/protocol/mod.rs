//! The packets that nodes exchange, their encoding and their versions.

pub mod data_report;
pub(crate) mod dispatch;
pub(crate) mod dropped_packets;
pub mod encoding;
pub mod packet;
pub(crate) mod sanity_limits;
pub(crate) mod versions;
