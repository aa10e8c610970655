//! `crm check`: validates a configuration, warns about risks, and prints the failover budgets.

use crate::agent_catalog::Installed;
use crate::args::{Check, NodePaths};
use crate::daemon_client::Session;
use crate::fence_timings;
use crate::output::{Failure, Output, counted};
use crate::render::{self, repeats, tie_wait};
use crate::started_at_boot::{early_drbd, is_virtual};
use crate::steps::drbd_review;
use crate::steps::setup_facts::setup_facts;
use crate::steps::this_machine::this_machine;
use crate::steps::witness_store::StoreCheck;
use crm_api::{Exit, ProblemKind};
use crm_config::{Here, MeasuredGap, Severity};
use crm_core::data::status::{NodeState, NodeStatus};
use crm_core::model::Cluster;
use std::path::Path;

pub(crate) fn run(place: &NodePaths, args: Check, output: &mut Output) -> Result<Exit, Failure> {
    let path = args.file.clone().unwrap_or_else(|| place.cluster_file());
    if args.file.is_none() && !path.exists() {
        return Err(Failure::new(
            Exit::Failed,
            format!("there is no {}", path.display()),
            "`crm init` creates it; `crm check FILE` checks another file",
        ));
    }
    let text = crate::config_file::read(place, args.file.as_deref())?;
    let here = here(place, &text);
    let file = path.display().to_string();
    let checked = crm_config::check_here(&file, &text, &Installed, &here);
    let store = checked.cluster.as_ref().and_then(|cluster| StoreCheck::run(place, cluster));
    let count = |wanted: Severity| {
        let severities = checked.diagnostics.iter().map(|diagnostic| diagnostic.severity);
        let severities = severities.chain(store.as_ref().and_then(StoreCheck::severity));
        severities.filter(|severity| *severity == wanted).count()
    };
    let errors = count(Severity::Error);
    let is_accepted = checked.cluster.is_some()
        && store.as_ref().is_none_or(|store| store.severity() != Some(Severity::Error));
    let mut not_ready = not_ready(place, checked.cluster.as_ref(), &here);
    let mut drbd = checked.cluster.as_ref().map(drbd_review::warnings).unwrap_or_default();
    if let Some(cluster) = checked.cluster.as_ref().filter(|_| here.node.is_some() && is_virtual())
    {
        drbd.extend(early_drbd(Path::new("/"), cluster));
    }
    // This node reports its own file to the cluster too.
    not_ready.retain(|line| !drbd.iter().any(|finding| line.ends_with(finding)));
    let pauses = checked.cluster.as_ref().map(crm_config::pause_limits).unwrap_or_default();
    let short_pauses = Vec::from_iter(pauses.iter().filter_map(|it| {
        it.warning(checked.cluster.as_ref()?, here.node.as_ref() == Some(&it.node) && is_virtual())
    }));
    let warnings = count(Severity::Warning) + not_ready.len() + drbd.len() + short_pauses.len();
    let snapshot =
        checked.cluster.as_ref().and_then(|cluster| fence_timings::snapshot(place, cluster));
    let acting = snapshot.as_ref().and_then(fence_timings::devices_act);
    let budgets = checked.cluster.as_ref().map(|cluster| crm_config::budget_by(cluster, acting));
    let budgets = budgets.unwrap_or_default();
    let mut uncovered =
        checked.cluster.as_ref().map(crm_config::uncovered_power_loss).unwrap_or_default();
    uncovered.extend(checked.cluster.as_ref().and_then(crm_config::uncovered_uplinks));
    if args.json {
        let lines: Vec<String> = checked.diagnostics.iter().map(|d| d.one_line()).collect();
        let budgets: Vec<String> = budgets.iter().map(ToString::to_string).collect();
        output.json(&serde_json::json!({
            "file": path.display().to_string(),
            "accepted": is_accepted,
            "errors": errors,
            "warnings": warnings,
            "diagnostics": lines,
            "failover_budgets": budgets,
            "longest_pauses": Vec::from_iter(pauses.iter().map(ToString::to_string)),
            "short_pauses": short_pauses,
            "not_covered": uncovered,
            "not_ready": not_ready,
            "drbd": drbd,
            "setup": setup_facts(place, &text),
            "witness_store": store.as_ref().map(StoreCheck::json),
        }))?;
    } else {
        let colours = output.is_terminal();
        for diagnostic in &checked.diagnostics {
            output.line(diagnostic.render(colours))?;
        }
        for line in drbd.iter().chain(&not_ready).chain(&short_pauses) {
            output.line(format!("warning: {line}"))?;
        }
        if let Some(store) = &store {
            output.line(store.to_string())?;
        }
        if !budgets.is_empty() {
            output.line("failover budget, from the last sign of life to the start elsewhere:")?;
        }
        for (budget, others) in
            repeats::merged(&budgets, |budget| Some((&budget.group, budget.to_string())))
        {
            output.line(format!("  {budget}{others}"))?;
        }
        let advice = match (&snapshot, &checked.cluster) {
            (Some(snapshot), _) => tie_wait::advice(&snapshot.devices, &snapshot.status),
            (None, Some(cluster)) => tie_wait::advice_unmeasured(cluster, &budgets),
            (None, None) => Vec::new(),
        };
        for line in advice {
            output.line(format!("  {line}"))?;
        }
        if !pauses.is_empty() {
            output.line("longest pause that each node survives:")?;
        }
        for pause in &pauses {
            output.line(format!("  {pause}"))?;
        }
        for line in uncovered {
            output.line(format!("not covered: {line}"))?;
        }
        let (errors, warnings) = (counted(errors, "error"), counted(warnings, "warning"));
        output.line(format!("{}: {errors}, {warnings}", path.display()))?;
    }
    Ok(if is_accepted { Exit::Done } else { Exit::Failed })
}

