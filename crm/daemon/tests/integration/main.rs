//! The built `crmd` program on loopback.

mod built_in_agents;
mod control_limits;
mod idle;
mod one_node;
mod refusals;
mod support;
mod two_nodes;
