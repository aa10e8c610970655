//! The only code that reads or writes sentences for another program: earlier releases send text
//! where this one sends typed facts, and search the text that they receive.

pub mod events;
pub mod status;
