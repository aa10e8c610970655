//! R34: finds the resources that an edit may have moved between groups while changing them.
//!
//! What identifies a resource, such as a directory or a port, is among the words that its old and
//! its new definition share. If a different resource has all of those too, they identify nothing.

use crate::model::Resource;
use crm_collections::SortedSet;

/// Stand for the names of a script's arguments.
const POSITIONS: [&str; 6] = ["$1", "$2", "$3", "$4", "$5", "$6"];

/// The resources of one agent that a group loses and gains in an edit.
pub(super) struct Replacement<'a> {
    lost: Vec<Settings<'a>>,
    gained: Vec<Settings<'a>>,
}

impl<'a> Replacement<'a> {
    pub(super) fn new(
        lost: impl Iterator<Item = &'a Resource>,
        gained: impl Iterator<Item = &'a Resource>,
    ) -> Replacement<'a> {
        Replacement {
            lost: lost.map(Settings::of).collect(),
            gained: gained.map(Settings::of).collect(),
        }
    }

    /// Whether this group may gain a resource that the other one loses.
    pub(super) fn may_take_from(&self, other: &Replacement<'_>) -> bool {
        // Each of these is configured together with the old resource, or with the new one.
        let different = || self.lost.iter().chain(&other.gained);
        let may_be_same = |old, new| !different().any(|third| third.has_all_shared_by(old, new));
        other.lost.iter().any(|old| self.gained.iter().any(|new| may_be_same(old, new)))
    }
}

/// A resource's values, their words, and the pairs of adjacent words. Each begins with the name of
/// its parameter.
struct Settings<'a> {
    names: SortedSet<&'a str>,
    words: SortedSet<[&'a str; 3]>,
}

impl<'a> Settings<'a> {
    fn of(resource: &'a Resource) -> Settings<'a> {
        let parameters = resource.params.iter().map(|(name, value)| (name.as_str(), value));
        let arguments = POSITIONS.into_iter().cycle().zip(&resource.args);

        let mut settings = Settings { names: SortedSet::new(), words: SortedSet::new() };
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

    /// Two resources also share the default of each parameter that neither sets.
    fn has_all_shared_by(&self, one: &Settings<'_>, other: &Settings<'_>) -> bool {
        let mut shared = one.words.iter().filter(|word| other.words.contains(*word));
        shared.all(|word| self.words.contains(word))
            && self.names.iter().all(|name| one.names.contains(name) || other.names.contains(name))
    }
}
