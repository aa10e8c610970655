//! Compares each channel with what the client sees.

use super::site::{GROUPS, LIMIT, Site};
use crate::support::TWO;
use crm_tests::namespaces::{Page, Pager};
use serde_json::Value;
use std::ops::Range;
use std::time::{Duration, Instant, UNIX_EPOCH};

const UNSERVED: Duration = Duration::from_secs(5);
/// The detection of a fault, and the interval at which the daemon looks at its status.
const TOLERANCE: Duration = Duration::from_secs(4);

/// How far any node's record may be from the client's once all is well again.
pub(super) const RECORD_TOLERANCE: Duration = Duration::from_secs(5);

/// The client waits this long for an answer, and asks again.
const UNNOTICED: Duration = Duration::from_millis(600);

/// The cluster at rest, before a fault.
pub(super) struct Rest {
    began: Instant,
    /// The time of each group's outages. Both nodes have the same.
    records: [Duration; 3],
}

/// One outage of a group, as the nodes report it whose disks and power work.
pub(super) struct Outage {
    group: &'static str,
    nodes: Vec<&'static str>,
    began: Instant,
    pages_before: usize,
    /// Each node's figure before the outage.
    recorded_before: Vec<Duration>,
}

type Verdict = Result<(), String>;

fn expect(holds: bool, found: impl std::fmt::Debug) -> Verdict {
    if holds { Ok(()) } else { Err(format!("{found:#?}")) }
}

/// Returns how long it took.
fn wait(site: &Site, what: &str, judge: impl Fn() -> Verdict) -> Duration {
    wait_at_most(site, LIMIT, what, judge)
}

fn wait_at_most(site: &Site, limit: Duration, what: &str, judge: impl Fn() -> Verdict) -> Duration {
    let began = Instant::now();
    while let Err(found) = judge() {
        let pages = || Pager::pages(&site.lab);
        assert!(began.elapsed() < limit, "{what}: {found}\n{:#?}\n{}", pages(), site.lab.logs());
        std::thread::sleep(Duration::from_millis(200));
    }
    began.elapsed()
}

/// Also waits until both nodes give the same account of the past.
fn wait_until_all_is_well(site: &Site) {
    wait(site, "all is well", || {
        for node in TWO {
            let problems = status(site, node)["problems"].take();
            let is_note = |problem: &Value| problem["gravity"] == "note";
            expect(problems.as_array().is_some_and(|all| all.iter().all(is_note)), &problems)?;
            expect(get(site, node, "/health").0 == 200, "/health")?;
        }
        for group in GROUPS {
            let [alpha, beta] = [0, 1].map(|index| recorded(site, TWO[index], group));
            expect(alpha.is_some() && alpha == beta, (group, alpha, beta))?;
        }
        Ok(())
    });
}

impl Rest {
    pub(super) fn wait(site: &Site) -> Rest {
        wait_until_all_is_well(site);
        let began = Instant::now();
        let is_served = |group: &&str| site.last_answer(group) > Some(began);
        wait(site, "all clients are served", || expect(GROUPS.iter().all(is_served), GROUPS));
        let records = GROUPS.map(|group| recorded(site, TWO[0], group).expect("a record"));
        Rest { began: Instant::now(), records }
    }

    /// Waits for the next rest, and judges the records of the time in between.
    pub(super) fn judge(&self, site: &Site) {
        Rest::wait(site);
        for (group, before) in GROUPS.into_iter().zip(self.records) {
            let (gaps, seen) =
                (site.gaps(group, self.began), site.time_unserved(group, self.began));
            let is_seen = |outage: &Range<Instant>| {
                gaps.iter().any(|gap| gap.start < outage.end && outage.start < gap.end)
                    || outage.end - outage.start < UNNOTICED
            };
            for node in TWO {
                let time = recorded(site, node, group).expect("a record").saturating_sub(before);
                let mut outages = outages(site, node, group).filter(|it| it.end > self.began);
                let is_true =
                    time.abs_diff(seen) <= RECORD_TOLERANCE && outages.all(|it| is_seen(&it));
                let why = || site.lab.node(node).run("crm", &["why", group]).stdout;
                assert!(is_true, "{node} has {time:?}, and the client {seen:?}:\n{}", why());
            }
        }
    }
}

