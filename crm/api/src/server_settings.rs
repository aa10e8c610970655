//! Compares and describes the nodes' reports about the settings of a managed service.

use crm_collections::SortedMap;
use crm_core::data::replication::SettingsReport;
use crm_core::data::status::ManagedStatus;
use crm_core::types::id::NodeId;

/// `None` while no server runs on this node, or its agent has not checked the settings.
#[must_use]
pub fn report<'a>(service: &'a ManagedStatus, node: &NodeId) -> Option<&'a SettingsReport> {
    service.copies.get(node)?.settings.as_ref()
}

pub fn reports(service: &ManagedStatus) -> impl Iterator<Item = (&NodeId, &SettingsReport)> {
    service.nodes.iter().filter_map(|node| Some((node, report(service, node)?)))
}

/// The settings that differ between the nodes, each with a description of its values. Those that wait for a restart are left out.
#[must_use]
pub fn differences(service: &ManagedStatus) -> SortedMap<String, String> {
    let all: Vec<_> = reports(service).collect();
    let differs = |(name, value): &(&String, &String)| {
        all.iter().any(|(_, other)| other.values.get(*name) != Some(*value))
            && !all.iter().any(|(_, other)| other.pending_restart.contains(*name))
    };
    let describe = |name: &String| {
        let values = all.iter().map(|(node, report)| match report.values.get(name) {
            None => format!("the default on {node}"),
            Some(checksum) if checksum.starts_with('#') => format!("text {checksum} on {node}"),
            Some(value) => format!("{value} on {node}"),
        });
        (name.clone(), values.collect::<Vec<_>>().join(", "))
    };
    all.iter()
        .flat_map(|(_, report)| &report.values)
        .filter(differs)
        .map(|(name, _)| describe(name))
        .collect()
}

/// One line for each thing about the settings that an operator should know.
#[must_use]
pub fn notes(service: &ManagedStatus) -> Vec<String> {
    let mut notes = Vec::new();
    for (node, report) in reports(service) {
        notes.extend(report.fault.iter().map(|why| format!("{node}: not applied: {why}")));
        notes.extend(
            report
                .overridden
                .iter()
                .map(|(name, place)| format!("{node}: {name} is overridden in {place}")),
        );
        if !report.pending_restart.is_empty() {
            let names: Vec<&str> = report.pending_restart.iter().map(String::as_str).collect();
            notes.push(format!("{node}: pending restart for {}", names.join(", ")));
        }
    }
    notes.extend(
        differences(service).iter().map(|(name, values)| format!("{name} differs: {values}")),
    );
    notes
}
