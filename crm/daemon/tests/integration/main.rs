//! The built `crmd` program on loopback, and the layers of the daemon's source.

mod built_in_agents;
mod control_limits;
mod idle;
mod layers;
mod one_node;
mod refusals;
mod support;
mod two_nodes;
