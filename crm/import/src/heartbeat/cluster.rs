//! `ha.cf` to nodes, and to the rules that hold for every group.

use super::model::{Configuration, Directive};
use super::{clients, links, stonith, times};
use crate::addresses;
use crate::draft::Draft;
use crate::finding::{Finding, Origin};
use crate::names::{Names, valid_name};
use crate::{File, ImportError, Known};
use std::collections::HashSet;

/// The settings of `ha.cf` that apply to every group.
pub(super) struct Policy {
    pub(super) nodes: Vec<String>,
    /// Where the nodes are named.
    pub(super) at: Origin,
    /// Where automatic failback is configured.
    pub(super) failback: Option<Origin>,
    /// The checks that `ipfail` stands for, and where it is configured.
    pub(super) needs: Option<(Vec<String>, Origin)>,
    /// Pacemaker decides, and `haresources` is not read.
    pub(super) resources_elsewhere: bool,
}

/// The node of this name. Heartbeat ignores the case.
pub(super) fn find_node<'n>(nodes: &'n [String], name: &str) -> Option<&'n String> {
    nodes.iter().find(|node| node.eq_ignore_ascii_case(name))
}

/// `all` are the files of the nodes, of which the first is used.
pub(super) fn translate(
    all: &[Configuration],
    others: &[&File],
    known: &Known,
    names: &mut Names,
    draft: &mut Draft,
) -> Result<Policy, ImportError> {
    let first = &all[0];
    let (nodes, at) = nodes(first, draft)?;
    let networks = links::networks(&nodes, all, known, &mut draft.node_notes);
    let (linked, notes) = addresses::nodes(&nodes, &networks, &at, known);
    draft.nodes = linked;
    draft.node_notes.extend(notes);
    draft.cluster = match first.last(&["cluster"], &mut draft.notes) {
        Some(directive) => valid_name(directive.first()),
        None => {
            draft.notes.push(at.note("the cluster has no name, so it is named after its nodes"));
            valid_name(&nodes.join("-"))
        }
    };
    if let Some(directive) = first.last(&["watchdog"], &mut draft.notes)
        && directive.args[0].peek().starts_with('/')
    {
        for node in &mut draft.nodes {
            node.watchdog = Some(directive.first().to_owned());
        }
    }
    let pace = times::translate(first, draft);
    stonith::translate(all, &nodes, others, draft);
    let policy = Policy {
        failback: failback(first, &at, &mut draft.notes),
        needs: clients::translate(first, pace, known, names, draft),
        resources_elsewhere: pacemaker(first, &mut draft.notes),
        nodes,
        at,
    };
    let rest = first.directives.iter().filter(|directive| !directive.name.is_used());
    draft.notes.extend(rest.map(without_counterpart));
    for other in &all[1..] {
        differences(first, other, &mut draft.notes);
    }
    Ok(policy)
}

fn nodes(file: &Configuration, draft: &mut Draft) -> Result<(Vec<String>, Origin), ImportError> {
    let mut nodes: Vec<String> = Vec::new();
    let mut first = None;
    for directive in file.all(&["node"]) {
        for name in &directive.args {
            first.get_or_insert_with(|| directive.name.at().clone());
            directive.name.mark();
            match find_node(&nodes, name.take()) {
                Some(_) => draft.notes.push(name.at().not_needed("this node is named already")),
                None => nodes.push(name.take().to_owned()),
            }
        }
    }
    let name = file.directives.first().map_or("ha.cf", |directive| &directive.name.at().file);
    first.map(|at| (nodes, at)).ok_or_else(|| ImportError {
        reason: format!("{name} names no node"),
        hint: "expected a line `node NAME` for each machine, as `uname -n` prints it".to_owned(),
    })
}

/// Heartbeat's words for true and false.
fn switch(word: &str) -> Option<bool> {
    match word.to_lowercase().as_str() {
        "on" | "yes" | "y" | "true" | "1" => Some(true),
        "off" | "no" | "n" | "false" | "0" => Some(false),
        _ => None,
    }
}

fn failback(file: &Configuration, nodes: &Origin, notes: &mut Vec<Finding>) -> Option<Origin> {
    let Some(directive) = file.last(&["auto_failback", "nice_failback"], notes) else {
        notes.push(
            nodes.note("ha.cf does not set auto_failback, and Heartbeat's default is to fail back"),
        );
        return Some(nodes.clone());
    };
    let (value, at) = (directive.first(), directive.name.at());
    let fails_back = match switch(value) {
        Some(on) => on == (directive.name.peek() == "auto_failback"),
        None if value.eq_ignore_ascii_case("legacy") => true,
        None => {
            notes.push(at.left("expected `on`, `off` or `legacy`; the groups do not fail back"));
            false
        }
    };
    fails_back.then(|| at.clone())
}

