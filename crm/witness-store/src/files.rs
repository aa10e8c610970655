//! The local files with credentials and certificates.

use crate::{Failure, FailureKind};
use crm_http::{ApiClient, TlsPem};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// A bundle of all public authorities fits.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

type Contents = Zeroizing<Vec<u8>>;

/// The PEM files for `https`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The trusted certificates; by default those of the system.
    pub ca_file: Option<PathBuf>,
    pub cert_and_key_file: Option<(PathBuf, PathBuf)>,
}

/// What the files contained when they were read.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct TlsContents {
    authorities: Option<Contents>,
    certificate_and_key: Option<(Contents, Contents)>,
}

impl TlsFiles {
    pub(crate) fn read(&self) -> Result<TlsContents, Failure> {
        let authorities = self.ca_file.as_deref().map(read).transpose()?;
        let certificate_and_key = match &self.cert_and_key_file {
            Some((certificate, key)) => Some((read(certificate)?, read(key)?)),
            None => None,
        };
        Ok(TlsContents { authorities, certificate_and_key })
    }
}

impl TlsContents {
    pub(crate) fn client(&self, uses_tls: bool) -> Result<ApiClient, Failure> {
        let own = self.certificate_and_key.as_ref();
        let pem = TlsPem {
            authorities: self.authorities.as_ref().map(|pem| pem.as_slice()),
            certificate_and_key: own.map(|(chain, key)| (chain.as_slice(), key.as_slice())),
        };
        ApiClient::new(uses_tls.then_some(&pem)).map_err(|text| FailureKind::File.because(text))
    }
}

pub(crate) fn read_text(path: &Path) -> Result<Zeroizing<String>, Failure> {
    Ok(Zeroizing::new(crm_text::decode(&read(path)?)))
}

fn read(path: &Path) -> Result<Contents, Failure> {
    let unreadable = |error| unusable(path, &format!("cannot be read: {error}"));
    // Opening a named pipe would block.
    let meta = std::fs::metadata(path).map_err(unreadable)?;
    if !meta.is_file() || meta.len() > FILE_BYTES_MAX {
        return Err(unusable(path, "is not a regular file of at most 1 MiB"));
    }
    std::fs::read(path).map(Zeroizing::new).map_err(unreadable)
}

pub(crate) fn unusable(path: &Path, problem: &str) -> Failure {
    FailureKind::File.because(format!("{} {problem}", path.display()))
}
