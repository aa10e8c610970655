//! Reads from a disk past the page cache.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// `O_DIRECT` needs a buffer that is aligned to the disk's sectors.
#[repr(align(4096))]
struct Block([u8; 4096]);

/// This may block for ever, so call it in a background check.
pub(crate) fn first_block(device: &Path) -> io::Result<[u8; 4096]> {
    let mut disk = File::options().read(true).custom_flags(nix::libc::O_DIRECT).open(device)?;
    let mut block = Block([0; 4096]);
    disk.read_exact(&mut block.0)?;
    Ok(block.0)
}
