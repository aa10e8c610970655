//! Reads `redis.conf`. The server itself may be stopped, or have its command `CONFIG` disabled.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::shared::syscall::Credentials;
use crate::supervised::untrusted_paths;

const MAX_BYTES: u64 = 4 << 20;
const MAX_INCLUDE_DEPTH: usize = 8;

/// The directives in their order, each as its words. The first word is in lower case.
#[derive(Default)]
pub(super) struct ConfigFile(Vec<Vec<Vec<u8>>>);

impl ConfigFile {
    /// Leaves out what cannot be read, which the server reports at its start. It starts in `base`.
    pub(super) fn read(path: &Path, base: &Path, owner: Option<&Credentials>) -> ConfigFile {
        let mut config = ConfigFile::default();
        config.include(path, base, owner, 0);
        config
    }

    fn include(&mut self, path: &Path, base: &Path, owner: Option<&Credentials>, depth: usize) {
        let text = untrusted_paths::read(path, MAX_BYTES, owner).unwrap_or_default();
        for line in text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii) {
            if line.starts_with(b"#") {
                continue;
            }
            let mut words = split(line);
            words.iter_mut().take(1).for_each(|name| name.make_ascii_lowercase());
            match words.as_slice() {
                [name, pattern] if name == b"include" && depth < MAX_INCLUDE_DEPTH => {
                    let files =
                        matching(&base.join(self.directory()).join(OsStr::from_bytes(pattern)));
                    files.iter().for_each(|file| self.include(file, base, owner, depth + 1));
                }
                _ => self.0.push(words),
            }
        }
    }

    fn all<'a>(&'a self, name: &'a str) -> impl DoubleEndedIterator<Item = &'a [Vec<u8>]> {
        let split = self.0.iter().filter_map(|words| words.split_first());
        split.filter(move |(first, _)| *first == name.as_bytes()).map(|(_, values)| values)
    }

    /// The last value of a directive, unless it is empty.
    pub(super) fn value(&self, name: &str) -> Option<Vec<u8>> {
        self.all(name).next_back()?.first().filter(|it| !it.is_empty()).cloned()
    }

    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        self.value(name).map(|it| OsStr::from_bytes(&it).into())
    }

    pub(super) fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        std::str::from_utf8(&self.value(name)?).ok()?.parse().ok()
    }

    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.value(name).is_some_and(|it| it.eq_ignore_ascii_case(value.as_bytes()))
    }

    /// Each `dir` changes the server's working directory. Empty if there is none.
    pub(super) fn directory(&self) -> PathBuf {
        let all = self.all("dir").filter_map(<[_]>::first);
        PathBuf::from_iter(all.map(|it| OsStr::from_bytes(it))).components().collect()
    }

    /// Whether `save ""` has removed all rules.
    pub(super) fn has_no_snapshots(&self) -> bool {
        self.all("save").next_back().is_some() && self.value("save").is_none()
    }

    pub(super) fn is_disabled(&self, command: &str) -> bool {
        self.all("rename-command").any(|words| match words {
            [old, new] => old.eq_ignore_ascii_case(command.as_bytes()) && new.is_empty(),
            _ => false,
        })
    }

    /// Whether the default user may lack a command or a key. In doubt it does.
    pub(super) fn restricts_default_user(&self, base: &Path, owner: Option<&Credentials>) -> bool {
        let file = self.path("aclfile").map(|it| base.join(self.directory()).join(it));
        let users = file.map(|file| ConfigFile::read(&file, base, owner)).unwrap_or_default();
        let all = self.all("user").chain(users.all("user")).filter_map(<[_]>::split_first);
        all.filter(|(name, _)| *name == b"default").any(|(_, rules)| {
            let has = |names: [&str; 2]| {
                rules.iter().any(|it| names.map(str::as_bytes).contains(&&it[..]))
            };
            let removes = rules.iter().any(|it| it.starts_with(b"-") || it.starts_with(b"reset"));
            removes || !has(["+@all", "allcommands"]) || !has(["~*", "allkeys"])
        })
    }

    /// The whole configuration as one file, without these directives, and with no command disabled.
    pub(super) fn text_without(&self, names: &[&str]) -> String {
        let is_wanted = |words: &&Vec<Vec<u8>>| match &words[..] {
            [name, _, new] if name == b"rename-command" => !new.is_empty(),
            [name, ..] => !names.iter().any(|it| it.as_bytes() == name),
            [] => false,
        };
        let quote = |word: &Vec<u8>| {
            format!("\"{}\" ", String::from_iter(word.iter().map(|it| format!("\\x{it:02x}"))))
        };
        let lines = self.0.iter().filter(is_wanted);
        String::from_iter(lines.map(|it| String::from_iter(it.iter().map(quote)) + "\n"))
    }

    /// The name that `rename-command` has given to a command, unless it has disabled it.
    pub(super) fn renamed(&self, command: &[u8]) -> Option<&[u8]> {
        self.all("rename-command").find_map(|words| match words {
            [old, new] if old.eq_ignore_ascii_case(command) && !new.is_empty() => Some(&new[..]),
            _ => None,
        })
    }
}

