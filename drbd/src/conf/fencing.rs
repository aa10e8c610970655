//! Checks the fencing policy and its handler.

use super::check::{Check, Context};
use super::finding::{Harm, Severity};
use super::model::{Configuration, Resource, Setting, Settings};
use super::takes::Era;

/// The policy with which writes wait until the cluster has marked a lost peer's copy as stale.
pub const SAFE_POLICY: &str = "resource-and-stonith";
const NO_DATA: &str = "on-no-data-accessible";
const HANDLER: &str = "/usr/lib/crm/crm-fence-peer";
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
pub fn waits_for_our_handler(resource: &Resource, era: Era) -> bool {
    has_safe_policy(resource) && has_our_handler(resource, era)
}

/// Whether the file says that a Primary's writes wait when it has neither a peer nor a disk. `None`
/// if it leaves that to DRBD's default.
#[must_use]
pub fn waits_for_data(resource: &Resource) -> Option<bool> {
    Some(resource.option(NO_DATA)?.value == "suspend-io")
}

/// The sections with which the resource would lose no acknowledged write. Empty if it is safe.
#[must_use]
pub fn missing_lines(resource: &Resource, era: Era) -> Vec<String> {
    let fails_without_data = era == Era::Eight && waits_for_data(resource) != Some(true);
    let handler = format!("fence-peer \"{HANDLER}\"");
    let settings = [
        (!has_safe_policy(resource), policy_section(era), format!("fencing {SAFE_POLICY}")),
        (!has_our_handler(resource, era), "handlers", handler),
        (fails_without_data, "options", format!("{NO_DATA} suspend-io")),
    ];
    let missing = settings.into_iter().filter(|(is_missing, ..)| *is_missing);
    missing.map(|(_, section, setting)| format!("{section} {{ {setting}; }}")).collect()
}

impl Configuration {
    /// The version of DRBD that would run these files. DRBD 9 accepts the keywords of 8.4 too.
    #[must_use]
    pub fn running_era(&self, context: &Context) -> Era {
        match (self.era, context.loaded) {
            (Some(Era::Nine), _) | (_, Some(Era::Nine)) => Era::Nine,
            _ => Era::Eight,
        }
    }
}

fn has_safe_policy(resource: &Resource) -> bool {
    let mut policies = resource.between_copies().map(|it| fencing_policy(resource, it));
    policies.all(|policy| policy.is_some_and(|policy| policy.value == SAFE_POLICY))
}

fn policy_section(era: Era) -> &'static str {
    if era == Era::Nine { "net" } else { "disk" }
}

fn has_our_handler(resource: &Resource, era: Era) -> bool {
    fence_handler(resource, era).is_some_and(|handler| is_ours(&handler.value))
}

fn fence_handler(resource: &Resource, era: Era) -> Option<&Setting> {
    let find = |name: &str| resource.settings.find("handlers", name);
    // DRBD 9 never calls the handler by its old name.
    find("fence-peer").or(find("outdate-peer").filter(|_| era == Era::Eight))
}

pub(super) fn check(check: &mut Check<'_>, settings: &Settings) {
    let policy = fencing_policy(check.resource, settings);
    let place = policy.map(|policy| &policy.place);
    let section = policy_section(check.era);
    let hint = format!("set `fencing {SAFE_POLICY};` in `{section}`, and {HANDLER_LINE}");
    let window = "a takeover can lose acknowledged writes, and needs `crm promote`";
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

fn suspended_writes(check: &mut Check<'_>) {
    let is_eight = check.era == Era::Eight && check.context.loaded != Some(Era::Nine);
    if is_eight && waits_for_data(check.resource) != Some(true) {
        check.add(
            (Severity::Error, Harm::LostWrites),
            check.resource.option(NO_DATA).map(|setting| &setting.place),
            "a Primary that loses its peer and then its disk acknowledges writes that the peer lacks",
            "set `on-no-data-accessible suspend-io;` in `options`, and run `drbdadm adjust all`",
        );
    }
}

fn handler(check: &mut Check<'_>, policy: &Setting) {
    let handler = fence_handler(check.resource, check.era);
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
        let what = "the handler `fence-peer` is not crm's alone, so it may let writes go on \
                    without the peer, and a takeover needs `crm promote`";
        check.add((Severity::Error, Harm::LostWrites), place, what, &hint);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(settings: &str, era: Era) -> Vec<String> {
        let text = format!(
            "resource r0 {{ {settings} device minor 0; disk /dev/sda; meta-disk internal;
             on a {{ address 10.0.0.1:7788; }} on b {{ address 10.0.0.2:7788; }} }}"
        );
        let all = crate::conf::read("test", text.as_bytes(), &mut ()).expect("a configuration");
        missing_lines(&all.resources[0], era)
    }

    #[test]
    fn the_missing_lines_make_a_resource_safe_and_each_is_needed() {
        for (era, count) in [(Era::Eight, 3), (Era::Nine, 2)] {
            let missing = lines("", era);
            assert_eq!(missing.len(), count, "{missing:?}");
            let safe = missing.join(" ");
            assert_eq!(lines(&safe, era), [""; 0]);
            for line in &missing {
                assert_eq!(lines(&safe.replace(line, ""), era), [line.as_str()]);
            }
            for (from, to) in [("-and-stonith", "-only"), ("crm-fence-peer", "crm-fence-peer.sh")] {
                assert_eq!(lines(&safe.replace(from, to), era).len(), 1, "{to}");
            }
        }
    }
}
