//! A machine with this host's Alertmanager, as the recipient of a cluster's alerts.

use std::path::Path;

use crm_collections::SortedMap;
use crm_tests::campaign::Alerts;
use crm_tests::machines::{Laboratory, Machine, Specification};
use serde_json::Value;

use crate::minimal_nodes::LONG;

pub(super) struct Alertmanager {
    machine: Machine,
    /// The log names an alert only by the beginning of its fingerprint.
    keys: SortedMap<String, String>,
}

impl Alertmanager {
    pub(super) fn start(lab: &mut Laboratory) -> Alertmanager {
        Alertmanager { machine: boot(lab), keys: SortedMap::new() }
    }

    pub(super) fn address(&self) -> String {
        self.machine.address(0)
    }

    /// The `alerts:` section.
    pub(super) fn yaml(&self) -> String {
        let url = format!("http://{}:9093/api/v2/alerts", self.address());
        format!("alerts: [{{webhook: \"{url}\", format: alertmanager}}]\n")
    }

    /// The node may be fenced meanwhile.
    pub(super) fn start_sender(node: &mut Machine) {
        let _ = node.spawn("exec crm alerts serve >>/var/log/crmd.log 2>&1");
    }

    pub(super) fn alerts(&mut self) -> Alerts {
        let active = self.machine.ok("wget -qO- http://127.0.0.1:9093/api/v2/alerts").unwrap();
        let mut open = Vec::new();
        for alert in serde_json::from_str::<Vec<Value>>(&active).unwrap() {
            let (labels, fingerprint) = (&alert["labels"], alert["fingerprint"].as_str().unwrap());
            let key = labels["key"].as_str().unwrap().to_owned();
            let name = format!("{}[{}]", labels["alertname"].as_str().unwrap(), &fingerprint[..7]);
            if labels["severity"] == "critical" || labels["severity"] == "warning" {
                self.keys.insert(name.clone(), format!("{key}/{name}"));
                open.push(key);
            }
        }

        let log = self.machine.ok("cat /run/alertmanager.log").unwrap();
        let names =
            log.lines().filter_map(|it| it.split_once(" alert=")?.1.strip_suffix("[active]"));
        let pages = names.filter(|name| !name.starts_with("crm-repaired"));
        let key = |name: &str| self.keys.get(name).map_or(name, String::as_str).to_owned();
        Alerts { fired: pages.map(key).collect(), open }
    }
}

/// It logs each alert that it gets.
fn boot(lab: &mut Laboratory) -> Machine {
    let tree = lab.directory().join("pager-files");
    std::fs::create_dir(&tree).unwrap();
    let (program, templates) =
        ("/usr/bin/prometheus-alertmanager", "/usr/share/prometheus/alertmanager");
    let libraries = ["/lib64/ld-linux-x86-64.so.2", "/lib/x86_64-linux-gnu/libc.so.6"];
    let templates_of_debian = ["default", "email"].map(|it| format!("{templates}/{it}.tmpl"));
    for file in
        libraries.into_iter().chain([program]).chain(templates_of_debian.iter().map(String::as_str))
    {
        std::fs::copy(file, tree.join(Path::new(file).file_name().unwrap())).expect(file);
    }
    std::fs::write(
        tree.join("alertmanager.yml"),
        "{route: {receiver: none}, receivers: [{name: none}]}",
    )
    .unwrap();

    let disk = lab.filled_disk("pager-files", 64 << 20, &tree).unwrap();
    let parts = Specification::bare("pager").with_memory(256).with_disk(&disk);
    let mut pager = lab.machine(&parts).unwrap();
    pager.power_on().unwrap();
    pager
        .ok(&format!(
            "mount -t ext4 /dev/vda /mnt && mkdir -p {templates} && cp /mnt/*.tmpl {templates}"
        ))
        .unwrap();
    pager
        .spawn(
            "cd /mnt && exec ./ld-linux-x86-64.so.2 --library-path . ./prometheus-alertmanager \
             --config.file=alertmanager.yml --storage.path=/run/data --cluster.listen-address= \
             --log.level=debug 2>>/run/alertmanager.log",
        )
        .unwrap();
    pager.until("wget -qO- http://127.0.0.1:9093/-/ready", LONG).unwrap();
    pager
}
