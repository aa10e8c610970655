//! The report of a managed service's agent about its copy of the data. The agents and the
//! simulator write it, and the core reads it. docs/reference/agent-contract.md has the details of
//! each attribute.

mod position;
#[cfg(test)]
mod tests;
mod text;

use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};
use text::{Field, Value};

pub use position::{LogEnd, Position};
pub use text::words;

/// The daemon cuts longer attributes.
const ATTRIBUTE_BYTES: usize = 1900;
const VALUES: &str = "values_";

/// The contents of the data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Data {
    #[default]
    Unknown,
    Empty,
    /// A rewind has begun, and its result has not streamed yet.
    Rewinding,
    Standby,
    /// A server that is started on them takes writes.
    Primary,
}

/// The role that a running server reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Unknown,
    Standby,
    Primary,
}

/// The agent has checked the server's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checked;

/// Each field is the attribute of the same name.
macro_rules! report {
    ($($(#[$doc:meta])* $name:ident: $type:ty,)*) => {
        /// The result of `status`, `promote` or `sync`. An agent may send it in several parts.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct ReplicaReport {
            $($(#[$doc])* pub $name: $type,)*
            /// The settings that should be the same on all nodes, from `values_0` on.
            pub values: Vec<(String, String)>,
        }

        impl ReplicaReport {
            /// Ignores unknown attributes and malformed values.
            #[must_use]
            pub fn from_attributes(attributes: &SortedMap<String, String>) -> ReplicaReport {
                let mut report = ReplicaReport::default();
                for (name, text) in attributes {
                    match name.as_str() {
                        $(stringify!($name) => report.$name = Field::from_attribute(text),)*
                        name if name.starts_with(VALUES) => report.values.extend(words(text)),
                        _ => {}
                    }
                }
                report
            }

            /// Leaves out the fields that have their default.
            #[must_use]
            pub fn to_attributes(&self) -> SortedMap<String, String> {
                let fields = [$((stringify!($name), self.$name.to_attribute()),)*].into_iter();
                let fields = fields.filter_map(|(name, text)| Some((name.to_owned(), text?)));
                fields.chain(self.value_attributes()).collect()
            }
        }
    };
}

report! {
    // Every node.
    data: Option<Data>,
    /// The identifier that all copies of one database share.
    system: Option<String>,
    /// Transactions that only this node had when it became a standby.
    lost: Option<u64>,
    /// The last request for a new copy that the node has carried out.
    renewed: Option<String>,
    /// Why a promotion or a start would fail.
    unfit: Option<String>,

    // A running server.
    role: Option<Role>,
    position: Option<Position>,
    /// A fault that needs no failover.
    degraded: Option<String>,
    /// Why the server refuses the status query.
    query: Option<String>,
    /// A risk that does not impair the service.
    warning: Option<String>,
    /// In seconds since 1970, with a description of the certificate.
    certificate_expires: Option<(u64, String)>,
    logical_slots: Vec<String>,

    // The log.
    timeline: Option<u32>,
    /// Where the timeline began.
    fork: Option<Position>,
    /// The end of the last complete record of a standby or a stopped server.
    end: Option<LogEnd>,
    /// The last record of a primary that was shut down in order.
    stopped_at: Option<Position>,

    // A standby.
    streams: Option<bool>,
    lag_bytes: Option<u64>,
    lag_seconds: Option<u64>,
    /// It does not stream because its primary has not answered yet.
    connecting: bool,
    /// It does not connect under the name that the cluster has given it.
    misnamed: bool,
    needs_restart: bool,

    // A primary.
    /// The standbys for which commits wait. `?` stands for one that the agent cannot name.
    awaits: Option<Vec<String>>,
    /// `None` if the agent always waits for all.
    awaits_any: Option<bool>,
    /// What each streaming standby has on its disk.
    standbys: Vec<(String, Position)>,
    /// The bytes that each copy in progress has, and will have.
    copying: Vec<(String, (u64, u64))>,
    /// The nodes whose name several replicas use.
    duplicates: Vec<String>,
    wrong_replica: Option<String>,
    /// Commits whose wait for the standby a client has cancelled.
    cancelled: Option<u64>,
    /// How long its commits have waited.
    frozen_ms: Option<u32>,

    // An agent that ranks by score.
    /// 0 forbids a promotion.
    score: Option<u64>,
    /// A number that is stored with the data, and rises with the primary's writes.
    data_position: Option<u64>,
    /// A text that the primary's agent has for the agents of its standbys.
    published: Option<String>,
    republished: Option<String>,

    // The settings. Without the first field, the others are ignored.
    settings: Option<Checked>,
    pending_restart: Vec<String>,
    lowered: Vec<String>,
    held: Vec<String>,
    /// Each setting with the place that overrides it.
    overridden: Vec<(String, String)>,
    settings_fault: Option<String>,
}

impl ReplicaReport {
    /// For a primary with a score that was shut down in order. An empty log has no last record.
    pub fn set_clean_end(&mut self, end: LogEnd) {
        match end.position().0.checked_sub(1) {
            Some(last) => self.stopped_at = Some(Position(last)),
            None => self.end = Some(end),
        }
    }

    fn value_attributes(&self) -> impl Iterator<Item = (String, String)> {
        let longest = self.values.iter().map(|value| value.text().len()).max().unwrap_or(0);
        let chunks = self.values.chunks((ATTRIBUTE_BYTES / (longest + 1)).max(1)).enumerate();
        chunks.map(|(number, values)| (format!("{VALUES}{number}"), values.to_vec().text()))
    }
}
