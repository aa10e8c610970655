//! Reports the certificate of a database server that expires first, if that is soon.

use std::path::PathBuf;

use crm_http::Certificates;

use crate::contract::fd3_writer::Channel;
use crate::shared::syscall::Credentials;
use crate::supervised::untrusted_paths;

const MAX_BYTES: u64 = 1 << 20;

/// The PEM files of a server, and of its connections to the other nodes.
#[derive(Debug, Default)]
pub(crate) struct CertificateFiles {
    /// Each has a certificate of this node, and perhaps its issuers.
    pub(crate) own: Vec<PathBuf>,
    pub(crate) authorities: Vec<PathBuf>,
}

impl CertificateFiles {
    /// Skips a file that cannot be read, which the server reports itself.
    pub(crate) fn report_expiry(&self, channel: &Channel, owner: &Credentials) {
        let read = |path: &PathBuf| {
            let text = untrusted_paths::read(path, MAX_BYTES, Some(owner)).unwrap_or_default();
            Certificates::from_pem(&text)
        };
        let authorities = Vec::from_iter(self.authorities.iter().map(read));
        let issuers = Vec::from_iter(&authorities);

        let of_authorities = authorities.iter().map(Certificates::last_expiry);
        let of_own = self.own.iter().map(|path| read(path).chain_expiry(&issuers));
        let all = of_authorities.chain(of_own).zip(self.authorities.iter().chain(&self.own));
        let known = all.filter_map(|(expiry, path)| Some((expiry?, path)));
        let first = known.min_by_key(|(expiry, _)| expiry.at);

        if let Some((expiry, path)) = first.filter(|(expiry, _)| expiry.is_near()) {
            let issuer = if expiry.is_of_issuer { "the CA of " } else { "" };
            let name = format!("{issuer}the certificate {}", path.display());
            channel.report(|it| it.certificate_expires = Some((expiry.at, name)));
        }
    }
}
