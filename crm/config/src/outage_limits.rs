//! `max_outage` of the groups. Only `crm verify` uses it, so it is not part of the core's model.

use crate::diagnostic::Findings;
use crate::duration::parse_duration;
use crate::keys::{group, top};
use crate::yaml_tree::{Entry, Tree, Value};
use crm_collections::SortedMap;
use crm_core::types::id::GroupId;
use crm_core::types::time::Span;

/// The groups of a valid configuration that state a `max_outage`.
#[must_use]
pub fn outage_limits(text: &str) -> SortedMap<GroupId, Span> {
    let (text, _) = crm_core::model::split_committed(text);
    let tree = crate::yaml_parser::read(text, &mut Findings::in_force(crate::FILE_NAME, text));
    tree.as_ref().map(limits_in).unwrap_or_default()
}

pub(crate) fn limits_in(tree: &Tree) -> SortedMap<GroupId, Span> {
    let groups = value_of(tree, top::GROUPS);
    let limit = |group: &Entry| match &value_of(&group.value, group::MAX_OUTAGE.name)?.value {
        Value::Scalar(time) => Some((GroupId::new(&group.key), parse_duration(time).ok()?)),
        _ => None,
    };
    groups.map(Tree::entries).unwrap_or_default().iter().filter_map(limit).collect()
}

fn value_of<'t>(tree: &'t Tree, key: &str) -> Option<&'t Tree> {
    tree.entries().iter().find(|entry| entry.key == key).map(|entry| &entry.value)
}
