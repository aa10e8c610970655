//! Finds secrets in parameters. More people can read the configuration than the services' own files, and every node keeps copies of it.

use super::Rulebook;
use crate::yaml_tree::shorten;
use crm_core::model::{Cluster, Fencing, Probe, Resource, Service};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Words in a parameter's name that mark its value as a secret.
const SECRET: [&str; 12] = [
    "radiussecrets",
    "pass",
    "passwd",
    "password",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "psk",
    "credential",
    "credentials",
    "community",
];
/// Words in a parameter's name that mark its value as only the location of a secret.
const ELSEWHERE: [&str; 5] = ["file", "path", "script", "dir", "command"];

/// Whether any parameter contains a secret. If so, copies of the text must be readable by root only.
#[must_use]
pub fn holds_secrets(cluster: &Cluster) -> bool {
    texts(cluster)
        .iter()
        .any(|(_, params)| params.iter().any(|(name, value)| is_secret(name, value)))
}

/// The secret values, for redacting the output of programs.
#[must_use]
pub fn secrets_in(params: &BTreeMap<String, String>) -> Vec<String> {
    let mut all = Vec::new();
    for (name, value) in params {
        if says_secret(name) && !value.starts_with('/') {
            all.push(value.as_str());
        }
        for word in words(value) {
            all.extend(
                word.split_once('=').filter(|_| assigns_one(word)).map(|(_, secret)| secret),
            );
            all.extend(password_of(word));
        }
        let arguments = || value.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
        let announced = arguments()
            .zip(arguments().skip(1))
            .filter(|(option, next)| is_secret_option(option, next));
        all.extend(announced.map(|(_, secret)| secret));
    }
    all.into_iter().filter(|secret| !secret.is_empty()).map(str::to_owned).collect()
}

impl Rulebook<'_> {
    pub(super) fn secrets(&mut self) {
        for (path, params) in texts(self.cluster) {
            for (name, _) in params.iter().filter(|(name, value)| is_secret(name, value)) {
                let at = self.places.find(&format!("{path}/{name}"));
                self.findings.hide(&at);
                self.findings
                    .warning(at, format!("a secret in `{}`", shorten(name)))
                    .label("every reader of this file and of `crm config` sees it")
                    .help("put it into a file of mode 0600 on every node and have the service read that");
            }
        }
    }
}

/// The parameters, and the commands and URLs of health checks, by the path of their owner.
fn texts(cluster: &Cluster) -> Vec<(String, Cow<'_, BTreeMap<String, String>>)> {
    let mut checks = Vec::from_iter(
        cluster.checks.iter().map(|it| (format!("checks/{}", it.id), it.check.clone())),
    );
    let of = |path: String, resource: &Resource| Some((path + "/check", resource.check.clone()?));
    for group in &cluster.groups {
        let path = |index| format!("groups/{}/resources/{index}", group.id);
        checks.extend(
            group.resources.iter().enumerate().filter_map(|(index, it)| of(path(index), it)),
        );
    }
    for service in &cluster.everywhere {
        checks.extend(
            service.resources.iter().filter_map(|it| of(format!("services/{}", service.id), it)),
        );
    }
    checks.extend(
        cluster.services.iter().filter_map(|it| of(format!("services/{}", it.id), &it.server())),
    );
    let checks = checks.into_iter().filter_map(|(path, check)| {
        let (key, text) = match &check.probe {
            Probe::Command { command, .. } => ("command", command),
            Probe::Http(http) => ("http", &http.url),
            Probe::Tcp { .. } | Probe::Ping { .. } => return None,
        };
        Some((path, Cow::Owned([(key.to_owned(), text.clone())].into())))
    });
    parameters(cluster)
        .into_iter()
        .map(|(path, params)| (path, Cow::Borrowed(params)))
        .chain(checks)
        .chain(cluster.services.iter().flat_map(server_settings))
        .collect()
}

