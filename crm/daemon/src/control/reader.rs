//! Masks a reply for its reader. Only messages are changed: clients decide on the names, states and
//! codes beside them.

use crate::masking::{Masking, json};
use crm_api::{ApiError, Reply, ReplyLine, encode};

/// Fields that hold a message, even if it is a single word. In other fields, a message is
/// recognised by its spaces.
const MESSAGES: [&str; 10] = [
    "detail", "error", "frozen", "in_use", "message", "output", "problem", "reason", "text",
    "unfit",
];
/// Fields that clients compare or send back, although they have spaces. None has unmasked output of
/// a program.
const IDENTIFIERS: [&str; 6] = ["alert", "id", "keys", "recipient", "subject", "what"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    /// Root or an operator, who sees all of a message except known secrets.
    Administrator,
    /// An administrator's program that passes messages on: the status page, the alert service or
    /// the report.
    Relay,
    /// A user who may not change the configuration.
    Restricted,
}

impl Reader {
    /// The line that this reader gets.
    pub(super) fn encode(self, mut reply: Reply, masking: &Masking) -> Result<Vec<u8>, ApiError> {
        let is_administrator = self == Reader::Administrator;
        let is_status = matches!(reply, Reply::Status(_));
        let needs_masking = match &mut reply {
            Reply::Config(config) if self == Reader::Restricted => {
                let masks = masking.current();
                if let Some(text) = &masks.restricted_config {
                    config.text = Some(text.clone());
                    config.recipient_ids.clone_from(&masks.recipient_ids);
                }
                false
            }
            // A report is masked by the node that collects it.
            Reply::Config(_) | Reply::ReportChunk(_) => false,
            Reply::Status(_) => true,
            _ => !is_administrator,
        };

        let line = encode(&ReplyLine::new(reply))?;
        if !needs_masking {
            return Ok(line);
        }
        let (masks, mut text) = (masking.current(), String::from_utf8_lossy(&line));
        if is_status {
            text = json::mask(&text, &masks.known, |keys, _| is_attribute(keys)).into();
        }
        if !is_administrator && !masks.broad.is_empty() {
            text = json::mask(&text, &masks.broad, is_message).into();
        }
        Ok(text.into_owned().into_bytes())
    }
}

/// The cluster decides on an agent's attributes, so they reach the status unmasked.
fn is_attribute(keys: &[&str]) -> bool {
    matches!(keys, [.., "attributes", _] | [.., "lag" | "published" | "republished"])
}

fn is_message(keys: &[&str], value: &str) -> bool {
    match keys {
        _ if is_attribute(keys) => true,
        // The text of a stale mark stays unmasked, because a command identifies the mark by that
        // text.
        [] | [.., "bans", _] => false,
        [.., "unverified", _] => true,
        [.., key] => MESSAGES.contains(key) || (value.contains(' ') && !IDENTIFIERS.contains(key)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_config::Redactor;

    #[test]
    fn a_value_is_masked_in_messages_but_not_in_what_clients_decide_on() {
        let line = r#"{"state":"online","online":{"reason":"M"},"warnings":["not M"],"attributes":{"id":"M"},
            "keys":["online began"],"bans":{"a":"not online"},"n":340282366920938463463374607431768211455}"#;
        let redactor = Redactor::new(["online".to_owned()]);
        assert_eq!(
            json::mask(&line.replace('M', "online"), &redactor, is_message),
            line.replace('M', "***")
        );
    }
}
