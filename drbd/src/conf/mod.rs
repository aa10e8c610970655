//! `drbd.conf` and `.res` files: read, checked, written.
//!
//! A file goes through [`parse`] (words, sections, what is included), the grammar of both generations of DRBD, [`read`] (what it
//! means) and [`check`] (what breaks promises). Nothing is opened here: what `include` names is asked of the caller.

mod check;
mod clashes;
mod finding;
mod grammar;
mod hosts;
mod lex;
mod model;
mod options;
mod read;
mod sections;
mod takes;
mod tree;
mod write;

pub use check::{Context, check};
pub use finding::{Finding, Place, Severity, SyntaxError};
pub use lex::Word;
pub use model::{Address, Configuration, Connection, Host, Resource, Setting, Settings, Volume};
pub use read::read;
pub use takes::Era;
pub use tree::{Item, Section, Source, Statement, Tree, parse};
pub use write::{Pair, Side, WriteError, write};
