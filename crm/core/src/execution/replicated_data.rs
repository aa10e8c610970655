//! Turns the attributes of replicated resources into a [`DataReport`], and repeats their status
//! checks when the coordinator asks for that (R33).

use super::group::GroupState;
use super::resource::{OpenCall, ResourceState, truncate_line};
use crate::data::data_report::{
    CheckRequest, DataFinding, DataReport, FindingLevel, PeerCopy, Resync,
};
use crate::data::guard::EarlyTakeover;
use crate::data::operation::{DataFacts, OpResult};
use crate::types::id::{NodeId, ResourceId};
use crate::types::time::Time;
use crm_collections::SortedMap;

const PEERS: &str = "peers";
/// This attribute may be derived from secrets, so it is not shown with the others.
pub(super) const SAME_SETTINGS: &str = "same_settings";
/// Reports of hundreds of groups must stay small.
const FINDINGS_MAX: usize = 8;

/// What the agent of one resource has reported about its data.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct DataState {
    /// By host name.
    peers: SortedMap<String, PeerCopy>,
    incomplete: bool,
    is_only_unverified: bool,
    /// The hosts that are configured to have a copy.
    hosts: Vec<String>,
    answers: Option<CheckRequest>,
    findings: Vec<DataFinding>,
    resync: Option<Resync>,
    settings: SortedMap<String, String>,
    discard_command: Option<String>,
    discarded: bool,
    disk_answers: bool,
    awaits_peer: bool,
    generation: Option<String>,
    /// The hosts whose copy differs.
    differing: Vec<String>,
    writes_alone: bool,
    needs_fencing: bool,
}

impl DataState {
    pub(super) fn reports_peers(&self) -> bool {
        !self.peers.is_empty()
    }

    fn unknown_host(&self, resource: &ResourceId, nodes: &[NodeId]) -> Option<DataFinding> {
        let is_node =
            |host: &str| crm_text::called(nodes.iter().map(NodeId::as_str), host).is_some();
        let host = self.hosts.iter().find(|host| !is_node(host))?;
        let text = format!(
            "the host {host} has a copy but is no node of the cluster, so its loss can freeze \
             writes or block a takeover; name the nodes in cluster.yaml as `uname -n` does"
        );
        Some(DataFinding { resource: resource.clone(), level: FindingLevel::Risk, text })
    }

    /// The state of the copy on `node`. If no host name matches that node, the hosts that match no
    /// node stand in for it, such as the nameless peer of DRBD 8.4.
    fn copy_on(&self, node: &NodeId, nodes: &[NodeId]) -> Option<PeerCopy> {
        let worst_of = |wanted: Option<&str>| {
            let node_of = |host: &str| crm_text::called(nodes.iter().map(NodeId::as_str), host);
            self.peers.iter().filter(|(host, _)| node_of(host) == wanted).map(|it| *it.1).max()
        };
        worst_of(Some(node.as_str())).or_else(|| worst_of(None))
    }

    fn differs_from(&self, node: &NodeId, nodes: &[NodeId]) -> bool {
        let node_of = |host: &str| crm_text::called(nodes.iter().map(NodeId::as_str), host);
        self.differing.iter().any(|host| node_of(host).is_none_or(|it| it == node.as_str()))
    }
}

impl ResourceState {
    /// Reads the attribute `peers` from the result of any action. A copy stays behind until it is
    /// reported as current, so that the check after a stop cannot hide what the stop has seen.
    pub(super) fn read_peers(&mut self, open: &OpenCall, result: &OpResult) {
        if !self.spec.has_copies() || open.cancelled {
            return;
        }
        let before = std::mem::take(&mut self.data.peers);
        let reported = match result.attributes.get(PEERS) {
            Some(text) => pairs(text),
            None => before.keys().map(|host| (host.clone(), String::new())).collect(),
        };

        for (host, state) in reported {
            let copy = match (state.as_str(), before.get(&host)) {
                ("current", _) => PeerCopy::Current,
                ("behind", _) | (_, Some(PeerCopy::Behind)) => PeerCopy::Behind,
                _ => PeerCopy::Unknown,
            };
            self.data.peers.insert(host, copy);
        }
        if result.attributes.contains_key(PEERS) {
            let incomplete = result.attributes.get("incomplete");
            self.data.incomplete = incomplete.is_some();
            self.data.is_only_unverified = incomplete.is_some_and(|it| it == "unverified");
        }
        self.data.answers = open.answers;
    }