/// Only x86 has this flag. Elsewhere the fencing device has to show it.
/// What the readiness checks of the running cluster have found, if the file describes that cluster.
fn not_ready(place: &NodePaths, cluster: Option<&Cluster>, here: &Here) -> Vec<String> {
    use ProblemKind::{DataRisk, LargeDatagramsLost, NodeUnfit, NotReady, SecondCopy, SetupFault};
    let snapshot = Session::open(place).and_then(|mut session| session.snapshot()).ok();
    let snapshot = snapshot.filter(|it| cluster.is_some_and(|own| own.name == it.status.cluster));
    let problems = snapshot.as_ref().map(|snapshot| snapshot.problems()).unwrap_or_default();
    let own_node = snapshot.as_ref().and_then(|snapshot| snapshot.status.node.as_ref());
    let groups = snapshot.iter().flat_map(|snapshot| &snapshot.status.groups);
    let with_commands = Vec::from_iter(groups.filter(|group| !group.with_validate.is_empty()));
    let found = problems.iter().filter(|it| {
        // This command has just checked this node's set-up itself, but runs no `validate` command.
        if let SetupFault { node, finding, .. } = &it.kind
            && Some(node) == own_node
        {
            return with_commands.iter().any(|group| it.groups.contains(&group.id))
                && here.mismatches.iter().all(|mismatch| mismatch.what != *finding);
        }
        matches!(
            it.kind,
            NotReady { .. }
                | DataRisk { .. }
                | NodeUnfit { .. }
                | SecondCopy { .. }
                | SetupFault { .. }
                | LargeDatagramsLost { .. }
        )
    });
    let merged = render::problems::merged(found).into_iter();
    merged.map(|(problem, others)| problem.line(None) + &others).collect()
}

/// The same, with the watchdog device and the daemon's measurements.
fn here(place: &NodePaths, text: &str) -> Here {
    let (mut here, cluster) = this_machine(place, text, &crate::config_file::in_force(place), None);
    let Some(cluster) = cluster else { return here };
    if let Some(node) = here.node.as_ref().and_then(|own| cluster.node(own)) {
        let device = node.watchdog.iter().filter(|device| !Path::new(device).exists());
        here.missing_watchdogs.extend(device.cloned());
        let device = node.watchdog.iter().map(Path::new);
        here.unfit_watchdogs.extend(device.filter_map(crm_daemon::unfit_watchdog));
        here.witness_has_our_keys = place.authkeys().exists() && !place.witness_authkeys().exists();
    }
    let status = Session::open(place).and_then(|mut session| session.status());
    let Some(status) = status.ok().filter(|status| status.cluster == cluster.name) else {
        return here;
    };
    // Watchdogs are not armed during maintenance or while the cluster is stopped.
    if status.maintenance.is_none() && !status.cluster_stopped {
        let unarmed =
            |node: &&NodeStatus| node.state == NodeState::Online && node.armed == Some(false);
        here.unarmed = status.nodes.iter().filter(unarmed).map(|node| node.id.clone()).collect();
    }
    for peer in &status.nodes {
        let gaps = peer.links.iter().filter(|link| link.received >= MEASURED_MIN);
        here.gaps.extend(gaps.map(|link| MeasuredGap {
            peer: peer.id.clone(),
            link: link.link,
            longest_gap: link.longest_gap,
            supports: link.supported_deadtime,
        }));
    }
    here
}

/// A link needs this many heartbeats before its gaps are meaningful.
const MEASURED_MIN: u64 = 100;
