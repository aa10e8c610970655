//! Parses what is to be exported: `directories` with `clients` and `options`, and `exports`.

use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};

use crm_text::shell_words;

use super::export_words;
use crate::contract::{Failure, Outcome, Parameters};

/// As in `/etc/exports`. A later option overrides an earlier one.
const DEFAULT_OPTIONS: &str = "ro,sync,no_subtree_check";
/// Those of exports(5). A typo would otherwise be found only when the server has been stopped.
const KNOWN_OPTIONS: &str = "acl all_squash anongid anonuid auth_nlm crossmnt hide insecure \
    insecure_locks mountpoint mp no_acl no_all_squash no_auth_nlm no_pnfs no_root_squash \
    no_subtree_check no_wdelay nocrossmnt nohide nordirplus pnfs reexport refer replicas ro \
    root_squash rw sec secure secure_locks security_label subtree_check sync wdelay xprtsec";

#[derive(Debug)]
pub(super) struct Directory {
    /// The path as configured. It is the same on every node, so the `fsid` is derived from it.
    pub(super) configured: PathBuf,
    pub(super) resolved: PathBuf,
    /// The nearest configured mount point above it.
    pub(super) mount: PathBuf,
    pub(super) clients: Vec<Client>,
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) name: String,
    pub(super) options: String,
}

pub(super) fn parse(
    parameters: &Parameters,
    mounts: &[PathBuf],
) -> Result<Vec<Directory>, Failure> {
    let list = |name: &str| {
        let words = shell_words::split(parameters.text(name).unwrap_or_default())
            .map_err(|error| Failure::configured(format!("`{name}`: {error}")))?;
        match words.is_empty() {
            true => Err(Failure::configured(format!(
                "`{name}` is missing; set `directories` and `clients`, or only `exports`"
            ))),
            false => Ok(words),
        }
    };

    let mut all = Vec::new();
    let exports = parameters.text("exports");
    if exports.is_none() || parameters.text("directories").or(parameters.text("clients")).is_some()
    {
        for path in list("directories")? {
            let mut directory = Directory::new("directories", &path, mounts)?;
            for name in list("clients")? {
                let options = parameters.required("options")?;
                check_options("options", options)?;
                directory.clients.push(Client::new("clients", &name, options.to_owned())?);
            }
            all.push(directory);
        }
    }

    for directory in parse_exports(exports.unwrap_or_default(), mounts)? {
        // Two spellings of one path would get two `fsid`s.
        match all.iter_mut().find(|it| it.configured == directory.configured) {
            Some(known) => directory.clients.into_iter().try_for_each(|it| known.add(it))?,
            None => all.push(directory),
        }
    }
    if all.is_empty() {
        return Err(Failure::configured("`exports` names no directory"));
    }
    Ok(all)
}

/// Each path begins an entry, so it does not matter if YAML has folded the lines.
fn parse_exports(text: &str, mounts: &[PathBuf]) -> Result<Vec<Directory>, Failure> {
    let refusal = |text: String| Failure::configured(format!("`exports` {text}"));
    let words = export_words::split(text);

    let (mut all, mut defaults) = (Vec::new(), String::new());
    for word in words.iter().map(String::as_str) {
        if word.starts_with('/') {
            all.push(Directory::new("exports", word, mounts)?);
            DEFAULT_OPTIONS.clone_into(&mut defaults);
            continue;
        }
        let directory = all
            .last_mut()
            .ok_or_else(|| refusal(format!("must begin with a directory, found {word:?}")))?;
        if let Some(options) = word.strip_prefix('-') {
            defaults = format!("{defaults},{options}");
            continue;
        }

        let (name, options) = match word.split_once('(').map(|it| (it.0, it.1.strip_suffix(')'))) {
            None => (word, defaults.clone()),
            Some((name, Some(own))) if !name.is_empty() => (name, format!("{defaults},{own}")),
            Some(_) => {
                return Err(refusal(format!(
                    "needs CLIENT(OPTIONS) with no space, found {word:?}"
                )));
            }
        };
        check_options("exports", &options)?;
        let mut names = options.split(',').filter_map(|it| it.split('=').next());
        if let Some(typo) = names.find(|name| !KNOWN_OPTIONS.split(' ').any(|it| it == *name)) {
            return Err(refusal(format!("has the unknown option {typo:?}; see exports(5)")));
        }
        directory.add(Client::new("exports", name, options)?)?;
    }

    match all.iter().find(|it| it.clients.is_empty()) {
        Some(open) => Err(refusal(format!("names no clients for {}", open.configured.display()))),
        None => Ok(all),
    }
}

