//! The broad rule: divides a value of the configuration into what is known to be harmless, and the rest.

use super::known::{is_in, names_secret};
use super::redactor::BLANK;
use std::net::{IpAddr, SocketAddr};

/// A shorter value is not searched for in other texts, because it may occur there by chance.
const SEARCHED_BYTES_MIN: usize = 4;
const ORDINARY_LETTERS_MAX: usize = 11;

/// Keys and parameters whose value is a name or one of a few choices.
const PLAIN: &str = "address agent asynchronous avoids bind_address clients cluster copies database \
    device drbd drbd_resource exports failback fencing follow force_unmount format fsck fstype interface ip ipaddr \
    keep_lost kind links login name needs never_promote nic no_validate nodes on on_disk_error on_fail \
    on_need_failure operate_only operators oracle otherwise peers ping plug port prefer program ready_tcp region \
    replicator requires reset_connections resources role runs_with sid sslmode starts_after status stop_signal sync \
    systemd tcp type unit up user username wait_for witness";
const COMMANDS: &str = "after_start before_stop check command copy_command events observe on_fault \
    on_drain on_stale on_standby process ready update";
const ARGUMENTS: &str = "args directories endpoints environment expect hba http options url";
/// Words that occur in crm's messages. These words are not masked in other texts, even if a
/// program gets one as an argument.
const VOCABULARY: &str = "check cluster coordinator down error exit failed fence file group link monitor node none \
    primary restart root running service standby start status stop stopped witness";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    Plain,
    /// Variables, a program and its arguments.
    Command,
    Arguments,
    /// A URL whose path is its password, or a file.
    WebHook,
    /// Mail addresses. A domain alone is no secret, and is often that of the servers too.
    Mail,
    Unknown,
    Secret,
}

impl Usage {
    pub(super) fn of(key: &str) -> Usage {
        match key {
            _ if is_in(PLAIN, key) || key.ends_with("_user") => Usage::Plain,
            _ if is_in(COMMANDS, key) => Usage::Command,
            _ if is_in(ARGUMENTS, key) => Usage::Arguments,
            _ => Usage::Unknown,
        }
    }
}

/// The texts that were taken out, in the forms in which a program may repeat them.
#[derive(Default)]
pub(super) struct Hidden(pub(super) Vec<String>);

impl Hidden {
    /// Returns what may be shown of `text`.
    pub(super) fn take_from(&mut self, text: &str, usage: Usage) -> String {
        match usage {
            Usage::Plain if !text.contains("://") => text.to_owned(),
            Usage::Plain | Usage::Arguments => self.words(text, false),
            Usage::Command => self.words(text, true),
            Usage::WebHook | Usage::Unknown if is_harmless(text) => text.to_owned(),
            Usage::WebHook => self.url(text, false).unwrap_or_else(|| self.hide(text, true)),
            Usage::Mail => {
                text.split([',', ' ']).for_each(|address| self.note(address));
                BLANK.to_owned()
            }
            Usage::Unknown | Usage::Secret => {
                self.words(text, false);
                self.note(text);
                BLANK.to_owned()
            }
        }
    }

    /// Keeps the program, and the names of options and variables.
    fn words(&mut self, text: &str, mut awaits_program: bool) -> String {
        let (mut shown, mut before, mut is_quoted) = (Vec::new(), "", false);
        for written in text.split_whitespace() {
            let word = written.trim_matches(['"', '\'', ';']);
            let (name, value) = split_name(word);
            let is_program = awaits_program && !is_quoted && !word.contains('=');
            awaits_program &= !is_program;
            is_quoted ^= written.matches(['"', '\'']).count() % 2 == 1;

            let label = if name.is_empty() && before.starts_with('-') { before } else { name };
            let is_named = names_secret(label) && !value.is_empty() && !value.starts_with('/');
            shown.push(match self.url(value, true) {
                Some(url) => format!("{name}{url}"),
                None if is_program || (is_harmless(value) && !is_named) => written.to_owned(),
                // The first word of `sh -c '…'` is not the value of that option.
                None => format!("{name}{}", self.hide(value, !label.is_empty() && !is_quoted)),
            });
            before = if value.is_empty() { word } else { "" };
        }
        shown.join(" ")
    }

