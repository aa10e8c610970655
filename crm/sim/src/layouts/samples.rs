//! Small clusters for this crate's unit tests.

use super::{Layout, Shape, parse};
use crm_core::model::Resource;

const DB: Shape = Shape {
    name: "db",
    prefer: &["alpha", "beta"],
    resources: &["disk", "mysql", "address"],
    stateless: false,
    ties: &[],
};

const FILES: Shape =
    Shape { name: "files", prefer: &["beta", "alpha"], resources: &["mount", "nfs"], ..DB };

pub(crate) const PAIR: Layout = Layout {
    name: "pair",
    about: "two machines, fencing devices",
    nodes: &["alpha", "beta"],
    witness: false,
    watchdog: false,
    device: true,
    groups: &[DB],
    file: None,
    roles: false,
    store: false,
    survives_one: true,
};

pub(crate) const TRIO: Layout = Layout {
    name: "trio",
    about: "three machines, fencing devices",
    nodes: &["alpha", "beta", "gamma"],
    groups: &[DB, FILES],
    ..PAIR
};

pub(crate) fn resource() -> Resource {
    parse(&PAIR.text()).expect("a valid layout").groups[0].resources[0].clone()
}
