//! The model of the agent `pgsql`. A call that fails or is killed may have taken effect all the
//! same.

use super::WRITE;
use crate::models::agents::{Child, State};
use crate::queue::Seat;
use crate::world::World;
use crm_core::data::operation::{Action, OpOutcome, OpResult, RoleOrder};
use crm_metadata::replica::{Data, LogEnd, Position, ReplicaReport, Role};

impl World {
    /// Ends a call for a managed service, and decides its effect and its result.
    pub(crate) fn database_call_ends(&mut self, seat: Seat, child: &Child, result: &mut OpResult) {
        let number = self.databases.iter().position(|database| database.key == child.key);
        let (Some(number), Some(order)) = (number, &child.roles) else { return };
        let done = result.outcome == OpOutcome::Done;
        if !done && self.random.agents.chance(500) {
            return;
        }

        let role_before = self.databases[number].role(seat);
        let works = match child.action {
            Action::Status => true,
            Action::Start => self.start_server(number, seat, order, done),
            Action::Promote => self.promote_server(number, seat, order),
            Action::Sync => self.await_standbys(number, seat, order),
            Action::Stop | Action::Demote => {
                self.stop_server(number, seat, done);
                true
            }
        };
        self.log_role(seat, role_before, self.databases[number].role(seat));

        let copy = self.databases[number].copy(seat);
        let state = if copy.is_primary() { State::Running } else { State::Stopped };
        self.machines[seat].agents.set(&child.key, state);
        if done && !works {
            result.outcome = OpOutcome::Failed { code: 1 };
        } else if done {
            if child.action == Action::Status && copy.runs.is_none() {
                result.outcome = OpOutcome::NotRunning;
            }
            result.attributes.extend(self.replica_report(number, seat, order).to_attributes());
        }
    }

    fn start_server(&mut self, number: usize, seat: Seat, order: &RoleOrder, whole: bool) -> bool {
        let Some(primary) = order.primary.as_ref().and_then(|node| self.seat_of(node)) else {
            return false;
        };
        let name = self.connection_name(seat, order);
        let reached = self.serves(number, primary, seat);
        let database = &mut self.databases[number];
        let source = reached.then(|| database.copy(primary).log.clone());
        let copy = database.copy(seat);
        let renews = order.renew.is_some() && order.renew != copy.renewed;
        if primary != seat && copy.is_standby() && copy.name != name {
            copy.ends();
        }
        match (copy.data, source) {
            (Data::Primary | Data::Standby, _) if primary == seat => {}
            _ if primary == seat || copy.is_primary() => return false,
            _ if copy.is_standby() => {}
            (Data::Standby, None) if !renews => {}
            (_, None) => return false,
            (Data::Primary | Data::Standby, Some(log)) if !renews && copy.log.can_follow(&log) => {
                copy.data = Data::Standby;
            }
            // A rewind or a new copy. An interrupted one leaves the data unusable.
            (_, Some(log)) => {
                (copy.log, copy.data) = (log, Data::Rewinding);
                if !whole {
                    return false;
                }
                copy.renewed = order.renew.or(copy.renewed);
            }
        }
        if primary != seat {
            (copy.follows, copy.awaits, copy.name) = (Some(primary), Vec::new(), name);
        }
        (copy.runs, copy.stopped_at) = (Some(self.machines[seat].boot), None);
        true
    }

    fn promote_server(&mut self, number: usize, seat: Seat, order: &RoleOrder) -> bool {
        let copy = self.databases[number].copy(seat);
        if copy.is_standby() && copy.data == Data::Standby {
            self.the_latest_standby_is_promoted(number, seat);
            let database = &mut self.databases[number];
            database.lines += 1;
            let (line, copy) = (database.lines, database.copy(seat));
            copy.log.fork(line);
            (copy.data, copy.streams, copy.follows) = (Data::Primary, false, None);
        }
        self.await_standbys(number, seat, order)
    }

    fn await_standbys(&mut self, number: usize, seat: Seat, order: &RoleOrder) -> bool {
        let awaits = order.sync.iter().filter_map(|node| self.seat_of(node));
        let awaits = awaits.map(|standby| self.connection_name(standby, order)).collect();
        let copy = self.databases[number].copy(seat);
        if copy.is_primary() {
            (copy.awaits, copy.awaits_any) = (awaits, order.sync_any);
        }
        copy.is_primary()
    }

    /// A primary that shuts down in order sends its last record to the standbys that stream.
    fn stop_server(&mut self, number: usize, seat: Seat, in_order: bool) {
        let database = &mut self.databases[number];
        let standbys: Vec<Seat> = database.standbys_of(seat).map(|(at, _)| *at).collect();
        let copy = database.copy(seat);
        if copy.is_primary() && in_order {
            copy.stopped_at = Some(copy.log.end);
            copy.log.end += WRITE;
            standbys.into_iter().for_each(|standby| self.replicate(number, standby, u64::MAX));
        }
        self.databases[number].copy(seat).ends();
    }

    fn connection_name(&self, seat: Seat, order: &RoleOrder) -> String {
        let node = &self.machines[seat].id;
        order.names.get(node).cloned().unwrap_or_else(|| node.to_string())
    }

    fn replica_report(&self, number: usize, seat: Seat, order: &RoleOrder) -> ReplicaReport {
        let database = &self.databases[number];
        let copy = &database.copies[&seat];
        let mut report = ReplicaReport {
            data: Some(copy.data),
            renewed: copy.renewed.map(|request| request.to_string()),
            stopped_at: copy.stopped_at.map(Position),
            position: copy.runs.map(|_| Position(copy.log.end)),
            ..ReplicaReport::default()
        };
        if copy.data != Data::Empty {
            report.system = Some("7".to_owned());
            report.timeline = Some(copy.log.timeline());
            report.fork = Some(Position(copy.log.last().1));
            report.end = (!copy.is_primary()).then_some(LogEnd::At(Position(copy.log.end)));
        }

        if copy.is_primary() {
            let name = |seat: &Seat| {
                (self.machines[*seat].id.as_str(), self.connection_name(*seat, order))
            };
            let names: Vec<_> = database.copies.keys().map(name).collect();
            let standbys = names.iter().filter_map(|(node, name)| {
                Some(((*node).to_owned(), Position(database.flushed_by(seat, name)?)))
            });
            let node =
                |awaited| names.iter().find(|(_, name)| name == awaited).map_or("?", |it| it.0);
            report.role = Some(Role::Primary);
            report.standbys = standbys.collect();
            report.awaits = Some(copy.awaits.iter().map(node).map(str::to_owned).collect());
            report.awaits_any = Some(copy.awaits_any);
        } else if copy.is_standby() {
            let follows = order.primary.as_ref() != Some(&self.machines[seat].id);
            report.role = Some(Role::Standby);
            report.streams = copy.streams.then_some(true);
            report.misnamed = follows && copy.name != self.connection_name(seat, order);
        }
        report
    }
}
