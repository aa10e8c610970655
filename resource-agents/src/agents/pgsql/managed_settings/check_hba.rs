//! Finds rules in `hba` that are malformed, or that lock the agent or a standby out.
//!
//! Only certain faults are reported. Rules with roles, host names or included files are judged on each node, by `reload`.

use std::net::IpAddr;

use crate::agents::pgsql::replication::{peers, tls};
use crate::metadata::{SettingsCheck, SettingsFault, SettingsPlace};

const TYPES: [&str; 6] = ["local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"];
const METHODS: [&str; 15] = [
    "trust",
    "reject",
    "scram-sha-256",
    "md5",
    "password",
    "gss",
    "sspi",
    "ident",
    "peer",
    "ldap",
    "radius",
    "cert",
    "pam",
    "bsd",
    "oauth",
];

pub(super) fn faults(check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
    let Some(lines) = check.hba else { return Vec::new() };
    let (mut rules, mut faults, mut includes) = (Vec::new(), Vec::new(), false);
    for (index, line) in lines.iter().enumerate() {
        match fields(line) {
            fields if fields.is_empty() => {}
            _ if line.trim_start().starts_with("include") => includes = true,
            fields => match Rule::parse(&fields).and_then(|rule| line_end(line).map(|()| rule)) {
                Ok(rule) => rules.push((index, rule)),
                Err(what) => faults.push(SettingsFault {
                    place: SettingsPlace::Rule(index),
                    what: format!("this rule {what}"),
                    help:
                        "write `local DATABASE USER METHOD` or `host DATABASE USER ADDRESS METHOD`"
                            .to_owned(),
                }),
            },
        }
    }
    if faults.is_empty() && !includes {
        faults.extend(logins(check).iter().filter_map(|login| login.lockout(check, &rules)));
    }
    faults
}

fn parameter<'a>(check: &SettingsCheck<'a>, name: &str) -> Option<&'a str> {
    check.params.get(name).map(String::as_str).filter(|value| !value.is_empty())
}

pub(super) fn requires_tls(check: &SettingsCheck<'_>) -> bool {
    tls::mode(|name| parameter(check, name)).is_some_and(tls::is_required)
}

fn system_user<'a>(check: &SettingsCheck<'a>) -> &'a str {
    parameter(check, "user").and_then(|user| user.split(':').next()).unwrap_or("postgres")
}

fn line_end(line: &str) -> Result<(), &'static str> {
    if line.ends_with('\\') {
        Err("ends with a backslash, which would join it to the next rule")
    } else {
        Ok(())
    }
}

/// One item of a field. Quotes take the special meaning from a keyword.
#[derive(Clone, Debug, Default)]
struct Token {
    text: String,
    quoted: bool,
}

impl Token {
    fn is(&self, keyword: &str) -> bool {
        !self.quoted && self.text == keyword
    }

    /// A file, a role's members or a regular expression.
    fn is_indirect(&self) -> bool {
        self.text.starts_with('/') || (!self.quoted && self.text.starts_with(['@', '+']))
    }
}

/// Splits a line into fields, each a list with commas.
fn fields(line: &str) -> Vec<Vec<Token>> {
    let (mut fields, mut field) = (Vec::new(), Vec::new());
    let (mut token, mut in_quotes) = (None::<Token>, false);
    for letter in line.chars().chain([' ']) {
        match letter {
            '"' => {
                in_quotes = !in_quotes;
                let token = token.get_or_insert_default();
                token.quoted |= token.text.is_empty();
            }
            ',' if !in_quotes => field.extend(token.take()),
            ' ' | '\t' | '#' if !in_quotes => {
                if let Some(last) = token.take() {
                    field.push(last);
                    fields.push(std::mem::take(&mut field));
                }
                if letter == '#' {
                    break;
                }
            }
            _ => token.get_or_insert_default().text.push(letter),
        }
    }
    field.extend(token);
    fields.extend(Some(field).filter(|field| !field.is_empty()));
    fields
}

#[derive(Debug)]
struct Rule {
    kind: String,
    databases: Vec<Token>,
    users: Vec<Token>,
    clients: Clients,
    method: String,
    options: Vec<String>,
}

#[derive(Debug)]
enum Clients {
    All,
    /// The address and its mask.
    Network(IpAddr, u128),
    /// A host name, `samehost` or `samenet`.
    Unknown,
}

