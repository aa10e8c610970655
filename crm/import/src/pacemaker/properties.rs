//! The cluster's properties that need a remark, the state of its nodes, and its alerts.

use super::cib::Cib;
use super::pairs::{boolean, time};
use super::tree::Element;
use crate::draft::{Alert, Draft};
use crate::finding::Finding;
use crate::shell;

pub(super) fn translate(cib: &Cib<'_>, draft: &mut Draft) {
    draft.notes.extend(quorum_policy(cib));
    if let Some(pair) = cib.fencing_property("watchdog-timeout")
        && time(pair.value).is_none_or(|time| time.micros > 0)
    {
        draft.fencing_notes.push(pair.at().left(
            "set the `watchdog` of each node, and give the cluster a third vote: docs/reference/witness.md",
        ));
    }
    if cib.fencing_disabled().is_some()
        && let Some((_, at)) = cib.properties.read("startup-fencing", boolean)
    {
        draft.notes.push(at.not_needed("Pacemaker ignores it while fencing is disabled"));
    }
    for node in &cib.nodes {
        let standby = format!("run `crm standby {}` once the cluster is up", node.name);
        let maintenance = "a node cannot be in maintenance; use `crm maintenance on` for its groups or the cluster";
        for (name, advice) in [("standby", standby.as_str()), ("maintenance", maintenance)] {
            if let Some(pair) = node.attributes.take(name)
                && boolean(pair.value) != Some(false)
            {
                draft.node_notes.push(pair.at().left(advice));
            }
        }
    }
    for alert in cib.section("alerts").into_iter().filter(|it| it.name == "alert") {
        self::alert(cib, alert, draft);
    }
}

/// Pacemaker's default is `stop`. Here a node without a quorum keeps its groups until it is fenced.
fn quorum_policy(cib: &Cib<'_>) -> Option<Finding> {
    let (policy, unfenced) = (cib.properties.take("no-quorum-policy"), cib.fencing_disabled());
    let word = policy.map_or("stop".to_owned(), |pair| pair.value.to_lowercase());
    let (at, is_pair) = (policy.map(|pair| pair.at()), cib.nodes.len() <= 2);
    Some(match (word.as_str(), unfenced) {
        ("stop", Some(unfenced)) if cib.nodes.len() > 1 => at.or((!is_pair).then_some(unfenced))?.changed(
            "Pacemaker stops everything on a node without a quorum. Without fencing, such a node now keeps its groups while the others start the stateless ones too, so an address can be on two nodes: add fencing devices or watchdogs",
        ),
        ("stop" | "ignore", _) if is_pair => {
            at?.note("one node of a pair continues alone once the other is proved dead")
        }
        ("stop", _) => at?.changed("a node without a quorum starts nothing, but may keep its groups until it is fenced"),
        _ => at?.changed(
            "there is no such choice: without a quorum no group starts or moves, and the nodes that have one may fence the others and take over",
        ),
    })
}

fn alert<'a>(cib: &Cib<'a>, element: &'a Element, draft: &mut Draft) {
    let Some(path) = element.take("path") else { return };
    let mut alert = Alert::new("command", &shell::quoted(path), &element.mark().at());
    if let Some(at) = cib.index.pairs(&[element], "meta_attributes").is("enabled", false) {
        alert.gone = Some(at.not_needed("the alert is disabled"));
    }
    let recipients = element.named("recipient").filter_map(|it| it.mark().take("value"));
    let count = draft.alerts.len();
    for recipient in recipients {
        let mut alert = alert.clone();
        alert.params.push(("recipient".to_owned(), recipient.into()));
        draft.alerts.push(alert);
    }
    if draft.alerts.len() == count {
        draft.alerts.push(alert);
    }
}
