//! Draws edits and commands.

use super::Setup;
use super::draft::{Agent, Draft, Resource, Role, Tie, Unit};
use crm_core::data::command::Command;
use crm_core::data::status::Status;
use crm_core::types::id::{GroupId, NodeId};
use crm_sim::random::Random;

const GROUPS_MAX: usize = 5;
const SERVICES_MAX: usize = 2;

pub(super) struct Editor {
    pub(super) rng: Random,
    setup: Setup,
    /// The constraints between groups that it draws from.
    ties: &'static [Tie],
    last_number: u64,
}

impl Editor {
    pub(super) fn new(rng: Random, setup: Setup) -> Editor {
        let ties: &[Tie] = match setup {
            Setup::Plain => &[Tie::RunsWith, Tie::StartsAfter, Tie::Avoids],
            _ => &[Tie::RunsWith, Tie::StartsAfter, Tie::Requires, Tie::Avoids],
        };
        Editor { rng, setup, ties, last_number: 0 }
    }

    fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        all.get(self.rng.index(all.len())).cloned()
    }

    fn resource(&mut self) -> Resource {
        let agent = if self.rng.chance(300) { Agent::Script } else { Agent::Step };
        Resource::new(self.number(), agent)
    }

    fn group(&mut self) -> Unit {
        let mut group = self.unit('g');
        if self.setup.is_pair() && self.rng.chance(600) {
            match self.setup {
                Setup::Replicated => {
                    group.resources.insert(0, Resource::new(self.number(), Agent::Disk))
                }
                Setup::Postgresql => group.follows = self.pick(&[Role::Primary, Role::Standby]),
                _ => group.needs_uplink = true,
            }
        }
        group
    }

    fn unit(&mut self, prefix: char) -> Unit {
        let id = self.number();
        Unit {
            id,
            name: format!("{prefix}{id}"),
            resources: vec![self.resource()],
            ..Unit::default()
        }
    }

    /// The result may be invalid, or unchanged.
    pub(super) fn edit(&mut self, old: &Draft) -> Draft {
        let mut draft = old.clone();
        for _ in 0..self.pick(&[1, 1, 1, 2, 3]).unwrap_or(1) {
            self.edit_once(&mut draft);
        }

        let (ids, nodes) = (Vec::from_iter(draft.units().map(|unit| unit.id)), draft.nodes());
        for unit in draft.groups.iter_mut().chain(&mut draft.services) {
            unit.ties.retain(|(_, other)| ids.contains(other));
            // The role alone decides where an address runs. Other groups may be tied to it.
            unit.ties.retain(|(tie, _)| unit.follows.is_none() || *tie == Tie::Needs);
            unit.prefer.retain(|node| nodes.contains(node));
        }
        draft
    }

    fn edit_once(&mut self, draft: &mut Draft) -> Option<()> {
        let (nodes, count) = (draft.nodes(), draft.groups.len());
        let (one, other) = (self.rng.index(count), self.rng.index(count));
        let service = self.rng.index(draft.services.len());
        match self.rng.below(40) {
            _ if count < 2 => draft.groups.push(self.group()),
            0..3 if count < GROUPS_MAX => draft.groups.insert(one, self.group()),
            0..4 => _ = draft.groups.remove(one),
            4 => draft.groups.swap(one, other),
            5..7 if draft.services.len() < SERVICES_MAX => draft.services.push(self.unit('s')),
            5..7 => _ = draft.services.remove(service),
            7..10 if self.setup == Setup::Proxy => draft.groups[one].needs_uplink ^= true,
            7..10 if self.setup.is_pair() => self.edit_database(draft)?,
            7 => draft.lacks_last_node ^= true,
            8..10 => draft.lacks_last_node = false,

            10..15 => {
                let tie = (self.pick(self.ties)?, draft.groups[other].id);
                draft.groups[one].ties.push(tie);
            }
            15..17 => draft.groups[one].ties.push((Tie::Needs, draft.services.get(service)?.id)),
            17..19 => draft.groups[one].ties.clear(),
            19 => draft.groups[one].fails_back ^= true,

            20..22 => {
                let at = self.rng.index(draft.groups[one].resources.len() + 1);
                draft.groups[one].resources.insert(at, self.resource());
                draft.groups[one].resources.truncate(3);
            }
            22 => draft.groups[one].resources.reverse(),
            23 => _ = draft.groups[one].resources.pop(),
            24..26 => {
                let mut moved = draft.groups[one].resources.pop()?;
                moved.version += self.rng.below(2) * u64::from(moved.agent == Agent::Step);
                draft.groups[other].resources.push(moved);
            }
            26..34 => self.edit_unit(&mut draft.groups[one], nodes)?,
            _ => self.edit_unit(draft.services.get_mut(service)?, nodes)?,
        }
        draft.groups.retain(|group| !group.resources.is_empty());
        Some(())
    }

    /// Makes one resource of a group fail everywhere, or adds one that does. Returns whether the
    /// cluster can deal with that without a stop: the checks see it, or it is appended.
    pub(super) fn slip(&mut self, draft: &mut Draft) -> Option<bool> {
        let group = self.rng.index(draft.groups.len());
        let resources = &mut draft.groups.get_mut(group)?.resources;
        let at = self.rng.index(resources.len() + 1);
        let is_appended = at == resources.len();
        if is_appended || resources[at].agent != Agent::Step || self.rng.chance(300) {
            resources.insert(at, Resource::new(self.number(), Agent::Step));
        }
        let is_seen = self.rng.chance(500);
        resources[at].version = self.number() * 2 + u64::from(!is_seen);
        resources[at].fails_on = Some("all");
        Some(is_seen || is_appended)
    }

    fn edit_database(&mut self, draft: &mut Draft) -> Option<()> {
        let nodes = draft.nodes();
        let database = draft.database.as_mut()?;
        if self.rng.chance(500) {
            draft.database_version += 1;
        } else {
            database.prefer = vec![self.pick(nodes)?];
            database.fails_back = self.rng.chance(500);
        }
        Some(())
    }

    fn edit_unit(&mut self, unit: &mut Unit, nodes: &[&'static str]) -> Option<()> {
        let kind = self.rng.below(10);
        if kind < 3 {
            unit.prefer = nodes.to_vec();
            unit.prefer.rotate_left(self.rng.index(nodes.len()));
            unit.prefer.truncate(1 + self.rng.index(nodes.len()));
            unit.only_preferred = self.rng.chance(300);
            return Some(());
        }

        // One kind of edit changes both the name and a parameter.
        if kind < 6 {
            unit.name = format!("{}{}", &unit.name[..1], self.number());
        }
        let at = self.rng.index(unit.resources.len());
        let resource =
            unit.resources.get_mut(at).filter(|it| kind >= 5 && it.agent == Agent::Step)?;
        resource.version = self.number();
        resource.fails_on = match kind {
            8 => Some("all"),
            9 => self.pick(nodes),
            _ => None,
        };
        Some(())
    }

    /// Commands that end a stop, a standby or a maintenance are likely, so that much runs.
    pub(super) fn command(&mut self, draft: &Draft, status: &Status) -> Option<Command> {
        let mut undoing = Vec::new();
        undoing.extend(status.cluster_stopped.then_some(Command::StartCluster));
        undoing.extend(
            status.maintenance.as_ref().map(|_| Command::Maintenance { on: false, lasts: None }),
        );
        undoing.extend(status.maintained.keys().map(|id| Command::Maintain {
            group: id.clone(),
            on: false,
            lasts: None,
        }));
        let emptied = status.nodes.iter().filter(|node| node.standby);
        undoing.extend(emptied.map(|node| Command::Online { node: node.id.clone() }));
        let stopped = draft.units().filter(|unit| super::moment::is_stopped(unit, status));
        undoing.extend(
            stopped
                .filter(|_| !status.cluster_stopped)
                .map(|it| Command::Start { group: GroupId::new(&it.name) }),
        );
        if self.rng.chance(300 * undoing.len() as u64) {
            return self.pick(&undoing);
        }

        let group = GroupId::new(&self.pick(&Vec::from_iter(draft.units()))?.name);
        let node = NodeId::new(self.pick(draft.nodes())?);
        Some(match self.rng.below(30) {
            0..4 => Command::Stop { group },
            4..8 => Command::Restart { group },
            8..17 => Command::Migrate { group, to: self.rng.chance(600).then_some(node) },
            17..22 => Command::Standby { node },
            22..25 => Command::Clear {
                group: self.rng.chance(600).then_some(group),
                node: self.rng.chance(200).then_some(node),
            },
            25..28 => Command::Maintain { group, on: true, lasts: None },
            28 => Command::Maintenance { on: true, lasts: None },
            _ => Command::StopCluster,
        })
    }
}