impl Directory {
    fn new(parameter: &str, text: &str, mounts: &[PathBuf]) -> Result<Directory, Failure> {
        let path = Path::new(text);
        let is_odd =
            |c: char| c.is_control() || matches!(c, '"' | '\\' | char::REPLACEMENT_CHARACTER);
        let is_plain =
            !text.contains(is_odd) && path.components().all(|part| part != Component::ParentDir);
        let Some(mount) = mounts.iter().filter(|it| is_plain && path.starts_with(it)).max() else {
            return Err(Failure::configured(format!(
                "`{parameter}` must have paths below `mount` or `other_mounts`, in UTF-8 and \
                 without quotes, backslashes or control characters, found {text:?}"
            )));
        };
        let (configured, resolved) = (path.to_owned(), path.to_owned());
        Ok(Directory { configured, resolved, mount: mount.clone(), clients: Vec::new() })
    }

    fn add(&mut self, client: Client) -> Outcome {
        if self.clients.iter().any(|it| it.name == client.name) {
            let (path, name) = (self.configured.display(), client.name);
            return Err(Failure::configured(format!(
                "`exports`: {path} is exported to {name} twice"
            )));
        }
        self.clients.push(client);
        Ok(())
    }
}

impl Client {
    fn new(parameter: &str, name: &str, options: String) -> Result<Client, Failure> {
        let fits = |c: char| c.is_ascii_graphic() && !matches!(c, '(' | ')' | '"' | ',' | '\\');
        if name.starts_with('-') || !name.chars().all(fits) {
            return Err(Failure::configured(format!(
                "a client in `{parameter}` must be an address, a network, a name or `*`, found \
                 {name:?}"
            )));
        }
        if name.split_once('/').is_some_and(|(base, mask)| base != "gss" && !is_network(base, mask))
        {
            return Err(Failure::configured(format!("`{parameter}`: {name} is not a network")));
        }
        Ok(Client { name: name.to_owned(), options })
    }

    /// Whether it is an address or a network.
    pub(super) fn is_address(&self) -> bool {
        self.name.split('/').next().is_some_and(|it| it.parse::<IpAddr>().is_ok())
    }
}

fn is_network(base: &str, mask: &str) -> bool {
    let Ok(base) = base.parse::<IpAddr>() else { return false };
    let longest: u8 = if base.is_ipv4() { 32 } else { 128 };
    mask.parse().is_ok_and(|length: u8| length <= longest) || mask.parse::<IpAddr>().is_ok()
}

/// Rejects `async`, which acknowledges writes that a power loss would lose, and `fsid`, which this
/// agent sets so that it is unique per directory and equal on all nodes.
fn check_options(parameter: &str, options: &str) -> Outcome {
    if !options.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '(' | ')' | '"')) {
        return Err(Failure::configured(format!(
            "`{parameter}` must be a comma-separated list without spaces, found {options:?}"
        )));
    }
    for option in options.split(',') {
        match option.split('=').next() {
            Some("async") => {
                return Err(Failure::configured(format!(
                    "`{parameter}` must not contain async: a takeover would lose writes that were \
                     acknowledged but not yet on disk"
                )));
            }
            Some("fsid") => {
                return Err(Failure::configured(format!(
                    "`{parameter}` must not contain fsid: it is derived from the path, so that \
                     it is the same on every node"
                )));
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_lose_acknowledged_data_is_refused() {
        assert!(check_options("options", "rw,sync,no_root_squash,anonuid=5").is_ok());
        for bad in ["async", "rw,async", "fsid=0", "rw,fsid=5", "rw sync", "rw)", ""] {
            assert_eq!(check_options("options", bad).is_err(), !bad.is_empty(), "{bad}");
        }
    }
}
