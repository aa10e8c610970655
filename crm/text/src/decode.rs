//! Bytes to text.

/// Stands where bytes were no UTF-8, mostly a letter in an old code page. It does no harm in a
/// comment; anywhere else the reader refuses it.
pub const LOST: char = char::REPLACEMENT_CHARACTER;

/// The text of a file: UTF-8, or what its byte-order mark says. Nothing is refused: see [`LOST`].
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    encoding_rs::UTF_8.decode(bytes).0.into_owned()
}

/// The first line of a password file.
///
/// # Errors
/// It cannot be known which password was meant. The text completes "FILE …".
pub fn password(bytes: &[u8]) -> Result<String, &'static str> {
    let text = decode(bytes);
    let line = text.split(['\r', '\n']).next().unwrap_or_default();
    if line.contains([LOST, '\0', '\u{feff}']) {
        return Err("has a first line that is not plain UTF-8; save it as UTF-8");
    }
    Ok(line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_read_as_it_was_typed_or_refused() {
        let typed = [&b" pw"[..], b" pw\r", b"\xEF\xBB\xBF pw\r\n# caf\xE9", b"\xFF\xFE \0p\0w\0"];
        for bytes in typed {
            assert_eq!(password(bytes).as_deref(), Ok(" pw"), "{bytes:?}");
        }
        for bytes in [&b"caf\xE9"[..], b"p\0w\0\n\0", b"\0p\0w", b"\xEF\xBB\xBF\xEF\xBB\xBFpw"] {
            assert!(password(bytes).is_err(), "{bytes:?}");
        }
    }
}
