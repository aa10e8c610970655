//! Managed services.

pub(crate) mod data_positions;
pub(crate) mod managed_services;
pub(crate) mod replica_lag;
pub(crate) mod switchovers;
