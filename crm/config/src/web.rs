//! The file of `crm web --web.config.file`, in the format of Prometheus' exporter-toolkit.
//!
//! A setting of that format is either read or refused, because ignoring one could admit a client
//! that the administrator meant to keep out. No message quotes a password, a hash or a key.

use crate::diagnostic::{Diagnostic, Findings};
use crate::read::{Reader, Section};
use crate::yaml_parser;
use crate::yaml_tree::{Entry, Tree, Value};

const TOP_KEYS: &[&str] =
    &["tls_server_config", "http_server_config", "basic_auth_users", "rate_limit"];
const TLS_KEYS: &[&str] = &[
    "cert_file",
    "key_file",
    "cert",
    "key",
    "client_auth_type",
    "client_ca_file",
    "client_ca",
    "client_allowed_sans",
    "min_version",
    "max_version",
    "cipher_suites",
    "prefer_server_cipher_suites",
    "curve_preferences",
];
const HEADERS: &[&str] = &[
    "Content-Security-Policy",
    "Strict-Transport-Security",
    "X-Content-Type-Options",
    "X-Frame-Options",
    "X-XSS-Protection",
];

/// The whole file. It has no `Debug`, because it contains secrets.
pub struct WebConfig {
    pub tls: Option<TlsConfig>,
    /// Each user's name and password hash.
    pub users: Vec<(String, Located<String>)>,
    /// Further headers of every response.
    pub headers: Vec<(String, Located<String>)>,
}

/// A value with its position, for the errors that only its user can find.
pub struct Located<T> {
    pub value: T,
    /// `FILE:LINE:COLUMN`.
    pub place: String,
}

/// `tls_server_config`.
pub struct TlsConfig {
    pub certificate: Located<Pem>,
    pub key: Located<Pem>,
    pub clients: Option<ClientCertificates>,
    pub allows_tls12: bool,
    pub allows_tls13: bool,
    /// The cipher suites of TLS 1.2, by Go's names. Empty means all.
    pub cipher_suites: Vec<Located<String>>,
    pub prefers_own_cipher_suites: bool,
    /// By Go's names. Empty means all.
    pub curves: Vec<Located<String>>,
}

/// Where a certificate or a key is.
pub enum Pem {
    /// A relative path begins at the directory of the configuration file.
    File(String),
    Inline(String),
}

/// How the certificates of clients are verified.
pub struct ClientCertificates {
    pub authorities: Located<Pem>,
    /// Whether a client without a certificate is refused.
    pub are_required: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TlsVersion {
    Obsolete,
    Tls12,
    Tls13,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientAuth {
    None,
    Unverified,
    IfGiven,
    Required,
}

/// Reads the file; `file_name` is for the messages.
///
/// # Errors
/// Every fault on a line of its own, with its position.
pub fn parse(file_name: &str, text: &str) -> Result<WebConfig, Vec<String>> {
    let mut findings = Findings::new(file_name, text);
    let config = yaml_parser::read(text, &mut findings).and_then(|tree| {
        WebReader { reader: Reader::new(&mut findings), file_name, text }.file(&tree)
    });
    let config = config.filter(|_| !findings.has_errors());
    config.ok_or_else(|| findings.finish().iter().map(Diagnostic::one_line).collect())
}

struct WebReader<'a> {
    reader: Reader<'a>,
    file_name: &'a str,
    text: &'a str,
}

impl WebReader<'_> {
    fn file(&mut self, tree: &Tree) -> Option<WebConfig> {
        let top = self.open(tree, "the web configuration")?.allow(TOP_KEYS, &mut self.reader);
        self.refuse(&top, "rate_limit", "remove it; crm web limits its own load");

        let tls = self.section(&top, "tls_server_config").filter(|tls| !tls.entries.is_empty());
        let tls = tls.and_then(|tls| self.tls(tls));
        let users = self.section(&top, "basic_auth_users").map(|users| self.users(&users));
        let headers = self.section(&top, "http_server_config").and_then(|http| self.http(http));
        let (users, headers) = (users.unwrap_or_default(), headers.unwrap_or_default());
        Some(WebConfig { tls, users, headers })
    }

