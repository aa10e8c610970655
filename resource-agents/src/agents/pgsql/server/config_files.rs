//! Reads the server's configuration files as the server does, without running it.

use std::fs;
use std::path::{Path, PathBuf};

use super::settings;
use crate::agents::pgsql::Instance;

/// Settings in the order in which the server reads them. The last value of a name counts.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) entries: Vec<(String, String)>,
    /// Every file that was read.
    pub(crate) files: Vec<PathBuf>,
}

impl Config {
    /// Reads a file and all included files. Unreadable files are skipped, because the server
    /// reports them.
    pub(crate) fn read(instance: &Instance, file: &Path) -> Config {
        let mut config = Config::default();
        config.add_file(instance, file);
        config
    }

    pub(super) fn add_file(&mut self, instance: &Instance, file: &Path) {
        let _ = settings::as_owner(instance, || {
            self.include(file, 0);
            Ok(())
        });
    }

    /// Adds the settings among a server's arguments.
    pub(crate) fn add_arguments(&mut self, words: &[String]) {
        let assignments = words.iter().filter_map(|word| word.split_once('='));
        for (name, value) in assignments {
            let name = name.strip_prefix("--").or(name.strip_prefix("-c")).unwrap_or(name);
            self.entries.push((name.replace('-', "_"), value.to_owned()));
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.entries.iter().rfind(|(found, _)| found.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    fn include(&mut self, file: &Path, depth: u32) {
        if depth > MAX_DEPTH || self.files.len() > MAX_FILES || !file.is_file() {
            return;
        }
        let Ok(bytes) = fs::read(file) else { return };
        self.files.push(file.to_owned());
        for (name, value) in String::from_utf8_lossy(&bytes).lines().filter_map(parse_line) {
            let path = file.parent().unwrap_or(file).join(&value);
            match name.to_ascii_lowercase().as_str() {
                "include" | "include_if_exists" => self.include(&path, depth + 1),
                "include_dir" => files_in(&path).iter().for_each(|it| self.include(it, depth + 1)),
                _ => self.entries.push((name.to_owned(), value)),
            }
        }
    }
}

fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_read = |name: &str| name.ends_with(".conf") && !name.starts_with('.');
    let read = entries.filter(|entry| is_read(&entry.file_name().to_string_lossy()));
    let mut files: Vec<PathBuf> = read.map(|entry| entry.path()).collect();
    files.sort();
    files
}

/// The name and the value in one line; `None` for a comment.
pub(super) fn parse_line(line: &str) -> Option<(&str, String)> {
    let line = line.trim_start();
    let is_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '.' | '$');
    let (name, rest) = line.split_at(line.find(|letter| !is_name(letter)).filter(|at| *at > 0)?);
    let rest = rest.trim_start();
    let rest = rest.strip_prefix('=').unwrap_or(rest).trim_start();
    let Some(quoted) = rest.strip_prefix('\'') else {
        return Some((name, rest.split('#').next()?.split_whitespace().next()?.to_owned()));
    };
    let (mut value, mut letters) = (String::new(), quoted.chars().peekable());
    loop {
        match letters.next()? {
            '\\' => value.push(letters.next()?),
            '\'' if letters.next_if_eq(&'\'').is_none() => return Some((name, value)),
            letter => value.push(letter),
        }
    }
}

/// The line that [`parse_line`] reads back.
pub(crate) fn line(name: &str, value: &str) -> String {
    format!("{name} = '{}'\n", value.replace('\\', "\\\\").replace('\'', "''"))
}

/// The server's own limit.
const MAX_DEPTH: u32 = 10;
const MAX_FILES: usize = 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn a_line_is_read_as_the_server_reads_it() {
        for (text, value) in [
            ("a = '/srv/a b'\t# comment", "/srv/a b"),
            ("  a '/srv/#'", "/srv/#"),
            ("a=/plain# x", "/plain"),
            ("a = ''", ""),
            (&line("a", r"it's \ here"), r"it's \ here"),
        ] {
            assert_eq!(parse_line(text), Some(("a", value.to_owned())), "{text}");
        }
        for text in ["", "#a = 'x'", "a", "a =", "a = 'open", "= 1"] {
            assert_eq!(parse_line(text), None, "{text}");
        }
    }

    #[test]
    fn included_files_and_arguments_count_in_their_order() {
        let directory = TempDir::new();
        fs::create_dir_all(directory.join("conf.d")).expect("a directory");
        for (name, text) in [
            ("main", "A=1\nb=1\ninclude 'base'\nc=1\ninclude_dir 'conf.d'\ninclude_if_exists 'no'"),
            ("base", "a=2\nc=2\ninclude 'base'"),
            ("conf.d/2.conf", "b=3"),
            ("conf.d/1.conf", "b=2"),
            ("conf.d/3.bak", "b=4"),
        ] {
            fs::write(directory.join(name), text).expect("a file");
        }
        let mut config = Config::default();
        config.include(&directory.join("main"), 0);
        config.add_arguments(&["-c", "d=5", "--e-f=6"].map(String::from));
        let values = ["a", "b", "c", "d", "e_f"].map(|name| config.get(name).unwrap_or("none"));
        assert_eq!(values, ["2", "3", "1", "5", "6"]);
    }
}
