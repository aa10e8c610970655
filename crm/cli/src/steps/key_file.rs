//! Writes the key file, for `crm keygen` and `crm init`.

use crate::output::Failure;
use std::path::Path;

/// Makes a new key file; never overwrites one.
pub(crate) fn create(path: &Path) -> Result<(), Failure> {
    if std::fs::symlink_metadata(path).is_ok() {
        return Err(Failure::refused(
            format!("{} exists already", path.display()),
            "to change keys on a live cluster: `crm keygen --rotate`",
        ));
    }
    replace(path, crm_wire::generate(random()?).as_bytes())
}

/// Replaces the file atomically, so that neither a daemon nor a power cut sees a partial file.
pub(crate) fn replace(path: &Path, text: &[u8]) -> Result<(), Failure> {
    crm_daemon::replace_file(path, text, 0o600)
        .map_err(|error| Failure::failed(format!("{} cannot be written: {error}", path.display())))
}

pub(crate) fn random() -> Result<[u8; 32], Failure> {
    let mut bytes = [0; 32];
    ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut bytes)
        .map_err(|_| Failure::failed("the kernel gave no random bytes"))?;
    Ok(bytes)
}
