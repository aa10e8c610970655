//! Finds and removes the secrets of a configuration. There are two rules:
//!
//! - *Known secrets* (`known`) are masked for every reader.
//! - The *broad rule* (`values`) masks every value that is not known to be harmless. It applies to the report, the status page, alerts and
//!   restricted users.
//!
//! A redacted text is written anew from its tree, so comments are dropped: they may hold old passwords.

mod changed_values;
mod files;
pub(crate) mod known;
mod output;
mod redactor;
mod values;

pub use changed_values::{ChangedValue, changed_values};
pub use files::SecretFile;
pub use known::{secrets_in, secrets_of};
pub use redactor::Redactor;

use crate::diagnostic::Findings;
use crate::yaml_tree::{Tree, Value};
use crm_collections::SortedSet;
use crm_metadata::{Kind, committed};
use known::{SecretValue, names_secret};
use values::{Hidden, Usage};

/// The first line of a redacted configuration.
const HEADING: &str = "# Secrets and comments are removed.";

/// The result of [`redact`].
#[derive(Clone, Default)]
pub struct Redacted {
    pub text: String,
    /// The known secrets.
    pub secrets: Vec<String>,
    /// The values that the broad rule has removed, so that messages can be masked too.
    pub hidden: Vec<String>,
}

impl std::fmt::Debug for Redacted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// Applies the broad rule to a configuration, valid or not. `None` if it is not even YAML, because its secrets cannot be found then.
#[must_use]
pub fn redact(text: &str) -> Option<Redacted> {
    rewrite(text, Rule::Broad)
}

/// A configuration without its known secrets and the paths of its web hooks, which can still be parsed. `None` if it has neither.
#[must_use]
pub fn without_secrets(text: &str) -> Option<String> {
    let Redacted { text, secrets, hidden } = rewrite(text, Rule::Known)?;
    (!secrets.is_empty() || !hidden.is_empty()).then_some(text)
}

/// Whether this text is a result of [`redact`] or [`without_secrets`].
#[must_use]
pub fn is_redacted(text: &str) -> bool {
    text.starts_with(HEADING) && text.contains(redactor::BLANK)
}

#[derive(PartialEq, Eq)]
enum Rule {
    Known,
    Broad,
}

/// One value of a configuration. Only `masked` may be shown.
#[derive(Default)]
struct Setting {
    key: String,
    value: String,
    masked: String,
}

struct Writer {
    rule: Rule,
    agents: committed::Descriptions,
    known: Vec<SecretValue>,
    text: String,
    hidden: Hidden,
    settings: Vec<Setting>,
}

fn write_all(text: &str, rule: Rule) -> Option<(Writer, Tree)> {
    let (text, meta_data) = crm_core::model::split_committed(text);
    let mut findings = Findings::in_force(crate::FILE_NAME, text);
    let tree = crate::yaml_parser::read(text, &mut findings)?;
    let mut writer = Writer {
        rule,
        agents: committed::decode(meta_data).unwrap_or_default(),
        known: findings.secrets,
        text: HEADING.to_owned(),
        hidden: Hidden::default(),
        settings: Vec::new(),
    };
    writer.write(&tree, &mut Vec::new(), 0);
    Some((writer, tree))
}

fn rewrite(text: &str, rule: Rule) -> Option<Redacted> {
    let (writer, tree) = write_all(text, rule)?;

    // A fencing command often has a node as its argument, and a message without names is useless.
    let names: Vec<&String> = tree
        .entries()
        .iter()
        .filter(|section| {
            matches!(section.key.as_str(), "nodes" | "groups" | "services" | "checks")
        })
        .flat_map(|section| section.value.entries().iter().map(|entry| &entry.key))
        .collect();
    let mut hidden = writer.hidden.0;
    hidden.retain(|value| !names.iter().any(|name| name.contains(value.as_str())));
    // A resource is often named after one of its parameters.
    let is_name =
        |setting: &&Setting| setting.key.starts_with("groups.") && setting.key.ends_with(".name");
    let resources =
        SortedSet::from_iter(writer.settings.iter().filter(is_name).map(|name| &name.masked));
    hidden.retain(|value| !resources.contains(value));

    let secrets = writer.known.into_iter().flat_map(|value| value.secrets).collect();
    Some(Redacted { text: writer.text + "\n", secrets, hidden })
}

