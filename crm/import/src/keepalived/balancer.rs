//! `virtual_server` blocks stay with keepalived, which then runs as a service on every node, without VRRP.

use super::blocks::Block;
use super::model::Machine;
use crate::File;
use crate::draft::{Draft, Named, Resource};
use crate::finding::Origin;
use crate::names::Names;

const FILE: &str = "keepalived-lvs.conf";
const DIRECTORY: &str = "/etc/crm";

/// The file's load balancer as a `keepalived.conf` of its own, with the line of its first `virtual_server`.
pub(super) fn extract(file: &Block) -> Option<(String, Origin)> {
    let at = file.named(&["virtual_server"]).first()?.at.clone();
    let mut text =
        "# The load balancer of keepalived. crm runs it on every node, and moves the addresses.\n"
            .to_owned();
    for block in &file.children {
        match block.name.as_str() {
            "virtual_server" | "virtual_server_group" | "SSL" => {
                block.whole();
                block.write(0, &mut text);
            }
            // A `FILE_CHECK` may refer to it.
            "track_file" => block.write(0, &mut text),
            "global_defs" => {
                text.push_str("global_defs {\n");
                for line in block.children.iter().filter(|line| is_for_the_balancer(&line.name)) {
                    line.whole();
                    line.write(1, &mut text);
                }
                text.push_str("}\n");
            }
            _ => {}
        }
    }
    Some((text, at))
}

fn is_for_the_balancer(global: &str) -> bool {
    let starts = ["lvs_", "checker_", "nftables_ipvs", "notification_email", "smtp_"];
    let names = ["script_user", "enable_script_security", "rs_init_notifies", "no_checker_emails"];
    // These two need VRRP.
    !["lvs_sync_daemon", "smtp_alert_vrrp"].contains(&global)
        && (names.contains(&global) || starts.iter().any(|start| global.starts_with(start)))
}

/// Adds the service and its files. Returns the name if every node runs the service, so that the
/// groups can list it in `needs`.
pub(super) fn translate(
    machines: &[Machine],
    nodes: &[String],
    names: &mut Names,
    draft: &mut Draft,
) -> Option<String> {
    let own: Vec<(&String, &(String, Origin))> = nodes
        .iter()
        .zip(machines)
        .filter_map(|(node, it)| Some((node, it.balancer.as_ref()?)))
        .collect();
    let (_, (text, at)) = own.first()?;
    let command =
        format!("keepalived --dont-fork --log-console --check --use-file {DIRECTORY}/{FILE}");
    let process = Resource::new("process", at).with("command", command);
    let mut service = Named::service(names.free("lvs"), "everywhere", process);
    if own.iter().all(|(_, (other, _))| other == text) {
        draft.files.push(File::new(FILE, text));
        service.notes.push(
            at.note(format!("it stays with keepalived: copy {FILE} to {DIRECTORY} on every node")),
        );
    } else {
        for (node, (text, at)) in &own {
            let name = format!("{node}-{FILE}");
            service.notes.push(at.note(format!(
                "it stays with keepalived: copy {name} to {DIRECTORY}/{FILE} on {node}"
            )));
            draft.files.push(File::new(name, text));
        }
    }
    let is_everywhere = own.len() == machines.len();
    if !is_everywhere {
        service =
            service.with("nodes", own.iter().map(|(node, _)| (*node).clone()).collect::<Vec<_>>());
    }
    let name = is_everywhere.then(|| service.name.clone());
    draft.services.push(service);
    name
}