    fn tls(&mut self, section: Section<'_>) -> Option<TlsConfig> {
        let section = section.allow(TLS_KEYS, &mut self.reader);
        let advice = "remove it, and name a CA that signs only the allowed clients";
        self.refuse(&section, "client_allowed_sans", advice);

        let certificate = self.required_pem(&section, "cert", "cert_file: web.crt");
        let key = self.required_pem(&section, "key", "key_file: web.key");
        let clients = self.clients(&section);
        let (allows_tls12, allows_tls13) = self.versions(&section);
        let preference = given(&section, "prefer_server_cipher_suites");
        let preference = preference.and_then(|entry| self.reader.boolean(entry));
        let cipher_suites = self.names(&section, "cipher_suites");
        let curves = self.names(&section, "curve_preferences");
        Some(TlsConfig {
            certificate: certificate?,
            key: key?,
            clients,
            allows_tls12,
            allows_tls13,
            cipher_suites,
            prefers_own_cipher_suites: preference.unwrap_or(true),
            curves,
        })
    }

    fn clients(&mut self, section: &Section<'_>) -> Option<ClientCertificates> {
        const TYPES: &[(&str, ClientAuth)] = &[
            ("NoClientCert", ClientAuth::None),
            ("RequestClientCert", ClientAuth::Unverified),
            ("RequireAnyClientCert", ClientAuth::Unverified),
            ("VerifyClientCertIfGiven", ClientAuth::IfGiven),
            ("RequireAndVerifyClientCert", ClientAuth::Required),
        ];
        const ADVICE: &str = "write `client_auth_type: RequireAndVerifyClientCert`";
        let entry = given(section, "client_auth_type");
        let kind =
            entry.map_or(Some(ClientAuth::None), |entry| self.reader.choice(entry, TYPES))?;

        let (at, fault) = match kind {
            ClientAuth::IfGiven | ClientAuth::Required => {
                let authorities =
                    self.required_pem(section, "client_ca", "client_ca_file: ca.crt")?;
                let are_required = kind == ClientAuth::Required;
                return Some(ClientCertificates { authorities, are_required });
            }
            ClientAuth::Unverified => (
                &entry?.value.at,
                "this `client_auth_type` is not supported, because it accepts any certificate",
            ),
            ClientAuth::None => (
                &given(section, "client_ca_file").or(given(section, "client_ca"))?.key_at,
                "a CA for clients is named, but no client is asked for a certificate",
            ),
        };
        self.reader.findings.error(at.clone(), fault).help(ADVICE);
        None
    }

    /// Whether TLS 1.2 is allowed, and whether TLS 1.3 is. Older versions are never offered.
    fn versions(&mut self, section: &Section<'_>) -> (bool, bool) {
        use TlsVersion::{Obsolete, Tls12, Tls13};
        const VERSIONS: &[(&str, TlsVersion)] =
            &[("TLS10", Obsolete), ("TLS11", Obsolete), ("TLS12", Tls12), ("TLS13", Tls13)];
        let min = given(section, "min_version");
        let min = min.and_then(|entry| self.reader.choice(entry, VERSIONS)).unwrap_or(Tls12);
        let max_entry = given(section, "max_version");
        let max = max_entry.and_then(|entry| self.reader.choice(entry, VERSIONS)).unwrap_or(Tls13);

        if let Some(entry) = max_entry.filter(|_| max < min.max(Tls12)) {
            self.reader
                .findings
                .error(entry.value.at.clone(), "`max_version` leaves no version of TLS")
                .help("write `TLS12` or `TLS13`, and not less than `min_version`");
        }
        (min <= Tls12, max == Tls13)
    }

