//! Services whose roles are managed outside the cluster: which machine really is the primary, which
//! one still believes that it is, and what each daemon has been told (I7).

use crate::clock::{MILLI, Micros, SECOND};
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::packet::RoleReport;
use crm_core::data::status::Warning;
use crm_core::model::Group;

const PRIMARY: &str = "primary";
const STANDBY: &str = "standby";
/// The time between two checks by the external manager of the roles.
const TURN: Micros = 500 * MILLI;
/// How long a primary is down before another one is promoted.
const PROMOTES_AFTER: Micros = 2 * SECOND;

#[derive(Clone, Debug, Default)]
pub struct Roles {
    primary: Option<Seat>,
    /// Since when the primary is without power.
    down_since: Option<Micros>,
    /// A former primary that came back and does not know that there is another one.
    stale: Option<Seat>,
    /// The role that was last reported to each daemon instance, by seat.
    told: SortedMap<Seat, (u32, Option<&'static str>)>,
}

impl Roles {
    /// The role that this machine really holds.
    #[must_use]
    pub fn of(&self, seat: Seat) -> &'static str {
        if self.primary == Some(seat) { PRIMARY } else { STANDBY }
    }

    /// What the machine's own database says.
    fn claimed(&self, seat: Seat) -> &'static str {
        if self.stale == Some(seat) { PRIMARY } else { self.of(seat) }
    }
}

impl World {
    /// Replaces a dead primary, sometimes switches over, and reports the roles to the daemons.
    pub(crate) fn roles_turn(&mut self) {
        self.queue.push(self.now + TURN, WorldEvent::RolesTurn);
        let nodes = self.plan.layout.nodes.len();
        let powered: Vec<Seat> = (0..nodes).filter(|seat| self.machines[*seat].powered).collect();
        let alive = self.roles.primary.is_some_and(|seat| powered.contains(&seat));
        let down = if alive { None } else { Some(self.roles.down_since.unwrap_or(self.now)) };
        self.roles.down_since = down;
        // `crm verify` injects its own faults, and no others.
        let troubled = !self.healed && self.plan.layout.file.is_none();
        let switches = alive && troubled && self.random.power.below(40) == 0;
        if self.roles.stale.is_some() && (!troubled || self.random.power.below(40) == 0) {
            // The former primary has been made a standby.
            self.roles.stale = None;
        }
        let promotes = down.is_some_and(|since| self.now >= since + PROMOTES_AFTER);
        if switches || promotes || self.roles.primary.is_none() {
            let others = powered.iter().copied().filter(|seat| Some(*seat) != self.roles.primary);
            if let Some(seat) = others.min_by_key(|seat| (seat + nodes - 1) % nodes) {
                let unaware = promotes && troubled && self.random.power.below(2) == 0;
                self.roles.stale = self.roles.primary.filter(|_| unaware);
                self.roles.primary = Some(seat);
                self.roles.down_since = None;
                let id = self.machines[seat].id.clone();
                self.trace.line(self.now, id.as_str(), "role", format_args!("{PRIMARY}"));
            }
        }
        for seat in powered {
            let machine = &self.machines[seat];
            let run = machine.run;
            if machine.daemon.is_none() || machine.frozen_until.is_some() {
                continue;
            }
            // The daemon's probes of the role sometimes get no answer.
            let lost = troubled && self.random.power.below(30) == 0;
            let role = (!lost).then(|| self.roles.claimed(seat));
            if self.roles.told.insert(seat, (run, role)) != Some((run, role)) {
                let cluster = self.cluster.clone();
                for service in cluster.services.iter().filter(|service| !service.is_managed()) {
                    let role = role.map(str::to_owned);
                    let report = RoleReport { role, attributes: SortedMap::new() };
                    self.give(seat, Input::RoleSeen { service: service.id.clone(), report });
                }
            }
        }
        if !troubled {
            self.choose_real_primary();
        }
    }

    /// R49: the cluster takes the real primary for stale if it has missed its time as a standby, or
    /// if an operator has chosen another one. The administrator then does what the status says.
    fn choose_real_primary(&mut self) -> Option<()> {
        let seat = self.roles.primary?;
        let machine = &self.machines[seat];
        let status = machine.daemon.as_ref()?.node.status(machine.clock.read(self.now));
        let command = status.warning_details.into_iter().find_map(|warning| match warning {
            Warning::StalePrimary { node, group, .. } if node == machine.id && status.quorum => {
                Some(Command::Migrate { group: group?, to: Some(node) })
            }
            _ => None,
        })?;
        self.submit(seat, command).map(drop)
    }

    /// What this run of the daemon believes of its own role.
    #[must_use]
    pub(crate) fn told_role(&self, seat: Seat) -> Option<&'static str> {
        let (run, role) = self.roles.told.get(&seat)?;
        role.filter(|_| *run == self.machines[seat].run)
    }

    /// Whether the true roles allow a group that follows a role on this machine.
    #[must_use]
    pub(crate) fn role_fits(&self, group: &Group, seat: Seat) -> bool {
        let Some(follow) = &group.follow else { return true };
        if let Some(fits) = self.managed_role_fits(follow, seat) {
            return fits;
        }
        let nodes = self.plan.layout.nodes.len();
        let role = self.roles.of(seat);
        let held = (0..nodes).any(|other| {
            self.machines[other].daemon.is_some() && self.roles.of(other) == follow.role
        });
        role == follow.role || (!held && follow.otherwise.as_deref() == Some(role))
    }
}
