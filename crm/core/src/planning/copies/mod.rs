//! The copies of replicated data such as DRBD's: which are stale, and which moves they allow.
//!
//! This folder writes `stale_marks`, `guards`, `second_copies` and `complete_copies` in the record.

mod complete_copies;
mod doubtful_copies;
mod early_takeover;
mod guards;
mod hung_disks;
mod last_good_copy;
mod rolled_back_copies;
mod second_copies;
mod shutdown_wait;
mod stale_copies;
mod successors;

pub(crate) use complete_copies::{forget_written_copies, update_complete_copies};
pub(crate) use doubtful_copies::mark_doubtful_copies;
pub(crate) use early_takeover::{due_takeovers, early_successor, valid_guard};
pub(crate) use guards::{guard_new_owners, note_displaced_owners, note_stopped_owner};
pub(crate) use hung_disks::nodes_to_reboot;
pub(crate) use shutdown_wait::ShutdownWaits;
pub(crate) use successors::stays_for_copy;

use crate::data::data_report::Successor;
use crate::data::record::Record;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::placement::{NodeSituation, Placement, Stay};
use crate::planning::effect::Effect;
use crate::planning::requests::{Question, Requests};
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{Epoch, GroupId, NodeId};
use crm_collections::SortedMap;
use hung_disks::{HungDisks, kept_until_reboot};
use last_good_copy::LastGoodCopies;

/// What the coordinator remembers about the copies from one plan to the next.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Copies {
    /// The open requests for a new check of a group's data.
    data_checks: Requests,
    hung_disks: HungDisks,
    last_good_copies: LastGoodCopies,
    shutdown_waits: ShutdownWaits,
}

/// A node that may run a group although it is to be emptied, and why.
pub(crate) struct Kept {
    pub(crate) node: NodeId,
    pub(crate) cause: Stay,
}

/// Records the copies that the reports show to be stale, or to run without a grant.
pub(crate) fn note_reported_copies(scene: Scene<'_>, next: &mut Record, out: &mut Outbox<Effect>) {
    rolled_back_copies::mark_rolled_back_copies(scene, next, out);
    stale_copies::mark_stale_copies(scene, next, out);
    second_copies::note_second_copies(scene, next);
}

impl Copies {
    pub(crate) fn new(epoch: Epoch) -> Copies {
        Copies {
            data_checks: Requests::new(epoch),
            hung_disks: HungDisks::default(),
            last_good_copies: LastGoodCopies::default(),
            shutdown_waits: ShutdownWaits::default(),
        }
    }

    pub(crate) fn requests(&self) -> &Requests {
        &self.data_checks
    }

    pub(crate) fn shutdown_waits(&self) -> &ShutdownWaits {
        &self.shutdown_waits
    }

    /// The frozen groups of this owner that another node could take.
    pub(crate) fn successors_of(&self, owner: &NodeId) -> SortedMap<GroupId, Successor> {
        self.hung_disks.successors_of(owner)
    }

    /// The groups that `placement` leaves down only because their node is to be emptied (R45, R47).
    pub(crate) fn kept_groups(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
        to_reboot: &SortedMap<NodeId, String>,
        placement: &Placement,
        wake_up: &mut WakeUp,
        out: &mut Outbox<Effect>,
    ) -> SortedMap<GroupId, Kept> {
        let Copies { last_good_copies, shutdown_waits, .. } = self;
        shutdown_waits.update(scene, next);
        wake_up.at(shutdown_waits.next_due());

        let mut kept = kept_until_reboot(next, to_reboot, placement);
        kept.extend(last_good_copies.kept_groups(
            scene,
            next,
            nodes,
            to_reboot,
            shutdown_waits,
            placement,
        ));
        shutdown_waits.log_waits(&kept, out);
        kept
    }

    /// Keeps exactly these questions open. A new one does not wait for the next heartbeat.
    pub(crate) fn request_data_checks(
        &mut self,
        env: &Env,
        questions: Vec<Question>,
        out: &mut Outbox<Effect>,
    ) {
        let own = env.id.clone();
        let asked = self.data_checks.ask(questions);
        let requests = self.data_checks.addressed_to(&own);
        out.push(Effect::CheckData(requests));
        for node in asked.iter().filter(|node| **node != own) {
            out.push(Effect::SendHeartbeat(node.clone()));
        }
    }
}
