//! The scripts by which the operator controls a machine, and what they report. No machine here has
//! systemd, so `init.sh` takes its place.

use super::site::{NAMES, Site};
use crate::machines::shell::quoted;
use serde_json::Value;
use std::time::Duration;

/// In memory, and empty after a boot.
const FOLDER: &str = "/run/lock/days";

/// The part of `cluster.yaml` that lets `crm reboot` work.
pub const REBOOT_YAML: &str =
    "reboot: {update: sleep 1, command: echo reboot 1<>/run/lock/days/button, timeout: 2m}\n";

/// The `timeout` of [`REBOOT_YAML`].
pub(super) const REBOOT_TIMEOUT: Duration = Duration::from_secs(120);

/// Starts the daemon of a machine that has booted. `wrapper` is a command that runs its init.
/// `shutdown` is what a shutdown does after the daemon has ended.
pub fn start_daemon(site: &mut impl Site, node: usize, wrapper: &str, log: &str, shutdown: &str) {
    let (init, shutdown) = (quoted(include_str!("init.sh")), quoted(shutdown));
    // A pipe that nobody has open drops what is written to it. As the standard input of init, the
    // button is open before this script returns.
    let script = format!(
        "mkdir -p {FOLDER} && mkfifo {FOLDER}/button && \
         setsid -f {wrapper} sh -c {init} init {shutdown} >>{log} 2>&1 <>{FOLDER}/button"
    );
    site.run(node, &script);
}

/// Begins a shutdown, after which the machine stays off.
pub(super) const SHUT_DOWN: &str = "echo poweroff 1<>/run/lock/days/button";
pub(super) const REBOOT: &str = "echo reboot 1<>/run/lock/days/button";

/// The script that begins a backup or a bulk load, and does not wait for it.
pub(super) fn in_background(script: &str, number: u64) -> String {
    let (job, mark) = (quoted(script), format!("{FOLDER}/job.{number}"));
    let wrapper = quoted(&format!(
        "timeout 60 sh -ec {job} >/dev/null 2>&1 && echo done >>{FOLDER}/done; rm {mark}"
    ));
    format!("echo job >{mark}; setsid -f sh -c {wrapper} >/dev/null 2>&1 </dev/null")
}

/// The state of a machine that is on.
#[derive(Debug, Default)]
pub(super) struct NodeView {
    pub(super) is_leaving: bool,
    pub(super) boots_again: bool,
    pub(super) has_halted: bool,
    pub(super) has_job: bool,
    /// The backups and bulk loads that have succeeded since the boot.
    pub(super) jobs_done: usize,
    /// `Null` if the daemon does not answer.
    pub(super) status: Value,
}

impl NodeView {
    pub(super) fn of(site: &mut impl Site, node: usize) -> Option<NodeView> {
        let script = format!(
            "exec 2>/dev/null; cd {FOLDER} && cat leaving halted done job.*; exec crm status --json"
        );
        let (_, output) = site.run(node, &script)?;
        let (words, status) = output.split_at(output.find('{').unwrap_or(output.len()));
        let count = |word| words.lines().filter(|line| *line == word).count();
        Some(NodeView {
            is_leaving: count("poweroff") + count("reboot") > 0,
            boots_again: count("reboot") > 0,
            has_halted: count("halted") > 0,
            has_job: count("job") > 0,
            jobs_done: count("done"),
            status: serde_json::from_str(status).unwrap_or_default(),
        })
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = &Value> {
        items(&self.status["problems"])
    }

    pub(super) fn has_problem(&self, code: &str) -> bool {
        self.problems().any(|problem| problem["code"] == code)
    }

    /// Whether this node has a quorum and a vote.
    pub(super) fn has_joined(&self) -> bool {
        let mut nodes = items(&self.status["nodes"]);
        self.status["quorum"] == true
            && nodes.any(|node| node["id"] == self.status["node"] && node["voter"] == true)
    }

    /// Whether the cluster has granted this node the replicated service, or else the only group.
    pub(super) fn owns_data(&self) -> bool {
        let service = &self.status["services"][0]["id"];
        let mut groups = items(&self.status["groups"]);
        let group = groups.find(|group| service.is_null() || group["id"] == *service);
        self.has_joined() && group.is_some_and(|group| group["owner"] == self.status["node"])
    }

    pub(super) fn serious_problems(&self) -> impl Iterator<Item = &Value> {
        let is_standing = |it: &Value| it["code"].as_str().is_some_and(is_standing_risk);
        self.problems().filter(move |it| it["gravity"] != "note" && !is_standing(it))
    }

    /// Whether the status promises a takeover.
    pub(super) fn is_clean(&self) -> bool {
        self.has_joined() && self.serious_problems().next().is_none()
    }

    /// Whether `crm reboot` is under way, and has yet to finish with this node.
    pub(super) fn will_reboot(&self, node: usize) -> bool {
        let mut remaining = items(&self.status["reboot"]["remaining"]);
        self.has_problem("rebooting") && remaining.any(|name| name == NAMES[node])
    }

    /// The first command that the status advises, of those that `is_wanted` accepts.
    pub(super) fn advice(&self, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
        let texts =
            self.problems().flat_map(|it| [&it["next"], &it["why"]]).filter_map(Value::as_str);
        let mut commands = texts.flat_map(|text| text.split('`').skip(1).step_by(2));
        commands.find(|command| is_wanted(command)).map(str::to_owned)
    }
}

/// The laboratory's configuration always has risks, and the judge counts lost rows itself.
pub(super) fn is_standing_risk(code: &str) -> bool {
    matches!(code, "config-risk" | "transactions-lost")
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
