//! Finds the replicas that stay connected to an asynchronous primary with a score, but fall behind.
//!
//! Such a primary does not report its standbys. The two nodes read their positions at different
//! times, so a replica is judged by a position that the primary had well before its own check.

use crate::data::record::{GrantState, Record};
use crate::data::replication::{Position, Server};
use crate::model::{Service, SyncMode};
use crate::planning::scene::Scene;
use crate::types::id::{NodeId, ServiceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

pub(crate) type Replicas = SortedSet<(ServiceId, NodeId)>;

/// The replicas that seem to be behind.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct ReplicaLag(SortedMap<(ServiceId, NodeId, Limit), Target>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Limit {
    /// `max_lag`
    Bytes,
    /// `max_lag_age`
    Age,
}

/// A position of the primary that a replica has to reach, or to come close to.
#[derive(Clone, Copy, Debug, Hash)]
struct Target {
    position: Position,
    due: Time,
}

impl ReplicaLag {
    /// Returns the replicas that have missed a target, and have not reached it since.
    pub(super) fn update(&mut self, scene: Scene<'_>, next: &Record) -> Replicas {
        let (mut before, mut lagging) = (std::mem::take(&mut self.0), Replicas::new());
        for service in scene.cluster.managed().filter(|it| it.sync == SyncMode::Off) {
            let Some(written) = primary_position(scene, next, service) else { continue };
            let (max_bytes, max_age) = service.lag_limits();
            let limits = [(Limit::Bytes, max_bytes, service.interval), (Limit::Age, 0, max_age)];

            for node in &service.nodes {
                let copy = scene.copy_on(service, node).filter(|copy| copy.streams);
                let Some(received) = copy.and_then(|copy| copy.position) else { continue };
                for (limit, tolerance, time) in limits {
                    // A target beyond the primary's position is from a log that was reset.
                    let is_open = |target: &Target| {
                        target.position <= written
                            && target.position.0.saturating_sub(received.0) > tolerance
                    };
                    let key = (service.id.clone(), node.clone(), limit);
                    let due = scene.now() + time + service.interval;
                    let targets = [before.remove(&key), Some(Target { position: written, due })];
                    let Some(target) = targets.into_iter().flatten().find(is_open) else {
                        continue;
                    };

                    if scene.now() >= target.due {
                        lagging.insert((service.id.clone(), node.clone()));
                    }
                    self.0.insert(key, target);
                }
            }
        }
        lagging
    }

    pub(super) fn next_due(&self, now: Time) -> Option<Time> {
        self.0.values().map(|target| target.due).filter(|due| *due > now).min()
    }
}

/// `None` unless a primary with a score serves. Its failure must not count against a replica.
fn primary_position(scene: Scene<'_>, next: &Record, service: &Service) -> Option<Position> {
    let grant = next.grants.get(&service.group_id())?;
    let copy = scene.copy_on(service, &grant.owner)?;
    let serves = grant.state == GrantState::Held
        && copy.server == Server::Primary
        && copy.under >= grant.since;
    copy.position.filter(|_| serves && copy.standbys_report_themselves())
}
