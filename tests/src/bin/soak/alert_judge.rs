//! Compares the alerts with the outages that a client saw. Each outage of more than 2 s must have
//! exactly one resolution with its length, and before that one `down` alert unless it was over by then.

use crate::cluster_config::GROUPS;
use crm_api::{Client, Gravity, ProblemKind, Snapshot};
use crm_collections::SortedMap;
use crm_tests::namespaces::{Laboratory, Page, Pager, Probe};
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const PERIOD: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_millis(300);
/// A longer time between two answers is an interruption, and one of more than `OUTAGE` is an outage.
const INTERRUPTION: f64 = 0.35;
const OUTAGE: f64 = 2.0;
/// `crm stop` takes effect within this time, if at all.
const STOP_TAKES: f64 = 30.0;
/// A client finds the address again within this time after its switch forwards.
const ARP_TAKES: f64 = 2.0;
/// The last alert of a storm follows the one before within this time.
const SETTLED: f64 = 4.0;

#[derive(Clone, Default, serde::Serialize)]
pub(crate) struct AlertFigures {
    /// Outages that were compared with their alerts, and the largest difference of a length.
    outages: u64,
    length_error_most: f64,
    /// Not among these: an operator had stopped the group.
    outages_of_stopped_groups: u64,
    /// Among them: the node was silent and served on, and the length was given as "up to".
    upper_bounds_beyond_tolerance: u64,
    /// Outages that went on while the switch had carriers and did not forward. That part need not be reported.
    prolonged_by_the_switch: u64,
    down_alerts: u64,
    /// For example, a node was silent and kept serving.
    down_alerts_without_interruption: u64,
}

pub(crate) struct AlertJudge {
    pub(crate) pager: Pager,
    pub(crate) figures: AlertFigures,
    probes: Vec<(&'static str, Probe)>,
    /// When `crm stop` was run, and for which group.
    stops: Vec<(f64, String)>,
    /// What is earlier has been judged.
    judged: f64,
    /// Turns an `Instant` into the time of a page.
    origin: (Instant, f64),
}

/// From the last answer before it to the first one after it.
#[derive(Clone, Copy, Debug)]
struct Gap {
    began: f64,
    ended: f64,
    /// How long it went on after `ended`, where only the switch was at fault.
    unseen: f64,
}

impl Gap {
    fn length(&self) -> f64 {
        self.ended - self.began
    }
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// An open alert is sent again when its next step changes, or when a takeover is overdue.
fn without_new_steps(pages: &mut Vec<&Page>) {
    let mut previous: Option<&Page> = None;
    pages.retain(|page| {
        let step = |page: &Page| page.text.rsplit_once("Next: ").map(|(_, step)| step.to_owned());
        let before = previous.replace(page).filter(|before| before.state == "firing");
        !before.is_some_and(|before| {
            page.state == "firing" && (step(before) != step(page) || before.lasted < page.lasted)
        })
    });
}

impl AlertJudge {
    pub(crate) fn start(lab: &Laboratory) -> AlertJudge {
        let probe = |(group, _, address): (&'static str, &str, &str)| {
            let address = format!("{address}:80").parse().expect("an address");
            (group, Probe::patient(lab.client_process(), address, PERIOD, PATIENCE))
        };
        AlertJudge {
            pager: Pager::default(),
            figures: AlertFigures::default(),
            probes: GROUPS.map(probe).into(),
            stops: Vec::new(),
            judged: 0.0,
            origin: (Instant::now(), now()),
        }
    }

    /// `command` is what an operator typed.
    pub(crate) fn note_command(&mut self, command: &str) {
        if let ["crm", "stop", group, ..] = command.split(' ').collect::<Vec<_>>()[..] {
            self.stops.push((now(), group.to_owned()));
        }
    }

    /// What keeps the alerts from being over. It runs the drill that a failed device asks for.
    pub(crate) fn unsettled(lab: &Laboratory) -> Option<String> {
        for (name, node) in &lab.nodes {
            let asked = Client::connect(node.disk.join("run/crm.sock"));
            let Ok(snapshot) = asked.and_then(|mut client| Snapshot::ask(&mut client)) else {
                return Some(format!("{name} does not answer"));
            };
            if let Some(problem) = snapshot.problems().iter().find(|it| it.gravity != Gravity::Note)
            {
                if let ProblemKind::DeviceFailed { node: target, .. } = &problem.kind {
                    node.try_run("crm", &["fence-drill", target.as_str()]);
                }
                return Some(format!("{name} reports: {}", problem.what));
            }
        }
        let pages = Pager::pages(lab);
        let last: SortedMap<&str, &Page> =
            pages.iter().map(|page| (page.key.as_str(), page)).collect();
        let mut open = last.into_values();
        let open = open.find(|page| page.state == "firing" || now() - page.at < SETTLED);
        open.map(|page| format!("no resolution has followed {page:?}"))
    }

