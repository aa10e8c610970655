//! Decides whether the import's report names a difference.

use super::generate::{Cib, parent};
use crm_collections::SortedSet;
use crm_import::{Finding, Kind};

pub(super) struct Report {
    /// The line of the CIB that each finding is about, followed by the finding.
    entries: Vec<(Kind, String)>,
}

impl Report {
    pub(super) fn of(xml: &str, findings: &[Finding]) -> Report {
        let entry = |finding: &Finding| {
            let line = xml.lines().nth(finding.at.line - 1).unwrap();
            (finding.kind, format!("{line} {finding}"))
        };
        Report { entries: findings.iter().map(entry).collect() }
    }

    fn warnings(&self) -> impl Iterator<Item = &str> {
        let warns = |kind| matches!(kind, Kind::NotCarriedOver | Kind::Changed | Kind::Guess);
        self.entries.iter().filter(move |(kind, _)| warns(*kind)).map(|(_, text)| text.as_str())
    }

    /// A general warning names no resource, and so allows no difference.
    pub(super) fn allows_differences(&self, cib: &Cib) -> bool {
        cib.primitives.iter().any(|primitive| self.explains_place(cib, primitive))
    }

    pub(super) fn has_equal_scores(&self) -> bool {
        self.entries.iter().any(|(_, text)| text.contains("equal scores"))
    }

    /// Whether a warning names the primitive, or a resource that constraints tie to it.
    pub(super) fn explains_place(&self, cib: &Cib, primitive: &str) -> bool {
        let mut tied = SortedSet::from([parent(primitive)]);
        while let Some(tie) =
            cib.ties.iter().find(|[one, other]| tied.contains(&**one) != tied.contains(&**other))
        {
            tied.extend(tie.iter().map(String::as_str));
        }
        self.warnings().any(|text| tied.iter().any(|id| names(text, id)))
    }

    /// Whether a warning about an order or a merged group names the primitive.
    pub(super) fn explains_restart(&self, primitive: &str) -> bool {
        let is_about_place =
            |text: &str| text.starts_with("<rsc_location") || text.starts_with("<rsc_colocation");
        self.warnings().any(|text| !is_about_place(text) && names(text, parent(primitive)))
    }

    /// Whether the report says that the clone's failure has another effect by default.
    pub(super) fn explains_failure_of_clone(&self, primitive: &str) -> bool {
        let mut defaults = self.entries.iter().filter(|(kind, _)| *kind == Kind::OtherDefault);
        defaults.any(|(_, text)| names(text, parent(primitive)))
    }
}

fn names(text: &str, id: &str) -> bool {
    text.split(|letter: char| !letter.is_alphanumeric()).any(|word| parent(word) == id)
}
