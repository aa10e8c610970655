//! Finds reasons why a resource cannot be managed on this machine: a unit that systemd would restart, a script without a status action, or an agent
//! that needs promotion.

use crate::agent_catalog::{describe, parse_name};
use crm_agents::agents::ocf::promotable;
use crm_agents::agents::systemd;
use crm_agents::init_script::{InitScript, is_masked};
use crm_collections::SortedMap;
use crm_config::Objection;
use crm_core::model::{AgentClass, AgentRef, Resource};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where the daemon looks for scripts, in this order.
const SCRIPTS: &str = "/etc/init.d";
const HEARTBEAT_SCRIPTS: &str = "/etc/ha.d/resource.d";

/// The problems that can be found without running the resource.
pub(crate) fn objections(agent: &AgentRef, params: &SortedMap<String, String>) -> Vec<Objection> {
    let name = &agent.name;
    match &agent.class {
        AgentClass::Own if name == promotable::NAME => promotable(params).into_iter().collect(),
        AgentClass::Own => Vec::new(),
        AgentClass::Ocf { .. } => relative_file(agent, params).into_iter().collect(),
        AgentClass::Systemd => unit(name),
        AgentClass::Lsb => script(&[SCRIPTS], name, params.contains_key("check")),
        AgentClass::Heartbeat => {
            script(&[HEARTBEAT_SCRIPTS, SCRIPTS], name, params.contains_key("check"))
        }
    }
}

/// Well-known units, each with the command that tests its configuration.
const CONFIGURATION_TESTS: [(&str, &str); 9] = [
    ("apache2", "apache2ctl configtest"),
    ("bird", "bird -p"),
    ("dnsmasq", "dnsmasq --test"),
    ("haproxy", "haproxy -c -f /etc/haproxy/haproxy.cfg"),
    ("httpd", "httpd -t"),
    ("named", "named-checkconf"),
    ("nginx", "nginx -t"),
    ("smbd", "testparm -s"),
    ("unbound", "unbound-checkconf"),
];

/// Timeouts that are shorter than the unit's own, and a missing `validate` command.
pub(crate) fn advice(resource: &Resource) -> Vec<Objection> {
    if !resource.may_be_unit() {
        return Vec::new();
    }
    let Resource { agent, options, timeouts, .. } = resource;
    let fixed = [
        (options.fixed_start_timeout, timeouts.start),
        (options.fixed_stop_timeout, timeouts.stop),
    ]
    .map(|(is_fixed, span)| is_fixed.then(|| Duration::from_micros(span.as_micros())));
    let too_short =
        systemd::review_timeouts(&agent.name, fixed).into_iter().map(|it| (it.what, it.instead));

    let test = CONFIGURATION_TESTS
        .iter()
        .find(|(unit, _)| *unit == agent.name.trim_end_matches(".service"));
    let untested = test.filter(|_| options.validate.is_none()).map(|(unit, command)| {
        (
            format!("nothing tests the configuration of {unit} before a restart or a failover"),
            format!("add `validate: {command}`"),
        )
    });
    too_short
        .chain(untested)
        .map(|(what, instead)| Objection { refuses: false, what, instead })
        .collect()
}

/// An OCF agent that never exits with 8 (promoted) would make every node a standby.
pub(crate) fn to_observing(
    agent: &AgentRef,
    params: &SortedMap<String, String>,
) -> Option<Objection> {
    let replicates = matches!(params.get("rep_mode").map(String::as_str), Some("sync" | "async"));
    let instead = match describe(agent)? {
        meta if !meta.roles => "use an agent that has `promote`, or `observe: {command: …}`",
        meta if meta.name == "pgsql" && !replicates => "use the built-in agent `pgsql-role`",
        _ => return None,
    };
    Some(Objection {
        refuses: false,
        what: format!(
            "`{agent}` never reports a promoted role here, so no node would be the primary"
        ),
        instead: instead.to_owned(),
    })
}

/// Heartbeat's scripts looked such a file up in `/etc/ha.d`. The OCF agents do not.
fn relative_file(agent: &AgentRef, params: &SortedMap<String, String>) -> Option<Objection> {
    let file =
        params.get("configfile").filter(|file| !file.is_empty() && !file.starts_with('/'))?;
    Some(Objection {
        refuses: false,
        what: format!("`{agent}` will hardly find `{file}`, because that is a relative path"),
        instead: "write the whole path in `configfile`".to_owned(),
    })
}

fn promotable(params: &SortedMap<String, String>) -> Option<Objection> {
    let name = params.get("agent")?;
    let object = |refuses, what, instead: &str| {
        Some(Objection { refuses, what, instead: instead.to_owned() })
    };
    let Some(agent) = parse_name(name).ok().filter(|agent| agent.class != AgentClass::Own) else {
        return object(
            true,
            format!("`{name}` is not an OCF agent"),
            "write `agent: ocf:PROVIDER:NAME`",
        );
    };
    if promotable::compares_copies(&agent.name, params) {
        let what = format!(
            "`{name}` compares the copies of all nodes through Pacemaker; here it could promote a stale one"
        );
        return object(
            true,
            what,
            "use `services` for a replicated database, or `copies: one` on a volume that moves",
        );
    }
    let Some(meta) = describe(&agent) else {
        let what =
            format!("`{name}` is not installed on this machine, or does not describe itself");
        return object(false, what, "a node without it cannot run this group");
    };
    if !meta.roles {
        return object(true, format!("`{name}` has no `promote`"), "use it without `promotable`");
    }
    let missing = meta
        .parameters
        .iter()
        .find(|one| one.required && one.default.is_none() && !params.contains_key(&one.name))?;
    object(true, format!("`{name}` needs `{}`", missing.name), "write it beside `agent`")
}

fn unit(name: &str) -> Vec<Objection> {
    let found = systemd::review(name).unwrap_or_default().into_iter();
    found
        .map(|one| Objection { refuses: one.refuses, what: one.what, instead: one.instead })
        .collect()
}

fn script(directories: &[&str], name: &str, has_check: bool) -> Vec<Objection> {
    let files: Vec<PathBuf> =
        directories.iter().map(|directory| Path::new(directory).join(name)).collect();
    let Some(script) = files.iter().find_map(|file| InitScript::read(file)) else {
        let absent = Objection {
            refuses: false,
            what: format!(
                "there is no script `{name}` in {} on this machine",
                directories.join(" or ")
            ),
            instead: format!(
                "a node without it cannot run this group; for a unit, write `systemd:{name}`"
            ),
        };
        return Vec::from_iter((!files.iter().any(|file| file.exists())).then_some(absent));
    };
    if let Some(lacks) = script.lacks() {
        return vec![Objection {
            refuses: false,
            what: format!("the script `{name}` does nothing without {}", lacks.display()),
            instead: "a node without it cannot run this group".to_owned(),
        }];
    }
    let root = Path::new("/");
    if let Some(unit) = script.unit(root, &[]) {
        let mut found = self::unit(&unit);
        if found.is_empty() && is_masked(root, &unit) {
            found.push(Objection {
                refuses: true,
                what: format!("{unit} is masked, so the script exits with 0 for every action"),
                instead: format!("`systemctl unmask {unit}`, and disable it instead"),
            });
        }
        return found;
    }
    let mute = Objection {
        refuses: true,
        what: format!(
            "the script `{name}` has no `status` action, so the cluster cannot tell whether it runs"
        ),
        instead: "add a `check`: a command that exits with 0 if it runs and with 1 if not"
            .to_owned(),
    };
    if has_check || script.knows_status() { Vec::new() } else { vec![mute] }
}