    /// Keeps the scheme and the host.
    fn url(&mut self, text: &str, keeps_path: bool) -> Option<String> {
        let (scheme, rest) = text.split_once("://").filter(|(scheme, _)| is_name(scheme))?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (host, path) = rest.split_at(rest.find(['/', '?', '#', ';']).unwrap_or(rest.len()));
        let login = if login.is_empty() { String::new() } else { self.hide(login, true) + "@" };
        let is_plain = keeps_path && path.split('/').all(is_ordinary_word);
        let path = if is_plain { path.to_owned() } else { format!("/{}", self.hide(path, true)) };
        Some(format!("{scheme}://{login}{host}{path}"))
    }

    /// An ordinary word, such as `start`, is masked in other texts only if it is the value of an
    /// option or a variable.
    fn hide(&mut self, value: &str, is_assigned: bool) -> String {
        if is_assigned || !is_ordinary_word(value.trim_end_matches([':', ',', '.'])) {
            self.note(value);
        }
        for part in value.split([',', ';', '&']).filter_map(|part| Some(part.rsplit_once('=')?.1)) {
            if !is_harmless(part) {
                self.note(part);
            }
        }
        let parts = value.split(|it| "=,;:@&?()<>|\"'".contains(it)).filter(|it| !is_harmless(it));
        for part in parts.flat_map(|it| it.split('/')).filter(|it| !is_ordinary_word(it)) {
            self.note(part);
        }
        BLANK.to_owned()
    }

    fn note(&mut self, value: &str) {
        if value.len() >= SEARCHED_BYTES_MIN && !is_in(VOCABULARY, value) {
            self.0.push(value.to_owned());
        }
    }
}

/// `--name=`, `NAME=`, `--name` or `-n`, and the rest of the word.
fn split_name(word: &str) -> (&str, &str) {
    let (name, value) = match word.split_once('=') {
        Some((name, value)) if is_name(name) && !value.trim_matches('=').is_empty() => {
            word.split_at(name.len() + 1)
        }
        _ if word.starts_with("--") && is_name(word) => (word, ""),
        _ if word.starts_with('-') => word.split_at_checked(2).unwrap_or(("", word)),
        _ => ("", word),
    };
    (name, value.trim_matches(['"', '\'']))
}

fn is_name(text: &str) -> bool {
    let letters = || text.chars().filter(|it| !"-_.".contains(*it));
    letters().all(|it| it.is_ascii_lowercase()) || letters().all(|it| it.is_ascii_uppercase())
}

pub(super) fn is_ordinary_word(text: &str) -> bool {
    let rest = text.strip_prefix(|it: char| it.is_ascii_uppercase()).unwrap_or(text);
    text.len() <= ORDINARY_LETTERS_MAX && rest.chars().all(|it| it.is_ascii_lowercase())
}

/// A path, an address, a switch, a shell's operator, or a small number with its unit.
pub(super) fn is_harmless(value: &str) -> bool {
    let top = value.strip_prefix('/').and_then(|path| path.split('/').next());
    let is_path = top.is_some_and(|top| !top.contains(char::is_uppercase))
        && value.chars().all(|it| it.is_alphanumeric() || "/-_.".contains(it));
    let prefixed = value.split_once('/').filter(|(_, bits)| bits.parse::<u8>().is_ok());
    let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
    let is_amount = number.parse::<f32>().is_ok()
        && number.len() <= 5
        && (unit.is_empty() || is_in("ms s m min h d kB KB MB GB TB KiB MiB GiB", unit));

    value.is_empty()
        || is_path
        || is_amount
        || is_in("true false yes no on off && || | > >> <", value)
        || prefixed.map_or(value, |(address, _)| address).parse::<IpAddr>().is_ok()
        || value.parse::<SocketAddr>().is_ok()
}
