//! The sandbox with real namespaces.

mod nodes;
