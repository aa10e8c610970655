//! The core through its public interface: protocol, placement, edits and encoding.

mod edit_enumeration;
mod encoding;
mod layers;
mod managed_service;
mod placement;
mod placement_enumeration;
mod placement_random;
mod protocol;
