//! Importing the configurations of other cluster managers.

mod every_option;
mod examples;
mod pacemaker_input;
mod pacemaker_placement;
mod support;
