//! The definition of a known secret: a value that its name or its position marks as one.
//!
//! Known secrets are masked for every reader, including root. A false match therefore hides a part of an ordinary error.

use crate::yaml_tree::{TextRange, Tree, Value};
use crm_collections::SortedMap;

/// Words in a name that mark its value as a secret.
const SECRET: &str = "apikey authorization bearer community credential credentials pass passphrase \
    psk pwd radiussecrets secret token";
/// Endings of a name that do the same.
const SECRET_ENDINGS: &str = "access_key api_key auth_key authkey authtoken dbpass masterauth \
    rediscli_auth requirepass routing_key sshpass storepass";
/// Last words of a name whose value may also be a choice or a file: `auth=md5`, `--key server.pem`.
const AMBIGUOUS: &str = "auth cookie headers key pin";
/// Words in a name that mark its value as the location of a secret, or as a setting about it.
const NOT_SECRET: &str =
    "command dir encryption file length method path script stdin timeout ttl warnings";
const FILE_EXTENSIONS: &str = "conf crt json key pem pub txt yaml";
/// Programs, and their short option for a password.
const PASSWORD_OPTIONS: [(&str, &str); 4] = [
    ("sshpass", "-p"),
    ("ipmitool", "-P"),
    ("redis-cli valkey-cli", "-a"),
    ("snmpget snmpset snmpwalk", "-c"),
];
/// These programs take a password only without a space after `-p`.
const MYSQL_CLIENTS: &str = "mariadb mariadb-admin mariadb-dump mysql mysqladmin mysqldump";
const TOKEN_BYTES_MIN: usize = 6;
const WORD_LETTERS_MAX: usize = 12;

/// The known secrets among these parameters.
#[must_use]
pub fn secrets_in(params: &SortedMap<String, String>) -> Vec<String> {
    params.iter().flat_map(|(name, value)| secrets_of(name, value)).collect()
}

/// The known secrets in one parameter. A command line or a list of options needs no name.
#[must_use]
pub fn secrets_of(name: &str, value: &str) -> Vec<String> {
    let mut found = Vec::new();
    if is_secret(name, value) {
        found.push(value.to_owned());
    }
    if name.eq_ignore_ascii_case("authorization") {
        // The first word is the scheme, such as `Bearer`.
        found.extend(value.split_whitespace().skip(1).map(str::to_owned));
    }
    search_command(value, &mut found);
    found.retain(|secret| !secret.trim_matches('*').is_empty());
    found
}

/// A value of the configuration that contains known secrets.
pub(crate) struct SecretValue {
    pub(crate) key: String,
    pub(crate) at: TextRange,
    pub(crate) secrets: Vec<String>,
}

/// Searches a whole configuration, valid or not.
pub(crate) fn secret_values(tree: &Tree) -> Vec<SecretValue> {
    let mut found = Vec::new();
    search_tree(tree, &mut Vec::new(), "", &mut found);
    found
}

/// `before` is the previous item of a list, which may be an option such as `--password`.
fn search_tree<'t>(
    tree: &'t Tree,
    path: &mut Vec<&'t str>,
    before: &str,
    found: &mut Vec<SecretValue>,
) {
    match &tree.value {
        Value::Empty => {}
        Value::Scalar(text) => {
            let mut secrets = secrets_at(path, text);
            secrets.extend(is_secret_option(before, text).then(|| text.clone()));
            if !secrets.is_empty() {
                let key = path.last().copied().unwrap_or_default().to_owned();
                found.push(SecretValue { key, at: tree.at.clone(), secrets });
            }
        }
        Value::List(items) => {
            let mut before = "";
            for item in items {
                search_tree(item, path, before, found);
                before = if let Value::Scalar(text) = &item.value { text } else { "" };
            }
        }
        Value::Map(entries) => {
            for entry in entries {
                path.push(&entry.key);
                search_tree(&entry.value, path, "", found);
                path.pop();
            }
        }
    }
}

pub(super) fn secrets_at(path: &[&str], value: &str) -> Vec<String> {
    match path {
        // The key of a web hook may be misspelt.
        ["alerts", key]
            if !value.starts_with('/') && (*key == "webhook" || value.starts_with("http")) =>
        {
            let address = value.split_once("://").map_or(value, |(_, rest)| rest);
            let parts = address.split(['/', '?', '&', '=', '#']).skip(1);
            let tokens = parts.filter(|part| is_token(part)).map(str::to_owned);
            tokens.chain(secrets_of("", value)).collect()
        }
        ["alerts", "headers", name]
            if !is_in("accept content-type host user-agent", &name.to_lowercase()) =>
        {
            [secrets_of(name, value), secrets_of("headers", value)].concat()
        }
        // These keys are the names of nodes, groups, agents and roles, and not of parameters.
        []
        | ["groups" | "services" | "nodes" | "fencing" | "checks", _]
        | [.., "resources" | "roles", _] => secrets_of("", value),
        [.., key] => secrets_of(key, value),
    }
}

