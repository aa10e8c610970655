//! Puts a new definition of a group into effect on this node.
//!
//! A change that needs no restart applies at once. Any other edit becomes *incoming*, and its
//! [`Clearance`](progress::Clearance) goes through these states:
//!
//! ```text
//!                new definition
//!                      |
//!                      v
//!   +------------> Undecided --------------------+
//!   |                  | the group works         | the group does not work,
//!   |                  v                         | or nothing can be checked
//!   |   fallback -> Awaited (checks repeat)      |
//!   |                  | the checks pass         |
//!   |                  v                         |
//!   |                Given <---------------------+
//!   | crm clear        | the replaced resources have stopped
//!   |                  v
//!   |             (installed, and no longer incoming)
//!   |                  | an added resource fails soon
//!   |                  v
//!   |             Withdrawing
//!   |                  | the added resources have stopped
//!   |                  v
//!   +------------- Withdrawn
//! ```
//!
//! An incoming edit goes straight to `Given` if it is forced, if the group is to stop anyway, or
//! when `crm restart` begins.
//!
//! - `progress` holds the state.
//! - `reconfigure` takes a new definition, and installs it.
//! - `validation` runs the checks, and gives the clearance.
//! - `withdrawal` takes the added resources back.
//! - `fallback` starts a group by its last working definition, on a node that gets the group while
//!   the edit waits.

pub(super) mod fallback;
pub(super) mod progress;
mod reconfigure;
pub(super) mod validation;
mod withdrawal;
