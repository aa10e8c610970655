//! A point in time, on the wall clock and on the clock of the history.

use crm_core::types::time::Span;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Moment {
    pub(super) wall: Duration,
    pub(super) number: u64,
}

impl Moment {
    pub(super) fn before(self, span: Option<Span>) -> Moment {
        let micros = span.map_or(0, |span| span.as_micros());
        let wall = self.wall.saturating_sub(Duration::from_micros(micros));
        Moment { wall, number: self.number.saturating_sub(micros) }
    }

    pub(super) fn since(self, earlier: Moment) -> Duration {
        Duration::from_micros(self.number.saturating_sub(earlier.number))
    }
}
