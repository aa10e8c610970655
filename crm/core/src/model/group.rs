//! A group: resources in order, on one node at a time.

use super::Resource;
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// An ordered list of resources that run on exactly one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub id: GroupId,
    /// Nodes in order of preference. Nodes not named may still run it, after these, in file
    /// order, unless `only_preferred`.
    pub prefer: Vec<NodeId>,
    /// Never run it on a node that `prefer` does not name.
    pub only_preferred: bool,
    pub failback: Failback,
    pub on_disk_error: OnDiskError,
    /// Started in this order, stopped in reverse (I2).
    pub resources: Vec<Resource>,
    /// Must be on the same node as these groups, and down while one of them is stopped.
    pub runs_with: Vec<GroupId>,
    /// Must not be on the same node as these groups, as long as another node is available.
    pub avoids: Vec<GroupId>,
    /// Starts only when these groups run (anywhere); where several stop, it stops before them.
    pub starts_after: Vec<GroupId>,
    /// Those of `starts_after` that it never runs without (R38). Not stored in the record.
    #[serde(skip)]
    pub requires: Vec<GroupId>,
    /// Must be where a service holds a role.
    pub follow: Option<Follow>,
    /// Higher is placed first.
    pub priority: i32,
    pub restart: RestartPolicy,
    /// A failure is forgotten after this long.
    pub failure_expiry: Span,
    /// The admin explicitly accepts that silence alone may move data.
    pub unsafe_failover: bool,
    /// The named checks and everywhere services that must be healthy on its node.
    #[serde(default)]
    pub needs: Vec<String>,
    /// `on_need_failure: stop`: it runs nowhere rather than on a node where a need fails.
    #[serde(default)]
    pub stops_on_need_failure: bool,
    /// How long a preferred node must have been fit before `failback: auto` leads there.
    #[serde(default)]
    pub failback_delay: Span,
    /// Not stored in the record: they do not run for a group that the configuration has dropped.
    #[serde(skip)]
    pub standby_hooks: Option<Arc<StandbyHooks>>,
    /// R46. Not stored in the record: a group that the configuration has dropped is not taken over.
    #[serde(skip)]
    pub early_takeover: bool,
}

/// The hooks of the nodes that do not run a group, as calls of the hook agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbyHooks {
    pub on_standby: Option<Resource>,
    pub on_fault: Option<Resource>,
}

/// Whether a group moves back to a node that it prefers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failback {
    Manual,
    Auto,
}

/// The policy for a group that runs where the data are no longer good, while another node has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OnDiskError {
    /// It goes to a node that says that it is eligible.
    Move,
    /// The group keeps serving, through the peer if need be, until an operator moves it.
    Stay,
}

/// How often a resource is restarted where it is before the group moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RestartPolicy {
    pub count: u32,
    pub window: Span,
}

/// `follow: pg standby`, `otherwise: primary`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Follow {
    pub service: ServiceId,
    pub role: String,
    /// The role to follow while no node holds `role`.
    pub otherwise: Option<String>,
}

impl Group {
    /// A group without preferences or constraints, for tests and benches.
    #[must_use]
    pub fn new(id: GroupId, resources: Vec<Resource>) -> Group {
        Group {
            id,
            resources,
            prefer: Vec::new(),
            only_preferred: false,
            failback: Failback::Manual,
            on_disk_error: OnDiskError::Move,
            runs_with: Vec::new(),
            avoids: Vec::new(),
            starts_after: Vec::new(),
            requires: Vec::new(),
            follow: None,
            priority: 0,
            restart: RestartPolicy { count: 3, window: Span::secs(600) },
            failure_expiry: Span::secs(3600),
            unsafe_failover: false,
            needs: Vec::new(),
            stops_on_need_failure: false,
            failback_delay: Span::ZERO,
            standby_hooks: None,
            early_takeover: false,
        }
    }

    /// Whether one of its resources is replicated.
    pub(crate) fn has_copies(&self) -> bool {
        self.resources.iter().any(Resource::has_copies)
    }

    /// Whether `only_preferred` allows the group on that node.
    #[must_use]
    pub fn may_run_on(&self, node: &NodeId) -> bool {
        !self.only_preferred || self.prefer.contains(node)
    }

    /// Whether every resource is stateless: only then silence may move it without a proof (H36).
    #[must_use]
    pub fn is_stateless(&self) -> bool {
        self.resources.iter().all(|resource| resource.stateless)
    }
    /// Whether silence alone may move it in a cluster with `fencing: none`.
    #[must_use]
    pub fn moves_on_silence(&self) -> bool {
        self.is_stateless() || self.unsafe_failover
    }
    /// The same, for a group whose owner may still run `left` from earlier definitions. A later
    /// setting does not let those resources move on silence.
    #[must_use]
    pub fn moves_on_silence_with(&self, left: Option<&Group>) -> bool {
        self.moves_on_silence() && left.is_none_or(Group::moves_on_silence)
    }

