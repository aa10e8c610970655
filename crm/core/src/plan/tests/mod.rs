//! Single steps of planning, in states that a whole cluster passes through rarely or only for a moment.

mod again;
mod grants;
#[path = "../../../tests/protocol/language.rs"]
mod language;
mod ledgers;
mod reset;
mod scene;
mod situation;
mod voters;
mod waits;
