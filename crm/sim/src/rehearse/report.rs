//! The results of `crm verify`, summarised for text and JSON output.

use super::cluster_under_test::start_time;
use super::{Assumption, Case, End, Fault, GroupOutcome, Subject, Token, Trial, assumed};
use crate::clock::Micros;
use crm_collections::SortedMap;
use crm_config::{budget_by, unavoidable_wait, uncovered_power_loss};
use crm_core::model::{Service, SyncMode};
use serde::Serialize;

/// Everything that [`super::verify`] found out.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub cluster: String,
    /// No guarantee was violated and no group with data ran on two nodes, in the runs that break no
    /// assumption.
    pub kept: bool,
    /// The assumptions of the runs.
    pub assumed: Vec<String>,
    pub budgets: Vec<Budget>,
    /// The losses of power that no device or watchdog proves, with the remedies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_covered: Vec<String>,
    /// What a failover of each managed service can lose.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<String>,
    /// Single faults, one row for each group that something happened to.
    pub rows: Vec<Row>,
    /// Single faults under which every group served all the time.
    pub harmless: Vec<String>,
    pub singles: Coverage,
    pub pairs: Coverage,
    /// The effect of pairs of faults on each group, for the pairs that break no assumption.
    pub tallies: Vec<Tally>,
    pub worst: Vec<Worst>,
    /// Groups that did not come up even without a fault.
    pub never_up: Vec<String>,
    pub runs: u64,
    pub simulated_s: u64,
}

/// How many of the possible faults and pairs were tried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage {
    pub covered: usize,
    pub all: usize,
    /// Runs that this took.
    pub runs: u64,
}

/// The failover budget of a group beside what was measured when its node died.
#[derive(Clone, Debug, Serialize)]
pub struct Budget {
    pub group: String,
    /// As `crm check` prints it.
    pub words: String,
    /// The assumed time of the group's starts, which adds to the budget.
    pub start_s: (f64, f64),
    /// From the death of its node to its first start elsewhere.
    pub until_start_s: Option<(f64, f64)>,
    /// From the death of its node until it served again.
    pub down_s: Option<(f64, f64)>,
    /// The longest that the budget allows until the start.
    pub at_worst_s: Option<f64>,
}

/// What one fault does to one group.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    pub fault: String,
    pub id: String,
    /// The assumption that the fault breaks; such runs are shown but do not affect the result.
    pub breaks: Option<Assumption>,
    pub group: String,
    /// How often it ended in which way, the most frequent first.
    pub ends: Vec<(String, u64)>,
    /// Shortest, median and longest outage; `None` is one that lasted until the repair.
    pub down_s: [Option<f64>; 3],
    /// Longest time for which two nodes held it.
    pub both_s: f64,
    pub operator: Operator,
    /// The run with the longest outage.
    pub token: String,
}

/// Whether an operator is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operator {
    No,
    /// No other node can run the group, so it waits for the repair.
    Repair,
    /// The group waits for the repair, or for an operator's confirmation.
    RepairOrWord,
    /// Even after the repair, the group waits for `crm clear`.
    Clear,
}

/// What pairs of faults did to a group.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Tally {
    pub group: String,
    pub runs: u64,
    pub served: u64,
    pub waited: u64,
    pub operator: u64,
    pub lost: u64,
    pub held_twice: u64,
    pub longest_down_s: f64,
    pub longest_both_s: f64,
}

/// A run that the report lists for review.
#[derive(Clone, Debug, Serialize)]
pub struct Worst {
    pub why: String,
    /// The run counts against the configuration.
    pub failed: bool,
    pub faults: String,
    pub breaks: Option<Assumption>,
    pub token: String,
    #[serde(skip)]
    pub(super) rank: (bool, u8, Micros),
}

/// Collects trials and builds the report.
pub(super) struct ReportBuilder<'a> {
    subject: &'a Subject,
    singles: SortedMap<usize, Vec<(GroupOutcomes, Token)>>,
    tallies: Vec<Tally>,
    worst: Vec<Worst>,
    never_up: Vec<bool>,
    failed: bool,
    runs: u64,
    simulated: Micros,
}

type GroupOutcomes = Vec<GroupOutcome>;