/// Whether a line of YAML seems to have a secret. This also works for a comment, and for a file that cannot be parsed.
pub(crate) fn is_secret_line(line: &str) -> bool {
    let has_secret_key = |part: &str| {
        let (key, value) = part.split_once(':').or(part.trim().split_once(' ')).unwrap_or_default();
        let [key, value] = [key, value].map(|it| it.trim().trim_matches(['"', '\'', '-', ' ']));
        (key == "webhook" && value.contains("://")) || (!key.contains(' ') && is_secret(key, value))
    };
    line.split(['{', '}', '[', ']', ',', '#']).any(has_secret_key)
        || !secrets_of("", line).is_empty()
}

fn search_command(line: &str, found: &mut Vec<String>) {
    let words = shell_words(line);
    let mut program = "";
    for (index, word) in words.iter().enumerate() {
        let next = words.get(index + 1).map_or("", String::as_str);
        let mut secrets = Vec::from_iter(password_in_url(word));
        secrets.extend(is_secret_option(word, next).then_some(next));

        // `password=…` among variables, mount options or the parameters of a URL.
        let mut rest = word.as_str();
        while let Some((before, value)) = rest.split_once('=') {
            let name = before.rsplit([' ', ',', ';', '&', '?', '/']).next().unwrap_or_default();
            if is_secret(name, value) {
                // In a list, the value ends at the next separator.
                secrets.extend(value.split([' ', ',', ';', '&']).next());
                secrets.extend(Some(value).filter(|it| name == before && !it.contains('=')));
            }
            rest = value;
        }

        // An HTTP header, or its value.
        let is_header = index == 0 && words.len() == 2 && word.ends_with(':');
        if (is_header && is_secret(word, next)) || word == "Bearer" {
            secrets.push(next);
        } else if word.eq_ignore_ascii_case("authorization:") {
            secrets.extend(words.get(index + 2).map(String::as_str));
        }

        if let Some(password) = password_argument(program, word, next) {
            secrets.push(password);
            // In `sshpass -p SECRET ssh -p 22`, the second option belongs to another program.
            program = "";
        }
        let name = word.rsplit('/').next().unwrap_or_default();
        let programs = PASSWORD_OPTIONS.iter().map(|(programs, _)| *programs);
        if programs.chain([MYSQL_CLIENTS, "curl sqlplus ssh && || |"]).any(|it| is_in(it, name)) {
            program = name;
        }

        found.extend(secrets.into_iter().filter(|it| !it.starts_with('$')).map(str::to_owned));
        // A quoted word may be a command line itself. Each level of nesting doubles the quotes, so the depth is small.
        if word.contains(char::is_whitespace) && word.len() < line.len() {
            search_command(word, found);
        }
    }
}

/// The password that `word` passes to a well-known program.
fn password_argument<'a>(program: &str, word: &'a str, next: &'a str) -> Option<&'a str> {
    let value_of = |option: &str| {
        word.strip_prefix(option).map(|attached| if attached.is_empty() { next } else { attached })
    };
    match program {
        "curl" => Some(value_of("-u").or(value_of("--user"))?.split_once(':')?.1),
        "sqlplus" if !word.starts_with(['/', '@']) => word.split_once('/')?.1.split('@').next(),
        _ if is_in(MYSQL_CLIENTS, program) => word.strip_prefix("-p"),
        _ => value_of(PASSWORD_OPTIONS.iter().find(|(programs, _)| is_in(programs, program))?.1),
    }
}

/// The words without their quotes, and without a `;` that ends a command.
pub(super) fn shell_words(line: &str) -> Vec<String> {
    let mut words = crm_text::shell_words::as_written(line);
    for word in words.iter_mut().rev().skip(1) {
        word.truncate(word.trim_end_matches(';').len());
    }
    words.retain(|word| !word.is_empty());
    words
}

/// `--password VALUE`
fn is_secret_option(option: &str, next: &str) -> bool {
    option.starts_with('-')
        && !option.contains(['=', ' '])
        && !next.starts_with(['-', '$'])
        && is_secret(option, next)
}

/// `http://user:password@host`
fn password_in_url(word: &str) -> Option<&str> {
    let (_, rest) = word.split_once("://")?;
    let (login, _) = rest.split(['/', '?', '#', ' ']).next()?.rsplit_once('@')?;
    Some(login.split_once(':')?.1)
}

