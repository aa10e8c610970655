//! Files that people edit: from bytes to text, and what is wrong with a word that looks right.
//!
//! - [`called`] matches the different forms of a host name.
//! - [`decode`] turns a file into text, and [`password`] into a password.
//! - [`lookalike`] names a character that is not the one it looks like.
//! - [`microseconds`] reads a length of time.
//! - [`nearest`] says which known word was probably meant.
//! - [`printable`] takes out what steers a terminal, on the way back to people.
//! - [`shell_words`] splits a command line.
//!
//! Every reader of such a file begins here, so that the same file is understood, or refused with the same cause, by all.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod decode;
mod duration;
mod host_names;
mod lookalike;
mod nearest;
mod printable;
mod read;
pub mod shell_words;

pub use decode::{LOST, decode, password};
pub use duration::microseconds;
pub use host_names::called;
pub use lookalike::{Lookalike, find_lookalike, lookalike};
pub use nearest::nearest;
pub use printable::{is_printable, printable};
pub use read::read_bounded;