impl<'a> ReportBuilder<'a> {
    pub(super) fn new(subject: &'a Subject) -> ReportBuilder<'a> {
        let groups = &subject.cluster.groups;
        let tally = |group: &crm_core::model::Group| Tally {
            group: group.id.to_string(),
            ..Tally::default()
        };
        ReportBuilder {
            subject,
            singles: SortedMap::new(),
            tallies: groups.iter().map(tally).collect(),
            worst: Vec::new(),
            never_up: vec![false; groups.len()],
            failed: false,
            runs: 0,
            simulated: 0,
        }
    }

    /// Takes a trial; `single` is the number of its fault, if it is one alone.
    pub(super) fn take(&mut self, case: &Case, single: Option<usize>, trial: Trial) {
        let subject = self.subject;
        self.runs += 1;
        self.simulated += trial.simulated;
        let breaks = broken_assumption(&case.faults, subject);
        self.judge(case, breaks, &trial);
        for (number, outcome) in trial.groups.iter().enumerate() {
            self.never_up[number] |= outcome.end == End::NeverUp;
            if single.is_none() && breaks.is_none() {
                self.tallies[number].take(outcome);
            }
        }
        if let Some(single) = single {
            let token = Token::of(case, subject);
            self.singles.entry(single).or_default().push((trial.groups, token));
        }
    }

    /// Decides whether a run fails the configuration, and whether to list it for review.
    fn judge(&mut self, case: &Case, breaks: Option<Assumption>, trial: &Trial) {
        let mut add = |failed: bool, kind: u8, size: Micros, why: String| {
            let failed = failed && breaks.is_none();
            self.failed |= failed;
            self.worst.push(Worst {
                why,
                failed,
                faults: case.words(self.subject),
                breaks,
                token: Token::of(case, self.subject).to_string(),
                rank: (!failed, kind, Micros::MAX - size),
            });
        };
        for broken in &trial.broken {
            let promise = broken.invariant.replace('_', " ");
            add(true, 0, 0, format!("a guarantee is violated: {promise}"));
        }
        for (group, outcome) in self.subject.cluster.groups.iter().zip(&trial.groups) {
            let GroupOutcome { end, down, both, .. } = *outcome;
            if both > 0 {
                let is_harmless = group.is_stateless() || group.early_takeover;
                let data = match group.early_takeover {
                    true => ", of which only one completes writes",
                    false if is_harmless => "",
                    false => ", with its data",
                };
                let held = super::cluster_under_test::span(both);
                let why = format!("two nodes hold {}{data}, for {held}", group.id);
                add(!is_harmless, 1, both, why);
            }
            match (end, down) {
                (End::Operator, _) => {
                    add(false, 2, 0, format!("{} waits for `crm clear`", group.id));
                }
                (End::Waited, _) => {
                    add(false, 3, 0, format!("{} waits until the repair", group.id));
                }
                (_, Some(down)) if down > 0 => {
                    let why = format!(
                        "{} is down for {}",
                        group.id,
                        super::cluster_under_test::span(down)
                    );
                    add(false, 4, down, why);
                }
                _ => {}
            }
        }
        // Only the worst are shown; not every run needs to be remembered.
        if self.worst.len() > 4 * KEPT_MAX {
            self.prune();
        }
    }

    /// Keeps the few worst runs of each kind.
    fn prune(&mut self) {
        self.worst.sort_by(|a, b| a.rank.cmp(&b.rank).then_with(|| a.token.cmp(&b.token)));
        let mut kept: SortedMap<(bool, u8, bool), usize> = SortedMap::new();
        self.worst.retain(|worst| {
            let sort = (worst.failed, worst.rank.1, worst.breaks.is_some());
            let count = kept.entry(sort).or_default();
            *count += 1;
            *count <= SHOWN_OF_A_SORT
        });
    }

    pub(super) fn report(mut self, faults: &[Fault], singles: Coverage, pairs: Coverage) -> Report {
        self.prune();
        let subject = self.subject;
        let groups = &subject.cluster.groups;
        let mut rows = Vec::new();
        let mut harmless = Vec::new();
        for (number, trials) in &self.singles {
            let fault = &faults[*number];
            let before = rows.len();
            for (at, group) in groups.iter().enumerate() {
                rows.extend(row(subject, fault, group.id.as_str(), at, trials));
            }
            if rows.len() == before {
                harmless.push(fault.words(&subject.cluster));
            }
        }
        let never_up = groups.iter().zip(&self.never_up).filter(|(_, never)| **never);
        Report {
            cluster: subject.cluster.name.clone(),
            kept: !self.failed,
            assumed: taken_for_granted(subject),
            budgets: self.budgets(faults),
            not_covered: uncovered_power_loss(&subject.cluster),
            losses: subject.cluster.managed().map(loss).collect(),
            rows,
            harmless,
            singles,
            pairs,
            tallies: self.tallies,
            worst: self.worst,
            never_up: never_up.map(|(group, _)| group.id.to_string()).collect(),
            runs: self.runs,
            simulated_s: self.simulated / 1_000_000,
        }
    }

    fn budgets(&self, faults: &[Fault]) -> Vec<Budget> {
        let cluster = &self.subject.cluster;
        let deaths = |at: usize| {
            let of_nodes = self
                .singles
                .iter()
                .filter(|(number, _)| matches!(faults.get(**number), Some(Fault::Dies { .. })));
            let outcomes = of_nodes.flat_map(|(_, trials)| trials).map(move |(all, _)| all[at]);
            outcomes.filter(|outcome| matches!(outcome.end, End::Moved { .. }))
        };
        let range = |times: Vec<Micros>| {
            let (low, high) = (times.iter().min()?, times.iter().max()?);
            Some((seconds(*low), seconds(*high)))
        };
        budget_by(cluster, self.subject.devices_act)
            .into_iter()
            .zip(&cluster.groups)
            .enumerate()
            .map(|(at, (budget, group))| {
                let (low, high) = start_time(group);
                Budget {
                    group: group.id.to_string(),
                    words: budget.to_string(),
                    start_s: (seconds(low), seconds(high)),
                    until_start_s: range(deaths(at).filter_map(|o| o.until_start).collect()),
                    down_s: range(deaths(at).filter_map(|o| o.down).collect()),
                    at_worst_s: budget.at_worst.map(|span| seconds(span.as_micros())),
                }
            })
            .collect()
    }
}

/// The first assumption that one of the faults breaks.
pub(super) fn broken_assumption(faults: &[Fault], subject: &Subject) -> Option<Assumption> {
    faults.iter().find_map(|fault| fault.breaks(&subject.cluster))
}

impl Tally {
    fn take(&mut self, outcome: &GroupOutcome) {
        self.runs += 1;
        let count = match outcome.end {
            End::Untouched | End::Resumed | End::Restarted | End::MovedBack | End::Moved { .. } => {
                &mut self.served
            }
            End::Waited | End::NeverUp => &mut self.waited,
            End::Operator => &mut self.operator,
            End::Lost => &mut self.lost,
        };
        *count += 1;
        self.held_twice += u64::from(outcome.both > 0);
        self.longest_down_s = self.longest_down_s.max(seconds(outcome.down.unwrap_or_default()));
        self.longest_both_s = self.longest_both_s.max(seconds(outcome.both));
    }
}

fn row(
    subject: &Subject,
    fault: &Fault,
    group: &str,
    at: usize,
    trials: &[(GroupOutcomes, Token)],
) -> Option<Row> {
    let cluster = &subject.cluster;
    let outcomes = || trials.iter().map(|(all, token)| (all[at], token));
    if outcomes().all(|(outcome, _)| outcome.end == End::Untouched && outcome.both == 0) {
        return None;
    }
    let mut counts: SortedMap<End, u64> = SortedMap::new();
    outcomes().for_each(|(outcome, _)| *counts.entry(outcome.end).or_default() += 1);
    let mut ends: Vec<(End, u64)> = counts.into_iter().collect();
    ends.sort_by_key(|(end, count)| (std::cmp::Reverse(*count), *end));
    let operator = ends.iter().map(|(end, _)| match end {
        End::Waited | End::NeverUp if can_move(subject, at, fault) => Operator::RepairOrWord,
        End::Waited | End::NeverUp => Operator::Repair,
        End::Operator | End::Lost => Operator::Clear,
        _ => Operator::No,
    });
    let words = |end: &End| match end {
        End::Untouched => "stays".to_owned(),
        End::Resumed => "continues in place".to_owned(),
        End::Restarted => "starts again in place".to_owned(),
        End::MovedBack => "moves, and fails back".to_owned(),
        End::Moved { to } => {
            format!("moves to {}", cluster.nodes.get(*to).map_or("?", |node| node.id.as_str()))
        }
        End::Waited => "waits for the repair".to_owned(),
        End::Operator => "waits for `crm clear`".to_owned(),
        End::Lost => "NEVER RUNS AGAIN".to_owned(),
        End::NeverUp => "was down before the fault".to_owned(),
    };
    // The outages that lasted until the repair are the longest.
    let length = |outcome: &GroupOutcome| outcome.down.unwrap_or(Micros::MAX);
    let mut downs: Vec<Option<Micros>> = outcomes().map(|(outcome, _)| outcome.down).collect();
    downs.sort_by_key(|down| down.unwrap_or(Micros::MAX));
    let of = |index: usize| downs.get(index).copied().flatten().map(seconds);
    let worst = outcomes().max_by_key(|(outcome, _)| (outcome.both, length(outcome)));
    Some(Row {
        fault: fault.words(cluster),
        id: fault.id(cluster),
        breaks: fault.breaks(cluster),
        group: group.to_owned(),
        operator: operator.max().unwrap_or(Operator::No),
        ends: ends.iter().map(|(end, count)| (words(end), *count)).collect(),
        down_s: [of(0), of(downs.len() / 2), of(downs.len().saturating_sub(1))],
        both_s: seconds(outcomes().map(|(outcome, _)| outcome.both).max().unwrap_or_default()),
        token: worst.map(|(_, token)| token.to_string()).unwrap_or_default(),
    })
}

/// Whether an operator's confirmation could bring the group up elsewhere while the fault lasts.
fn can_move(subject: &Subject, at: usize, fault: &Fault) -> bool {
    let nowhere =
        matches!(fault, Fault::Blackout | Fault::StartsNowhere { .. } | Fault::CheckFails { .. });
    !nowhere && subject.cluster.groups.get(at).is_some_and(|group| subject.can_move(group))
}

fn taken_for_granted(subject: &Subject) -> Vec<String> {
    let mut all = vec![
        assumed(),
        "machines boot in 4 to 60 s".to_owned(),
        "a failure of a built-in agent's resource or a systemd unit is detected at once, others at the next status check".to_owned(),
        "crm does not use the wall clock, so changing it is not a fault".to_owned(),
    ];
    if subject.layout.device {
        let acts = match subject.measured_act() {
            Some(act) => format!("within {act} (from the nodes, or from --device-time)"),
            None => "in 0.2 to 2 s (assumed)".to_owned(),
        };
        all.push(format!(
            "a device powers a machine off {acts}, and answers up to 0.5 s later, unless the device is the fault"
        ));
    }
    let waits = subject.cluster.fencing.all_devices().map(unavoidable_wait).max();
    if let Some(wait) = waits.filter(|wait| wait.as_micros() > 0) {
        all.push(format!("a fence agent's own waits delay its answer by up to {wait}"));
    }
    if subject.cluster.groups.iter().any(|group| !group.needs.is_empty()) {
        all.push("a group is down while its node lacks something that it needs, unless that is a check that fails on every node".to_owned());
    }
    if subject.cluster.managed().next().is_some() {
        all.push("clients write to each managed service all the time; a promotion or a demotion takes 0.1 to 2 s".to_owned());
    }
    if subject.layout.roles {
        all.push(
            "each service has one primary and otherwise standbys; 2 s after the primary loses power, another node is promoted"
                .to_owned(),
        );
    }
    all
}

fn loss(service: &Service) -> String {
    const SAFE: &str = "no acknowledged write, unless its client cancelled the commit while it waited (checked in every run)";
    let (bytes, age) = service.lag_limits();
    let what = match service.sync {
        SyncMode::On => format!(
            "{SAFE}; a primary without a standby in sync continues alone, and no node takes over from it"
        ),
        SyncMode::Required => format!("{SAFE}; without a standby, commits wait"),
        SyncMode::Off => format!(
            "acknowledged writes, up to {bytes} bytes of log and {age}, and what was written since the last status check"
        ),
    };
    format!("{} (sync: {}): {what}", service.id, service.sync.as_str())
}

fn seconds(time: Micros) -> f64 {
    (time / 1_000) as f64 / 1_000.0
}

const KEPT_MAX: usize = 200;
/// Number of runs of each kind that are listed for review.
const SHOWN_OF_A_SORT: usize = 3;
