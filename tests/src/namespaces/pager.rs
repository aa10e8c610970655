//! The alert service on every node, and a recipient that writes each alert into a file.

use super::Laboratory;
use crate::campaign::Alerts;
use crm_collections::SortedMap;
use std::path::PathBuf;
use std::process::{Child, Stdio};

/// One alert, as its command got it.
#[derive(Clone, Debug)]
pub struct Page {
    /// When it arrived, in seconds since the Unix epoch.
    pub at: f64,
    pub sender: String,
    pub kind: String,
    /// `firing`, `resolved` or `notice`.
    pub state: String,
    pub key: String,
    /// In a resolution: the length of the outage in seconds.
    pub lasted: Option<f64>,
    pub text: String,
}

/// The services end with their nodes.
#[derive(Debug, Default)]
pub struct Pager {
    services: SortedMap<String, Child>,
}

fn file(lab: &Laboratory) -> PathBuf {
    lab.directory.join("pages")
}

fn recipient(lab: &Laboratory) -> String {
    let fields = "$(date +%s.%N)|$CRM_NODE|$CRM_ALERT_KIND|$CRM_ALERT_STATE|$CRM_ALERT_KEY|$CRM_ALERT_LASTED|$CRM_ALERT_TEXT";
    format!("  - command: 'echo \"{fields}\" >> {}'\n", file(lab).display())
}

impl Pager {
    /// The `alerts:` section.
    #[must_use]
    pub fn yaml(lab: &Laboratory) -> String {
        format!("alerts:\n{}", recipient(lab))
    }

    /// The same with one recipient for each of these kinds.
    #[must_use]
    pub fn yaml_for(lab: &Laboratory, kinds: &[&str]) -> String {
        let all = kinds.iter().map(|kind| format!("{}    on: [{kind}]\n", recipient(lab)));
        format!("alerts:\n{}", String::from_iter(all))
    }

    /// All alerts so far, oldest first.
    #[must_use]
    pub fn pages(lab: &Laboratory) -> Vec<Page> {
        let page = |line: &str| {
            let mut fields = line.splitn(7, '|').map(str::to_owned);
            Some(Page {
                at: fields.next()?.parse().ok()?,
                sender: fields.next()?,
                kind: fields.next()?,
                state: fields.next()?,
                key: fields.next()?,
                lasted: fields.next()?.parse().ok(),
                text: fields.next()?,
            })
        };
        std::fs::read_to_string(file(lab)).unwrap_or_default().lines().filter_map(page).collect()
    }

    #[must_use]
    pub fn alerts(lab: &Laboratory) -> Alerts {
        let mut alerts = Alerts::default();
        for Page { key, state, .. } in Pager::pages(lab) {
            alerts.open.retain(|open| *open != key);
            if state == "firing" {
                alerts.fired.push(key.clone());
                alerts.open.push(key);
            }
        }
        alerts
    }

    /// Starts the service on each node that is up and has none, as systemd would.
    pub fn keep_running(&mut self, lab: &Laboratory) {
        self.services.retain(|_, service| matches!(service.try_wait(), Ok(None)));
        for (name, node) in &lab.nodes {
            let missing = node.try_command("sh").filter(|_| !self.services.contains_key(name));
            let Some(mut command) = missing else { continue };
            let serve = "echo $$ > \"$CRM_RUN/alerts.pid\"; exec crm alerts serve";
            command
                .args(["-c", serve])
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null());
            self.services.extend(command.spawn().ok().map(|service| (name.clone(), service)));
        }
    }

    /// Kills the service of one node.
    pub fn kill(&mut self, lab: &Laboratory, node: &str) {
        lab.node(node).run("sh", &["-c", "kill -9 $(cat \"$CRM_RUN/alerts.pid\")"]);
        let _ = self.services.remove(node).map(|mut service| service.wait());
    }
}