impl Writer {
    fn write<'t>(&mut self, tree: &'t Tree, path: &mut Vec<&'t str>, depth: usize) {
        let indent = "  ".repeat(depth);
        match &tree.value {
            Value::Empty => {}
            Value::Scalar(text) => self.scalar(tree, text, path, false),
            Value::List(items) if items.is_empty() => self.text.push_str(" []"),
            Value::Map(entries) if entries.is_empty() => self.text.push_str(" {}"),
            Value::List(items) => {
                let mut is_announced = false;
                for item in items {
                    self.text.push_str(&format!("\n{indent}-"));
                    if let Value::Scalar(text) = &item.value {
                        self.scalar(item, text, path, is_announced);
                        is_announced = text.starts_with('-') && names_secret(text);
                    } else {
                        self.write(item, path, depth + 1);
                    }
                }
            }
            Value::Map(entries) => {
                for entry in entries {
                    match self.text.ends_with(" -") {
                        true => self.text.push(' '),
                        false => self.text.push_str(&format!("\n{indent}")),
                    }
                    self.text.push_str(&format!("{}:", quoted(&entry.key)));
                    path.push(&entry.key);
                    let before = self.settings.len();
                    self.write(&entry.value, path, depth + 1);
                    if self.settings.len() == before {
                        self.settings.push(Setting { key: path.join("."), ..Setting::default() });
                    }
                    path.pop();
                }
            }
        }
    }

    fn scalar(&mut self, tree: &Tree, text: &str, path: &[&str], is_announced: bool) {
        let usage = if is_announced { Usage::Secret } else { self.usage(path) };
        let left = match self.rule == Rule::Broad || usage == Usage::WebHook {
            true => self.hidden.take_from(text, usage),
            false => text.to_owned(),
        };

        // A known secret is removed, however harmless it looks.
        let known = self.known.iter().filter(|value| value.at == tree.at);
        let left = Redactor::new(known.flat_map(|value| value.secrets.clone())).redact(&left);
        self.text.push_str(&format!(" {}", quoted(&left)));
        self.settings.push(Setting { key: path.join("."), value: text.to_owned(), masked: left });
    }

    fn usage(&self, path: &[&str]) -> Usage {
        // The names of groups, services and nodes say nothing about their values.
        let keys = match path {
            ["groups" | "services" | "nodes" | "fencing" | "checks", _, keys @ ..] => keys,
            keys => keys,
        };
        match keys {
            _ if keys.iter().any(|key| names_secret(key)) => Usage::Secret,
            ["alerts", "recipient"] => Usage::Secret,
            ["alerts", "webhook"] => Usage::WebHook,
            ["alerts", "mail"] => Usage::Mail,
            ["roles", _] => Usage::Plain,
            ["resources", agent, key] if self.is_described_as_plain(agent, key) => Usage::Plain,
            [.., key] => Usage::of(key),
            [] => Usage::Unknown,
        }
    }

    fn is_described_as_plain(&self, agent: &str, parameter: &str) -> bool {
        let meta = self.agents.get(agent).or(committed::assumed(agent));
        meta.and_then(|meta| meta.parameter(parameter)).is_some_and(|it| {
            it.kind != Kind::String || !it.values.is_empty() || it.claim.is_some()
        })
    }
}

