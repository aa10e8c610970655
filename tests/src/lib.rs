//! Laboratories that test the product from outside.

pub mod campaign;
pub mod data_guard;
pub mod layouts;
pub mod machines;
#[cfg(test)]
mod manual;
pub mod namespaces;
pub mod postgresql;
pub mod prometheus;
pub mod proxy_pair;
pub mod random;
pub mod readiness;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod runner;
#[cfg(test)]
mod sources;
pub mod witness_store;
