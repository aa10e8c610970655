//! A real Prometheus that scrapes `crm web`, with the rules and the dashboard of `dist/monitoring`.
//!
//! It runs on the laboratory's client, and ends with the laboratory.

use crate::namespaces::{Laboratory, Node};
use crm_collections::{SortedMap, SortedSet};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const RULES: &str = include_str!("../../dist/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../dist/monitoring/grafana.json");
const ADDRESS: &str = "127.0.0.1:9090";
const CLUSTER: &str = "lab";
const WEB_PORT: u16 = 7790;
/// Prometheus refuses a range with more than 11,000 points.
const POINTS_MAX: u64 = 5000;

/// How Prometheus differs from the manual's set-up.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Further keys of the scrape job, such as `scheme` and `basic_auth`.
    pub job: serde_json::Map<String, Value>,
    /// Divides the `for` of each rule, so that a test need not wait for minutes.
    pub speed_up: Option<u32>,
}

#[derive(Debug)]
pub struct Prometheus {
    /// A process in the client's network.
    client: i32,
    /// In seconds since 1970.
    started: u64,
}

/// One series of a result.
#[derive(Clone, Debug)]
pub struct Series {
    pub labels: SortedMap<String, String>,
    /// The newest value.
    pub value: f64,
}

/// Starts `crm web` where [`Prometheus::start`] expects it. It ends when the node loses power.
pub fn start_web(node: &Node, options: &[&str]) {
    let mut web = node.command("crm");
    web.args(["web", "--listen", &format!("0.0.0.0:{WEB_PORT}")]).args(options);
    spawn(web, &node.disk.join("web.log"));
}

impl Prometheus {
    /// Scrapes these nodes every two seconds. Returns once each of their daemons has answered.
    #[must_use]
    pub fn start(lab: &Laboratory, nodes: &[&str], settings: Settings) -> Prometheus {
        let target = |node: &&str| format!("{}:{WEB_PORT}", lab.address(node, 0));
        let targets: Vec<String> = nodes.iter().map(target).collect();
        let mut job = Value::Object(settings.job);
        job["job_name"] = json!("crm");
        job["static_configs"] = json!([{"targets": targets, "labels": {"cluster": CLUSTER}}]);
        let config = json!({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [job],
        });

        let home = lab.directory.join("prometheus");
        fs::create_dir_all(&home).expect("a directory for Prometheus");
        fs::write(home.join("prometheus.yml"), config.to_string()).expect("its configuration");
        fs::write(home.join("alerts.yml"), rules(settings.speed_up)).expect("its rules");
        let mut server = lab.client("prometheus");
        server.arg(format!("--config.file={}/prometheus.yml", home.display()));
        server.arg(format!("--storage.tsdb.path={}/data", home.display()));
        server.arg(format!("--web.listen-address={ADDRESS}"));
        spawn(server, &home.join("log"));

        let prometheus = Prometheus { client: lab.client_process(), started: now() };
        lab.wait("Prometheus has scraped every node", Duration::from_secs(120), |_| {
            let answer = prometheus.ask("query", &[("query", "crm_up == 1")]);
            answer.is_ok_and(|data| series(&data).len() == nodes.len())
        });
        prometheus
    }

    /// The result of an expression now.
    ///
    /// # Panics
    /// If Prometheus gives none.
    #[must_use]
    pub fn query(&self, expression: &str) -> Vec<Series> {
        let answer = self.ask("query", &[("query", expression)]);
        series(&answer.unwrap_or_else(|error| panic!("{expression}: {error}")))
    }

    /// What the dashboard's panel with this title shows now.
    #[must_use]
    pub fn panel(&self, title: &str) -> Vec<Series> {
        let queries = Vec::from_iter(panel_queries().into_iter().filter(|(of, _)| of == title));
        assert!(!queries.is_empty(), "the dashboard has no panel {title:?}");
        queries.iter().flat_map(|(_, expression)| self.query(expression)).collect()
    }

    /// The sorted names of the alerts that have fired since the start, and match these labels,
    /// such as `severity="critical"`.
    #[must_use]
    pub fn fired(&self, labels: &str) -> Vec<String> {
        let alerts = format!("last_over_time(ALERTS{{alertstate=\"firing\",{labels}}}[30d])");
        let names = self.query(&alerts).into_iter().map(|it| it.label("alertname").to_owned());
        names.collect::<SortedSet<_>>().into_iter().collect()
    }

