//! R34: finds the resources that an edit may have moved between groups while changing them.
//!
//! What identifies a resource, such as a directory or a port, is among the words that its old and
//! its new definition share. If a different resource has all of those too, they identify nothing.
//! Disks are the exception: two names of one disk need not share a word, and a second mount would
//! destroy its data.

use crate::model::Resource;
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};

/// A script's arguments have no names, so their positions serve as names.
const POSITIONS: [&str; 6] = ["$1", "$2", "$3", "$4", "$5", "$6"];

/// The resources of one kind that a group loses and gains in an edit.
pub(super) struct Replacement<'a> {
    lost: Vec<Settings<'a>>,
    gained: Vec<Settings<'a>>,
    /// The group stops mounting a disk, or begins to. Other changes to a mount do not count.
    loses_disk: bool,
    gains_disk: bool,
}

impl<'a> Replacement<'a> {
    pub(super) fn new(
        lost: impl Iterator<Item = &'a Resource>,
        gained: impl Iterator<Item = &'a Resource>,
    ) -> Replacement<'a> {
        let (lost, gained) = (Vec::from_iter(lost), Vec::from_iter(gained));
        let (old_disks, new_disks) = (disks(&lost), disks(&gained));
        Replacement {
            lost: lost.into_iter().map(Settings::of).collect(),
            gained: gained.into_iter().map(Settings::of).collect(),
            loses_disk: !old_disks.is_subset(&new_disks),
            gains_disk: !new_disks.is_subset(&old_disks),
        }
    }
}

fn disks(resources: &[&Resource]) -> SortedSet<String> {
    resources.iter().filter_map(|it| it.disk_mount()).map(|(device, _)| device).collect()
}

/// For each group that may gain a resource of other groups, those groups.
pub(super) fn possible_sources<'g>(
    groups: &[(&'g GroupId, Replacement<'_>)],
) -> SortedMap<&'g GroupId, SortedSet<&'g GroupId>> {
    let any_lost = Settings::any_of(groups.iter().flat_map(|(_, group)| &group.lost));
    let any_gained = Settings::any_of(groups.iter().flat_map(|(_, group)| &group.gained));

    // Most resources differ from all others at once. To compare each pair would take seconds.
    let (mut leaving, mut arriving) = (Vec::new(), Vec::new());
    for (id, group) in groups {
        let lost = group.lost.iter().filter(|old| may_be_same(old, &any_gained, &group.gained));
        leaving.extend(lost.map(|old| (*id, old, &group.gained)));
        let gained = group.gained.iter().filter(|new| may_be_same(new, &any_lost, &group.lost));
        arriving.extend(gained.map(|new| (*id, new, &group.lost)));
    }

    let mut sources: SortedMap<&GroupId, SortedSet<&GroupId>> = SortedMap::new();
    for (to, new, replaced) in arriving {
        for &(from, old, successors) in &leaving {
            if from != to && may_be_same(old, new, replaced) && may_be_same(old, new, successors) {
                sources.entry(to).or_default().insert(from);
            }
        }
    }

    for (to, _) in groups.iter().filter(|(_, group)| group.gains_disk) {
        let others = groups.iter().filter(|(from, group)| from != to && group.loses_disk);
        sources.entry(*to).or_default().extend(others.map(|(from, _)| *from));
    }
    sources
}

/// Whether the two share something that none of the `different` resources has. Those are known to
/// be other things, because each is configured together with one of the two.
fn may_be_same(one: &Settings<'_>, other: &Settings<'_>, different: &[Settings<'_>]) -> bool {
    !different.iter().any(|third| third.has_all_shared_by(one, other))
}

/// A resource's values, their words, and the pairs of adjacent words. Each begins with the name of
/// its parameter.
#[derive(Clone, Default)]
struct Settings<'a> {
    names: SortedSet<&'a str>,
    words: SortedSet<[&'a str; 3]>,
}

impl<'a> Settings<'a> {
    fn of(resource: &'a Resource) -> Settings<'a> {
        let parameters = resource.params.iter().map(|(name, value)| (name.as_str(), value));
        let arguments = POSITIONS.into_iter().cycle().zip(&resource.args);

        let mut settings = Settings::default();
        for (name, value) in parameters.chain(arguments) {
            let parts = value.split(|c: char| !c.is_alphanumeric()).filter(|part| !part.is_empty());
            let words = parts.clone().chain(value.split_whitespace()).chain([value.as_str()]);
            settings.names.insert(name);
            settings.words.extend(words.map(|word| [name, word, ""]));

            let previous = std::iter::once("").chain(parts.clone());
            settings.words.extend(previous.zip(parts).map(|(first, second)| [name, first, second]));
        }
        settings
    }

    /// Merges the settings: all of their words, and only the parameter names that each one sets.
    /// A resource that cannot match the result matches none of them.
    fn any_of(mut all: impl Iterator<Item = &'a Settings<'a>>) -> Settings<'a> {
        let mut any = all.next().cloned().unwrap_or_default();
        for settings in all {
            any.names.retain(|name| settings.names.contains(name));
            for word in &settings.words {
                any.words.insert(*word);
            }
        }
        any
    }

    /// Two resources also share the default of each parameter that neither sets.
    fn has_all_shared_by(&self, one: &Settings<'_>, other: &Settings<'_>) -> bool {
        let mut shared = one.words.iter().filter(|word| other.words.contains(*word));
        shared.all(|word| self.words.contains(word))
            && self.names.iter().all(|name| one.names.contains(name) || other.names.contains(name))
    }
}
