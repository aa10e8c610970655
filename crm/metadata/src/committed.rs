//! The meta-data that are committed with a configuration, and those that apply when none were committed.

use crate::{DEFAULT_INTERVAL_MS, EVENTS, Kind, MetaData};
use crm_collections::SortedMap;
use serde_json::Value;
use std::sync::LazyLock;

/// Meta-data by the agent's full name, as in `cluster.yaml`.
pub type Descriptions = SortedMap<String, MetaData>;

/// How the releases without committed meta-data understood their built-in agents. Their configurations must keep this meaning,
/// so an edit may concern only keys that those releases refuse. For any other change, the agent
/// gets its meta-data committed.
const RELEASED: &str = include_str!("released_agents.json");
/// The claims of widely used external agents. OCF meta-data cannot express a claim's kind, and some agents mark parameters as
/// unique that working configurations share. An entry replaces the agent's own marks. Parameter `1` is the first argument.
const EXTERNAL: &str = include_str!("external_agents.json");

static ASSUMED: LazyLock<Descriptions> = LazyLock::new(|| {
    [RELEASED, EXTERNAL].into_iter().flat_map(|json| decode(json).unwrap_or_default()).collect()
});

/// The meta-data that are assumed if a configuration has none for `agent`. Only some of the
/// parameters are listed.
pub fn assumed(agent: &str) -> Option<&'static MetaData> {
    ASSUMED.get(agent)
}

/// The agents that [`assumed`] knows.
pub fn assumed_names() -> impl Iterator<Item = &'static str> {
    ASSUMED.keys().map(String::as_str)
}

/// Writes the descriptions as JSON without the fields that have their default.
pub fn encode(descriptions: &Descriptions) -> String {
    fn prune(value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(prune),
            Value::Object(fields) => fields.retain(|name, field| {
                prune(field);
                match field {
                    Value::Null | Value::Bool(false) => false,
                    Value::String(text) => name == "name" || !text.is_empty(),
                    // An empty `reports_roles` stands for any role.
                    Value::Array(items) => name == "reports_roles" || !items.is_empty(),
                    _ => true,
                }
            }),
            _ => {}
        }
    }
    if descriptions.is_empty() {
        return String::new();
    }
    let mut value = serde_json::to_value(descriptions).unwrap_or_default();
    prune(&mut value);
    value.to_string()
}

/// Reads the output of [`encode`]. An empty text holds no descriptions.
///
/// # Errors
/// The text is no such JSON.
pub fn decode(json: &str) -> Result<Descriptions, serde_json::Error> {
    if json.is_empty() { Ok(Descriptions::new()) } else { serde_json::from_str(json) }
}

impl MetaData {
    /// Corrects the meta-data of the OCF agent `agent` where they cannot be taken literally.
    #[must_use]
    pub fn of_ocf_agent(mut self, agent: &str) -> MetaData {
        // OCF agents suggest minimum timeouts, and intervals that would delay the detection of a failure.
        for action in &mut self.actions {
            action.timeout_ms = action.timeout_ms.max(MetaData::default().timeout_ms(&action.name));
            action.interval_ms = None;
        }
        if let Some(known) = assumed(agent) {
            for parameter in &mut self.parameters {
                let known = known.parameter(&parameter.name);
                parameter.unique = known.is_some_and(|known| known.unique);
                parameter.claim = known.and_then(|known| known.claim);
                parameter.unique_group = None;
                parameter.required &= parameter.default.take().is_none();
            }
            self.units.clone_from(&known.units);
        }
        self
    }

    /// The part that the cluster needs: no help texts, and no defaults that only the agent uses.
    #[must_use]
    pub fn for_cluster(&self) -> MetaData {
        let mut meta = MetaData {
            version: String::new(),
            short_description: String::new(),
            long_description: String::new(),
            ..self.clone()
        };
        for parameter in &mut meta.parameters {
            parameter.description.clear();
            parameter.required &= parameter.default.is_none();
            if parameter.claim.is_none() && (!parameter.unique || parameter.unique_group.is_some())
            {
                parameter.default = None;
            }
        }
        meta.actions.retain_mut(|action| {
            let Some(usual) = MetaData::default().timeout_ms(&action.name) else {
                (action.timeout_ms, action.interval_ms) = (None, None);
                return [EVENTS, crate::PREPARE, crate::DRAIN].contains(&action.name.as_str())
                    || (self.ranks_by_score && action.name == crate::SYNC);
            };
            action.timeout_ms.take_if(|timeout| *timeout == usual);
            action.interval_ms.take_if(|interval| *interval == DEFAULT_INTERVAL_MS);
            action.timeout_ms.is_some() || action.interval_ms.is_some()
        });
        meta
    }

    /// Whether every configuration means the same with both descriptions. They may still differ in what they refuse.
    pub fn means_the_same_as(&self, other: &MetaData) -> bool {
        let meaning = |meta: &MetaData| {
            let mut meta = meta.for_cluster();
            meta.parameters.retain(|it| it.required || it.unique || it.claim.is_some());
            meta.parameters.sort_by(|a, b| a.name.cmp(&b.name));
            for parameter in &mut meta.parameters {
                parameter.values.clear();
                // The type matters only for the spelling of a unique number or address.
                if !parameter.unique || parameter.claim.is_some() || parameter.kind == Kind::Path {
                    parameter.kind = Kind::String;
                }
            }
            MetaData { name: String::new(), units: Vec::new(), other_parameters: false, ..meta }
        };
        meaning(self) == meaning(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_assumed_descriptions_survive_encoding() {
        for json in [RELEASED, EXTERNAL] {
            let descriptions = decode(json).expect("valid");
            assert_eq!(decode(&encode(&descriptions)).expect("valid"), descriptions);
        }
    }
}
