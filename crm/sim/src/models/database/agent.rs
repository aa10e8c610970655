//! The model of the agent `pgsql`. A call that fails or is killed may have taken effect all the
//! same.

use super::WRITE;
use crate::models::agents::{Child, State};
use crate::queue::Seat;
use crate::world::World;
use crm_core::data::operation::{Action, OpOutcome, OpResult, RoleOrder};
use crm_core::data::replication::{Data, PRIMARY, Position, STANDBY};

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
            let said = self.attributes(number, seat, order).into_iter();
            result.attributes.extend(said.map(|(name, value)| (name.to_owned(), value)));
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

    fn attributes(
        &self,
        number: usize,
        seat: Seat,
        order: &RoleOrder,
    ) -> Vec<(&'static str, String)> {
        let database = &self.databases[number];
        let copy = &database.copies[&seat];
        let at = |position: u64| Position(position).to_string();
        let mut said = vec![("data", format!("{:?}", copy.data).to_lowercase())];
        if copy.data != Data::Empty {
            said.extend([
                ("system", "7".to_owned()),
                ("timeline", copy.log.timeline().to_string()),
                ("fork", at(copy.log.last().1)),
            ]);
            said.extend((!copy.is_primary()).then(|| ("end", at(copy.log.end))));
        }
        said.extend(copy.renewed.map(|request| ("renewed", request.to_string())));
        said.extend(copy.stopped_at.map(|last| ("stopped_at", at(last))));
        said.extend(copy.runs.map(|_| ("position", at(copy.log.end))));
        if copy.is_primary() {
            let name = |seat: &Seat| {
                (self.machines[*seat].id.as_str(), self.connection_name(*seat, order))
            };
            let names: Vec<_> = database.copies.keys().map(name).collect();
            let standbys = names.iter().filter_map(|(node, name)| {
                Some(format!("{node}={}", at(database.flushed_by(seat, name)?)))
            });
            let node =
                |awaited| names.iter().find(|(_, name)| name == awaited).map_or("?", |it| it.0);
            said.extend([
                ("role", PRIMARY.to_owned()),
                ("awaits_any", if copy.awaits_any { "yes" } else { "no" }.to_owned()),
                ("standbys", standbys.collect::<Vec<_>>().join(" ")),
                ("awaits", copy.awaits.iter().map(node).collect::<Vec<_>>().join(" ")),
            ]);
        } else if copy.is_standby() {
            said.push(("role", STANDBY.to_owned()));
            said.extend(copy.streams.then(|| ("streams", "yes".to_owned())));
            let follows = order.primary.as_ref() != Some(&self.machines[seat].id);
            let misnamed = follows && copy.name != self.connection_name(seat, order);
            said.extend(misnamed.then(|| ("misnamed", "yes".to_owned())));
        }
        said
    }
}