impl Outage {
    pub(super) fn begin(site: &Site, group: &'static str, nodes: &[&'static str]) -> Outage {
        let began = Instant::now();
        wait(site, "the client is served", || expect(site.last_answer(group) > Some(began), group));
        let recorded_before =
            nodes.iter().map(|node| recorded(site, node, group).expect("a figure")).collect();
        let pages_before = Pager::pages(&site.lab).len();
        Outage {
            group,
            nodes: nodes.to_vec(),
            began: Instant::now(),
            pages_before,
            recorded_before,
        }
    }

    /// All channels report the outage, and at last the alert names this command.
    pub(super) fn is_reported(&self, site: &Site, command: &str) {
        wait(site, "the client is unserved", || {
            let last = site.last_answer(self.group).expect("it was served");
            expect(last.elapsed() >= UNSERVED, last)
        });
        let on_all = |judge: fn(&Outage, &Site, &str) -> Verdict| {
            self.nodes.iter().try_for_each(|node| judge(self, site, node))
        };
        let late = wait_at_most(site, site.patience, "every channel reports the outage", || {
            let page = self.last_page(site);
            expect(page.as_ref().is_some_and(|page| page.state == "firing"), page)?;
            on_all(|outage, site, node| outage.shows(site, node, false))
        });
        crate::support::say(format_args!("all channels agreed after {:.1?}", UNSERVED + late));

        wait(site, "the last alert has the next step of the status", || {
            let text = self.last_page(site).expect("an alert").text;
            expect(text.contains(command), &text)?;
            self.nodes.iter().try_for_each(|node| {
                let problem = self.problem(site, node).unwrap_or_default();
                let next = problem["next"].as_str().unwrap_or("none");
                // The groups of a lost node share a line, whose step names the first of them.
                expect(
                    text.contains(next.split(", after which").next().unwrap_or(next)),
                    (&text, next),
                )
            })
        });
    }

    /// All channels report its end. Returns the figures.
    pub(super) fn is_over(&self, site: &Site) -> String {
        let repaired = Instant::now();
        wait(site, "the client is served", || {
            expect(site.last_answer(self.group) > Some(repaired), ())
        });
        wait_at_most(site, site.patience, "every channel reports the end", || {
            let page = self.last_page(site);
            expect(page.as_ref().is_some_and(|page| page.state == "resolved"), page)?;
            self.nodes.iter().try_for_each(|node| self.shows(site, node, true))
        });

        for node in &self.nodes {
            let note = self.problems(site, node).find(|found| found["code"] == "group-recovered");
            let age = note.as_ref().and_then(|note| note["lasts_secs"].as_u64());
            let is_about_this = age.is_none_or(|age| age <= self.began.elapsed().as_secs());
            assert!(is_about_this, "{node} names an older outage: {note:#?}");
        }
        self.is_recorded(site)
    }

    /// Each node has recorded the time that the client has measured.
    pub(super) fn is_recorded(&self, site: &Site) -> String {
        let figures = || {
            let nodes = self.nodes.iter().zip(&self.recorded_before);
            let by_node = |(node, before): (&&str, &Duration)| {
                recorded(site, node, self.group).unwrap_or_default().saturating_sub(*before)
            };
            (site.time_unserved(self.group, self.began), Vec::from_iter(nodes.map(by_node)))
        };
        wait(site, "the outage is recorded", || {
            let (seen, recorded) = figures();
            let agree =
                recorded.iter().all(|time| time.abs_diff(seen) <= TOLERANCE.min(seen * 2 / 3));
            expect(agree, (seen, recorded))
        });
        let (seen, recorded) = figures();
        format!("the client saw {seen:.1?}, and the nodes recorded {recorded:.1?}")
    }

    /// Whether this node's status, `/health`, metrics and page all show the group so.
    fn shows(&self, site: &Site, node: &str, is_served: bool) -> Verdict {
        let group = self.group;
        let problem = self.problem(site, node);
        expect(problem.is_none() == is_served, ("status", problem))?;
        let health = get(site, node, &format!("/health/{group}?anywhere"));
        expect((health.0 == 200) == is_served, health)?;

        let metrics = get(site, node, "/metrics").1;
        let metric = |name: &str| {
            let series = format!("{name}{{group=\"{group}\"");
            let line = metrics.lines().find(|line| line.starts_with(&series))?;
            line.rsplit_once(' ')?.1.parse::<f64>().ok()
        };
        let (served, seconds) = (metric("crm_group_running"), metric("crm_group_down_seconds"));
        let agree = (served == Some(1.0)) == is_served && (seconds == Some(0.0)) == is_served;
        expect(agree && served.is_some(), ("metrics", served, seconds))?;

        let page = json(&get(site, node, "/dashboard.json").1);
        let lane = items(&page["timeline"]).find(|lane| lane["group"] == group).unwrap_or_default();
        let is_open = items(&lane["outages"]).any(|outage| outage["ended"].is_null());
        let row = items(&page["groups"]).find(|row| row["name"] == group).unwrap_or_default();
        let tones = [&page["verdict"], &page["figures"][0], &row["state"]].map(|it| &it["tone"]);
        let agree = tones.iter().all(|tone| (*tone == "bad") != is_served) && is_open != is_served;
        expect(agree, ("page", tones, is_open))
    }

    fn problems(&self, site: &Site, node: &str) -> impl Iterator<Item = Value> + use<> {
        let group = self.group;
        let all = items(&status(site, node)["problems"]);
        all.filter(move |problem| items(&problem["groups"]).any(|name| name == group))
    }

    fn problem(&self, site: &Site, node: &str) -> Option<Value> {
        self.problems(site, node).find(|problem| problem["gravity"] == "down")
    }

    /// The outages that follow from one lost node share a page.
    fn last_page(&self, site: &Site) -> Option<Page> {
        let pages = Pager::pages(&site.lab).split_off(self.pages_before);
        let names_it = |page: &&Page| {
            let shared = page.text.split_once("Down for this cause: ").map(|(_, rest)| rest);
            page.key == format!("down/{}", self.group)
                || shared
                    .and_then(|it| it.split('.').next())
                    .is_some_and(|it| it.contains(self.group))
        };
        let key = &pages.iter().rfind(names_it)?.key;
        pages.iter().rfind(|page| page.key == *key).cloned()
    }
}

