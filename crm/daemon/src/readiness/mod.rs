//! Carries out the core's checks of whether a standby could take over (I11), on the process thread.

mod absent_parts;
mod changed_address;
mod group;
pub(crate) mod machine;
mod mounted_disk;
mod named_paths;
pub(crate) mod orders;
