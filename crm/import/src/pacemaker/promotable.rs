//! Converts a promotable clone to a managed service.

use super::cib::{Cib, Item, Primitive};
use super::locations::Locations;
use super::operations::Form;
use super::pairs::{INFINITY, score};
use super::{clones, resources, unused};
use crate::draft::Named;
use crate::finding::Finding;
use crm_config::ocf_agents::{Support, as_service};

/// A service that keeps the OCF agent. `crm check` refuses the agents that are known not to work.
pub(super) fn service<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    primitive: &Primitive<'a>,
    locations: &Locations<'_>,
    name: String,
) -> Named {
    let at = item.element.at();
    let init = format!(
        "once the cluster is up, run `crm service init {name}` on the node that was promoted last"
    );
    let mut resource = resources::translate(cib, primitive, Form::Managed);
    if resource.agent == "ocf:percona:mysql" {
        resource.agent = "ocf:heartbeat:mysql".to_owned();
        resource.notes.push(at.changed(
            "Percona's agent needs Pacemaker, so the related agent of resource-agents replaces it. `crm check` names the parameters that it does not have: docs/layouts/mariadb.md",
        ));
    }
    let mut service = Named::service(name, "managed", resource).with("sync", "off");
    service.notes.push(at.note(init));
    if as_service(primitive.provider, primitive.kind) == Support::Unknown {
        service.notes.push(at.guess("assumed that the agent needs no attributes of other nodes: docs/reference/agents/ocf.md"));
    }

    if clones::count(item, &["promoted-max", "master-max"]).is_some_and(|it| it != 1) {
        service.gone.get_or_insert(at.left("a managed service has exactly one primary"));
    }
    placed(cib, item, primitive, locations, service)
}

/// Reports the options that say when the primary moves, also those from `rsc_defaults`.
fn recovery_options(primitive: &Primitive<'_>, name: &str, notes: &mut Vec<Finding>) {
    let failures = format!(
        "`{name}` has no such limit: a copy that fails is restarted, or replaced as the primary, and its node needs no cleanup"
    );
    let stays =
        format!("the primary of `{name}` stays where it is while it works, whatever the scores");
    let priority = format!("`{name}` has no priority over other services and groups");
    for (option, why) in [
        ("migration-threshold", &failures),
        ("failure-timeout", &failures),
        ("resource-stickiness", &stays),
        ("priority", &priority),
    ] {
        let Some(pair) = primitive.meta.take(option) else { continue };
        notes.push(match (option, score(pair.value)) {
            ("resource-stickiness", Some(INFINITY)) | ("priority", Some(0)) => pair.at().note(why),
            _ => pair.at().changed(why),
        });
    }
}

/// Applies the clone's options and location constraints.
pub(super) fn placed<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    primitive: &Primitive<'a>,
    locations: &Locations<'_>,
    mut service: Named,
) -> Named {
    let notes = &mut service.notes;
    clones::promotable_options(cib, item, notes);
    recovery_options(primitive, &service.name, notes);
    let scores = locations.scores(item, &item.members, true, notes);
    let of_copies = locations.scores(item, &item.members, false, &mut Vec::new());
    let allowed = scores.allowed.iter().zip(&of_copies.allowed).map(|(one, other)| *one || *other);
    let allowed: Vec<bool> = allowed.collect();
    let barred = (0..allowed.len()).filter(|it| allowed[*it] && scores.nodes[*it] <= -INFINITY);
    let barred: Vec<String> = barred.map(|node| cib.nodes[node].name.to_owned()).collect();

    unused::report(item.element, notes);
    let by_rule =
        primitive.params.skipped.map(|set| set.at().left("its parameters depend on a rule"));
    service.gone = service.gone.or(resources::disabled(primitive)).or(by_rule).or(scores.lost);
    let nodes = clones::restricted_to(cib, &allowed);
    service.params.extend(nodes.map(|nodes| ("nodes".to_owned(), nodes.into())));
    if !barred.is_empty() {
        service.params.push(("never_promote".to_owned(), barred.into()));
    }
    service
}
