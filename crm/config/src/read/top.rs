//! Reads the top-level keys of the file.

use super::Reader;
use super::section::Section;
use crate::descriptions::Descriptions;
use crate::diagnostic::Findings;
use crate::keys::{tiebreak, top, witness};
use crate::positions::Places;
use crate::yaml_tree::{Tree, Value};
use crm_core::model::{Cluster, Fencing, Timing, WitnessSpec, WitnessStore};

/// Reads a cluster; `None` if the text is not even a map. The result means something only if
/// `findings` has no errors.
pub(crate) fn read_cluster(
    tree: &Tree,
    agents: &Descriptions<'_>,
    findings: &mut Findings,
) -> Option<(Cluster, Places)> {
    let mut reader = Reader { agents: Some(agents), ..Reader::new(findings) };
    let top = Section::open(tree, "the configuration".to_owned(), &mut reader)?
        .allow(top::ALL, &mut reader);
    for entry in top.entries {
        reader.places.note(entry.key.as_str(), &entry.key_at);
    }

    // Only validated here. The alert service reads them again with `crate::alerts`.
    reader.alerts(&top);
    let (name, nodes) = (reader.cluster_name(&top), reader.nodes(&top));
    let (witness, witness_store) = match reader.witness(&top, &name) {
        Some(Witness::Process(process)) => (Some(process), None),
        Some(Witness::Store(store)) => (None, Some(store)),
        None => (None, None),
    };

    let mut timing = top.entry(top::HEARTBEAT).map_or_else(Timing::default, |it| reader.timing(it));
    if witness_store.is_some() && !reader.places.has("heartbeat/lease") {
        timing.lease = super::timing::lease_with_a_store(&timing);
    }

    let mut cluster = Cluster {
        name,
        nodes,
        witness,
        witness_store,
        timing,
        fencing: reader.fencing(&top).unwrap_or(Fencing::None),
        power_on_after_fencing: reader.value(&top, top::POWER_ON_AFTER_FENCING),
        tiebreak_ping: reader.tiebreak(&top),
        groups: reader.groups(&top),
        services: reader.services(&top),
        everywhere: reader.everywhere_services(&top),
        checks: reader.named_checks(&top),
        operators: reader.users(&top, top::OPERATORS),
        operate_only: reader.users(&top, top::OPERATE_ONLY),
        reset_connections: std::mem::take(&mut reader.reset_connections),
        risks: Vec::new(),
        readiness: Default::default(),
        planned: Default::default(),
    };
    if !reader.places.has("heartbeat/tolerated_pause") {
        cluster.timing.tolerated_pause = crate::pauses::default_pause(&cluster);
    }
    cluster.readiness = reader.readiness(&top, &cluster.groups);
    cluster.planned = reader.planned_work(&top, &cluster.groups);
    Some((cluster, reader.places))
}

enum Witness {
    Process(WitnessSpec),
    Store(WitnessStore),
}

impl Reader<'_> {
    fn cluster_name(&mut self, top: &Section<'_>) -> String {
        let Some(entry) = top.required(top::CLUSTER, "cluster: shop", self) else {
            return String::new();
        };
        let name = self.text(&entry.value, "`cluster`", "a name").unwrap_or_default();
        if !name.is_empty() {
            self.valid_name(name, &entry.value.at, "a cluster");
        }
        name.to_owned()
    }

    fn users(&mut self, top: &Section<'_>, key: &str) -> Vec<String> {
        let entry = top.entry(key).filter(|entry| !matches!(entry.value.value, Value::Empty));
        entry.map(|entry| self.names(entry, key)).unwrap_or_default()
    }

    fn witness(&mut self, top: &Section<'_>, cluster: &str) -> Option<Witness> {
        let entry = top.entry(top::WITNESS)?;
        if matches!(entry.value.value, Value::Map(_)) {
            let section = Section::open(&entry.value, "the witness".to_owned(), self)?
                .allow(witness::ALL, self);
            let mut kinds = section.entries.iter().filter(|it| witness::ALL.contains(&&*it.key));
            let first = kinds.next();
            if let Some(second) = kinds.next() {
                self.findings
                    .error(second.key_at.clone(), "a cluster has only one witness")
                    .label("expected one of `address`, `etcd` and `s3`, found a second one");
            }
            if let Some(store) = first.filter(|first| first.key != witness::ADDRESS) {
                return self.witness_store(store, cluster).map(Witness::Store);
            }
            let address = section.required(witness::ADDRESS, "address: 192.0.2.9", self)?;
            self.places.note("witness/address", &address.value.at);
            let address = self.address(&address.value, "the witness's `address`")?;
            return Some(Witness::Process(WitnessSpec { address }));
        }
        self.places.note("witness/address", &entry.value.at);
        let address = self.address(&entry.value, "`witness`")?;
        Some(Witness::Process(WitnessSpec { address }))
    }

    fn tiebreak(&mut self, top: &Section<'_>) -> Option<String> {
        let entry = top.entry(top::TIEBREAK)?;
        let section =
            Section::open(&entry.value, "`tiebreak`".to_owned(), self)?.allow(tiebreak::ALL, self);
        let ping = section.required(tiebreak::PING, "tiebreak: {ping: 192.0.2.1}", self)?;
        self.places.note("tiebreak/ping", &ping.value.at);
        self.address(&ping.value, "`ping`")
    }
}
