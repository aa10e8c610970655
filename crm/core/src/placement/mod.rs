//! Placement: which group should be where, as one pure function with a reason for every choice.
//!
//! Placement decides the target state, and `grants` turns the difference into safe steps (R11).
//! Placement never reads the time. Its caller tells it which entries have expired, which nodes are
//! awaited and which are proved dead.
//!
//! A working group stops in one of three ways:
//!
//! - It is *forced* to, because it cannot run where it is. It gets another node at once (`layout`).
//! - A *rescue* moves it for a group that has a fault. That begins at once too (`rescues`).
//! - An *optional* move begins when its family is at rest (`migrations`, `optional_moves`).
//!
//! The last two are steps. A family has one step at a time (`steps`), and no step may cost a group
//! its service (`admission`, `outcome`). Each module below imports only from the paragraphs above.

mod index;
pub(crate) mod removed_resources;
mod situation;

mod choice;
mod facts;

mod decision;
mod holds;
mod obstacle;
mod preference;

mod families;
mod requires;
mod roles;
mod start_conditions;
mod stop_order;

mod layout;

mod outcome;

mod admission;

mod node_reasons;
mod rest;

mod migrations;
mod optional_moves;
mod rescues;

mod steps;

mod explain;
mod questions;

mod answer;

pub use admission::Refusal;
pub use answer::place;
pub use choice::{Choice, Placement};
pub use holds::{Hold, Holds, Objection, Stay, apply_holds};
pub use questions::{why_not_empty, why_not_move};
pub(crate) use roles::is_standby;
pub use roles::{is_exclusive, primary_followers};
pub use situation::{FaultDuration, NeedsSituation, NodeSituation, Situation, StepCause, Steps};
pub use stop_order::stop_order;
