//! The core through its public interface: protocol, placement and encoding.

mod encoding;
mod layers;
mod managed_service;
mod placement;
mod placement_enumeration;
mod placement_random;
mod protocol;
