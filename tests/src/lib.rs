//! Laboratories that test the product from outside.

pub mod machines;
#[cfg(test)]
mod manual;
pub mod namespaces;
pub mod postgresql;
pub mod proxy_pair;
pub mod random;
pub mod readiness;
#[cfg(test)]
mod rules;
pub mod witness_store;
