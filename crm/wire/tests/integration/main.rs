//! Endpoints that exchange sealed datagrams.

mod common;
mod forged_packets;
mod fragments;
mod key_rotation;
mod sealing;
