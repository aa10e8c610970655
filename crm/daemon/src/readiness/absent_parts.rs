//! Decides whether the `validate` of an external agent may have failed only because the group does
//! not run on this node: its volumes are not mounted here, and its addresses and devices are
//! absent.
//!
//! Built-in agents skip what is absent and say so. Other projects' agents cannot, so this goes by
//! the exit code and the parameters. Of their messages, only the paths are used.

use crm_agents::contract::Exit;
use crm_agents::contract::absent_parts::leads_below;
use crm_agents::is_executable;
use crm_agents::metadata::ClaimKind;
use crm_core::data::readiness::AbsentParts;
use crm_core::model::{AgentClass, Resource};
use crm_linux::child::find_tool;
use std::path::Path;

/// The parameters in which OCF agents expect their server's programs.
const PROGRAM_PARAMETERS: &[&str] = &["binary", "binfile", "client_binary", "pgctl", "psql"];
/// The defaults of such parameters, for the agents that most often have their data on a volume.
const DEFAULT_PROGRAMS: &[(&str, &str, &str)] = &[
    ("mysql", "binary", "mysqld_safe"),
    ("pgsql", "pgctl", "/usr/bin/pg_ctl"),
    ("nginx", "httpd", "nginx"),
    ("crypt", "", "cryptsetup"),
    ("LVM", "", "vgchange"),
    ("LVM-activate", "", "lvm"),
    ("mdraid", "", "mdadm"),
    ("ZFS", "", "zpool"),
];

pub(super) fn explains_failure(
    absent: &AbsentParts,
    spec: &Resource,
    code: i32,
    message: &str,
) -> bool {
    // Agents use different exit codes for a missing file. The codes not listed here mean something
    // else.
    let may_lack_a_part = matches!(
        Exit::from_code(code),
        Some(
            Exit::Generic | Exit::Arguments | Exit::Installed | Exit::Configured | Exit::NotRunning
        )
    );
    let mut values = spec.params.values().chain(&spec.args);
    let names_device = |text: &str| ["/dev/", "LABEL=", "UUID="].iter().any(|it| text.contains(it));
    let needs_device = spec.is_storage() || values.clone().any(|value| names_device(value));
    may_lack_a_part
        && ((absent.device && needs_device) || values.any(|it| names_absent_part(absent, it)))
        && !lacks_program(absent, spec)
        && !lacks_local_file(absent, spec, message)
}

/// Whether a parameter names a missing file that nothing provides. A storage layer only reads its
/// files. A server may create them, so there it counts only if the agent's message names the file.
fn lacks_local_file(absent: &AbsentParts, spec: &Resource, message: &str) -> bool {
    let only_reads = spec.is_storage() && !spec.claims_a(ClaimKind::MountPoint);
    let is_blamed = |path: &str| paths(message).any(|it| it.trim_end_matches('.') == path);
    parameter_paths(spec).any(|path| {
        !path.starts_with("/dev/")
            && (only_reads || is_blamed(path))
            && !leads_below(Path::new(path), &absent.mount_points)
            && !Path::new(path).exists()
    })
}

pub(super) fn parameter_paths(spec: &Resource) -> impl Iterator<Item = &str> {
    spec.params.values().chain(&spec.args).flat_map(|it| paths(it))
}

/// The absolute paths in a text.
pub(super) fn paths(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| c.is_whitespace() || "\"'`=,;:[]()<>".contains(c));
    words.filter(|word| word.starts_with('/') && !word.starts_with("//"))
}

/// A path in the output of a configuration test that exists only where the group runs.
pub(super) fn absent_path<'a>(absent: &AbsentParts, output: &'a str) -> Option<&'a str> {
    paths(output).find(|path| {
        leads_below(Path::new(path), &absent.mount_points) && !Path::new(path).exists()
    })
}

