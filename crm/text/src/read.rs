//! Reads a file that people edit.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Far more than any configuration, in any encoding.
const BYTES_MAX: u64 = 4 << 20;

/// Like [`std::fs::read`], but a disk image or `/dev/zero` cannot use up the memory.
///
/// # Errors
/// The file cannot be read, or is too large.
pub fn read_bounded(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let (file, mut bytes) = (File::open(path)?, Vec::new());
    if file.metadata()?.len() > BYTES_MAX
        || file.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX
    {
        let text = "it is too large for a configuration (over 4 MiB); is it the right file?";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_endless_file_is_refused() {
        let error = super::read_bounded("/dev/zero").expect_err("too large");
        assert_eq!(error.kind(), std::io::ErrorKind::FileTooLarge);
    }
}
