//! The parts of a node's state. Each part keeps the rules for its own fields.

mod authority;
mod leaving;
mod local;
mod standing;
mod store;
mod waits;

pub(crate) use authority::{Authority, Obeyed};
pub(crate) use leaving::Leaving;
pub(crate) use local::Local;
pub(crate) use standing::{Leader, Standing};
pub(crate) use store::{After, Store};
pub(crate) use waits::Waits;