/// `settings` of a service by their names, and the rules of `hba` by their indices.
fn server_settings(service: &Service) -> [(String, Cow<'_, BTreeMap<String, String>>); 2] {
    let mut values = service.settings.values.clone();
    // These names only speak of passwords.
    values.retain(|name, _| name != "password_encryption" && name != "md5_password_warnings");
    let rules = service.settings.hba.iter().flatten().enumerate();
    let rules = rules.map(|(index, rule)| (index.to_string(), rule.replace('"', "")));
    let path = |key| format!("services/{}/{key}", service.id);
    [(path("settings"), Cow::Owned(values)), (path("hba"), Cow::Owned(rules.collect()))]
}

/// All parameters, by the path of their owner.
fn parameters(cluster: &Cluster) -> Vec<(String, &BTreeMap<String, String>)> {
    let mut all = Vec::new();
    for group in &cluster.groups {
        for (index, resource) in group.resources.iter().enumerate() {
            all.push((format!("groups/{}/resources/{index}", group.id), &resource.params));
        }
    }
    for service in &cluster.everywhere {
        let path = format!("services/{}", service.id);
        all.extend(service.resources.iter().map(|resource| (path.clone(), &resource.params)));
    }
    for service in &cluster.services {
        all.push((format!("services/{}", service.id), &service.params));
    }
    if let Fencing::Devices { devices, .. } = &cluster.fencing {
        for (node, levels) in devices {
            for (level, device) in levels.iter().enumerate() {
                all.push((format!("fencing/{node}/{level}"), &device.params));
            }
        }
    }
    all
}

fn is_secret(name: &str, value: &str) -> bool {
    says_secret(name) && !value.is_empty() && !value.starts_with('/')
        || words(value).any(|word| assigns_one(word) || password_of(word).is_some())
}

fn words(value: &str) -> impl Iterator<Item = &str> {
    value.split([' ', ',', ';', '&', '"', '\''])
}

/// `test_passwd`, `PGPASSWORD`, `--api-token`
fn says_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    let parts = || name.split(|letter: char| !letter.is_ascii_alphanumeric());
    !parts().any(|part| ELSEWHERE.contains(&part))
        && parts().any(|part| {
            SECRET.contains(&part) || part.ends_with("password") || part.ends_with("passwd")
        })
}

/// `password=...` among mount options, variables or arguments.
fn assigns_one(word: &str) -> bool {
    let Some((name, value)) = word.split_once('=') else { return false };
    says_secret(name) && !value.is_empty() && !value.starts_with(['/', '$'])
}

/// `--password VALUE`
fn is_secret_option(option: &str, next: &str) -> bool {
    let is_option =
        option.starts_with('-') && !option.starts_with("--no-") && !option.contains('=');
    is_option && says_secret(option) && !next.starts_with(['-', '/', '$'])
}

/// `http://user:password@host`
fn password_of(word: &str) -> Option<&str> {
    let (_, rest) = word.split_once("://")?;
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let (login, _) = host.rsplit_once('@')?;
    login.split_once(':').map(|(_, password)| password).filter(|password| !password.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_distinguished_from_paths_to_them() {
        for (name, value) in [
            ("test_passwd", "hunter2"),
            ("PGPASSWORD", "hunter2"),
            ("api-token", "abc"),
            ("community", "private"),
            ("options", "username=web,password=hunter2,uid=0"),
            ("environment", "A=1 PGPASSWORD=hunter2"),
            ("command", "/usr/bin/server --password=hunter2"),
            ("check", "http://web:hunter2@10.0.0.1/health"),
        ] {
            assert!(is_secret(name, value), "{name}: {value}");
        }
        for (name, value) in [
            ("password_file", "hunter2"),
            ("passwd", "/etc/secret"),
            ("password", ""),
            ("options", "credentials=/etc/cifs,ro"),
            ("command", "/usr/bin/server --password-file=/etc/secret"),
            ("command", "/usr/bin/server --password=$PASSWORD"),
            ("check", "http://10.0.0.1:80/a@b"),
            ("bypass", "yes"),
            ("compassion", "yes"),
            ("unit", "keytokend"),
        ] {
            assert!(!is_secret(name, value), "{name}: {value}");
        }
    }
}