/// An IPv4 address is in the highest bits, so that one mask fits both families.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl Rule {
    /// The error never quotes the rule, which may hold a password.
    fn parse(fields: &[Vec<Token>]) -> Result<Rule, &'static str> {
        let [kind, databases, users, rest @ ..] = fields else { return Err("has too few fields") };
        let kind = kind.first().map_or("", |token| token.text.as_str());
        if !TYPES.contains(&kind) {
            return Err("has an unknown connection type");
        }
        let mut words = rest.iter().flatten().map(|token| token.text.as_str());
        let clients = if kind == "local" { Clients::All } else { Clients::parse(&mut words)? };
        let method = words.next().ok_or("has no authentication method")?;
        if !METHODS.contains(&method) {
            return Err("has an unknown authentication method");
        }
        let options: Vec<String> = words.map(str::to_owned).collect();
        if options.iter().any(|option| !option.contains('=')) {
            return Err("has an option that is not written as NAME=VALUE");
        }
        let (databases, users) = (databases.clone(), users.clone());
        Ok(Rule {
            kind: kind.to_owned(),
            databases,
            users,
            clients,
            method: method.to_owned(),
            options,
        })
    }
}

impl Clients {
    fn parse<'a>(words: &mut impl Iterator<Item = &'a str>) -> Result<Clients, &'static str> {
        let word = words.next().ok_or("has no address")?;
        if let Some((address, length)) = word.split_once('/') {
            // The server also reads short forms such as `10.1/16`.
            let is_short = address.split('.').all(|part| part.parse::<u8>().is_ok());
            let is_scoped = address.contains('%');
            let Ok(address) = address.parse::<IpAddr>() else {
                return if is_short || is_scoped {
                    Ok(Clients::Unknown)
                } else {
                    Err("has an invalid address")
                };
            };
            let most = if address.is_ipv4() { 32 } else { 128 };
            let length = length
                .parse()
                .ok()
                .filter(|it| *it <= most)
                .ok_or("has an invalid prefix length")?;
            return Ok(Clients::Network(address, !u128::MAX.checked_shr(length).unwrap_or(0)));
        }
        let Ok(address) = word.parse() else {
            return Ok(if word == "all" { Clients::All } else { Clients::Unknown });
        };
        let mask = words.next().and_then(|mask| mask.parse().ok());
        Ok(Clients::Network(
            address,
            bits(mask.ok_or("has an address without a prefix length such as /32")?),
        ))
    }
}

/// Whether a rule applies to a login. The minimum is "and", the maximum is "or".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Applies {
    No,
    Maybe,
    Yes,
}

impl From<bool> for Applies {
    fn from(applies: bool) -> Applies {
        if applies { Applies::Yes } else { Applies::No }
    }
}

/// A login that the cluster needs.
struct Login<'a> {
    /// `None` for the agent on the local socket.
    from: Option<peers::Peer>,
    /// `None` for physical replication.
    database: Option<&'a str>,
    user: &'a str,
}

fn logins<'a>(check: &SettingsCheck<'a>) -> Vec<Login<'a>> {
    let database = parameter(check, "database").or(Some("postgres"));
    let mut all = vec![Login {
        from: None,
        database,
        user: parameter(check, "login").unwrap_or(system_user(check)),
    }];
    let user = parameter(check, "replicator").unwrap_or("postgres");
    let peers =
        peers::from_words(parameter(check, "peers").unwrap_or(check.peers)).unwrap_or_default();
    for peer in peers.iter().filter(|_| peers.len() > 1) {
        all.extend([None, database].map(|database| Login {
            from: Some(peer.clone()),
            database,
            user,
        }));
    }
    all
}

