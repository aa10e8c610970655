//! `witness: {etcd: …}` and `witness: {s3: …}`: the store that holds the witness's vote.

use super::Reader;
use super::section::Section;
use crate::keys::{etcd, s3, witness};
use crate::yaml_tree::{Entry, Tree, Value};
use crm_core::model::{EtcdStore, S3Store, WitnessStore};

/// An etcd cluster has at most seven members in practice.
const ENDPOINTS_MAX: usize = 9;
/// The domain and the name of each service whose documented limits rule it out.
const UNFIT: [(&str, &str, &str); 2] = [
    (
        "storage.googleapis.com",
        "Google Cloud Storage",
        "its S3 interface has no `If-Match` for writes",
    ),
    (
        ".r2.cloudflarestorage.com",
        "Cloudflare R2",
        "it allows one write a second to an object, and a takeover needs several",
    ),
];

impl Reader<'_> {
    /// `None` if the entry is neither `etcd` nor `s3`, or has an error.
    pub(super) fn witness_store(&mut self, entry: &Entry, cluster: &str) -> Option<WitnessStore> {
        let section = Section::open(&entry.value, format!("`{}`", entry.key), self)?;
        match entry.key.as_str() {
            witness::ETCD => {
                let section = section.allow(etcd::ALL, self);
                self.etcd(&section, cluster).map(WitnessStore::Etcd)
            }
            witness::S3 => {
                let section = section.allow(s3::ALL, self);
                self.s3(&section).map(WitnessStore::S3)
            }
            _ => None,
        }
    }

    fn etcd(&mut self, section: &Section<'_>, cluster: &str) -> Option<EtcdStore> {
        let key = self.given(section, etcd::KEY);
        let [ca_file, cert_file, key_file, credentials_file] =
            [etcd::CA_FILE, etcd::CERT_FILE, etcd::KEY_FILE, etcd::CREDENTIALS_FILE]
                .map(|key| self.given(section, key));
        match (section.entry(etcd::CERT_FILE.name), section.entry(etcd::KEY_FILE.name)) {
            (Some(_), None) => {
                _ = section.required(etcd::KEY_FILE.name, "key_file: /etc/crm/etcd.key", self)
            }
            (None, Some(_)) => {
                _ = section.required(etcd::CERT_FILE.name, "cert_file: /etc/crm/etcd.crt", self)
            }
            _ => {}
        }

        let entry = section.required(etcd::ENDPOINTS, "endpoints: [https://etcd1:2379]", self)?;
        let items = match &entry.value.value {
            Value::List(items) => items.as_slice(),
            _ => std::slice::from_ref(&entry.value),
        };
        if !(1..=ENDPOINTS_MAX).contains(&items.len()) {
            self.wrong(&entry.value, "`endpoints`", &format!("1 to {ENDPOINTS_MAX} URLs"));
        }
        let mut endpoints = Vec::new();
        for item in items {
            endpoints.extend(self.store_url(item, "`endpoints`", false));
            self.refuse_tls_files_without_tls(section, item);
        }
        let key = key.unwrap_or_else(|| format!("/crm/{cluster}/witness"));
        Some(EtcdStore { endpoints, key, ca_file, cert_file, key_file, credentials_file })
    }

    fn s3(&mut self, section: &Section<'_>) -> Option<S3Store> {
        let region = self.given(section, s3::REGION);
        let ca_file = self.given(section, s3::CA_FILE);
        section.required(s3::CREDENTIALS_FILE.name, "credentials_file: /etc/crm/s3", self);
        let credentials_file = self.given(section, s3::CREDENTIALS_FILE);
        let url = section.required(s3::URL, "url: https://s3.example.org/bucket/shop", self)?;
        self.refuse_tls_files_without_tls(section, &url.value);
        let at = url.value.at.clone();
        let url = self.store_url(&url.value, "`url`", true)?;
        let host = url.split(['/', ':']).nth(3).unwrap_or_default().to_lowercase();
        if let Some((_, name, why)) = UNFIT.iter().find(|(domain, ..)| host.ends_with(domain)) {
            self.findings
                .new_error(at, format!("{name} cannot hold the witness's vote"))
                .label(*why)
                .help("use another S3 service, etcd or a witness process");
        }
        Some(S3Store { url, region, credentials_file: credentials_file?, ca_file })
    }

    pub(crate) fn store_word(&mut self, entry: &Entry, example: &str) -> Option<String> {
        let (what, expected) = (format!("`{}`", entry.key), format!("a name such as `{example}`"));
        let text = self.text(&entry.value, &what, &expected)?;
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            self.wrong(&entry.value, &what, &expected);
        }
        Some(text.to_owned())
    }

    /// The value is not repeated in the error, because it may be the secret itself.
    pub(crate) fn store_file(&mut self, entry: &Entry) -> Option<String> {
        match &entry.value.value {
            Value::Scalar(path) if path.starts_with('/') => return Some(path.to_string()),
            _ => self
                .findings
                .error(entry.value.at.clone(), format!("invalid value for `{}`", entry.key))
                .label("expected the path of a file, beginning with `/`"),
        };
        None
    }

    /// Returns the URL without a trailing slash.
    fn store_url(&mut self, tree: &Tree, what: &str, has_path: bool) -> Option<String> {
        let url = self.text(tree, what, "a URL")?.trim_end_matches('/');
        let Some(fault) = url_fault(url, has_path) else { return Some(url.to_owned()) };
        let example =
            if has_path { "https://s3.example.org/bucket/shop" } else { "https://etcd1:2379" };
        self.findings
            .error(tree.at.clone(), format!("invalid value for {what}"))
            .label(fault)
            .help(format!("write for example `{example}`"));
        None
    }

    fn refuse_tls_files_without_tls(&mut self, section: &Section<'_>, url: &Tree) {
        let is_plain = matches!(&url.value, Value::Scalar(url) if url.starts_with("http://"));
        let file = section.entry(etcd::CA_FILE.name).or(section.entry(etcd::CERT_FILE.name));
        if let Some(file) = file.filter(|_| is_plain) {
            self.findings
                .error(url.at.clone(), format!("`{}` has no effect without TLS", file.key))
                .label("this URL begins with `http://`")
                .help(format!("write `https://`, or remove `{}`", file.key));
        }
    }
}

/// Describes the fault of a store's URL, if there is any.
fn url_fault(url: &str, has_path: bool) -> Option<&'static str> {
    let Some(rest) = url.strip_prefix("https://").or(url.strip_prefix("http://")) else {
        return Some("expected a URL that begins with `https://` or `http://`");
    };
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (authority, None),
    };
    let is_plain = |word: &str| {
        !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b))
    };
    let ipv6 = host.strip_circumfix('[', ']');
    let is_segment = |segment: &str| is_plain(segment) && !matches!(segment, "." | "..");
    if authority.contains('@') {
        Some("credentials belong in the file that `credentials_file` names, not in the URL")
    } else if !ipv6.map_or(is_plain(host), |host| host.parse::<std::net::Ipv6Addr>().is_ok()) {
        Some("expected a host name or an IP address after `//`")
    } else if port.is_some_and(|port| !port.parse::<u16>().is_ok_and(|port| port > 0)) {
        Some("expected a port from 1 to 65535")
    } else if !has_path {
        (!path.is_empty()).then_some("an endpoint has no path; `key` says where the value is kept")
    } else if path.is_empty() {
        Some("expected a path after the host: the bucket and a name in it")
    } else {
        (!path.split('/').all(is_segment)).then_some(
            "the path may contain only letters, digits, `-`, `_`, `.` and single slashes",
        )
    }
}
