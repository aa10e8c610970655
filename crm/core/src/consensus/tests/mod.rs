//! Single decisions about votes, ties and proofs, with one condition changed at a time.

mod confirm_dead;
pub(crate) mod fixture;
mod proofs;
mod quorum;
#[path = "../../../tests/integration/protocol/short_configs.rs"]
pub(crate) mod short_configs;
mod tie;
mod voter;
