//! The kinds of cluster on which the random operator works, and their first configurations.

use super::draft::{Agent, Draft, Resource, Role, Tie, Unit};
use crm_sim::models::agent_log::PRIMARY;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Setup {
    /// Three nodes without groups. The edits do not use `requires`.
    #[default]
    Plain,
    /// The same, with `requires`.
    Requires,
    /// A pair with groups on replicated disks. The link of the replication sometimes fails.
    Replicated,
    /// A pair with PostgreSQL, and groups that follow its roles.
    Postgresql,
    /// A pair without fencing, whose groups need a proxy and a check that sometimes fails.
    Proxy,
}

impl Setup {
    pub(super) fn is_pair(self) -> bool {
        !matches!(self, Setup::Plain | Setup::Requires)
    }

    /// Whether [`super::Operated::set_bad_link`] has a meaning.
    pub(super) fn has_bad_links(self) -> bool {
        matches!(self, Setup::Replicated | Setup::Proxy)
    }

    pub(super) fn first_draft(self) -> Draft {
        let mut draft = Draft { setup: self, lacks_last_node: self.is_pair(), ..Draft::default() };
        match self {
            Setup::Plain | Setup::Requires => {}
            Setup::Replicated => {
                let stack = [Agent::Disk, Agent::Step, Agent::Step];
                draft.groups = vec![unit("db1", 9010, &stack), unit("db2", 9020, &stack)];
            }
            Setup::Postgresql => {
                draft.database = Some(unit("pg", PRIMARY, &[Agent::Step]));
                draft.groups = vec![
                    Unit { follows: Some(Role::Primary), ..unit("rw", 9010, &[Agent::Step]) },
                    Unit { follows: Some(Role::Standby), ..unit("ro", 9020, &[Agent::Step]) },
                ];
            }
            Setup::Proxy => {
                draft.services = vec![unit("proxy", 9010, &[Agent::Step])];
                draft.groups = vec![Unit {
                    prefer: draft.nodes().to_vec(),
                    fails_back: true,
                    ties: vec![(Tie::Needs, 9010)],
                    needs_uplink: true,
                    ..unit("front", 9020, &[Agent::Step])
                }];
            }
        }
        draft
    }
}

fn unit(name: &str, id: u64, agents: &[Agent]) -> Unit {
    let resources = (id..).zip(agents).map(|(id, agent)| Resource::new(id, *agent)).collect();
    Unit { id, name: name.to_owned(), resources, ..Unit::default() }
}
