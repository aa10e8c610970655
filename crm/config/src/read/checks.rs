//! Health checks: the top-level `checks`, and `check` of a resource or service.

use super::Reader;
use super::section::Section;
use crate::keys::{check, top};
use crate::yaml_tree::{Entry, Tree, Value, shorten};
use crm_core::data::silence::SERVER_PATIENCE;
use crm_core::model::{Check, HttpProbe, NamedCheck, Probe};
use crm_core::types::id::CheckId;
use crm_core::types::time::Span;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Each kind of probe, with the keys that only it has.
const PROBES: [(&str, &[&str]); 4] = [
    (check::COMMAND, &[check::USER.name]),
    (
        check::HTTP,
        &[
            check::ADDRESS,
            check::STATUS,
            check::EXPECT.name,
            check::CA_FILE,
            check::TLS_VERIFY.name,
        ],
    ),
    (check::TCP, &[]),
    (check::PING, &[]),
];

/// A lost echo request is never answered, so a longer wait would only delay the failover.
const PING_TIMEOUT: Span = Span::secs(1);
/// For the check of a resource or service. Three probes take as long as a server may be silent.
const SERVER_TIMEOUT: Span = Span::millis(SERVER_PATIENCE.as_millis() / 3);
const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Whether a key of a resource or service is its health check. With a single value, `check` is a parameter of the agent.
pub(super) fn is_health_check(entry: &Entry) -> bool {
    entry.key == "check" && matches!(entry.value.value, Value::Map(_))
}

