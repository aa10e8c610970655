//! OCF agents (`/usr/lib/ocf/resource.d/PROVIDER/NAME`), run as they are.

mod environment;
mod instance;
mod metadata;
pub mod promotable;
mod roles;
pub(crate) mod tools;
mod xml;

pub use environment::{OCF_ROOT, agent_path, environment};
pub use metadata::parse_meta_data;
pub use roles::{compares_copies, instead_of_roles};
pub use tools::TOOLS;
