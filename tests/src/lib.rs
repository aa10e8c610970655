//! Laboratories that test the product from outside.

pub mod chance;
pub mod machines;
pub mod namespaces;
pub mod postgresql;
#[cfg(test)]
mod rules;
