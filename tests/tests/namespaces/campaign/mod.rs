//! The sites of the campaign in namespaces, and directed tests that use their steps.

mod channels;
mod client;
mod postgresql;
mod power_cuts;
mod protocols;
mod replica_steps;
mod replicas;
mod servers;
mod site;
mod upgrades;
