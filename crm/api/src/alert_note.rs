//! The text of [`crate::Request::Alerted`], with which `crm alerts` tells the daemon what it has sent.

use crm_core::data::status::event::EventData;

const PREFIX: &str = "operators are told: ";

#[must_use]
pub fn alert_note(message: &str, keys: &[String]) -> String {
    format!("{PREFIX}{message} [{}]", keys.join(", "))
}

/// The reverse of [`alert_note`].
#[must_use]
pub fn parse_alert_note(text: &str) -> EventData {
    let text = text.strip_prefix(PREFIX).unwrap_or(text);
    let parts = text.strip_suffix(']').and_then(|text| text.rsplit_once(" ["));
    let (message, keys) = parts.unwrap_or((text, ""));
    let keys = keys.split_terminator(", ").map(str::to_owned).collect();
    EventData::AlertSent { message: message.to_owned(), keys }
}
