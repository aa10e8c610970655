//! OCF agents (`/usr/lib/ocf/resource.d/PROVIDER/NAME`), run as they are.

pub(crate) mod clone;
mod environment;
pub(crate) mod tools;

pub use clone::{clone_variables, link_tools};
pub use crm_metadata::parse_meta_data;
pub use environment::{OCF_ROOT, agent_path, environment};
pub use tools::TOOLS;