    /// Reads `KEY_file` or the inline `KEY`.
    fn required_pem(
        &mut self,
        section: &Section<'_>,
        key: &str,
        example: &str,
    ) -> Option<Located<Pem>> {
        let file_key = format!("{key}_file");
        let (entry, pem): (_, fn(String) -> Pem) =
            match (given(section, &file_key), given(section, key)) {
                (Some(file), None) => (file, Pem::File),
                (None, Some(inline)) => (inline, Pem::Inline),
                (Some(_), Some(inline)) => {
                    let fault = format!("both `{key}` and `{file_key}` are set");
                    self.reader.findings.error(inline.key_at.clone(), fault).help("remove one");
                    return None;
                }
                (None, None) => {
                    self.reader
                        .findings
                        .error(section.at.clone(), format!("{} has no `{file_key}`", section.what))
                        .help(format!("write for example `{example}`"));
                    return None;
                }
            };
        let Located { value, place } = self.located(&entry.value, &entry.key, "text")?;
        Some(Located { value: pem(value), place })
    }

    fn names(&mut self, section: &Section<'_>, key: &str) -> Vec<Located<String>> {
        let Some(entry) = given(section, key) else { return Vec::new() };
        let Value::List(items) = &entry.value.value else {
            self.reader.wrong(&entry.value, &format!("`{key}`"), "a list");
            return Vec::new();
        };
        items.iter().filter_map(|item| self.located(item, key, "a name")).collect()
    }

    fn users(&mut self, section: &Section<'_>) -> Vec<(String, Located<String>)> {
        let user = |entry: &Entry| {
            if entry.key.contains(':') {
                self.reader
                    .findings
                    .error(entry.key_at.clone(), "a user's name cannot contain a colon")
                    .help("write `NAME: HASH`, with a space after the colon");
                return None;
            }
            let hash = self.located(&entry.value, "basic_auth_users", "a bcrypt hash")?;
            Some((entry.key.clone(), hash))
        };
        section.entries.iter().filter_map(user).collect()
    }

    /// Returns the headers. `http2` is only checked, because every client also speaks HTTP/1.1.
    fn http(&mut self, section: Section<'_>) -> Option<Vec<(String, Located<String>)>> {
        let section = section.allow(&["http2", "headers"], &mut self.reader);
        if let Some(entry) = given(&section, "http2") {
            self.reader.boolean(entry);
        }

        let headers = self.section(&section, "headers")?.allow(HEADERS, &mut self.reader);
        let header = |entry: &Entry| {
            let choices: &[(&str, ())] = match entry.key.as_str() {
                "X-Frame-Options" => &[("deny", ()), ("sameorigin", ())],
                "X-Content-Type-Options" => &[("nosniff", ())],
                _ => &[],
            };
            if !choices.is_empty() {
                self.reader.choice(entry, choices)?;
            }
            Some((entry.key.clone(), self.located(&entry.value, &entry.key, "text")?))
        };
        Some(headers.entries.iter().filter(|entry| is_set(entry)).filter_map(header).collect())
    }

    fn refuse(&mut self, section: &Section<'_>, key: &str, advice: &str) {
        if let Some(entry) = given(section, key) {
            let fault = format!("crm web does not support `{key}`");
            self.reader.findings.error(entry.key_at.clone(), fault).help(advice);
        }
    }

    fn section<'t>(&mut self, parent: &Section<'t>, key: &str) -> Option<Section<'t>> {
        self.open(&parent.entry(key)?.value, &format!("`{key}`"))
    }

    /// Unlike [`Section::open`], this does not quote a text that stands in place of the map. It
    /// may be a line of an htpasswd file, or a key.
    fn open<'t>(&mut self, tree: &'t Tree, what: &str) -> Option<Section<'t>> {
        if let Value::Scalar(_) = tree.value {
            self.reader
                .findings
                .error(tree.at.clone(), format!("{what} must be a map"))
                .help("write `KEY: VALUE` on each line, with a space after the colon");
            return None;
        }
        Section::open(tree, what.to_owned(), &mut self.reader)
    }

    fn located(&mut self, tree: &Tree, key: &str, expected: &str) -> Option<Located<String>> {
        let value = self.reader.text(tree, &format!("`{key}`"), expected)?.to_owned();
        let head = self.text.get(..tree.at.start).unwrap_or_default();
        let line = head.matches('\n').count() + 1;
        let column = head.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        Some(Located { value, place: format!("{}:{line}:{column}", self.file_name) })
    }
}

