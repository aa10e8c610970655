//! The built-in agents that run an OCF agent with roles.

mod instance;
pub mod promotable;
pub mod service;
