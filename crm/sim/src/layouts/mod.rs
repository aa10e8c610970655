//! Describes a simulated cluster, and writes its configuration as an admin would.

pub mod revisions;
#[cfg(test)]
pub(crate) mod samples;

use crm_core::model::{Cluster, WITNESS};
use crm_core::types::id::NodeId;
use std::cell::RefCell;
use std::fmt::Write;

/// A named cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub name: &'static str,
    /// What is special about it, for `--list-layouts`.
    pub about: &'static str,
    pub nodes: &'static [&'static str],
    pub witness: bool,
    pub watchdog: bool,
    pub device: bool,
    pub groups: &'static [Shape],
    /// The text of the configuration. Without it, the text is generated from the other fields.
    pub file: Option<&'static str>,
    /// The cluster has a service whose roles are managed outside of crm.
    pub roles: bool,
    /// The witness is a value in a store. If there is a witness machine too, one revision uses
    /// that.
    pub store: bool,
    /// One machine may be lost for good, and every group still runs within bounds.
    pub survives_one: bool,
}

/// A group of a layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    pub name: &'static str,
    pub prefer: &'static [&'static str],
    pub resources: &'static [&'static str],
    pub stateless: bool,
    /// Further lines of the configuration, about where and when it runs.
    pub ties: &'static [&'static str],
}

impl Layout {
    /// Machines in order of their seats; the witness last.
    #[must_use]
    pub fn machines(&self) -> Vec<NodeId> {
        let witness = self.witness.then_some(WITNESS);
        self.nodes.iter().copied().chain(witness).map(NodeId::new).collect()
    }

    /// The configuration text.
    #[must_use]
    pub fn text(&self) -> String {
        self.text_of_revision(0)
    }

    /// The same configuration, edited: what an operator applies. The first three differ in
    /// `restarts` and the store, [`LONGER`] in times, [`FEWER`] lacks the last group, [`CHANGED`]
    /// has another first resource under the same name, [`FEWER_VOTERS`] has fewer voters.
    #[must_use]
    pub fn text_of_revision(&self, revision: u64) -> String {
        if let Some(file) = self.file {
            let (text, meta_data) = crm_core::model::split_committed(file);
            let text = revisions::edit(text, revision);
            let text = format!("{text}\n# Revision {revision}.\n");
            return crm_core::model::join_committed(&text, meta_data);
        }
        let mut text = format!("cluster: {NAME}\nnodes:\n");
        for (seat, node) in self.nodes.iter().enumerate() {
            let watchdog = if self.watchdog { ", watchdog: /dev/watchdog" } else { "" };
            let last = seat + 1 == self.nodes.len();
            let voter =
                if last && seat > 1 && revision == FEWER_VOTERS { ", voter: false" } else { "" };
            let _ = writeln!(
                text,
                "  {node}: {{links: [10.0.0.{n}, 10.0.1.{n}]{watchdog}{voter}}}",
                n = seat + 1
            );
        }
        if self.store && revision != WITHOUT_STORE {
            let port = if revision == STORE_MOVED { 2380 } else { 2379 };
            let _ =
                writeln!(text, "witness: {{etcd: {{endpoints: [\"http://10.0.0.98:{port}\"]}}}}");
        } else if self.witness {
            text.push_str("witness: 10.0.0.99\n");
        }
        let longer = revision == LONGER;
        let watchdog = match (self.watchdog, longer) {
            (false, _) => "",
            (true, false) => ", watchdog: 4s",
            (true, true) => ", watchdog: 6s",
        };
        let deadtime = if longer { "2s" } else { "1s" };
        let _ = writeln!(text, "heartbeat: {{deadtime: {deadtime}, initdead: 5s{watchdog}}}");
        if self.device {
            text.push_str("fencing:\n");
            for node in self.nodes {
                let _ = writeln!(
                    text,
                    "  {node}: {{agent: command, command: /usr/local/sbin/off-{node}, timeout: 10s}}"
                );
            }
            text.push_str("fencing_delay: 12s\n");
        } else {
            text.push_str("fencing: none\n");
        }
        if self.roles {
            text.push_str("services:\n  pg: {agent: ocf:rehearsal:pg, kind: observed}\n");
        }
        text.push_str(if self.groups.is_empty() { "groups: {}\n" } else { "groups:\n" });
        let kept = match self.groups.len() {
            many @ 2.. if revision == FEWER => many - 1,
            all => all,
        };
        for group in &self.groups[..kept] {
            group.write(&mut text, self.nodes, revision);
        }
        text
    }
}

impl Shape {
    fn write(&self, text: &mut String, nodes: &[&str], revision: u64) {
        let name = self.name;
        // The configuration would be refused if `prefer` named a node that the layout lacks.
        let prefer: Vec<&str> =
            self.prefer.iter().copied().filter(|node| nodes.contains(node)).collect();
        let _ = writeln!(text, "  {name}:\n    prefer: [{}]", prefer.join(", "));
        for tie in self.ties {
            let _ = writeln!(text, "    {tie}");
        }
        let _ = writeln!(text, "    restarts: {}\n    resources:", 3 + revision % 4);
        for (place, resource) in self.resources.iter().enumerate() {
            let stateless = if self.stateless { ", stateless: true" } else { "" };
            let other = place == 0 && revision == CHANGED;
            let other = if other { ", params: {size: large}" } else { "" };
            let _ = writeln!(
                text,
                "      - ocf:rehearsal:{resource}: {{name: {resource}, interval: 5s, \
                 timeouts: {{start: 8s, stop: 8s, status: 4s}}{stateless}{other}}}"
            );
        }
    }
}

/// Revision in which the witness's store has another address.
pub const STORE_MOVED: u64 = 2;
/// Revision without the witness's store.
pub const WITHOUT_STORE: u64 = 3;
/// Revision with a longer `deadtime` and a slower watchdog.
pub const LONGER: u64 = 4;
/// Revision without the last group, where there are several.
pub const FEWER: u64 = 5;
/// Revision in which the first resource of each group has another parameter.
pub const CHANGED: u64 = 6;
/// Revision in which the last of three or more nodes does not vote.
pub const FEWER_VOTERS: u64 = 7;

/// Name of every rehearsed cluster.
pub const NAME: &str = "rehearsal";

/// The parser that nodes are given.
///
/// # Errors
/// One line that says what is wrong.
pub fn parse(text: &str) -> Result<Cluster, String> {
    thread_local! {
        /// Each start of a daemon and each commit reads the same text again.
        static LAST: RefCell<Option<(String, Cluster)>> = const { RefCell::new(None) };
    }
    LAST.with_borrow_mut(|last| match last {
        Some((known, cluster)) if known == text => Ok(cluster.clone()),
        _ => Ok(last.insert((text.to_owned(), crm_config::parse_for_core(text)?)).1.clone()),
    })
}
