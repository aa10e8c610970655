//! Single steps of planning, in states that a whole cluster passes through rarely or only for a
//! moment.

mod data_positions;
mod fixture;
mod grants;
mod managed_services;
mod placement_input;
mod reboot;
mod retry_backoff;
mod served;
mod voters;
mod waits;
mod watchdog_proof;