fn given<'t>(section: &Section<'t>, key: &str) -> Option<&'t Entry> {
    section.entry(key).filter(|entry| is_set(entry))
}

/// The exporters take an empty value for an absent one, and templates rely on that.
fn is_set(entry: &Entry) -> bool {
    match &entry.value.value {
        Value::Empty => false,
        Value::Scalar(text) => !text.is_empty(),
        Value::List(items) => !items.is_empty(),
        Value::Map(entries) => !entries.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TLS: &str = "tls_server_config:\n  cert_file: a.crt\n  key_file: a.key\n";

    #[test]
    fn empty_sections_and_values_count_as_absent() {
        for text in ["", "# none\n", "tls_server_config: {}\nbasic_auth_users:\nrate_limit: {}\n"] {
            let config = parse("web.yml", text).expect(text);
            assert!(config.tls.is_none() && config.users.is_empty(), "{text}");
        }
        let text = format!("{TLS}  client_ca_file: ''\n  client_allowed_sans: []\n");
        let tls = parse("web.yml", &text).expect("valid").tls.expect("TLS");
        assert!(tls.clients.is_none() && tls.allows_tls12 && tls.allows_tls13);
        assert_eq!(tls.key.place, "web.yml:3:13");
    }

    #[test]
    fn what_cannot_be_honoured_is_refused_with_its_position_and_without_secrets() {
        let tls = |line: &str| format!("{TLS}  {line}\n");
        for (text, place, about) in [
            ("basic_auth_user: {}\n".to_owned(), "1:1", "did you mean `basic_auth_users`"),
            ("rate_limit: {burst: 5}\n".to_owned(), "1:1", "does not support `rate_limit`"),
            ("basic_auth_users:\n  ann:hunter2\n".to_owned(), "2:3", "must be a map"),
            ("basic_auth_users:\n  ann:hunter2: x\n".to_owned(), "2:3", "colon"),
            ("ann:hunter2\n".to_owned(), "1:1", "must be a map"),
            ("basic_auth_users:\n  ann: []\n".to_owned(), "2:8", "a bcrypt hash"),
            ("tls_server_config:\n  min_version: TLS13\n".to_owned(), "2:3", "no `cert_file`"),
            ("http_server_config: {headers: {Server: x}}\n".to_owned(), "1:32", "no key `Server`"),
            (tls("key: hunter2"), "4:3", "both `key` and `key_file`"),
            (tls("client_allowed_sans: [a]"), "4:3", "does not support"),
            (tls("client_ca_file: ca.crt"), "4:3", "no client is asked"),
            (tls("client_auth_type: RequireAnyClientCert"), "4:21", "accepts any certificate"),
            (tls("client_auth_type: RequireAndVerifyClientCert"), "2:3", "no `client_ca_file`"),
            (tls("client_auth_type: Always"), "4:21", "RequireAndVerifyClientCert"),
            (tls("max_version: TLS11"), "4:16", "no version"),
            (tls("max_version: TLS12\n  min_version: TLS13"), "4:16", "no version"),
            (tls("cipher_suites: all"), "4:18", "a list"),
        ] {
            let errors = parse("web.yml", &text).err().unwrap_or_default().join("\n");
            assert!(errors.starts_with(&format!("web.yml:{place}: ")), "{text}: {errors}");
            assert!(errors.contains(about) && !errors.contains("hunter2"), "{text}: {errors}");
        }
    }
}
