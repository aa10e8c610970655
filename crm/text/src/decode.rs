//! Bytes to text.

/// Stands where bytes were no UTF-8, mostly a letter in an old code page. Which letter cannot be known. It does no harm in a
/// comment; anywhere else the reader refuses it.
pub const LOST: char = char::REPLACEMENT_CHARACTER;

/// How a file was saved. Programs that take only plain text refuse or misread all but the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Saved {
    /// As a text file should be.
    Plain,
    /// As UTF-8 that begins with a byte-order mark: Notepad's `UTF-8 with BOM`.
    Marked,
    /// As UTF-16: Notepad's `Unicode`, and what PowerShell redirects into a file.
    Utf16,
    /// With a carriage return and nothing else at the end of each line: the old Macintosh.
    Returns,
}

/// How these bytes were saved.
#[must_use]
pub fn saved(bytes: &[u8]) -> Saved {
    if utf16(bytes).is_some() {
        Saved::Utf16
    } else if bytes.starts_with(MARK) {
        Saved::Marked
    } else if bytes.contains(&b'\r') && !bytes.contains(&b'\n') {
        Saved::Returns
    } else {
        Saved::Plain
    }
}

/// The text of a file, without a byte-order mark and with line feeds where an old Macintosh put carriage returns; `\r\n` stays.
/// Nothing is refused: see [`LOST`].
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    if let Some((order, bytes)) = utf16(bytes) {
        let units = bytes.chunks(2).map(|pair| match (order, pair) {
            (Order::Little, [low, high]) => u16::from_le_bytes([*low, *high]),
            (Order::Big, [high, low]) => u16::from_be_bytes([*high, *low]),
            // Half a character at the end.
            _ => 0xFFFD,
        });
        let text = char::decode_utf16(units).map(|unit| unit.unwrap_or(LOST));
        return with_line_feeds(text.collect());
    }
    // Strip every leading byte order mark, because each editor may have added one.
    let mut bytes = bytes;
    while let Some(rest) = bytes.strip_prefix(MARK) {
        bytes = rest;
    }
    // Secrets are read here too: a text that grows would leave parts of them behind in memory.
    let lost = bytes.utf8_chunks().filter(|chunk| !chunk.invalid().is_empty()).count();
    let mut text = String::with_capacity(bytes.len() + lost * LOST.len_utf8());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        if !chunk.invalid().is_empty() {
            text.push(LOST);
        }
    }
    with_line_feeds(text)
}

fn with_line_feeds(text: String) -> String {
    if !text.contains('\r') || text.contains('\n') {
        return text;
    }
    // In place, for the same reason.
    let mut bytes = text.into_bytes();
    bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    String::from_utf8(bytes).unwrap_or_default()
}

#[derive(Clone, Copy)]
enum Order {
    Little,
    Big,
}

/// The byte order and the bytes after the mark. Without a mark it is UTF-16 if every other byte of its beginning is zero: text
/// of any other kind has no such bytes at all.
fn utf16(bytes: &[u8]) -> Option<(Order, &[u8])> {
    match bytes {
        [0xFF, 0xFE, rest @ ..] => return Some((Order::Little, rest)),
        [0xFE, 0xFF, rest @ ..] => return Some((Order::Big, rest)),
        _ => {}
    }
    let beginning = bytes.get(..bytes.len().min(SAMPLE_BYTES)).unwrap_or_default();
    let (mut even, mut odd) = (0, 0);
    for &[first, second] in beginning.as_chunks().0 {
        even += usize::from(first == 0);
        odd += usize::from(second == 0);
    }
    match beginning.len() / 2 {
        pairs if pairs >= 2 && even == 0 && odd == pairs => Some((Order::Little, bytes)),
        pairs if pairs >= 2 && odd == 0 && even == pairs => Some((Order::Big, bytes)),
        _ => None,
    }
}

const MARK: &[u8] = b"\xEF\xBB\xBF";
/// Bytes in which UTF-16 is recognised.
const SAMPLE_BYTES: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16_of(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes_of).collect()
    }

    #[test]
    fn the_same_text_comes_of_every_way_to_save_it() {
        let text = "auth 1\n# Grüße 🦀\n";
        let marked = format!("\u{feff}{text}");
        for (bytes, how) in [
            (text.as_bytes().to_vec(), Saved::Plain),
            (marked.as_bytes().to_vec(), Saved::Marked),
            (utf16_of(&marked, u16::to_le_bytes), Saved::Utf16),
            (utf16_of(&marked, u16::to_be_bytes), Saved::Utf16),
            (utf16_of(text, u16::to_le_bytes), Saved::Utf16),
            (utf16_of(text, u16::to_be_bytes), Saved::Utf16),
            (text.replace('\n', "\r").into_bytes(), Saved::Returns),
        ] {
            assert_eq!(saved(&bytes), how);
            assert_eq!(decode(&bytes), text, "{how:?}");
        }
        assert_eq!(decode("\u{feff}\u{feff}a".as_bytes()), "a");
        assert_eq!(decode(b"a\r\nb\r\n"), "a\r\nb\r\n");
        assert_eq!(decode(b"a\rb\n"), "a\rb\n", "not one way of ending lines");
    }

    #[test]
    fn what_cannot_be_known_is_marked_and_the_rest_is_kept() {
        assert_eq!(decode(b"# caf\xE9\nauth 1\n"), "# caf\u{fffd}\nauth 1\n");
        assert_eq!(decode(b"\xFF\xFEa\0b"), "a\u{fffd}");
        assert_eq!(decode(b"\xFF\xFE\x00\xD8a\0"), "\u{fffd}a");
        for bytes in [&b""[..], b"\xFF\xFE", b"\xEF\xBB\xBF", b"\xEF\xBB", b"\0", b"\0\0", b"a\0"] {
            let _ = (saved(bytes), decode(bytes));
        }
    }

    #[test]
    fn a_text_does_not_grow_while_it_is_read() {
        for bytes in [&b"1 aead KEY\n"[..], b"\xEF\xBB\xBF1 aead KEY\r", b"\xE9\xE9 1 aead\xE9"] {
            let text = decode(bytes);
            assert!(text.capacity() <= bytes.len() + 3 * 3, "{} for {bytes:?}", text.capacity());
        }
    }
}
