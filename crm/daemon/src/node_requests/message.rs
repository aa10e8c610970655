//! The messages of requests between nodes. The serialized names must stay.

use crate::links::SideProtocol;
use crm_api::ReportChunk;
use crm_core::types::id::NodeId;
use serde::{Deserialize, Serialize};

/// What a node is asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Part {
    #[default]
    Report,
    /// The previous configuration. Unlike a report, this part includes the secrets.
    PreviousConfig,
    /// The answer to the order in the question.
    VolumeStep,
    /// Where an agent waits to send a copy of a database.
    CopySource,
}

/// Identifies a chunk. The client chooses `report` at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Place {
    #[serde(default)]
    pub(crate) part: Part,
    pub(crate) report: u64,
    pub(crate) offset: usize,
}

/// Encoded as JSON, so that a later release can add fields.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Message {
    /// The sender lacks these texts of the history.
    RevisionsWanted {
        digests: Vec<String>,
    },
    Revision {
        text: String,
    },
    Question {
        #[serde(flatten)]
        place: Place,
        /// Counts the questions of the sender's daemon instance, so that a replay is recognised.
        number: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        order: Option<String>,
    },
    Answer {
        #[serde(flatten)]
        place: Place,
        chunk: ReportChunk,
    },
}

impl Message {
    pub(crate) fn payload(&self) -> Vec<u8> {
        let mut payload = SideProtocol::NodeRequest.prefix().to_vec();
        // Cannot fail: the message holds only strings and numbers.
        let _ = serde_json::to_writer(&mut payload, self);
        payload
    }
}

/// An encoded [`Message`] for the event loop to send.
#[derive(Debug)]
pub(crate) enum Outgoing {
    /// An answer for the node that has asked.
    Answer(NodeId, Vec<u8>),
    /// A question to all nodes for the revisions that are missing here.
    RevisionsWanted(Vec<u8>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_release_asks_for_a_report_and_finds_its_fields_in_the_answer() {
        let question = r#"{"question":{"report":18446744073709551615,"offset":3,"number":1}}"#;
        let Ok(Message::Question { place, .. }) = serde_json::from_str(question) else {
            panic!("not understood")
        };
        assert_eq!(place, Place { part: Part::Report, report: u64::MAX, offset: 3 });

        let chunk = ReportChunk { text: String::new(), next: None };
        let answer = serde_json::json!(Message::Answer { place, chunk });
        assert!(answer["answer"]["report"] == u64::MAX && answer["answer"]["offset"] == 3);
    }
}
