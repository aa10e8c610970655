//! Reads the header of a file in Redis's snapshot format. A log may begin with one too.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const MAX_HEADER_BYTES: u64 = 1024;
/// The program's name and the version of the format.
const SIGNATURE_BYTES: usize = 9;
/// Precedes the name and the value of a field of the header.
const FIELD: u8 = 0xfa;
const END: u8 = 0xff;

#[derive(Clone, Copy, Debug)]
pub(super) struct Snapshot {
    /// The second in which a server began it, by that server's clock. A copy of the file keeps it.
    pub(super) second: u64,
    /// When it was begun, by this machine's clock. It has every write from before that moment.
    pub(super) begun: SystemTime,
    pub(super) is_empty: bool,
}

impl Snapshot {
    /// `None` if the file is missing, cannot be read, or has another format.
    pub(super) fn read(path: &Path) -> Option<Snapshot> {
        let (file, mut header) = (File::open(path).ok()?, Vec::new());
        let metadata = file.metadata().ok()?;
        file.take(MAX_HEADER_BYTES).read_to_end(&mut header).ok()?;
        let (second, is_empty) = parse(&header)?;

        let modified = metadata.modified().ok()?;
        let second = second.or(modified.duration_since(UNIX_EPOCH).ok().map(|it| it.as_secs()))?;
        let earliest = UNIX_EPOCH + Duration::from_secs(second.min(u32::MAX.into()));
        let created = metadata.created().ok().filter(|it| *it >= earliest);
        let begun = created.unwrap_or(modified).min(modified);
        Some(Snapshot { second, begun: begun.min(earliest + Duration::from_secs(1)), is_empty })
    }
}

/// The field `ctime`, and whether the file ends after its header.
fn parse(header: &[u8]) -> Option<(Option<u64>, bool)> {
    let (signature, mut rest) = header.split_at_checked(SIGNATURE_BYTES)?;
    if !signature.starts_with(b"REDIS") && !signature.starts_with(b"VALKEY") {
        return None;
    }
    let mut second = None;
    while let [FIELD, after @ ..] = rest
        && let Some((name, after)) = text(after)
        && let Some((value, after)) = text(after)
    {
        if name == "ctime" {
            second = value.parse().ok();
        }
        rest = after;
    }
    Some((second, rest.first() == Some(&END)))
}

/// A short text, and the bytes after it. A compressed one is skipped.
fn text(bytes: &[u8]) -> Option<(String, &[u8])> {
    match bytes {
        [length @ 0..0x40, rest @ ..] => {
            let (text, rest) = rest.split_at_checked((*length).into())?;
            Some((String::from_utf8_lossy(text).into_owned(), rest))
        }
        [kind @ 0xc0..=0xc2, rest @ ..] => {
            let (digits, rest) = rest.split_at_checked(1 << (kind - 0xc0))?;
            let number = digits.iter().rev().fold(0, |sum, it| sum << 8 | u64::from(*it));
            Some((number.to_string(), rest))
        }
        [0xc3, length @ 0..0x40, 0..0x40, rest @ ..] => {
            Some((String::new(), rest.get(usize::from(*length)..)?))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_shows_the_time_and_whether_data_follow() {
        let fields = b"\xfa\x0aredis-bits\xc0\x40\xfa\x05ctime\xc2\x01\x02\x00\x00\
                       \xfa\x07repl-id\xc3\x02\x28ab";
        let read = |signature: &[u8], end: &[u8]| parse(&[signature, fields, end].concat());
        assert_eq!(read(b"REDIS0010", b"\xff"), Some((Some(513), true)));
        assert_eq!(read(b"VALKEY080", b"\xfe\x00"), Some((Some(513), false)));
        assert_eq!(read(b"REDIS0010", b"\xfa\x09cut"), Some((Some(513), false)));
        assert_eq!(read(b"*2\r\n$6\r\nS", b"\xff"), None);
        assert_eq!(parse(b""), None);
    }
}