    /// Reads the other attributes about the data from the result of a status check.
    pub(super) fn read_findings(&mut self, result: &OpResult) {
        // A check that fails early says nothing about the settings.
        if let Some(answer) =
            result.attributes.get("writes_alone").filter(|_| self.spec.is_mirrored())
        {
            self.data.writes_alone = answer == "yes";
        }
        if !self.spec.has_copies() {
            return;
        }
        let levels = [
            ("unfit_", FindingLevel::Unfit),
            ("risk_", FindingLevel::Risk),
            ("note_", FindingLevel::Note),
        ];
        let findings = levels.into_iter().flat_map(|(prefix, level)| {
            let is_meant = move |name: &str| {
                name.strip_prefix(prefix).is_some_and(|number| number.parse::<u8>().is_ok())
            };
            let texts = result.attributes.iter().filter(move |(name, _)| is_meant(name));
            texts.map(move |(_, text)| (level, truncate_line(text)))
        });
        self.data.findings = findings
            .take(FINDINGS_MAX)
            .map(|(level, text)| DataFinding { resource: self.spec.id.clone(), level, text })
            .collect();

        self.data.resync = result.attributes.get("resync_progress").map(|text| {
            let values = pairs(text);
            let number = |name: &str| values.get(name)?.parse().ok();
            Resync {
                done_per_mille: number("done_per_mille"),
                left_bytes: number("left_bytes"),
                left_seconds: number("left_seconds"),
            }
        });
        self.data.discard_command =
            result.attributes.get("discard_command").map(|text| truncate_line(text));
        self.data.discarded = result.attributes.get("discarded").is_some_and(|it| it == "yes");
        self.data.disk_answers = result.attributes.contains_key("disk_answers");
        self.data.needs_fencing = result.attributes.contains_key("needs_fencing");
        self.data.awaits_peer = result.attributes.contains_key("awaits_peer");
        self.data.generation = result.attributes.get("generation").map(|text| truncate_line(text));
        let hosts = |name: &str| {
            let texts = result.attributes.get(name).into_iter();
            texts.flat_map(|text| text.split_whitespace().map(truncate_line)).collect()
        };
        (self.data.hosts, self.data.differing) = (hosts("copy_hosts"), hosts("differing"));
        self.data.settings =
            result.attributes.get(SAME_SETTINGS).map(|text| pairs(text)).unwrap_or_default();
    }
}

impl GroupState {
    /// Takes new facts about the data, and repeats the checks whose result they may change.
    pub(super) fn set_data_facts(&mut self, now: Time, facts: DataFacts) {
        let is_off = |facts: &DataFacts| facts.early_takeover == EarlyTakeover::Off;
        if (facts.freshest != self.data_facts.freshest && self.all_stopped_from(0))
            || is_off(&facts) != is_off(&self.data_facts)
        {
            self.check_data(now);
        }
        if facts.history != self.data_facts.history {
            for resource in self.resources.iter_mut().filter(|it| it.spec.has_copies()) {
                resource.false_alarms = 0;
                resource.data.discarded = false;
                resource.check_soon(now);
            }
        }
        self.data_facts = facts;
    }

    /// Checks the resources that report their peers, now or when their open call has ended.
    pub(super) fn check_data(&mut self, now: Time) {
        for resource in self.resources.iter_mut().filter(|it| it.data.reports_peers()) {
            resource.false_alarms = 0;
            resource.note_event(now);
        }
    }

    pub(super) fn writes_alone(&self) -> bool {
        self.resources.iter().any(|it| it.data.writes_alone)
    }

    /// Whether an agent names the node as the host of a copy. In a pair, the peer needs no name.
    pub(super) fn has_copy_on(&self, node: &NodeId, nodes: &[NodeId]) -> bool {
        let mut hosts =
            self.resources.iter().flat_map(|it| it.data.peers.keys().chain(&it.data.hosts));
        let node_of = |host: &str| crm_text::called(nodes.iter().map(NodeId::as_str), host);
        hosts.any(|host| nodes.len() == 2 || node_of(host) == Some(node.as_str()))
    }

    /// `nodes` are all nodes of the cluster, and `candidates` the other ones that have a copy.
    pub(super) fn data_report(
        &self,
        nodes: &[NodeId],
        candidates: impl Iterator<Item = NodeId>,
    ) -> DataReport {
        let mut report = DataReport { writes_alone: self.writes_alone(), ..DataReport::default() };
        for resource in &self.resources {
            let (id, data) = (&resource.spec.id, &resource.data);
            report.findings.extend(data.findings.iter().cloned());
            report.findings.extend(data.unknown_host(id, nodes));
            report.incomplete |= data.incomplete;
            report.awaits_peer |= data.awaits_peer;
            report.needs_fencing |= data.needs_fencing;
            report.discard_commands.extend(data.discard_command.clone());
            report.resyncs.extend(data.resync.map(|resync| (id.clone(), resync)));
            if !data.settings.is_empty() {
                report.settings.insert(id.clone(), data.settings.clone());
            }
        }

        let incomplete = self.resources.iter().filter(|it| it.data.incomplete);
        report.is_only_unverified =
            incomplete.map(|it| it.data.is_only_unverified).min() == Some(true);

        // The worst state among the resources counts, and an unchecked resource could be the worst.
        // A frozen group reports no copy as current, because its stop would hang.
        let reporting = || self.resources.iter().map(|it| &it.data).filter(|it| it.reports_peers());
        let mut replicated = self.resources.iter().filter(|it| it.spec.has_copies());
        report.discarded = replicated.clone().map(|it| it.data.discarded).min() == Some(true);
        let generations = replicated.clone().map(|it| it.data.generation.as_deref());
        report.generation = generations.collect::<Option<Vec<_>>>().map(|all| all.join(" "));
        report.generation.take_if(|text| text.is_empty());
        report.disk_answers = reporting().map(|data| data.disk_answers).min() == Some(true);
        let at_best =
            match self.frozen.is_none() && replicated.all(|it| it.last_status_at.is_some()) {
                true => PeerCopy::Current,
                false => PeerCopy::Unknown,
            };
        for node in candidates {
            if reporting().any(|data| data.differs_from(&node, nodes)) {
                report.differing.insert(node.clone());
            }
            let worst = reporting().filter_map(|data| data.copy_on(&node, nodes)).max();
            report.peers.extend(worst.map(|copy| (node, copy.max(at_best))));
        }
        report.answers =
            self.data_request.filter(|it| reporting().all(|data| data.answers == Some(*it)));
        report
    }
}

/// Reads `NAME=VALUE NAME=VALUE`.
fn pairs(text: &str) -> SortedMap<String, String> {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