    /// Judges the time since the last call. All must be well now. Returns the failures.
    pub(crate) fn judge(
        &mut self,
        lab: &Laboratory,
        deadtime: Duration,
        switch_blind: &[Range<Instant>],
    ) -> Vec<String> {
        let since = std::mem::replace(&mut self.judged, now());
        let mut pages = Pager::pages(lab);
        pages.retain(|page| page.at > since);
        let mut failures = Vec::new();
        let gaps: Vec<_> = self
            .probes
            .iter()
            .map(|(group, probe)| (*group, self.gaps(probe, since, switch_blind)))
            .collect();
        for (group, gaps) in gaps {
            let key = format!("down/{group}");
            let mut own: Vec<&Page> = pages.iter().filter(|page| page.key == key).collect();
            without_new_steps(&mut own);
            let tolerance = deadtime.as_secs_f64().max(1.0);
            let found = self.compare(group, &gaps, &own, tolerance);
            failures
                .extend(found.into_iter().map(|failure| format!("alerts of {group}: {failure}")));
        }
        failures
    }

    /// The first alert since the last judgement.
    pub(crate) fn new_page(&self, lab: &Laboratory) -> Option<Page> {
        Pager::pages(lab).into_iter().find(|page| page.at > self.judged)
    }

    fn gaps(&self, probe: &Probe, since: f64, switch_blind: &[Range<Instant>]) -> Vec<Gap> {
        let time = |at: Instant| self.origin.1 + at.duration_since(self.origin.0).as_secs_f64();
        let (mut gaps, mut last, mut missed) = (Vec::new(), None, false);
        for answer in probe.answers() {
            if answer.from.is_none() {
                missed = true;
                continue;
            }
            // Without an unanswered request it was the probe that did not run.
            let (ended, was_missed) = (time(answer.done), std::mem::take(&mut missed));
            let gap = last.replace(ended).map(|began| Gap { began, ended, unseen: 0.0 });
            gaps.extend(
                gap.filter(|gap| was_missed && ended > since && gap.length() > INTERRUPTION),
            );
        }
        for gap in &mut gaps {
            let ends_it = |blind: &&Range<Instant>| {
                (time(blind.start)..time(blind.end) + ARP_TAKES).contains(&gap.ended)
            };
            if let Some(seen_until) =
                switch_blind.iter().find(ends_it).map(|it| time(it.start).max(gap.began))
            {
                (gap.unseen, gap.ended) = (gap.ended - seen_until, seen_until);
            }
        }
        gaps
    }

    fn compare(
        &mut self,
        group: &str,
        gaps: &[Gap],
        pages: &[&Page],
        tolerance: f64,
    ) -> Vec<String> {
        let reports = || pages.split_inclusive(|page| page.state == "resolved");
        if !reports().all(|it| matches!(it, [_, last] | [last] if last.state == "resolved")) {
            return vec![format!("alerts and resolutions do not alternate: {pages:#?}")];
        }
        let is_stopped = |gap: &Gap| {
            let during = |at: f64| gap.began - STOP_TAKES < at && at < gap.ended;
            self.stops.iter().any(|(at, stopped)| stopped == group && during(*at))
        };
        let (figures, mut failures, mut rest) = (&mut self.figures, Vec::new(), gaps);
        let is_outage = |gap: &&Gap| gap.length() > OUTAGE;
        for report in reports() {
            let (alert, resolution) = (report[0], report[report.len() - 1]);
            figures.down_alerts += 1;
            let (own, later) = rest.split_at(rest.partition_point(|gap| gap.ended < resolution.at));
            rest = later;
            let going_on = later.first().filter(|gap| gap.began + tolerance + 1.0 < resolution.at);
            if let Some(gap) = going_on.filter(|gap| !is_stopped(gap)) {
                failures.push(format!("{resolution:?} came during {gap:?}"));
            }
            if own.iter().chain(going_on).any(is_stopped) {
                figures.outages_of_stopped_groups += 1;
                continue;
            }
            let counted =
                own.iter().filter(|gap| is_outage(gap) || gap.ended > alert.at - tolerance);
            let seen: f64 = counted.map(Gap::length).sum();
            let outages = own.iter().filter(is_outage).count() as u64;
            figures.outages += outages;
            figures.down_alerts_without_interruption += u64::from(seen == 0.0);
            let unseen: f64 = own.iter().map(|gap| gap.unseen).sum();
            figures.prolonged_by_the_switch += u64::from(unseen > 0.0);
            let reported = resolution.lasted.unwrap_or(0.0);
            let error = reported - reported.clamp(seen, seen + unseen);
            if outages == 0 {
            } else if error.abs() <= tolerance {
                figures.length_error_most = figures.length_error_most.max(error.abs());
            } else if error > 0.0 && resolution.text.contains("after up to") {
                figures.upper_bounds_beyond_tolerance += 1;
            } else {
                failures.push(format!("{resolution:?} has not the {seen:.1} s of {own:?}"));
            }
        }
        let unreported = rest.iter().filter(is_outage).filter(|gap| !is_stopped(gap));
        failures
            .extend(unreported.map(|gap| format!("no alert for {:.1} s: {gap:?}", gap.length())));
        failures
    }
}