impl Reader<'_> {
    pub(super) fn named_checks(&mut self, top: &Section<'_>) -> Vec<NamedCheck> {
        let Some(entry) = top.entry(top::CHECKS) else { return Vec::new() };
        let Some(section) = Section::open(&entry.value, "`checks`".to_owned(), self) else {
            return Vec::new();
        };
        let named = section.entries.iter().filter_map(|entry| {
            self.valid_name(&entry.key, &entry.key_at, "a check");
            let check = self.health_check(entry, "checks")?;
            Some(NamedCheck { id: CheckId::new(&entry.key), check })
        });
        named.collect()
    }

    /// Reads the check under a key of the map at `parent`.
    pub(super) fn health_check(&mut self, entry: &Entry, parent: &str) -> Option<Arc<Check>> {
        let path = format!("{parent}/{}", entry.key);
        self.places.note(path.as_str(), &entry.key_at);
        let what = match parent {
            "checks" => format!("check `{}`", shorten(&entry.key)),
            _ => "`check`".to_owned(),
        };
        let section = Section::open(&entry.value, what, self)?.allow(check::ALL, self);
        for key in section.entries {
            self.places.note(format!("{path}/{}", key.key), &key.value.at);
        }

        let probe = self.probe(&section);
        let interval = self.value(&section, check::INTERVAL);
        let timeout = match probe {
            Some(Probe::Ping { .. }) => {
                self.given(&section, check::TIMEOUT).unwrap_or(PING_TIMEOUT)
            }
            _ if parent != "checks" && section.entry(check::FALL.name).is_none() => {
                self.given(&section, check::TIMEOUT).unwrap_or(SERVER_TIMEOUT)
            }
            _ => self.value(&section, check::TIMEOUT),
        };
        let [rise, fall] = [check::RISE, check::FALL].map(|key| self.value(&section, key));
        Some(Arc::new(Check { probe: probe?, interval, timeout, rise, fall }))
    }

    pub(crate) fn check_interval(&mut self, entry: &Entry, least: Span) -> Option<Span> {
        let interval = self.positive_duration(entry)?;
        if interval < least {
            self.wrong(&entry.value, "`interval`", &format!("at least {least}"));
        }
        Some(interval)
    }

    fn probe(&mut self, section: &Section<'_>) -> Option<Probe> {
        let is_probe = |entry: &&Entry| PROBES.iter().any(|(kind, _)| *kind == entry.key);
        let mut probes = section.entries.iter().filter(is_probe);
        let Some(entry) = probes.next() else {
            self.findings
                .error(section.at.clone(), format!("{} does not say what to test", section.what))
                .label("expected one of `command`, `http`, `tcp` and `ping`")
                .help("write for example `{tcp: 8080}` or `{ping: 192.0.2.1}`");
            return None;
        };
        if let Some(second) = probes.next() {
            self.findings
                .error(second.key_at.clone(), format!("{} has two tests", section.what))
                .label("a check has only one")
                .also(entry.key_at.clone(), "this is the first")
                .help("remove one of the two, or write a `command` that does both");
            return None;
        }

        for (kind, keys) in PROBES.iter().filter(|(kind, _)| *kind != entry.key) {
            for other in keys.iter().filter_map(|key| section.entry(key)) {
                let message = format!("`{}` does not apply to `{}`", other.key, entry.key);
                self.findings
                    .error(other.key_at.clone(), message)
                    .label(format!("only for `{kind}`"))
                    .help("remove it");
            }
        }

        match entry.key.as_str() {
            check::COMMAND => {
                let user = self.given(section, check::USER);
                Some(Probe::Command { command: self.filled(entry, "a command")?, user })
            }
            check::HTTP => self.http_probe(section, entry).map(Probe::Http),
            check::TCP => self.tcp_address(&entry.value).map(|address| Probe::Tcp { address }),
            _ => {
                let items = self.one_or_more(entry, "an IP address or a list of them");
                let addresses = items.iter().filter_map(|item| self.ip_address(item, "`ping`"));
                Some(Probe::Ping { addresses: addresses.collect() })
            }
        }
    }

    fn tcp_address(&mut self, tree: &Tree) -> Option<SocketAddr> {
        const EXPECTED: &str =
            "a port, or an IP address and a port such as `192.0.2.7:80` or `\"[::1]:80\"`";
        let text = self.text(tree, "`tcp`", EXPECTED)?;
        let port = text.strip_prefix("localhost:").unwrap_or(text).parse();
        let address = port.map(|port| SocketAddr::new(LOCALHOST, port)).or_else(|_| text.parse());
        let address = address.ok().filter(|address| address.port() != 0);
        if address.is_none() {
            self.wrong(tree, "`tcp`", EXPECTED);
        }
        address
    }

    fn http_probe(&mut self, section: &Section<'_>, entry: &Entry) -> Option<HttpProbe> {
        let url = self.filled(entry, "a URL")?;
        // The URL may contain a password or a token.
        if url.contains(['@', '?']) {
            self.findings.hide(&entry.value.at);
        }
        let Some((is_https, host, port)) = split_url(&url) else {
            self.findings
                .error(entry.value.at.clone(), "`http` is not a valid URL")
                .label("expected `http://` or `https://`, a host, and no spaces")
                .help("write for example `http: \"http://127.0.0.1:8080/health\"`");
            return None;
        };

        let ip = match (section.entry(check::ADDRESS), host.parse()) {
            (Some(address), _) => self.ip_address(&address.value, "`address`")?,
            (None, Ok(ip)) => ip,
            (None, Err(_)) if host == "localhost" => LOCALHOST,
            (None, Err(_)) => {
                self.findings
                    .error(entry.value.at.clone(), format!("`{}` is a host name", shorten(host)))
                    .label("host names are not resolved, because the cluster must work without DNS")
                    .help("add where the request goes, such as `address: 127.0.0.1`");
                return None;
            }
        };

        let tls_verify = self.value(section, check::TLS_VERIFY);
        let ca_file = section.entry(check::CA_FILE).and_then(|entry| {
            let file = self.filled(entry, "the path of a PEM file")?;
            if !file.starts_with('/') {
                self.wrong(&entry.value, "`ca_file`", "an absolute path");
            }
            Some(file)
        });
        for entry in
            [check::CA_FILE, check::TLS_VERIFY.name].iter().filter_map(|key| section.entry(key))
        {
            let why = match (is_https, entry.key.as_str(), tls_verify) {
                (false, ..) => "the URL does not begin with `https://`",
                (true, check::CA_FILE, false) => "`tls_verify` is false",
                _ => continue,
            };
            self.findings
                .error(entry.key_at.clone(), format!("`{}` has no effect", entry.key))
                .label(why)
                .help("remove it");
        }

        Some(HttpProbe {
            address: SocketAddr::new(ip, port),
            status: section
                .entry(check::STATUS)
                .map(|entry| self.statuses(entry))
                .unwrap_or_default(),
            expect: self.given(section, check::EXPECT),
            tls_verify,
            ca_file,
            url,
        })
    }

    fn statuses(&mut self, entry: &Entry) -> Vec<u16> {
        const EXPECTED: &str = "an HTTP status from 200 to 599, or a list of them";
        let statuses = self.one_or_more(entry, EXPECTED).iter().filter_map(|item| {
            let status = self.text(item, "`status`", EXPECTED)?.parse().ok();
            let status = status.filter(|status| (200..600).contains(status));
            if status.is_none() {
                self.wrong(item, "`status`", EXPECTED);
            }
            status
        });
        statuses.collect()
    }

    fn one_or_more<'t>(&mut self, entry: &'t Entry, expected: &str) -> &'t [Tree] {
        let Value::List(items) = &entry.value.value else {
            return std::slice::from_ref(&entry.value);
        };
        if items.is_empty() {
            self.wrong(&entry.value, &format!("`{}`", entry.key), expected);
        }
        items
    }

    fn ip_address(&mut self, tree: &Tree, what: &str) -> Option<IpAddr> {
        self.address(tree, what)?.parse().ok()
    }

    /// A text that is not blank and that can be passed to a program.
    pub(crate) fn filled(&mut self, entry: &Entry, expected: &str) -> Option<String> {
        let what = format!("`{}`", entry.key);
        let text = self.text(&entry.value, &what, expected)?;
        if text.trim().is_empty() || text.contains('\0') {
            self.wrong(&entry.value, &what, expected);
            return None;
        }
        Some(text.to_owned())
    }
}

/// Whether a URL is `https`, its host without brackets, and its port.
fn split_url(url: &str) -> Option<(bool, &str, u16)> {
    let (is_https, rest) = match url.split_once("://")? {
        ("http", rest) => (false, rest),
        ("https", rest) => (true, rest),
        _ => return None,
    };
    let authority = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    let (host, port) = match authority.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => authority.split_at(authority.find(':').unwrap_or(authority.len())),
    };
    let port = match port {
        "" if is_https => 443,
        "" => 80,
        _ => port.strip_prefix(':')?.parse().ok().filter(|port| *port != 0)?,
    };
    let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic() && !b"<>`".contains(&byte));
    (is_plain && !host.is_empty()).then_some((is_https, host, port))
}
