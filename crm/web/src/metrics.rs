//! `/metrics` in the text format of Prometheus.

use crate::status_cache::CachedStatus;
use crm_api::replication::{can_take_over, stream};
use crm_api::{Gravity, OutageLog, is_served};
use crm_core::data::data_report::Resync;
use crm_core::data::replication::SyncState;
use crm_core::data::status::{ManagedStatus, NeedState, NodeState, NodeStatus, Status};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use std::fmt::Write;

/// The text, and which names have their heading.
#[derive(Default)]
struct Page {
    text: String,
    last: &'static str,
}

impl Page {
    /// Writes one value. All values of one metric must be written together.
    fn put(&mut self, name: &'static str, help: &str, labels: &[(&str, &str)], value: f64) {
        if self.last != name {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let _ = write!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}\n");
            self.last = name;
        }
        let labels: Vec<String> =
            labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value))).collect();
        let labels =
            if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        let _ = writeln!(self.text, "{name}{labels} {value}");
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

pub(crate) fn draw(cached: Option<&CachedStatus>, outages: &OutageLog) -> String {
    let mut page = Page::default();
    let is_up = f64::from(u8::from(cached.is_some()));
    page.put("crm_up", "Whether the daemon of this node answers.", &[], is_up);
    if let Some(cached) = cached {
        let status = &cached.snapshot.status;
        cluster(&mut page, cached);
        nodes(&mut page, status);
        links(&mut page, status);
        groups(&mut page, cached, outages);
        replicated_data(&mut page, status);
        services(&mut page, status);
        devices(&mut page, cached);
        own(&mut page, cached);
    }
    if let Some(bytes) = resident() {
        page.put("crm_web_resident_bytes", "Memory of this service.", &[], bytes);
    }
    page.text
}

fn flag(value: bool) -> f64 {
    f64::from(u8::from(value))
}

fn cluster(page: &mut Page, cached: &CachedStatus) {
    let status = &cached.snapshot.status;
    page.put(
        "crm_quorum",
        "Whether a coordinator with a quorum is known.",
        &[],
        flag(status.quorum),
    );
    let on = flag(status.maintenance.is_some());
    page.put("crm_maintenance", "Whether maintenance is on.", &[], on);
    let problems = cached.snapshot.problems();
    for (gravity, word) in
        [(Gravity::Down, "down"), (Gravity::Risk, "risk"), (Gravity::Note, "note")]
    {
        let count = problems.iter().filter(|problem| problem.urgency() == gravity).count();
        let help = "Problems as crm status lists them.";
        page.put("crm_problems", help, &[("gravity", word)], count as f64);
    }
    let epoch = status.epoch.0 as f64;
    page.put("crm_epoch", "Number of the last election; it grows with each.", &[], epoch);
}

fn nodes(page: &mut Page, status: &Status) {
    let all: Vec<&NodeStatus> = status.nodes.iter().chain(&status.witness).collect();
    for node in &all {
        let online = flag(node.state == NodeState::Online);
        page.put(
            "crm_node_online",
            "Whether a node is online.",
            &[("node", node.id.as_str())],
            online,
        );
    }
    for node in &all {
        page.put(
            "crm_node_votes",
            "Whether a node votes.",
            &[("node", node.id.as_str())],
            flag(node.voter),
        );
    }
}

