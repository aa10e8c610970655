//! An event of the history as one line.

use crate::local_time;
use crate::output::{Output, Tone};
use crm_api::{StampedEvent, moment};
use crm_core::data::status::event::Severity;

/// Formats an event: time, node, kind and text.
pub(crate) fn line(stamped: &StampedEvent, output: &Output) -> String {
    let event = &stamped.event;
    let tone = match event.severity {
        Severity::Info => Tone::Faint,
        Severity::Warning => Tone::Warn,
        Severity::Error => Tone::Bad,
    };
    let time = moment(&stamped.time).map_or_else(|| stamped.time.clone(), local_time::precise);
    let on = stamped.on.as_ref().map(|on| format!(" {on:<8}")).unwrap_or_default();
    let kind = output.tone(tone, &format!("{:<18}", event.kind));
    let mut text = format!("{time}{on} {kind} ");
    if let Some(group) = &event.group {
        text.push_str(&format!("[{group}"));
        if let Some(resource) = &event.resource {
            text.push_str(&format!("/{resource}"));
        }
        text.push_str("] ");
    }
    text + &event.text
}