/// Whether Pacemaker manages the resources.
fn pacemaker(file: &Configuration, notes: &mut Vec<Finding>) -> bool {
    let Some(directive) = file.last(&["crm", "pacemaker"], notes) else { return false };
    let is_on = switch(directive.first()) != Some(false);
    let at = directive.name.at();
    notes.push(match is_on {
        true => at.left("Pacemaker manages the resources: run `cibadmin --query >cib.xml` there, then `crm import pacemaker cib.xml`"),
        false => at.not_needed("the resources are those of haresources"),
    });
    is_on
}

/// The finding for a directive that nothing has translated.
fn without_counterpart(directive: &Directive) -> Finding {
    let at = directive.whole();
    match directive.name.peek() {
        name if LOGGING.contains(&name) => {
            at.not_needed("the daemon logs to the journal: see `journalctl -u crmd` and `crm events`")
        }
        name if INTERNALS.contains(&name) => at.not_needed("it tunes Heartbeat's own processes or protocol"),
        "serial" => at.left("heartbeats use IP only: use a second network interface for redundancy"),
        "apiauth" => at.not_needed(
            "Heartbeat's API is gone; members of the group `crm` may read, and `operators` may make changes",
        ),
        "autojoin" if matches!(directive.first(), "none" | "off") => {
            at.not_needed("only the nodes in `nodes` can join")
        }
        "autojoin" => at.left("only the nodes in `nodes` can join: add those that joined by themselves"),
        "hbaping" => at.left("write a `command` under `checks` that tests the adapter, and name it in `needs`"),
        "quorum_server" => at.left("a tie is broken by `tiebreak`, or by a `witness`"),
        "env" => at.left("scripts do not get this variable: set it in the scripts"),
        name if TRANSLATED.contains(&name) => at.left("its value is missing or invalid"),
        other => {
            let known = TRANSLATED.iter().chain(&LOGGING).chain(&INTERNALS).copied();
            let meant = crm_text::nearest(other, known);
            let meant = meant.map_or_else(String::new, |meant| format!("; did you mean `{meant}`?"));
            at.left(format!("the import knows no directive `{other}`{meant}"))
        }
    }
}

/// Reports the lines in which two nodes' files differ. Links and devices differ by design, and are taken from all files.
fn differences(used: &Configuration, other: &Configuration, notes: &mut Vec<Finding>) {
    let name = |file: &Configuration| {
        file.directives.first().map(|it| it.name.at().file.to_string()).unwrap_or_default()
    };
    let [in_used, in_other] = [used, other]
        .map(|file| file.directives.iter().map(Directive::words).collect::<HashSet<_>>());
    let is_harmless =
        |it: &Directive| LOGGING.contains(&it.name.peek()) || INTERNALS.contains(&it.name.peek());
    for directive in other.directives.iter().filter(|directive| !directive.name.is_used()) {
        let at = directive.whole();
        if in_used.contains(&directive.words()) {
            continue;
        }
        notes.push(match is_harmless(directive) {
            true => without_counterpart(directive),
            false => at.left(format!(
                "{} has no such line: the nodes disagree, and that file is used",
                name(used)
            )),
        });
    }
    for directive in used.directives.iter().filter(|it| !in_other.contains(&it.words())) {
        let word = directive.name.peek();
        if !is_harmless(directive) && !links::MEDIA.contains(&word) && !word.starts_with("stonith")
        {
            let why =
                format!("{} has no such line, and now it holds for that node too", name(other));
            notes.push(directive.name.at().changed(why));
        }
    }
}

const LOGGING: [&str; 13] = [
    "debug",
    "debugfile",
    "logfile",
    "logfacility",
    "use_logd",
    "conn_logd_time",
    "syslogmsgfmt",
    "coredumps",
    "coreroot",
    "corerootdir",
    "log_badpack",
    "record_config_changes",
    "record_pengine_inputs",
];
const INTERNALS: [&str; 13] = [
    "baud",
    "hopfudge",
    "msgfmt",
    "max_rexmit_delay",
    "compression",
    "compression_threshold",
    "traditional_compression",
    "uuidfrom",
    "realtime",
    "rtprio",
    "memreserve",
    "hbgenmethod",
    "normalpoll",
];
const TRANSLATED: [&str; 21] = [
    "node",
    "bcast",
    "mcast",
    "ucast",
    "keepalive",
    "warntime",
    "deadtime",
    "deadping",
    "initdead",
    "udpport",
    "auto_failback",
    "nice_failback",
    "stonith",
    "stonith_host",
    "watchdog",
    "ping",
    "ping_group",
    "respawn",
    "cluster",
    "crm",
    "pacemaker",
];