    /// Evaluates every rule and every query of the dashboard over the whole run. It is a failure
    /// if one has an error, if it names a metric that was never scraped, or if a panel's query
    /// never had data. `absent` has the beginnings of the metrics that this run cannot produce,
    /// such as `crm_resync_`.
    #[must_use]
    pub fn failures(&self, absent: &[&str]) -> Vec<String> {
        let is_absent = |metric: &str| absent.iter().any(|prefix| metric.starts_with(prefix));
        let mut failures = Vec::new();

        let rules = self.rule_queries();
        if rules.len() != RULES.matches("- alert:").count() {
            failures.push(format!("Prometheus has loaded {} rules", rules.len()));
        }
        let panels = panel_queries();
        for (name, expression) in &rules {
            failures.extend(self.whole_run(expression).err().map(|it| format!("{name}: {it}")));
        }
        for (title, expression) in &panels {
            match self.whole_run(expression) {
                Ok(found) if found.is_empty() && !metrics(expression).any(is_absent) => {
                    failures.push(format!("{title}: never had data: {expression}"));
                }
                Ok(_) => {}
                Err(error) => failures.push(format!("{title}: {error}")),
            }
        }

        let named = rules.iter().chain(&panels).flat_map(|(_, expression)| metrics(expression));
        for metric in named.filter(|metric| !is_absent(metric)).collect::<SortedSet<_>>() {
            if !self.whole_run(&format!("count({metric})")).is_ok_and(|found| !found.is_empty()) {
                failures.push(format!("{metric} was never scraped"));
            }
        }
        failures
    }

    /// The name and the expression of each rule that Prometheus has loaded and can evaluate.
    fn rule_queries(&self) -> Vec<(String, String)> {
        let loaded = self.ask("rules", &[]).unwrap_or_default();
        let rules = items(&loaded["groups"]).flat_map(|group| items(&group["rules"]));
        let healthy = rules.filter(|rule| rule["health"] == "ok");
        healthy.map(|rule| (text(&rule["name"]), text(&rule["query"]))).collect()
    }

    fn whole_run(&self, expression: &str) -> Result<Vec<Series>, String> {
        let end = now();
        let step = end.saturating_sub(self.started) / POINTS_MAX + 1;
        let [start, end, step] = [self.started, end, step].map(|seconds| seconds.to_string());
        let range = [("query", expression), ("start", &start), ("end", &end), ("step", &step)];
        self.ask("query_range", &range).map(|data| series(&data))
    }

    fn ask(&self, path: &str, parameters: &[(&str, &str)]) -> Result<Value, String> {
        let mut curl = Command::new("nsenter");
        curl.arg(format!("--target={}", self.client));
        curl.args(["--net", "--", "curl", "-sSG", "--noproxy", "*", "--max-time", "60"]);
        for (name, value) in parameters {
            curl.arg("--data-urlencode").arg(format!("{name}={value}"));
        }
        let done = curl.arg(format!("http://{ADDRESS}/api/v1/{path}")).output().expect("curl");

        let mut answer: Value = serde_json::from_slice(&done.stdout).unwrap_or_default();
        if answer["status"] == "success" {
            return Ok(answer["data"].take());
        }
        Err(String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
    }
}

impl Series {
    /// Empty if the series lacks the label.
    #[must_use]
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }
}

/// The process ends with its namespace, and a thread then reaps it.
fn spawn(mut command: Command, log: &Path) {
    let log = File::options().create(true).append(true).open(log).expect("a log file");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    let mut child = command.spawn().expect("nsenter");
    std::thread::spawn(move || child.wait());
}

fn rules(speed_up: Option<u32>) -> String {
    let line = |line: &str| match line.split_once(" for: ").zip(speed_up) {
        Some(((indent, time), factor)) if indent.trim().is_empty() => {
            let seconds = crm_config::parse_duration(time).expect("a time").as_secs_f64();
            format!("{indent} for: {:.0}s\n", seconds / f64::from(factor))
        }
        _ => format!("{line}\n"),
    };
    RULES.lines().map(line).collect()
}

/// The title of a panel, and one of its expressions.
fn panel_queries() -> Vec<(String, String)> {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("JSON");
    let mut queries = Vec::new();
    for panel in items(&dashboard["panels"]) {
        for target in items(&panel["targets"]) {
            let expression = text(&target["expr"]).replace("$cluster", CLUSTER);
            queries.push((text(&panel["title"]), expression));
        }
    }
    queries
}

fn metrics(expression: &str) -> impl Iterator<Item = &str> {
    let words = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("crm_"))
}

/// Reads the result of an instant query or of a range query.
fn series(data: &Value) -> Vec<Series> {
    let one = |result: &Value| {
        let labels = result["metric"].as_object().into_iter().flatten();
        let sample = items(&result["values"]).last().unwrap_or(&result["value"]);
        Series {
            labels: labels.map(|(name, value)| (name.clone(), text(value))).collect(),
            value: text(&sample[1]).parse().expect("a number"),
        }
    };
    items(&data["result"]).map(one).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
