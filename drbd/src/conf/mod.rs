//! Reads, checks and writes `drbd.conf` and `.res` files.
//!
//! A file goes through [`parse`] (tokens, sections, includes), the grammar of DRBD 8.4 and 9, [`read`] (the model) and [`check`] (unsafe settings). No
//! file is opened here: the caller resolves each `include`.

mod check;
mod clashes;
pub mod early_takeover;
mod fencing;
mod finding;
mod grammar;
mod hosts;
mod lex;
mod model;
mod options;
mod read;
mod same_settings;
mod sections;
mod takes;
mod tree;
mod write;

pub use check::{Context, check};
pub use fencing::{
    SAFE_POLICY, fencing_policy, missing_lines, waits_for_data, waits_for_our_handler,
};
pub use finding::{Finding, Harm, Place, Severity, SyntaxError};
pub use lex::Word;
pub use model::{Address, Configuration, Connection, Host, Resource, Setting, Settings, Volume};
pub use read::read;
pub use same_settings::same_settings;
pub use takes::Era;
pub use tree::{Item, Section, Source, Statement, Tree, parse};
pub use write::{Pair, Side, WriteError, write};
