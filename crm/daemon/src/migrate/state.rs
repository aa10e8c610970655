//! The older format of the state file. Every release up to 0.6.0 writes it for a plain cluster.

use crm_core::data::encoding::{self, MINOR_UNTAGGED};
use crm_core::data::record::Stored;

/// Its payload is untagged, and does not begin with a version.
pub(crate) const FORMAT_UNTAGGED: u32 = 3;

pub(crate) fn read_untagged(payload: &[u8]) -> Result<Stored, encoding::Error> {
    encoding::read_stored(MINOR_UNTAGGED, payload)
}