/// The files of an `include`, which may have wildcards.
fn matching(pattern: &Path) -> Vec<PathBuf> {
    let options =
        glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    glob::glob_with(&pattern.to_string_lossy(), options).into_iter().flatten().flatten().collect()
}

/// Splits a line into words, with the quotes and escapes of Redis.
fn split(mut rest: &[u8]) -> Vec<Vec<u8>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<Vec<u8>>, None);
    while let [byte, after @ ..] = rest {
        let (literal, after) = match (quote, *byte) {
            (None, _) if byte.is_ascii_whitespace() => {
                words.extend(word.take());
                rest = after;
                continue;
            }
            (None, b'"' | b'\'') => (None, after),
            (Some(open), _) if open == *byte => (None, after),
            (Some(b'"'), b'\\') => unescape(after),
            (Some(_), b'\\') if after.starts_with(b"'") => (Some(b'\''), &after[1..]),
            _ => (Some(*byte), after),
        };
        if literal.is_none() {
            quote = quote.xor(Some(*byte));
        }
        word.get_or_insert_default().extend(literal);
        rest = after;
    }
    words.extend(word);
    words
}

/// The byte that the text after a backslash stands for, and the rest of the text.
fn unescape(text: &[u8]) -> (Option<u8>, &[u8]) {
    let hex =
        text.get(1..3).and_then(|it| u8::from_str_radix(std::str::from_utf8(it).ok()?, 16).ok());
    let (byte, rest) = match (text, hex) {
        ([b'x', _, _, rest @ ..], Some(byte)) => (byte, rest),
        ([b'n', rest @ ..], _) => (b'\n', rest),
        ([b'r', rest @ ..], _) => (b'\r', rest),
        ([b't', rest @ ..], _) => (b'\t', rest),
        ([b'a', rest @ ..], _) => (0x07, rest),
        ([b'b', rest @ ..], _) => (0x08, rest),
        ([byte, rest @ ..], _) => (*byte, rest),
        ([], _) => (b'\\', text),
    };
    (Some(byte), rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn a_password_is_read_as_redis_reads_it() {
        for (written, password) in [
            (r"pl\ain", r"pl\ain"),
            (r#""a \"b\" \\ \xc3\xa4\t\xz""#, "a \"b\" \\ ä\txz"),
            (r"'it\'s\n'", r"it's\n"),
            (r#""""#, ""),
        ] {
            assert_eq!(split(written.as_bytes()), [password.as_bytes()], "{written}");
        }
    }

    #[test]
    fn the_last_value_counts_also_in_included_files() {
        let directory = TempDir::new();
        let (main, folder) = (directory.join("redis.conf"), directory.path().display());
        let text = format!(
            "port 1\r\n# dir /x\nRename-Command config \"\"\nrename-command INFO i\n\
             requirepass a\ninclude [a-c]*.loc?l\ninclude {folder}/redis.conf.missing\n"
        );
        std::fs::write(&main, text).expect("written");
        std::fs::write(directory.join("a.local"), "  PORT 2\nrequirepass ''").expect("written");

        let config = ConfigFile::read(&main, directory.path(), None);
        assert_eq!(config.number("port"), Some(2));
        assert_eq!((config.value("dir"), config.value("requirepass")), (None, None));
        assert_eq!((config.renamed(b"CONFIG"), config.renamed(b"info")), (None, Some(&b"i"[..])));
        assert!(config.is_disabled("CONFIG") && !config.is_disabled("INFO"));
    }

    #[test]
    fn settings_that_build_on_earlier_lines_are_read_as_redis_reads_them() {
        let read = |text: &str| ConfigFile(text.lines().map(|it| split(it.as_bytes())).collect());
        assert_eq!(read("dir /a\ndir ./b").directory(), Path::new("/a/b"));
        let caches = ["", "save 60 1\nsave ''", "save ''\nsave 60 1"];
        assert_eq!(caches.map(|it| read(it).has_no_snapshots()), [false, true, false]);

        for (users, is_restricted) in [
            ("user app on +get", false),
            ("user default on >secret ~* &* +@all", false),
            ("user default off", true),
            ("user default on ~* +@all -del", true),
        ] {
            assert_eq!(read(users).restricts_default_user(Path::new("/"), None), is_restricted);
        }
    }
}
