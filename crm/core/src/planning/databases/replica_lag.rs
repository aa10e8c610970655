//! Stops counting a replica that stays connected, but falls far behind a primary with a score.
//!
//! Such a primary does not report its standbys. The two nodes read their positions at different
//! times, so a replica is judged by a position that the primary had well before its own check.

use crate::data::record::{GrantState, Record};
use crate::data::replication::{Position, Server};
use crate::data::status::event::{Event, EventData};
use crate::model::Service;
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::types::id::{NodeId, ServiceId};
use crate::types::time::Time;
use crm_collections::SortedMap;

/// The replicas that count, and seem to be far behind.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct ReplicaLag(SortedMap<(ServiceId, NodeId), Target>);

/// A position of the primary that a replica has to come close to.
#[derive(Clone, Copy, Debug, Hash)]
struct Target {
    position: Position,
    due: Time,
}

impl ReplicaLag {
    pub(crate) fn drop_lagging_replicas(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        out: &mut Outbox<Effect>,
    ) {
        let mut before = std::mem::take(&mut self.0);
        for service in scene.cluster.managed() {
            let Some(written) = primary_position(scene, next, service) else { continue };
            let Some(ledger) = next.ledgers.get_mut(&service.id) else { continue };
            let (max_bytes, max_age) = service.lag_limits();
            let due = scene.now() + max_age + service.interval;

            for node in Vec::from_iter(ledger.standbys.keys().cloned()) {
                let copy = scene.copy_on(service, &node).filter(|copy| copy.streams);
                let Some(received) = copy.and_then(|copy| copy.position) else { continue };

                // A target beyond the primary's position is from a log that was reset.
                let is_open = |target: &Target| {
                    target.position <= written
                        && target.position.0.saturating_sub(received.0) > max_bytes
                };
                let key = (service.id.clone(), node.clone());
                let targets = [before.remove(&key), Some(Target { position: written, due })];
                let Some(target) = targets.into_iter().flatten().find(is_open) else { continue };
                if scene.now() < target.due {
                    self.0.insert(key, target);
                    continue;
                }

                ledger.standbys.remove(&node);
                if !service.policy.never_promote.contains(&node) {
                    let (group, service) = (service.group_id(), service.id.clone());
                    let data = EventData::StandbyOutOfSync { node, service, synchronous: false };
                    out.event(Event::from(data).group(&group));
                }
            }
        }
    }

    pub(crate) fn next_due(&self) -> Option<Time> {
        self.0.values().map(|target| target.due).min()
    }
}

/// `None` unless a primary with a score serves. Its failure must not count against a replica.
fn primary_position(scene: Scene<'_>, next: &Record, service: &Service) -> Option<Position> {
    let grant = next.grants.get(&service.group_id())?;
    let copy = scene.copy_on(service, &grant.owner)?;
    let serves = grant.state == GrantState::Held
        && copy.server == Server::Primary
        && copy.under >= grant.since;
    copy.position.filter(|_| serves && copy.score.is_some())
}
