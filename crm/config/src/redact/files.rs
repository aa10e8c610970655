//! The files of secrets that a configuration names, and the values to mask in each kind of file.

use super::known::{is_in, is_secret_name, names_secret, secrets_at, secrets_of, shell_words};
use super::values::{Hidden, Usage, is_harmless, is_ordinary_word};
use crate::diagnostic::Findings;
use crate::yaml_tree::{Tree, Value};
use crm_collections::SortedMap;

/// Last words of a variable's name that mark its value as a name or a choice.
const PLAIN: &str = "addr address base cluster database db dir domain email encoding env \
    environment file format group home host hostname hosts interface lang language level locale \
    mode name node path port region schema server service sid timeout timezone tz user username \
    version";
/// Last words that mark a secret only here, where the file's purpose makes that likely.
const SECRET: &str = "pw salt seed";

/// A file whose content must not appear in messages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretFile {
    pub path: String,
    /// The user of the resource, with whose permissions the file is opened.
    pub user: Option<String>,
    format: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Format {
    /// `NAME=VALUE` lines among harmless ones.
    Variables,
    /// Each line is a secret.
    Lines,
    /// PostgreSQL's `HOST:PORT:DATABASE:USER:PASSWORD`.
    PgPass,
    /// `USER:PASSWORD` for etcd, or variables for S3.
    Credentials,
    WebHook,
    Headers,
}

impl SecretFile {
    /// The files that these parameters name.
    #[must_use]
    pub fn among(params: &SortedMap<String, String>) -> Vec<SecretFile> {
        let user = params.get("user").map(String::as_str);
        params.iter().filter_map(|(key, value)| SecretFile::named(key, value, user)).collect()
    }

    /// The files that a configuration names.
    #[must_use]
    pub fn of_config(text: &str) -> Vec<SecretFile> {
        let (text, _) = crm_core::model::split_committed(text);
        let mut findings = Findings::in_force(crate::FILE_NAME, text);
        let mut files = Vec::new();
        if let Some(tree) = crate::yaml_parser::read(text, &mut findings) {
            search_tree(&tree, &mut files);
        }
        files
    }

    fn named(key: &str, value: &str, user: Option<&str>) -> Option<SecretFile> {
        let format = match key {
            "environment_file" | "client_options" => Format::Variables,
            "passfile" => Format::PgPass,
            "credentials_file" => Format::Credentials,
            "webhook" => Format::WebHook,
            "headers" => Format::Headers,
            "key_file" | "routing_key" => Format::Lines,
            _ if key.strip_suffix("_file").is_some_and(is_secret_name) => Format::Lines,
            _ => return None,
        };
        // A leading `-` allows the file to be missing.
        let path = value.strip_prefix('-').unwrap_or(value).to_owned();
        path.starts_with('/').then(|| SecretFile { path, user: user.map(str::to_owned), format })
    }

    /// The values to mask, if this is the file's content.
    #[must_use]
    pub fn secrets(&self, content: &str) -> Vec<String> {
        let lines = content.lines().map(str::trim);
        let mut found = Vec::from_iter(lines.flat_map(|line| self.format.secrets(line)));
        found.retain(|secret| !secret.trim_matches('*').is_empty());
        found
    }
}

fn search_tree(tree: &Tree, files: &mut Vec<SecretFile>) {
    if let Value::List(items) = &tree.value {
        items.iter().for_each(|item| search_tree(item, files));
    }
    let mut params = SortedMap::new();
    for entry in tree.entries() {
        match &entry.value.value {
            Value::Scalar(text) => _ = params.insert(entry.key.clone(), text.clone()),
            _ => search_tree(&entry.value, files),
        }
    }
    files.extend(SecretFile::among(&params));
}

impl Format {
    fn secrets(self, line: &str) -> Vec<String> {
        let field = |index| line.splitn(index + 1, ':').nth(index);
        match self {
            Format::Lines if line.starts_with("-----") => Vec::new(),
            Format::Lines => vec![line.to_owned()],
            _ if line.starts_with(['#', ';']) => Vec::new(),
            Format::PgPass => field(4).map(with_and_without_escapes).unwrap_or_default(),
            Format::Credentials if line.split('=').next().is_some_and(|it| it.contains(':')) => {
                Vec::from_iter(field(1).map(str::to_owned))
            }
            Format::Variables | Format::Credentials => secrets_of_variable(line),
            Format::WebHook => secrets_at(&["alerts", "webhook"], line),
            Format::Headers => {
                let (name, value) = line.split_once(':').unwrap_or_default();
                secrets_at(&["alerts", "headers", name.trim()], value.trim())
            }
        }
    }
}

fn with_and_without_escapes(value: &str) -> Vec<String> {
    let unescaped = value.split("\\\\").map(|part| part.replace('\\', ""));
    vec![value.to_owned(), Vec::from_iter(unescaped).join("\\")]
}

