//! Real PostgreSQL servers on the nodes of the namespaces laboratory, and clients that know nothing of the product.

mod clients;
mod connection;
mod large;
mod pair;
mod servers;

pub use clients::{Asker, Load, Written, ask};
pub use connection::Connection;
pub use large::LargePair;
pub use pair::{LIMIT, Pair, READERS, WRITERS};
pub use servers::{PASSWORD, Servers};
