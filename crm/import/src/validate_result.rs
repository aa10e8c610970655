//! Checks the result with the configuration's reader. A refused part becomes a comment with the
//! reason.

use crate::draft::Draft;
use crate::finding::{Finding, Origin, one_line};
use crate::limits::NODES_MAX;
use crate::page::{Owner, Page};
use crate::{ImportError, Imported, dependents, devices};
use crm_config::{
    AgentCatalog, Checked, Diagnostic, NoCatalog, Protection, Severity, TEXT_BYTES_MAX, budget,
    check,
};
use crm_core::model::Cluster;
use crm_core::types::id::is_valid_name;
use std::collections::{HashMap, HashSet};

/// The text of the draft, without what `crm check` would refuse on a machine with these agents, and without what depends on that.
pub(crate) fn accept(mut draft: Draft, agents: &dyn AgentCatalog) -> Result<Imported, ImportError> {
    if let Some(node) = draft.nodes.iter().find(|node| !is_valid_name(&node.name)) {
        return Err(ImportError {
            reason: format!(
                "`{}` is not a valid name for a node",
                one_line(&node.name, NAME_SHOWN_MAX)
            ),
            hint: "expected the host name of a machine: letters, digits, `.`, `_` and `-`"
                .to_owned(),
        });
    }
    if draft.nodes.len() > NODES_MAX {
        return Err(ImportError {
            reason: format!(
                "there are {} nodes, and a cluster has at most {NODES_MAX}",
                draft.nodes.len()
            ),
            hint: "split the input, and import each part as a cluster of its own".to_owned(),
        });
    }
    draft.notes.extend(draft.ledger.unused());
    devices::name_password_files(&mut draft.devices);
    let mut accepted = None;
    // Querying the installed agents may be slow, so check without them first.
    for agents in [&NoCatalog as &dyn AgentCatalog, agents] {
        for round in 1.. {
            dependents::leave_out(&mut draft);
            let page = page(&draft)?;
            let Checked { cluster, diagnostics: mut errors, .. } =
                check(crm_config::FILE_NAME, &page.text, agents);
            errors.retain(|found| found.severity == Severity::Error);
            accepted = cluster;
            let Some(first) = errors.first() else { break };
            if round > ROUNDS_MAX || !draft.leave_out(&page, &errors) {
                return Err(ImportError {
                    reason: format!(
                        "this cannot be converted to a valid configuration: {}",
                        first.message
                    ),
                    hint: "write the cluster.yaml by hand: docs/reference/configuration.md"
                        .to_owned(),
                });
            }
        }
    }
    devices::ask_for_passwords(&mut draft.devices);
    if let Some(cluster) = &accepted {
        ask_for_fencing(&mut draft, cluster);
    }
    let Page { text: yaml, findings, .. } = page(&draft)?;
    Ok(Imported { yaml, findings: in_order(findings), files: draft.files })
}

/// The other tools can take over from a silent node without any proof. Here a group with data waits for one.
fn ask_for_fencing(draft: &mut Draft, cluster: &Cluster) {
    let budgets = budget(cluster);
    let waiting: Vec<&str> = (budgets.iter().filter(|it| it.protection == Protection::Operator))
        .map(|it| it.group.as_str())
        .collect();
    let Some(first) = waiting.first() else { return };
    let groups = draft.groups.iter().map(|it| (&it.name, &it.at));
    let services = draft.services.iter().map(|it| (&it.name, &it.at));
    if let Some((_, at)) = groups.chain(services).find(|(name, _)| name == first) {
        draft.fencing_notes.push(at.to_fill_in(format!(
            "a fencing device for each node, or `stateless: true` for each resource that holds no data. \
             Until then, these wait for `crm confirm-dead` when their node falls silent: {}",
            waiting.join(", ")
        )));
    }
}