impl Login<'_> {
    fn lockout(&self, check: &SettingsCheck<'_>, rules: &[(usize, Rule)]) -> Option<SettingsFault> {
        let mut place = SettingsPlace::Hba;
        for (index, rule) in rules {
            match (self.applies(check, rule), self.can_pass(check, rule)) {
                (Applies::No, _) | (Applies::Maybe, false) => {}
                (_, true) => return None,
                (Applies::Yes, false) => {
                    place = SettingsPlace::Rule(*index);
                    break;
                }
            }
        }
        let (database, user) = (self.database.unwrap_or("replication"), self.user);
        let (who, rule) = match &self.from {
            None => {
                let method = if user == system_user(check) { "peer" } else { "scram-sha-256" };
                ("the agent".to_owned(), format!("local {database} {user} {method}"))
            }
            Some(peer) => {
                let kind = if requires_tls(check) { "hostssl" } else { "host" };
                let length = peer
                    .host
                    .parse()
                    .map_or("", |it: IpAddr| if it.is_ipv4() { "/32" } else { "/128" });
                let who = match self.database {
                    None => format!("replication from {}", peer.node),
                    Some(_) => format!("the queries and the rewind of {}", peer.node),
                };
                (who, format!("{kind} {database} {user} {}{length} scram-sha-256", peer.host))
            }
        };
        let position = if place == SettingsPlace::Hba { "" } else { " before this one" };
        Some(SettingsFault {
            place,
            what: format!("`hba` locks out {who}"),
            help: format!("add a rule such as `{rule}`{position}"),
        })
    }

    fn applies(&self, check: &SettingsCheck<'_>, rule: &Rule) -> Applies {
        let kind = match (rule.kind.as_str(), requires_tls(check)) {
            (kind, _) if kind == "local" || self.from.is_none() => {
                (kind == "local" && self.from.is_none()).into()
            }
            ("host", _) | ("hostssl" | "hostnogssenc", true) => Applies::Yes,
            (_, true) => Applies::No,
            ("hostssl", _) if parameter(check, "sslmode") == Some("disable") => Applies::No,
            _ => Applies::Maybe,
        };
        let database = |token: &Token| match self.database {
            None if token.text.starts_with('@') => Applies::Maybe,
            None => token.is("replication").into(),
            Some(_) if token.is_indirect() || token.is("samerole") || token.is("samegroup") => {
                Applies::Maybe
            }
            Some(name) => (token.is("all")
                || token.text == name
                || (token.is("sameuser") && name == self.user))
                .into(),
        };
        let user = |token: &Token| match token.is_indirect() {
            true => Applies::Maybe,
            false => (token.is("all") || token.text == self.user).into(),
        };
        let address = self.from.as_ref().and_then(|peer| peer.host.parse::<IpAddr>().ok());
        let client = match (&rule.clients, address) {
            (Clients::All, _) => Applies::Yes,
            (Clients::Network(network, mask), Some(address)) => (network.is_ipv4()
                == address.is_ipv4()
                && (bits(*network) ^ bits(address)) & mask == 0)
                .into(),
            _ => Applies::Maybe,
        };
        let (database, user) =
            (rule.databases.iter().map(database).max(), rule.users.iter().map(user).max());
        kind.min(client).min(database.min(user).unwrap_or(Applies::No))
    }

    fn can_pass(&self, check: &SettingsCheck<'_>, rule: &Rule) -> bool {
        let has_option = |start: &str| rule.options.iter().any(|option| option.starts_with(start));
        match rule.method.as_str() {
            "reject" => false,
            "peer" => self.user == system_user(check) || has_option("map="),
            method if method == "cert" || has_option("clientcert=verify") => {
                parameter(check, "sslcert").is_some()
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGENT: &str = "local all postgres peer";
    const STANDBYS: &str = "host all, replication rep 10.0.0.0/24 scram-sha-256 # both";

    fn places(params: &[(&str, &str)], rules: &[&str]) -> Vec<SettingsPlace> {
        let params = params.iter().chain(&[("replicator", "rep")]);
        let params = params.map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let (settings, hba) =
            ([].into(), Vec::from_iter(rules.iter().map(|rule| rule.to_string())));
        let peers = "a=10.0.0.1 b=10.0.0.130";
        let check = SettingsCheck {
            params: &params,
            settings: &settings,
            hba: Some(&hba),
            peers,
            is_synchronous: true,
        };
        let mut all: Vec<_> = faults(&check).into_iter().map(|fault| fault.place).collect();
        all.dedup();
        all
    }

    #[test]
    fn rules_that_may_admit_the_cluster_pass() {
        for rules in [
            [AGENT, STANDBYS, "host all all all reject"],
            [
                "# a comment",
                "local \"postgres\" all trust",
                "host replication,postgres +admins samenet md5",
            ],
            [
                AGENT,
                "host all +guests all reject",
                "host all,replication all 10.0.0.0 255.255.255.0 md5",
            ],
            [
                AGENT,
                "host all all ::/0 reject",
                "host all,replication all 0.0.0.0/0 ldap ldapprefix=\"cn=a, b\"",
            ],
        ] {
            assert_eq!(places(&[], &rules), [], "{rules:?}");
        }
    }

    #[test]
    fn a_lockout_is_reported_at_the_rule_that_causes_it() {
        for rules in [
            &[STANDBYS][..],
            &[AGENT, "host all all all md5"],
            &[AGENT, "host replication all all md5"],
            &[AGENT, "host all,\"replication\" all all md5"],
            &[AGENT, "host all,replication rep 10.0.0.0/25 md5"],
        ] {
            assert_eq!(places(&[], rules), [SettingsPlace::Hba], "{rules:?}");
        }
        let (first, tls) = ([SettingsPlace::Rule(0)], [("sslrootcert", "/ca")]);
        assert_eq!(places(&[], &["host all all 10.0.0.130/32 reject", AGENT, STANDBYS]), first);
        assert_eq!(places(&[("login", "crm")], &["local all all peer", STANDBYS]), first);
        assert_eq!(places(&tls, &["hostssl all all all cert", AGENT, STANDBYS]), first);
        assert_eq!(places(&tls, &["hostnossl all all all reject", AGENT, STANDBYS]), []);
    }

    #[test]
    fn a_malformed_rule_is_refused() {
        for rule in [
            "hots all all all md5",
            "host all all",
            "host all all md5",
            "host all all 10.0.0.1 md5",
            "host all all 10.0.0.0/33 md5",
            "host all all 10.0.0.300/24 md5",
            "host all all all scram",
            "local all all md5 extra",
            "local all all md5 # \\",
        ] {
            assert_eq!(places(&[], &[AGENT, STANDBYS, rule]), [SettingsPlace::Rule(2)], "{rule}");
        }
    }
}