fn is_secret(name: &str, value: &str) -> bool {
    let is_file = || value.rsplit_once('.').is_some_and(|(_, end)| is_in(FILE_EXTENSIONS, end));
    // A random password may begin with a slash too.
    let top = value.strip_prefix('/').and_then(|path| path.split(['/', ',', ';', ' ']).next());
    let is_path =
        top.is_some_and(|top| !top.contains(|it: char| it.is_uppercase() || "+=!#%".contains(it)));
    !value.is_empty()
        && !is_path
        && !is_in("true false yes no on off", value)
        && match meaning(name) {
            Meaning::Secret => true,
            Meaning::Ambiguous => is_token(value) && !is_file(),
            Meaning::Other => false,
        }
}

/// Whether a value of this name may be a secret: `password`, `--key`, but not `key_file`.
pub(super) fn names_secret(name: &str) -> bool {
    meaning(name) != Meaning::Other
}

/// Whether a value of this name is a secret, whatever it looks like: `password`, but not `key`.
pub(super) fn is_secret_name(name: &str) -> bool {
    meaning(name) == Meaning::Secret
}

#[derive(PartialEq, Eq)]
enum Meaning {
    Secret,
    Ambiguous,
    Other,
}

fn meaning(name: &str) -> Meaning {
    let name = name.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    let name = name.trim_matches('_');
    let is_secret_word =
        |word: &str| is_in(SECRET, word) || word.ends_with("password") || word.ends_with("passwd");
    let last = name.rsplit('_').next().unwrap_or_default();

    // The later word counts: `password_encryption` is a setting, and `encryption_password` a secret.
    let mut after =
        name.rsplit('_').take_while(|word| !is_secret_word(word) && !is_in(AMBIGUOUS, word));
    if name.starts_with("no_") || after.any(|word| is_in(NOT_SECRET, word)) {
        Meaning::Other
    } else if name.split('_').any(is_secret_word)
        || SECRET_ENDINGS.split(' ').any(|it| name.ends_with(it))
    {
        Meaning::Secret
    } else if is_in(AMBIGUOUS, last) || last.ends_with("pass") {
        Meaning::Ambiguous
    } else {
        Meaning::Other
    }
}

/// Long enough for a secret, and not made of lower-case words.
fn is_token(value: &str) -> bool {
    let is_word = |word: &str| {
        word.len() <= WORD_LETTERS_MAX && word.bytes().all(|it| it.is_ascii_lowercase())
    };
    value.len() >= TOKEN_BYTES_MIN && !value.split(['-', '_', '.']).all(is_word)
}

pub(super) fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_known_by_its_name_or_position() {
        for name in ["test_passwd", "PGPASSWORD", "api-token", "community", "routing_key", "key"] {
            assert_eq!(secrets_of(name, "hunter2"), ["hunter2"], "{name}");
        }
        for value in [
            "username=web,password=hunter2,uid=0",
            "A=1 SSHPASS='hunter2' /bin/a",
            "/bin/a --env=API_KEY=hunter2",
            "sh -c 'redis-server --requirepass hunter2; true'",
            "http://web:hunter2@10.0.0.1/health",
            "http://10.0.0.1/health?token=hunter2&full=1",
            "sshpass -p hunter2 ssh -p 2222 router",
            "/usr/bin/mysql -u shop -phunter2 shop",
            "ipmitool -H bmc -P hunter2 power off",
            "sqlplus -S system/hunter2@db",
            "curl -u web:hunter2 http://h/",
            "curl -H 'Authorization: Token hunter2' http://h/",
            "curl -H 'X-Api-Key: hunter2' http://h/",
        ] {
            let mut found = secrets_of("command", value);
            found.dedup();
            assert_eq!(found, ["hunter2"], "{value}");
        }
        assert_eq!(secrets_of("encryption_password", "/Xy9+"), ["/Xy9+"]);
        assert_eq!(secrets_of("", "a --password 'two words'"), ["two words"]);
    }

    #[test]
    fn locations_and_settings_of_secrets_are_not_secrets() {
        for (name, value) in [
            ("password_file", "hunter2"),
            ("passwd", "/etc/secret"),
            ("password", ""),
            ("password_encryption", "scram-sha-256"),
            ("token_timeout", "30"),
            ("options", "credentials=/etc/cifs,ro,auth=md5"),
            ("command", "/usr/bin/server --password-file=/etc/secret --key server1.pem"),
            ("command", "/usr/bin/server --password=$PASSWORD --no-password shop"),
            ("command", "mysql -p shop && mkdir -pv data"),
            ("check", "http://10.0.0.1:80/a@b"),
            ("bypass", "cache"),
            ("compassion", "much"),
            ("unit", "keytokend"),
        ] {
            assert_eq!(secrets_of(name, value), [""; 0], "{name}: {value}");
        }
    }
}