/// Whether the agent is given a configuration file, or is known to test its default one.
pub(super) fn tests_configuration(spec: &Resource) -> bool {
    let is_file = |path: &Path| path.is_absolute() && path.is_file() && !is_executable(path);
    ["nginx", "apache"].contains(&spec.agent.name.as_str())
        || spec.params.values().any(|it| is_file(Path::new(it)))
}

/// Whether a program of an OCF resource is missing, and should not be on a volume.
fn lacks_program(absent: &AbsentParts, spec: &Resource) -> bool {
    let given = |name: &str| spec.params.get(name).map(String::as_str);
    let known = DEFAULT_PROGRAMS.iter().filter(|(agent, ..)| *agent == spec.agent.name);
    let programs = known.map(|(_, name, default)| given(name).unwrap_or(default));
    let programs = programs.chain(PROGRAM_PARAMETERS.iter().filter_map(|name| given(name)));
    let mut programs = programs.filter_map(|command| command.split_whitespace().next());
    matches!(spec.agent.class, AgentClass::Ocf { .. })
        && programs.any(|program| match program.starts_with('/') {
            true => {
                !leads_below(Path::new(program), &absent.mount_points)
                    && !is_executable(Path::new(program))
            }
            false => !program.contains('/') && find_tool(program).is_none(),
        })
}

fn names_absent_part(absent: &AbsentParts, value: &str) -> bool {
    let mut words = value.split(|c: char| c.is_whitespace() || "\"'=,;[]".contains(c));
    words.any(|word| {
        let host = word.split('/').next().unwrap_or_default();
        let without_port = host.rsplit_once(':').map_or(host, |(host, _)| host);
        absent.addresses.iter().any(|address| address == host || address == without_port)
            || leads_below(Path::new(word), &absent.mount_points)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::operation;
    use crm_core::data::operation::Action;

    fn explained(agent: &str, params: &[(&str, &str)], device: bool, code: i32) -> bool {
        let mut spec = Resource::clone(&operation(agent, Action::Status).spec);
        spec.params = params.iter().map(|(name, it)| (name.to_string(), it.to_string())).collect();
        let (mount_points, addresses) = (vec!["/data1".into()], vec!["192.0.2.7".into()]);
        explains_failure(
            &AbsentParts { mount_points, addresses, device, ..AbsentParts::default() },
            &spec,
            code,
            "",
        )
    }

    #[test]
    fn only_a_parameter_on_the_volume_or_with_the_address_explains_a_failure() {
        for (value, expected) in [
            ("/data1/app.conf", true),
            ("--config=/data1/app.conf -v", true),
            ("192.0.2.7:80", true),
            ("/data10/app.conf", false),
            ("/etc/app.conf", false),
            ("192.0.2.70:80", false),
        ] {
            assert_eq!(explained("ocf:lab:app", &[("x", value)], false, 6), expected, "{value}");
        }
        assert!(!explained("ocf:lab:app", &[], false, 6));
    }

    #[test]
    fn a_missing_program_or_permission_is_a_fault_even_with_data_on_the_volume() {
        let with = |binary, code| {
            let params = [("datadir", "/data1/mysql"), ("binary", binary)];
            explained("ocf:heartbeat:mysql", &params, false, code)
        };
        assert!(with("/bin/sh", 5) && with("sh", 1) && with("/data1/bin/mysqld", 5));
        assert!(!with("/no/such/mysqld", 5) && !with("no-such-mysqld", 5));
        assert!(!with("/bin/sh", 4) && !with("/bin/sh", 126) && !with("/bin/sh", 127));
    }

    #[test]
    fn a_device_that_an_earlier_resource_provides_may_be_missing() {
        let device = [("device", "/dev/drbd0")];
        assert!(explained("ocf:lab:disk", &device, true, 5));
        assert!(!explained("ocf:lab:disk", &device, false, 5));
        assert_eq!(
            explained("ocf:heartbeat:LVM-activate", &[], true, 6),
            find_tool("lvm").is_some()
        );
        assert!(!explained("ocf:lab:queue", &[], true, 6));
    }
}
