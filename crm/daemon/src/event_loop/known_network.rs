//! Remembers the router and some neighbours while this node is part of a working cluster. After a
//! boot, one of them must answer before the node goes on alone (R16).

use crate::links::parse_address;
use crate::store::replace_file;
use crm_agents::{ClusterAddresses, Landmark, find_landmarks};
use crm_collections::SortedSet;
use crm_core::data::address_probe::GroupAddress;
use crm_core::data::record::{Record, Voters};
use crm_core::model::Cluster;
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::{spawn_blocking, spawn_local};

const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const LANDMARKS_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct KnownNetwork {
    survey: Rc<RefCell<Survey>>,
    /// `None` until a record has been applied.
    voters: Option<Voters>,
    refresh: Rc<Notify>,
}

/// The blocking work, with all that it needs.
#[derive(Clone, Debug)]
pub(super) struct Survey {
    file: PathBuf,
    /// `None` if the network tells nothing: the node has no peer, or reaches it by loopback.
    cluster: Option<ClusterAddresses>,
}

impl KnownNetwork {
    pub(super) fn new(state: &Path) -> KnownNetwork {
        let survey = Survey { file: state.join("network"), cluster: None };
        KnownNetwork { survey: Rc::new(survey.into()), voters: None, refresh: Rc::default() }
    }

    pub(super) fn configure(&self, cluster: &Cluster) {
        let links = cluster.nodes.iter().flat_map(|node| &node.links);
        let members = links.chain(cluster.witness.iter().map(|witness| &witness.address));
        let members = members.filter_map(|it| parse_address(it, cluster.timing.port).ok());
        let members = Vec::from_iter(members.map(|it| it.ip()));
        let groups = cluster.groups.iter().flat_map(GroupAddress::all_of);
        let groups = groups.filter_map(|it| Some((it.address.parse().ok()?, it.interface)));

        let has_network = cluster.nodes.len() > 1 && !members.iter().any(|ip| ip.is_loopback());
        self.survey.borrow_mut().cluster =
            has_network.then(|| ClusterAddresses { members, groups: groups.collect() });
    }

    /// Begins to learn with the first applied record. A change of the voters may leave this node
    /// alone, so it does not wait for the next round.
    pub(super) fn note_applied(&mut self, record: &Record) {
        if self.voters.as_ref() == Some(&record.voters) || self.survey.borrow().cluster.is_none() {
            return;
        }
        if self.voters.replace(record.voters.clone()).is_some() {
            return self.refresh.notify_one();
        }

        let (survey, refresh) = (self.survey.clone(), self.refresh.clone());
        spawn_local(async move {
            loop {
                let survey = survey.borrow().clone();
                if let Ok(Err(error)) = spawn_blocking(move || survey.learn()).await {
                    crate::log::debug(format_args!("the network is not remembered: {error}"));
                }
                let _ = tokio::time::timeout(REFRESH_INTERVAL, refresh.notified()).await;
            }
        });
    }

    pub(super) fn survey(&self) -> Survey {
        self.survey.borrow().clone()
    }
}

impl Survey {
    fn load(&self) -> Vec<Landmark> {
        let bytes = std::fs::read(&self.file).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    fn learn(&self) -> Result<(), String> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        let known = self.load();
        let found = find_landmarks(cluster, &known).map_err(|failure| failure.reason)?;
        let merged = merge(&known, found);
        if merged == known {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&merged).map_err(|error| error.to_string())?;
        replace_file(&self.file, &bytes, 0o600).map_err(|error| error.to_string())
    }

    /// The addresses of the remembered machines, unless one of them answers. A node that has never
    /// had a neighbour has nothing to compare its network with.
    pub(super) fn missing_landmarks(&self) -> Option<SortedSet<String>> {
        let (cluster, known) = (self.cluster.as_ref()?, self.load());
        if known.is_empty() {
            return None;
        }
        let found = find_landmarks(cluster, &known).unwrap_or_default();
        let is_recognised = found.iter().any(|it| known.iter().any(|old| old.is_same_machine(it)));
        (!is_recognised).then(|| known.iter().map(|it| it.ip.to_string()).collect())
    }
}

/// A machine that is silent now stays, until another one has its address or needs its place.
fn merge(known: &[Landmark], found: Vec<Landmark>) -> Vec<Landmark> {
    let silent = known.iter().filter(|old| found.iter().all(|it| it.ip != old.ip));
    let mut all = Vec::from_iter(found.iter().chain(silent).cloned());
    all.sort_by_key(|it| {
        let is_new = !known.iter().any(|old| old.is_same_machine(it));
        (!it.is_router, !found.contains(it), is_new, it.ip)
    });
    all.truncate(LANDMARKS_MAX);
    // The same machines in another order need no write.
    all.sort_by_key(|it| (it.ip, it.mac));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(host: u8, card: u8) -> Landmark {
        Landmark { ip: [192, 0, 2, host].into(), mac: [card; 6], is_router: host == 1 }
    }

    #[test]
    fn a_silent_router_stays_known_and_a_replaced_one_does_not() {
        let known = [machine(1, 1), machine(2, 2)];
        assert_eq!(merge(&known, Vec::new()), known);
        assert_eq!(merge(&known, vec![machine(1, 9)]), [machine(1, 9), machine(2, 2)]);

        let crowded = merge(&known, (10..30).map(|host| machine(host, host)).collect());
        assert_eq!(crowded.len(), LANDMARKS_MAX);
        assert!(crowded.contains(&known[0]) && !crowded.contains(&known[1]), "{crowded:?}");
    }
}
