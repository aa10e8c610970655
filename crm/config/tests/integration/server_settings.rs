//! `settings` and `hba` of a managed service, as `crm check` and `crm apply` read them.

use crm_config::{AgentCatalog, Checked, Effect, Here, Lookup, check, describe_change, redact};
use crm_config::{check_in_force, check_replacement_here, with_meta_data};
use crm_core::model::AgentRef;
use crm_metadata::{SettingsCheck, SettingsFault};

struct BuiltIn;

impl AgentCatalog for BuiltIn {
    fn lookup(&self, agent: &AgentRef) -> Lookup {
        crm_agents::meta_data(&agent.name).map_or(Lookup::Absent, Lookup::Described)
    }

    fn settings_faults(&self, agent: &AgentRef, check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
        crm_agents::settings_faults(&agent.name, check)
    }
}

/// The keys begin on line 8, in column 5.
fn text(keys: &str) -> String {
    format!(
        "cluster: x\nfencing: none\nnodes: {{a: {{links: [10.0.0.1]}}, b: {{links: [10.0.0.2]}}}}\n\
         services:\n  pg:\n    agent: pgsql\n    datadir: /srv/pg\n    {keys}\n"
    )
}

fn checked(keys: &str) -> Checked {
    check("f", &text(keys), &BuiltIn)
}

#[test]
fn each_mistake_is_refused_at_its_line_and_column() {
    for (keys, place) in [
        ("settings: {work_mem: 1MB, Primary_ConnInfo: x}", "f:8:31"),
        ("settings: {work_mem: 1MB, WORK_MEM: 2MB}", "f:8:31"),
        ("settings: {'a b': 1}", "f:8:16"),
        ("settings: {a: \"1\\nport = 2\"}", "f:8:19"),
        ("settings: {a: [b, c]}", "f:8:19"),
        ("hba: ['local all all peer']", "f:8:5"),
        (
            "hba:\n      - local all all peer\n      - host replication all 10.0.0.2/32 reject",
            "f:10:9",
        ),
    ] {
        let found = checked(keys);
        let lines: Vec<String> = found.diagnostics.iter().map(|it| it.one_line()).collect();
        assert!(
            found.cluster.is_none() && lines.iter().any(|line| line.contains(place)),
            "{keys}: {lines:#?}"
        );
    }
}

#[test]
fn keys_that_the_agent_ignores_are_refused_unless_they_are_in_force() {
    for agent in ["mysql\n    datadir: /srv/db", "redis\n    sync: off"] {
        let text = |keys| text(keys).replace("pgsql\n    datadir: /srv/pg", agent);
        assert!(check("f", &text(""), &BuiltIn).cluster.is_some(), "{agent}");
        for keys in ["settings: {max_connections: 300}", "hba: ['local all all peer']"] {
            let text = text(keys);
            let found = check("f", &text, &BuiltIn);
            let says_why = found.diagnostics.iter().any(|it| it.one_line().contains("no effect"));
            assert!(found.cluster.is_none() && says_why, "{agent}, {keys}");

            let in_force = with_meta_data(&text, "", &BuiltIn);
            assert!(check_in_force(&in_force).cluster.is_some(), "{agent}, {keys}");
            let here = Here { in_force, ..Here::default() };
            let edited = check_replacement_here("f", &format!("{text}# new\n"), &BuiltIn, &here);
            assert!(edited.cluster.is_some(), "{agent}, {keys}");
        }
    }
}

#[test]
fn a_change_interrupts_nothing_and_shows_no_secret() {
    let keys = "settings: {password_encryption: scram-sha-256, Archive_Command: 'PGPASSWORD=hunter2 push %p'}\n    \
        hba: ['local all all peer', 'host all,replication all all ldap ldapbindpasswd=\"hunter3\"']";
    let (old, new) =
        (checked("settings: {password_encryption: md5}").cluster.expect("valid"), checked(keys));
    let printed: String = new.diagnostics.iter().map(|it| it.render(false)).collect();
    let new = new.cluster.expect("valid");
    assert_eq!(printed.matches("a secret in").count(), 2, "{printed}");
    assert_eq!(new.services[0].settings.values["archive_command"], "PGPASSWORD=hunter2 push %p");
    let changes = describe_change(&old, &new);
    assert_eq!(
        Vec::from_iter(changes.iter().map(|it| it.effect)),
        [Effect::Behaviour; 3],
        "{changes:#?}"
    );
    for shown in [printed, format!("{changes:?}"), redact(&text(keys)).expect("YAML").text] {
        assert!(!shown.contains("hunter"), "{shown}");
    }
}