fn page(draft: &Draft) -> Result<Page, ImportError> {
    let page = Page::of(draft);
    if page.text.len() <= TEXT_BYTES_MAX {
        return Ok(page);
    }
    Err(ImportError {
        reason: format!(
            "with its {} findings, the result would have more than the {TEXT_BYTES_MAX} bytes that a cluster.yaml may have",
            page.findings.len()
        ),
        hint: "split the input, and import each part as a cluster of its own".to_owned(),
    })
}

/// By file and line, each once.
fn in_order(mut findings: Vec<Finding>) -> Vec<Finding> {
    let mut seen = HashSet::new();
    findings.retain(|finding| seen.insert(finding.clone()));
    let mut files = HashMap::new();
    for finding in &findings {
        let next = files.len();
        files.entry(finding.at.file.clone()).or_insert(next);
    }
    findings.sort_by_key(|finding| (files.get(&finding.at.file).copied(), finding.at.line));
    findings
}

fn because(at: &Origin, error: &Diagnostic) -> Finding {
    let help = error.help.as_deref().map(|help| format!("; {help}")).unwrap_or_default();
    at.left(format!("{}{help}", error.message))
}

impl Draft {
    /// Comments out the parts that these errors refer to. Returns whether anything changed.
    ///
    /// Errors may follow from one another. So only the first error of each group counts, and errors in settings and in the fencing as a whole wait until
    /// nothing else is wrong.
    fn leave_out(&mut self, page: &Page, errors: &[Diagnostic]) -> bool {
        let owner = |error: &Diagnostic| {
            page.owners.get(error.line.saturating_sub(1)).copied().unwrap_or(Owner::Nothing)
        };
        let (late, early): (Vec<_>, Vec<_>) = errors.iter().partition(|error| {
            matches!(owner(error), Owner::Fencing | Owner::Setting(..) | Owner::TopLevel(_))
        });
        [early, late].iter().any(|errors| {
            let mut touched = HashSet::new();
            let mut any = false;
            for error in errors {
                let owner = owner(error);
                if let Owner::Group(group) | Owner::Setting(group, _) | Owner::Resource(group, _) =
                    owner
                    && !touched.insert(group)
                {
                    continue;
                }
                for (at, gone) in self.parts(owner).into_iter().filter(|(_, gone)| gone.is_none()) {
                    *gone = Some(because(at, error));
                    any = true;
                }
            }
            any
        })
    }

    /// The origin of each part that `owner` stands for, and the place for the reason why it is left out.
    fn parts(&mut self, owner: Owner) -> Vec<(&Origin, &mut Option<Finding>)> {
        let part = match owner {
            Owner::Nothing => None,
            Owner::Fencing => {
                return self.devices.iter_mut().map(|it| (&it.at, &mut it.gone)).collect();
            }
            Owner::Heartbeat(index) => {
                self.heartbeat.get_mut(index).map(|it| (&it.at, &mut it.gone))
            }
            Owner::TopLevel(index) => self.settings.get_mut(index).map(|it| (&it.at, &mut it.gone)),
            Owner::Device(index) => self.devices.get_mut(index).map(|it| (&it.at, &mut it.gone)),
            Owner::Alert(index) => self.alerts.get_mut(index).map(|it| (&it.at, &mut it.gone)),
            Owner::Check(index) => self.checks.get_mut(index).map(|it| (&it.at, &mut it.gone)),
            Owner::Service(index) => self.services.get_mut(index).map(|it| (&it.at, &mut it.gone)),
            Owner::Group(index) => self.groups.get_mut(index).map(|it| (&it.at, &mut it.gone)),
            Owner::Setting(group, index) => (self.groups.get_mut(group))
                .and_then(|group| group.settings.get_mut(index))
                .map(|it| (&it.at, &mut it.gone)),
            Owner::Resource(group, index) => (self.groups.get_mut(group))
                .and_then(|group| group.resources.get_mut(index))
                .map(|it| (&it.at, &mut it.gone)),
        };
        part.into_iter().collect()
    }
}

/// Each round checks the whole text and removes up to a hundred faults. The limit keeps the time linear.
const ROUNDS_MAX: usize = 25;
const NAME_SHOWN_MAX: usize = 60;
