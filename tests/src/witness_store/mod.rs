//! Real servers that hold a witness's vote, and the settings of docs/layouts/two-virtual-machines.md.

mod certificates;
mod servers;

pub use certificates::Certificates;
pub use servers::{MEMBERS, Server, Store};

pub const LAYOUT: &str = include_str!("../../../docs/layouts/two-virtual-machines.yaml");

/// The layout's lines `heartbeat` and `fencing`.
#[must_use]
pub fn layout_protection() -> &'static str {
    let from = LAYOUT.find("heartbeat:").expect("the layout's times");
    &LAYOUT[from..LAYOUT.find("groups:").expect("the layout's groups")]
}