fn quoted(text: &str) -> String {
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '/')
        && !text.ends_with([':', ' '])
        && !text.contains(": ")
        && text.chars().all(|it| it.is_ascii_alphanumeric() || " /._-:=@".contains(it));
    if is_plain { text.to_owned() } else { format!("{text:?}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_removed_in_any_syntax() {
        let text = r#"
cluster: shop # it was SECRET0
fencing:
  a: {agent: fence_ipmilan, ip: 10.0.0.9, password: /SECRET1, password_file: /etc/crm/a}
  b: {agent: command, command: ipmitool -H b -PSECRET2 off, check: /bin/is on}
alerts:
  - webhook: https://hooks.example/T1/SECRET3
    headers: {X-Team: SECRET4}
    routing_key: "SECRET\x35"
  - command: /usr/bin/page SECRET6
groups:
  auth:
    resources:
      - process: {command: "/bin/web --token SECRET7 --api-key=SECRET8 --port 80", check: "http://u:SECRET9@h/?t=SECRETa"}
      - lsb:db: {args: [--password, SECRETb]}
      - process: mysql -pSECRETc
      - process: /bin/tunnel SECRETh -xSECRETi --login=SECRETj --config /etc/tunnel.conf 10.0.0.8:22
      - process: {command: "A=SECRETk /bin/b 'two SECRETl'", environment: DSN=SECRETm}
      - systemd:db: {check: {command: "sqlplus system/SECRETd@db"}}
      - ocf:site:box: {run_opts: --requirepass SECRETn, dsn: "amqp://app:a,SECRETo@h/", params: {x: SECRETp}}
      - filesystem: {options: "ro,login=SECRETq"}
      - apache: {options: -DSECRETr, url: "http://h/SECRETs", expect: SECRETt}
      - process: {command: /bin/a --env=A=SECRETu, ready: "A='b SECRETv' /bin/b"}
    after_start: sshpass -p SECRETe ssh router
    before_stop: SSHPASS=SECRETw /bin/true
    on_standby: {command: /bin/a SECRETx}
    on_fault: /bin/a SECRETy
    misspelt: SECRETz
services:
  pg: {copy_command: a SECRETA, settings: {archive_command: a SECRETB, my.word: SECRETC}, hba: [host all x=SECRETD]}
  db: {observe: {command: a SECRETE, events: a SECRETF}, on_stale: a SECRETG}
checks:
  api: {command: "curl -H 'Authorization: Token SECRETf' --user=u:SECRETg http://h/"}
"#;
        let redacted = redact(text).expect("it is YAML");
        assert!(!redacted.text.contains("SECRET"), "{}", redacted.text);
        for (at, _) in text.match_indices("SECRET").skip(1) {
            let marker = text[at..at + 7].replace('\\', "5");
            assert!(redacted.hidden.iter().any(|it| it.contains(&marker)), "{marker}");
        }
        for kept in ["ip: 10.0.0.9", "/etc/crm/a", "/usr/bin/page", "--port 80", "hooks.example"] {
            assert!(redacted.text.contains(kept), "{kept}: {}", redacted.text);
        }
        let tunnel = "/bin/tunnel *** -x*** --login=*** --config /etc/tunnel.conf 10.0.0.8:22";
        assert!(redacted.text.contains(tunnel), "{}", redacted.text);
        assert!(redacted.secrets.contains(&"SECRET5".to_owned()), "{:?}", redacted.secrets);
        assert!(!redacted.hidden.contains(&"on".to_owned()), "{:?}", redacted.hidden);
        assert!(redact("password: [SECRET").is_none());
    }

    #[test]
    fn a_resources_name_stays_in_messages_although_a_parameter_repeats_it() {
        let text = "groups: {g: {resources: ['ocf:a:b': {name: postfix, id: postfix, x: post}]}}";
        assert_eq!(redact(text).expect("it is YAML").hidden, ["post"]);
    }

    #[test]
    fn a_mail_address_is_masked_but_its_domain_stays_in_messages() {
        let redacted = redact("alerts: [mail: ops@example.org]").expect("it is YAML");
        assert!(!redacted.text.contains("example.org"), "{}", redacted.text);
        let message = "www.example.org has expired; mail to ops@example.org failed";
        let masked = Redactor::new(redacted.hidden).redact(message);
        assert_eq!(masked, "www.example.org has expired; mail to *** failed");
    }

    #[test]
    fn a_configuration_without_secrets_keeps_its_meaning() {
        let text = "cluster: x\nnodes: {a: {links: [10.0.0.1]}}\nfencing: none\n\
            groups: {g: {resources: [vip: 10.0.0.3/24, process: {command: '/bin/a \"/b\"', timeouts: {stop: 3s}}]}}\n";
        let redacted = redact(text).expect("it is YAML");
        let groups = |text| crate::parse(text).expect("it is valid").groups;
        assert_eq!(groups(&redacted.text), groups(text));
    }
}
