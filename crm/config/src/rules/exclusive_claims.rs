//! Refuses two resources that claim the same thing, and a virtual address that belongs to a machine.

use super::Rulebook;
use crate::yaml_tree::shorten;
use crm_collections::SortedMap;
use crm_core::model::{AgentClass, AgentRef, Resource};
use crm_metadata::{Claim, ClaimKind};

/// A claim with the resource that makes it.
struct Claimant {
    claim: Claim,
    agent: AgentRef,
    /// ``group `web` `` or ``service `db` ``.
    owner: String,
    resource_path: String,
    /// The parameter's value as it is written, if released versions knew this claim.
    released_spelling: Option<String>,
}

impl Claimant {
    fn path(&self) -> String {
        match &self.claim.parameter {
            Some(parameter) => format!("{}/{parameter}", self.resource_path),
            None => self.resource_path.clone(),
        }
    }

    /// Whether every released version refused this conflict, so that it cannot be in force.
    fn was_always_refused_with(&self, other: &Claimant) -> bool {
        let spellings = self.released_spelling.as_ref().zip(other.released_spelling.as_ref());
        self.agent == other.agent
            && spellings.is_some_and(|(one, other)| {
                self.claim.kind == Some(ClaimKind::Address) || one == other && !one.ends_with('/')
            })
    }
}

impl Rulebook<'_> {
    pub(super) fn clashes(&mut self) {
        let mut first = SortedMap::new();
        let cluster = self.cluster;
        for group in &cluster.groups {
            for (index, resource) in group.resources.iter().enumerate() {
                let path = format!("groups/{}/resources/{index}", group.id);
                self.claims(&mut first, resource, &format!("group `{}`", group.id), &path);
            }
        }
        for service in &cluster.everywhere {
            let (owner, path) =
                (format!("service `{}`", service.id), format!("services/{}", service.id));
            for resource in &service.resources {
                self.claims(&mut first, resource, &owner, &path);
            }
        }
        for service in cluster.services.iter().filter(|it| it.agent.class == AgentClass::Own) {
            let mut server = service.server();
            self.agents.attach_claims(&mut server);
            let path = format!("services/{}", service.id);
            self.claims(&mut first, &server, &format!("service `{}`", service.id), &path);
        }
    }

    fn claims(
        &mut self,
        first: &mut SortedMap<(Option<ClaimKind>, String), Claimant>,
        resource: &Resource,
        owner: &str,
        path: &str,
    ) {
        let is_released = self.agents.is_released(&resource.agent);
        for (index, claim) in resource.claims().into_iter().enumerate() {
            let is_whole_resource = index == 0 && resource.agent.class != AgentClass::Own;
            let written = claim.parameter.as_ref().and_then(|name| resource.params.get(name));
            let claimant = Claimant {
                released_spelling: (is_released || is_whole_resource)
                    .then(|| written.cloned().unwrap_or_default()),
                claim,
                agent: resource.agent.clone(),
                owner: owner.to_owned(),
                resource_path: path.to_owned(),
            };
            if claimant.claim.kind == Some(ClaimKind::Address) {
                self.virtual_address(&claimant);
            }
            let key = (claimant.claim.kind, claimant.claim.value.clone());
            let Some(earlier) = first.get(&key) else {
                first.insert(key, claimant);
                continue;
            };
            self.conflict(earlier, &claimant);
            if is_whole_resource {
                // The resource's other claims would only repeat the message.
                break;
            }
        }
    }

    fn conflict(&mut self, first: &Claimant, second: &Claimant) {
        let always_refused = first.was_always_refused_with(second);
        let same_owner = first.owner == second.owner;
        // One node may mount a device twice, for example two subvolumes of it.
        let is_harmless = first.resource_path == second.resource_path
            || same_owner && first.claim.kind == Some(ClaimKind::Device);
        if is_harmless && !always_refused {
            return;
        }
        let value = shorten(&second.claim.value);
        let what = second.claim.kind.map_or(value.clone(), |kind| format!("{kind} {value}"));
        let message = match same_owner {
            true => format!("{} uses {what} twice", first.owner),
            false => format!("{} and {} both use {what}", first.owner, second.owner),
        };
        let is_script = matches!(second.agent.class, AgentClass::Lsb | AgentClass::Heartbeat);
        let help = if is_script && second.claim.kind.is_none() {
            "on one node the second start would hit the first instance: give each group its own instance \
             (`args: [TEST01]`) or its own script"
        } else {
            "only one resource can own it: remove one of the two, or give each its own"
        };
        self.findings
            .error_if_released(always_refused, self.places.find(&second.path()), message)
            .label("used again here")
            .also(self.places.find(&first.path()), "first used here")
            .help(help);
    }

    fn virtual_address(&mut self, claimant: &Claimant) {
        let (cluster, address) = (self.cluster, &claimant.claim.value);
        let mut refuse = |message: String, link: Option<String>| {
            let released = claimant.released_spelling.is_some();
            let found = self
                .findings
                .error_if_released(released, self.places.find(&claimant.path()), message)
                .label("a virtual address must not be a machine's own address")
                .help("choose a free address of the same network");
            if let Some(link) = link {
                found.also(self.places.find(&link), "the link");
            }
        };
        for node in &cluster.nodes {
            if let Some(index) = node.links.iter().position(|link| link == address) {
                let link = format!("nodes/{}/links/{index}", node.id);
                refuse(format!("{address} is a link of node `{}`", node.id), Some(link));
            }
        }
        let witness = cluster.witness.as_ref().map(|witness| &witness.address);
        let ping = cluster.tiebreak_ping.as_ref();
        for (owner, what) in [(witness, "the witness"), (ping, "the tiebreak")] {
            if owner == Some(address) {
                refuse(format!("{address} is the address of {what}"), None);
            }
        }
    }
}
