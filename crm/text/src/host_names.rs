//! Matches host names. `uname -n`, DRBD's configuration and the cluster's may each use another form of one name: with or without the domain, and in
//! any case.

/// The entry of `names` that means this host: an exact match, or else the only one that differs just in case or in an omitted domain. `None` if
/// several match.
#[must_use]
pub fn called<'a>(names: impl IntoIterator<Item = &'a str>, host: &str) -> Option<&'a str> {
    let mut found = None;
    let mut several = false;
    for name in names {
        if name == host {
            return Some(name);
        }
        if is_same(name, host) {
            several |= found.is_some();
            found = Some(name);
        }
    }
    found.filter(|_| !several)
}

/// Whether two host names may name the same machine: one name may be the other plus a domain.
fn is_same(one: &str, other: &str) -> bool {
    let plain = |name: &str| name.trim_end_matches('.').to_ascii_lowercase();
    let (one, other) = (plain(one), plain(other));
    one.split('.').zip(other.split('.')).all(|(one, other)| one == other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_match_with_or_without_domain_and_in_any_case() {
        for (names, host, expected) in [
            ("alpha beta", "alpha", Some("alpha")),
            ("alpha beta", "alpha.example.com", Some("alpha")),
            ("alpha beta", "ALPHA.Example.com.", Some("alpha")),
            ("alpha.example.com beta.example.com", "beta", Some("beta.example.com")),
            ("alpha.example.com beta.example.com", "Beta.example.COM", Some("beta.example.com")),
            ("db.one db.two", "db.two", Some("db.two")),
            ("db.one db.two", "db.three", None),
            ("db.one db.two", "db", None),
            ("db db.one", "db.one", Some("db.one")),
            ("Alpha alpha", "alpha", Some("alpha")),
            ("Alpha alpha", "ALPHA", None),
            ("alpha beta", "alphabet", None),
            ("alpha beta", "gamma", None),
            ("alpha beta", "", None),
            ("", "alpha", None),
        ] {
            assert_eq!(called(names.split_whitespace(), host), expected, "{host} among {names}");
        }
    }
}
