//! Checks the fencing policy and its handler.

use super::check::Check;
use super::finding::{Harm, Severity};
use super::model::{Resource, Setting, Settings};
use super::takes::Era;

/// The policy with which writes wait until the cluster has marked a lost peer's copy as stale.
pub const SAFE_POLICY: &str = "resource-and-stonith";
const HANDLER_LINE: &str = "`fence-peer \"/usr/lib/crm/crm-fence-peer\";` in `handlers`";
/// The handlers that come with other cluster managers, and fail without them.
const FOREIGN_HANDLERS: [(&str, &str); 5] = [
    ("crm-fence-peer.sh", "Pacemaker"),
    ("crm-fence-peer.9.sh", "Pacemaker"),
    ("stonith_admin-fence-peer.sh", "Pacemaker"),
    ("drbd-peer-outdater", "Heartbeat"),
    ("rhcs_fence", "Red Hat Cluster Suite"),
];

/// The option `fencing` of the connection with these settings.
#[must_use]
pub fn fencing_policy<'a>(resource: &'a Resource, settings: &'a Settings) -> Option<&'a Setting> {
    // 8.4 has it among the options of the disk, which drbdadm writes into each host when it prints them.
    let of_a_host = || resource.hosts.iter().find_map(|host| host.settings.find("disk", "fencing"));
    settings.find_in(&["net", "disk"], "fencing").or_else(of_a_host)
}

/// Whether a Primary that loses its peer suspends its writes until crm's handler has answered.
#[must_use]
pub fn waits_for_our_handler(resource: &Resource) -> bool {
    let policy = fencing_policy(resource, &resource.settings);
    let handler = resource.settings.find("handlers", "fence-peer");
    policy.is_some_and(|policy| policy.value == SAFE_POLICY)
        && handler.is_some_and(|handler| is_ours(&handler.value))
}

pub(super) fn check(check: &mut Check<'_>, settings: &Settings) {
    let policy = fencing_policy(check.resource, settings);
    let place = policy.map(|policy| &policy.place);
    let section = if check.era == Era::Nine { "net" } else { "disk" };
    let hint = format!("set `fencing {SAFE_POLICY};` in `{section}`, and {HANDLER_LINE}");
    let window = "a takeover right after a break in replication can lose acknowledged writes";
    let loses_writes = (Severity::Error, Harm::LostWrites);

    match policy {
        Some(policy) if policy.value == SAFE_POLICY => {
            handler(check, policy);
            suspended_writes(check);
        }
        Some(policy) if policy.value == "resource-only" => {
            let what = format!(
                "with `fencing resource-only` writes do not wait for the handler, so {window}"
            );
            check.add(loses_writes, place, &what, &hint);
            handler(check, policy);
        }
        _ => check.add(
            loses_writes,
            place,
            &format!("there is no fencing policy, so {window}"),
            &hint,
        ),
    }
}

/// It takes two faults, and the safe value makes such a node slower to replace, so this only warns.
fn suspended_writes(check: &mut Check<'_>) {
    let reaction = check.resource.option("on-no-data-accessible");
    if check.era == Era::Eight && reaction.is_none_or(|setting| setting.value != "suspend-io") {
        check.warning(
            reaction.map(|setting| &setting.place),
            "a Primary that loses its peer and then its disk acknowledges writes that the peer lacks",
            "set `on-no-data-accessible suspend-io;` in `options`, and run `drbdadm adjust all`",
        );
    }
}

fn handler(check: &mut Check<'_>, policy: &Setting) {
    let find = |name: &str| check.resource.settings.find("handlers", name);
    // DRBD 9 never calls the handler by its old name.
    let handler = find("fence-peer").or(find("outdate-peer").filter(|_| check.era == Era::Eight));
    let place = Some(&handler.unwrap_or(policy).place);
    let hint = format!("set {HANDLER_LINE}");

    let fault = match handler {
        Some(handler) => cannot_work(check, &handler.value),
        None => Some("the fencing policy has no handler".to_owned()),
    };
    if let Some(fault) = fault {
        let what = format!("{fault}, so every promotion without the peer is refused");
        check.add((Severity::Error, Harm::NoTakeover), place, &what, &hint);
    } else if handler.is_some_and(|handler| !is_ours(&handler.value)) {
        let what = "the handler `fence-peer` is not crm's alone, so it may refuse a takeover, \
                    or let writes go on before the peer's copy is marked as stale";
        check.add((Severity::Warning, Harm::LostWrites), place, what, &hint);
    }
}

fn cannot_work(check: &Check<'_>, command: &str) -> Option<String> {
    let (path, name) = program(command);
    if let Some((_, manager)) = FOREIGN_HANDLERS.iter().find(|(known, _)| *known == name) {
        return Some(format!("the handler `fence-peer` is {name}, which needs {manager}"));
    }

    let (host, exists) = check.context.machine.as_ref()?;
    // Another word may be a command of the shell.
    let is_program = path.starts_with('/') || is_ours(command);
    (is_program && check.resource.host(host).is_some() && !exists(path)).then(|| {
        format!(
            "the handler `fence-peer` is {}, which is missing or not executable",
            crate::clip(path)
        )
    })
}

/// Whether DRBD gets the exit code of crm's handler, and not that of a later command.
pub(super) fn is_ours(command: &str) -> bool {
    let command = command.trim_end_matches([' ', ';']);
    program(command).1 == "crm-fence-peer"
        && !command.contains([';', '|'])
        && !command.ends_with('&')
}

/// The path and the file name of a command's first program.
fn program(command: &str) -> (&str, &str) {
    let path =
        command.trim_start().split([' ', '\t', ';', '|', '&', '>']).next().unwrap_or_default();
    (path, path.rsplit('/').next().unwrap_or_default())
}
