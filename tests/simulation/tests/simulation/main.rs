//! Whole clusters on virtual time. These tests are slow without optimisation.

mod all_layouts;
mod assumptions;
mod broken_rules;
mod rehearse;
mod scenarios;
mod search;
mod witness_store;