    /// Whether these resources are the group's own, in the same order, whatever their names.
    pub(crate) fn consists_of<'a>(&self, all: impl ExactSizeIterator<Item = &'a Resource>) -> bool {
        all.len() == self.resources.len() && all.zip(&self.resources).all(|(a, b)| a.acts_alike(b))
    }

    /// Whether it can keep running while it gets another name.
    pub(crate) fn survives_rename(&self) -> bool {
        !self.resources.iter().any(Resource::depends_on_name)
    }

    /// How many of these running resources this definition keeps. The others have to stop (I2).
    pub(crate) fn keeps<'a>(&self, running: impl Iterator<Item = &'a Resource>) -> usize {
        running.zip(&self.resources).take_while(|(old, new)| old.is_same_thing(new)).count()
    }

    /// Whether both have the same replicated resource.
    pub(crate) fn shares_data_with(&self, other: &Group) -> bool {
        let mut replicated = self.resources.iter().filter(|it| it.has_copies());
        replicated.any(|own| other.resources.iter().any(|it| it.acts_alike(own)))
    }

    /// Merges this definition with `next`, in an order that suits both as far as possible. A
    /// resource that only `next` has is inserted before the resource that follows it there.
    #[must_use]
    pub fn followed_by(&self, next: &Group) -> Group {
        let has =
            |list: &[Resource], wanted: &Resource| list.iter().any(|r| r.is_same_thing(wanted));
        let mut resources: Vec<Resource> = Vec::new();
        let mut waiting = next.resources.as_slice();
        for old in &self.resources {
            if let Some(place) = waiting.iter().position(|new| new.is_same_thing(old)) {
                let new = waiting[..place].iter().filter(|new| !has(&self.resources, new));
                resources.extend(new.cloned());
                resources.push(waiting[place].clone());
                waiting = &waiting[place + 1..];
            } else {
                resources.push(old.clone());
            }
        }
        resources.extend(waiting.iter().filter(|new| !has(&self.resources, new)).cloned());

        // An agent may find the old resource under the new parameters. So the new definition comes
        // as soon after the old one as it can, and is not stopped under what ran on top of that
        // (I2).
        for (place, new) in next.resources.iter().enumerate() {
            let first = resources.iter().position(|it| it.id == new.id);
            let own = resources.iter().position(|it| it.is_same_thing(new));
            let Some((first, own)) = first.zip(own).filter(|_| !has(&self.resources, new)) else {
                continue;
            };
            let is_new_base = |it: &Resource| {
                has(&next.resources[..place], it)
                    && self.resources.iter().all(|old| old.id != it.id)
            };
            let after = resources[..own].iter().rposition(is_new_base).unwrap_or(0).max(first);
            if after < own {
                resources[after + 1..=own].rotate_right(1);
            }
        }

        // Resources that the owner was granted without `unsafe_failover` do not move because it is
        // set later.
        let unsafe_failover = self.unsafe_failover && next.unsafe_failover;
        Group { resources, unsafe_failover, ..next.clone() }
    }
}

hash_by!(Group: id;
    without prefer only_preferred failback on_disk_error resources runs_with avoids starts_after
    requires follow priority restart failure_expiry unsafe_failover needs stops_on_need_failure
    failback_delay standby_hooks early_takeover);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{AgentClass, AgentRef, OnFail, Timeouts};

    /// Each letter is a resource; a digit names the thing that it acts on.
    fn group(words: &str) -> Group {
        let resource = |word: &str| Resource {
            id: word[..1].into(),
            agent: AgentRef { class: AgentClass::Own, name: "vip".into() },
            params: [("address".to_owned(), word.to_owned())].into(),
            args: vec![],
            timeouts: Timeouts::default(),
            interval: Span::secs(10),
            may_rest: false,
            options: Default::default(),
            check: None,
            described_claims: Vec::new(),
            on_fail: OnFail::Restart,
            stateless: false,
            observe_everywhere: false,
        };
        Group::new("g".into(), words.split_whitespace().map(resource).collect())
    }

    #[test]
    fn two_definitions_merge_in_an_order_that_suits_both() {
        for (old, new, both) in [
            ("a b", "a b", "a b"),
            ("a b", "a", "a b"),
            ("a", "a b", "a b"),
            ("d a1 m", "d a2 m", "d a1 a2 m"),
            ("a b", "c d", "a b c d"),
            ("a b", "b a", "a b"),
            ("a b c", "c x a", "x a b c"),
            ("", "a", "a"),
            ("a", "", "a"),
        ] {
            assert_eq!(group(old).followed_by(&group(new)).resources, group(both).resources);
        }
    }
}
