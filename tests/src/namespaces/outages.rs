//! Networks that go away for a while and come back: switches that restart, ports that flap, interfaces that are set down.

use super::laboratory::Laboratory;
use crate::random::{Draw, Rng};
use std::process::Stdio;
use std::time::Duration;

/// What can lose its network by itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// A node's port at the switch: the node sees no carrier.
    Port { node: String, link: u8 },
    /// A node's own interface, as an admin or a driver sets it down: the kernel forgets its routes.
    Interface { node: String, link: u8 },
    /// The switch has power and forwards nothing: every carrier is there.
    Forwarding { link: u8 },
}

/// One part is away from `begins` to `ends`, counted from the beginning of what was drawn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    pub part: Part,
    pub begins: Duration,
    pub ends: Duration,
}

/// Draws the restart of a switch, the flap of a port, or an interface that is set down, on that link.
pub fn draw_outages(rng: &mut Rng, nodes: &[&str], link: u8) -> (&'static str, Vec<Outage>) {
    let begins = rng.milliseconds(0, 2000);
    let ends = begins + rng.milliseconds(50, 6000);
    let node = (*rng.pick(nodes)).to_owned();
    match rng.u64(0..=3) {
        0 => ("a port flaps", vec![Outage { part: Part::Port { node, link }, begins, ends }]),
        1 => {
            let part = Part::Interface { node, link };
            ("an interface is set down", vec![Outage { part, begins, ends }])
        }
        _ => ("a switch restarts", switch_restarts(rng, nodes, link, begins, ends)),
    }
}

/// A switch that has no power until `ends`. It gives its ports back one after the other, and forwards a while later.
pub fn switch_restarts(
    rng: &mut Rng,
    nodes: &[&str],
    link: u8,
    begins: Duration,
    ends: Duration,
) -> Vec<Outage> {
    let ports = nodes.iter().map(|node| Part::Port { node: (*node).to_owned(), link });
    let parts = ports.chain([Part::Forwarding { link }]);
    parts.map(|part| Outage { part, begins, ends: ends + rng.milliseconds(0, 2000) }).collect()
}

impl Laboratory {
    /// Takes a part of the network away, or gives it back. A node that is down has none.
    pub fn set_part(&self, part: &Part, up: bool) {
        let state = if up { "up" } else { "down" };
        match part {
            Part::Port { node, link } => self.try_cable(node, *link, up),
            Part::Interface { node, link } => {
                let Some(mut ip) = self.node(node).try_command("ip") else { return };
                let interface = format!("eth{link}");
                let _ = ip.args(["link", "set", &interface, state]).stderr(Stdio::null()).status();
            }
            Part::Forwarding { link } => {
                let bridge = format!("br{link}");
                let _ = self.switch("ip").args(["link", "set", &bridge, state]).status();
            }
        }
    }
}