/// Any variable may be a secret. A value is kept only if it would make messages unreadable: a
/// number, a switch, a path, a plain word, or the name of a host or a user.
fn secrets_of_variable(line: &str) -> Vec<String> {
    let Some((name, written)) = line.split_once('=') else { return Vec::new() };
    let name = name.trim().to_lowercase();
    let last = name.rsplit(['_', '-', ' ']).next().unwrap_or_default();
    let written = written.split(" #").next().unwrap_or_default().trim();
    let mut values = with_and_without_escapes(&shell_words(written).join(" "));
    // A quote may be a part of the value.
    values.extend(with_and_without_escapes(written.trim_matches(['"', '\''])));
    values.sort();
    values.dedup();

    let mut hidden = Hidden::default();
    for value in values {
        let is_switch = is_in("true false yes no on off none 0 1", &value.to_lowercase());
        let is_number = value.bytes().all(|it| it.is_ascii_digit());
        let is_named = match names_secret(last) || is_in(SECRET, last) {
            true => !is_switch && (is_number || !is_harmless(&value)),
            // `SECRET_KEY_BASE`, but not `TOKEN_EXPIRY=3600` or `PASSWORD_POLICY=strict`.
            false => names_secret(&name) && !is_harmless(&value) && !is_ordinary_word(&value),
        };
        hidden.0.extend(secrets_of("", &value));
        if is_named || is_phrase(last, &value) {
            hidden.0.push(value);
        } else if !is_switch && !is_plain(last) {
            hidden.take_from(&value, Usage::Arguments);
        }
    }
    hidden.0
}

/// Also for names such as `PGHOST`.
fn is_plain(last_word: &str) -> bool {
    is_in(PLAIN, last_word.strip_prefix("pg").unwrap_or(last_word))
}

/// Several words that are not options. Each may be harmless, although together they are a secret.
fn is_phrase(last_word: &str, value: &str) -> bool {
    value.contains(' ') && !value.starts_with(['-', '/']) && !is_plain(last_word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Redactor;

    fn redactor(key: &str, content: &str) -> Redactor {
        let file = SecretFile::named(key, "/file", None).expect("a file of secrets");
        Redactor::of_secrets(file.secrets(content))
    }

    #[test]
    fn the_secrets_of_each_kind_of_file_are_masked() {
        for (key, content, secret) in [
            ("environment_file", "export DB_PASSWORD='swordfish'", "swordfish"),
            ("environment_file", "DB_PW=swordfish # old", "swordfish"),
            ("environment_file", "PIN=4711", "4711"),
            ("environment_file", r#"PASS="it's \$5""#, "it's $5"),
            ("environment_file", "LICENCE=Zq7mK2vXw9Lp", "Zq7mK2vXw9Lp"),
            ("environment_file", "WORDS=correct horse battery", "correct horse battery"),
            ("environment_file", "SECRET_KEY_BASE=0a1b2c3d", "0a1b2c3d"),
            ("environment_file", "DATABASE=postgres://app:swordfish@db/shop", "swordfish"),
            ("environment_file", "JAVA_OPTS=-ea -Ddb.password=swordfish", "swordfish"),
            ("client_options", "[client]\npassword = \"swordfish\"", "swordfish"),
            ("password_file", "#sword fish\r\n", "#sword fish"),
            ("db_password_file", "swordfish\n", "swordfish"),
            ("passfile", r"*:5432:*:replicator:sword\:fish", "sword:fish"),
            ("credentials_file", "crm:sword=fish\n", "sword=fish"),
            ("credentials_file", "[default]\naws_secret_access_key = a/B+c=", "a/B+c="),
            ("key_file", "-----BEGIN PRIVATE KEY-----\nMIGHAgEA\n", "MIGHAgEA"),
            ("webhook", "https://hooks.example/services/T0kenX9\n", "T0kenX9"),
            ("routing_key", "swordfish\n", "swordfish"),
            ("headers", "Accept: text\nAuthorization: GenieKey swordfish", "swordfish"),
        ] {
            let shown = redactor(key, content).redact(&format!("got {secret} here"));
            assert_eq!(shown, "got *** here", "{content}");
        }
    }

    #[test]
    fn harmless_variables_stay_in_messages() {
        let content = "PORT=80\nDEBUG=true\nUSE_AUTH=TRUE\nWORKERS=4\nSTAGE=production\nEMPTY=\n\
            LOG=error\nDB_HOST=db1.example\nPGUSER=app_rw\nBIND=10.0.0.1:80\nDATA=/srv/shop\n\
            TOKEN_EXPIRY=3600\nTLS_KEY=/etc/a.key\nURL=https://api.example/orders\n# OLD=Pu7ma";
        let text = "error: app_rw cannot bind 10.0.0.1:80 (true, TRUE), 4 of 3600 in production; \
            db1.example, /srv/shop, /etc/a.key, https://api.example/orders, Pu7ma";
        assert_eq!(redactor("environment_file", content).redact(text), text);
    }

    #[test]
    fn the_files_of_a_configuration_are_found() {
        let text = "fencing: {a: [{agent: x, password_file: /a}]}\n\
            alerts: [{webhook: /b, headers: /c}, {webhook: 'https://h/', routing_key: /d}]\n\
            witness: {s3: {credentials_file: /e, ca_file: /public}}\n\
            groups: {g: {resources: [process: {user: u, environment_file: -/f, pid_file: /p}]}}";
        let files = SecretFile::of_config(text);
        let paths = Vec::from_iter(files.iter().map(|file| file.path.as_str()));
        assert_eq!(paths, ["/a", "/c", "/b", "/d", "/e", "/f"]);
        assert_eq!(files[5].user.as_deref(), Some("u"));
    }
}
