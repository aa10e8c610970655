//! Which answers of its devices prove a node dead, one answer at a time.

mod attempts;
mod fixture;
mod levels;
mod miswired_devices;
