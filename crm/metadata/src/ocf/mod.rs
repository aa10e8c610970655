//! Meta-data in OCF's XML format.

pub(crate) mod read;
mod write;