fn links(page: &mut Page, status: &Status) {
    let seconds = |span: Span| span.as_secs_f64();
    type Value = fn(&crm_core::data::status::LinkStatus) -> Option<f64>;
    let values: [(&'static str, &str, Value); 5] = [
        ("crm_link_up", "Whether heartbeats of a node arrive on a link.", |link| {
            Some(flag(link.up))
        }),
        ("crm_link_loss_ratio", "Lost heartbeats of the last thousand.", |link| {
            Some(f64::from(link.loss_per_mille) / 1000.0)
        }),
        ("crm_link_round_trip_seconds", "Median of the recent round trips.", |link| {
            link.round_trip.map(|span| span.as_secs_f64())
        }),
        (
            "crm_link_longest_gap_seconds",
            "Longest time between two heartbeats of a live node.",
            |link| Some(link.longest_gap.as_secs_f64()),
        ),
        (
            "crm_link_supported_deadtime_seconds",
            "The shortest deadtime that this history supports.",
            |link| Some(link.supported_deadtime.as_secs_f64()),
        ),
    ];
    for (name, help, value) in values {
        for node in status.nodes.iter().chain(&status.witness) {
            for link in &node.links {
                let labels = [("node", node.id.as_str()), ("link", &*link.link.to_string())];
                if let Some(value) = value(link) {
                    page.put(name, help, &labels, value);
                }
            }
        }
    }
    let silent = status.nodes.iter().filter_map(|node| Some((node, node.silent_for?)));
    for (node, span) in silent {
        let help = "Time since the last heartbeat of a node.";
        page.put("crm_node_silent_seconds", help, &[("node", node.id.as_str())], seconds(span));
    }
}

fn groups(page: &mut Page, cached: &CachedStatus, outages: &OutageLog) {
    let snapshot = &cached.snapshot;
    for group in &snapshot.status.groups {
        let owner = group.owner.as_ref().map_or("", |owner| owner.as_str());
        let labels = [("group", group.id.as_str()), ("node", owner)];
        let served = flag(is_served(group, &snapshot.status));
        page.put("crm_group_running", "Whether a group is served, and where.", &labels, served);
    }
    for group in &snapshot.status.groups {
        let is_wanted = !group.stopped_by_operator && !snapshot.status.cluster_stopped;
        let is_down = is_wanted && !is_served(group, &snapshot.status);
        let since = snapshot.down_since.get(&group.id).filter(|_| is_down);
        let secs = since.map_or(0.0, |since| snapshot.now.saturating_sub(*since).as_secs_f64());
        let help = "For how long a group that should run has not been served.";
        page.put("crm_group_down_seconds", help, &[("group", group.id.as_str())], secs);
    }
    for (group, totals) in outages.totals() {
        let help = "Moves to another node in the history that is kept.";
        page.put("crm_group_moves_total", help, &[("group", group.as_str())], totals.moves as f64);
    }
    for (group, totals) in outages.totals() {
        let (help, count) = ("Those of the moves that followed a fault.", totals.takeovers as f64);
        page.put("crm_group_takeovers_total", help, &[("group", group.as_str())], count);
    }
    for (group, totals) in outages.totals() {
        let help = "Time without service in the history that is kept.";
        let secs = totals.down.as_secs_f64();
        page.put("crm_group_outage_seconds_total", help, &[("group", group.as_str())], secs);
    }
    for (group, all) in &snapshot.background.availability {
        for (name, period) in [("day", all.day), ("week", all.week), ("month", all.month)] {
            let Some(percent) = period.percent() else { continue };
            let help = "The share of a period in which a group was served, as far as the history covers it.";
            let labels = [("group", group.as_str()), ("period", name)];
            page.put("crm_group_availability_ratio", help, &labels, percent / 100.0);
        }
    }
    for group in &snapshot.status.groups {
        for (node, readiness) in &group.readiness {
            let help =
                "Whether a node has passed the readiness checks of a group that it does not run.";
            let labels = [("group", group.id.as_str()), ("node", node.as_str())];
            page.put("crm_standby_ready", help, &labels, flag(readiness.is_ready()));
        }
    }
    for need in snapshot.status.checks.iter().chain(&snapshot.status.everywhere) {
        for (node, report) in &need.nodes {
            let help = "Whether a named check, or a service that runs on every node, is healthy.";
            let labels = [("name", need.name.as_str()), ("node", node.as_str())];
            page.put("crm_need_healthy", help, &labels, flag(report.state == NeedState::Healthy));
        }
    }
    for budget in cached.cluster.as_deref().into_iter().flat_map(crm_config::budget) {
        if let Some(span) = budget.failover {
            let help = "From the death of a node to the start of its group elsewhere, at worst.";
            let labels = [("group", budget.group.as_str())];
            page.put("crm_failover_budget_seconds", help, &labels, span.as_secs_f64());
        }
    }
}

fn replicated_data(page: &mut Page, status: &Status) {
    for group in status.groups.iter().filter(|it| !it.data.is_empty() || !it.stale_marks.is_empty())
    {
        for node in &status.nodes {
            let help = "Whether a node's copy of a group's data is marked as stale.";
            let labels = [("group", group.id.as_str()), ("node", node.id.as_str())];
            page.put(
                "crm_copy_stale",
                help,
                &labels,
                flag(group.stale_marks.contains_key(&node.id)),
            );
        }
    }

    type Value = fn(Resync) -> Option<f64>;
    let values: [(&'static str, &str, Value); 3] = [
        ("crm_resync_done_ratio", "The finished share of a resync.", |it| {
            Some(it.done_per_mille? as f64 / 1000.0)
        }),
        ("crm_resync_remaining_bytes", "What a resync still has to copy.", |it| {
            Some(it.left_bytes? as f64)
        }),
        ("crm_resync_remaining_seconds", "The estimated time until a resync ends.", |it| {
            Some(it.left_seconds? as f64)
        }),
    ];
    for (name, help, value) in values {
        for group in &status.groups {
            for (resource, progress) in crm_api::resyncs(group) {
                let Some(value) = value(progress) else { continue };
                let labels = [("group", group.id.as_str()), ("resource", resource.as_str())];
                page.put(name, help, &labels, value);
            }
        }
    }
}

fn services(page: &mut Page, status: &Status) {
    for service in &status.services {
        for (node, role) in &service.roles {
            let labels = [
                ("service", service.id.as_str()),
                ("node", node.as_str()),
                ("role", role.as_str()),
            ];
            page.put("crm_service_role", "The role that a service has on a node.", &labels, 1.0);
        }
    }
    type Value = fn(&ManagedStatus, &NodeId) -> Option<f64>;
    let values: [(&'static str, &str, Value); 5] = [
        (
            "crm_standby_streaming",
            "Whether a standby receives its primary's log.",
            |service, node| Some(flag(service.copies.get(node).is_some_and(|copy| copy.streams))),
        ),
        (
            "crm_standby_in_sync",
            "Whether commits wait for a standby that has caught up.",
            |service, node| {
                let is_recorded =
                    service.ledger.as_ref()?.standing(node) == Some(SyncState::InSync);
                Some(flag(is_recorded && service.copies.get(node).is_some_and(|copy| !copy.behind)))
            },
        ),
        (
            "crm_standby_can_take_over",
            "Whether a failover could promote a standby.",
            |service, node| Some(flag(can_take_over(service, node))),
        ),
        (
            "crm_standby_lag_bytes",
            "Log that a streaming standby has not replayed.",
            |service, node| {
                let copy = service.copies.get(node).filter(|copy| copy.streams)?;
                let unsent = stream(service, node).and_then(|stream| stream.lag_bytes);
                Some(copy.lag_bytes.max(unsent)? as f64)
            },
        ),
        (
            "crm_standby_lag_seconds",
            "Age of the last replayed commit while there is more to replay.",
            |service, node| Some(service.copies.get(node)?.lag_age?.as_secs_f64()),
        ),
    ];
    for (name, help, value) in values {
        for service in &status.services {
            let Some(managed) = &service.managed else { continue };
            let Some(ledger) = &managed.ledger else { continue };
            for node in managed.nodes.iter().filter(|node| **node != ledger.primary) {
                let labels = [("service", service.id.as_str()), ("node", node.as_str())];
                value(managed, node).into_iter().for_each(|it| page.put(name, help, &labels, it));
            }
        }
    }
}

fn devices(page: &mut Page, cached: &CachedStatus) {
    let devices = &cached.snapshot.devices;
    for device in devices {
        let level = device.number();
        let mut miswired = cached.snapshot.status.miswired.iter();
        let is_miswired = miswired.any(|it| it.node == device.node && it.number == level);
        let ok = flag(device.problem.is_none() && !is_miswired);
        let labels =
            [("node", device.node.as_str()), ("level", &*level), ("agent", &*device.agent)];
        page.put(
            "crm_fence_device_usable",
            "Whether this node could use a fencing device.",
            &labels,
            ok,
        );
    }
    for device in devices {
        let level = device.number();
        let labels =
            [("node", device.node.as_str()), ("level", &*level), ("agent", &*device.agent)];
        if let Some(secs) = device.proved_secs {
            let help = "Age of the last proof that a fencing device can be used.";
            page.put("crm_fence_proof_age_seconds", help, &labels, secs as f64);
        }
    }
}

fn own(page: &mut Page, cached: &CachedStatus) {
    let Some(version) = &cached.version else { return };
    let labels = [("version", &*version.version), ("node", version.node.as_str())];
    page.put("crm_daemon_info", "The daemon of this node.", &labels, 1.0);
    page.put("crm_daemon_uptime_seconds", "Since its start.", &[], version.uptime_secs as f64);
    if let Some(bytes) = version.heap_bytes {
        page.put("crm_daemon_heap_bytes", "Memory that the daemon uses.", &[], bytes as f64);
    }
    if let Some(turn) = version.longest_turn_us {
        let help = "The longest time that the daemon did not look at its links.";
        page.put("crm_daemon_longest_turn_seconds", help, &[], turn as f64 / 1e6);
    }
}

fn resident() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().trim_end_matches(" kB").parse::<f64>().ok()? * 1024.0)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_sample_dashboard_and_rules_name_only_metrics_of_this_file() {
        let dashboard = include_str!("../../../dist/monitoring/grafana.json");
        serde_json::from_str::<serde_json::Value>(dashboard).expect("JSON");
        for sample in [dashboard, include_str!("../../../dist/monitoring/alerts.yml")] {
            let words = sample.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let names: Vec<&str> = words.filter(|word| word.starts_with("crm_")).collect();
            assert!(!names.is_empty());
            for name in names {
                assert!(include_str!("metrics.rs").contains(&format!("\"{name}\"")), "{name}");
            }
        }
    }
}