fn recorded(site: &Site, node: &str, group: &str) -> Option<Duration> {
    status(site, node)["availability"][group]["day"]["down_ms"].as_u64().map(Duration::from_millis)
}

/// The finished outages on the node's page.
fn outages(site: &Site, node: &str, group: &str) -> impl Iterator<Item = Range<Instant>> {
    let page = json(&get(site, node, "/dashboard.json").1);
    let lane = items(&page["timeline"]).find(|lane| lane["group"] == group).expect("a lane");
    let (now, wall) = (Instant::now(), UNIX_EPOCH.elapsed().expect("the time"));
    let at = move |millis: &Value| {
        Some(now - wall.saturating_sub(Duration::from_millis(millis.as_u64()?)))
    };
    items(&lane["outages"]).filter_map(move |it| Some(at(&it["began"])?..at(&it["ended"])?))
}

fn status(site: &Site, node: &str) -> Value {
    json(&site.lab.node(node).run("crm", &["status", "--json"]).stdout)
}

/// The status code and the body.
fn get(site: &Site, node: &str, path: &str) -> (u16, String) {
    let url = format!("http://127.0.0.1:7790{path}");
    let options = ["-s", "-m", "10", "--noproxy", "*", "-w", "\n%{http_code}", &url];
    let answer = site.lab.node(node).run("curl", &options).stdout;
    let (body, code) = answer.rsplit_once('\n').unwrap_or_default();
    (code.parse().unwrap_or(0), body.to_owned())
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

fn items(list: &Value) -> impl Iterator<Item = Value> + use<> {
    list.as_array().cloned().unwrap_or_default().into_iter()
}
