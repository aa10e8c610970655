//! Reads when certificates expire. Nothing here verifies a signature, so it serves only to warn.

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, Reader, SliceReader, Tagged};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How long before its expiry a certificate is reported.
const WARNING_PERIOD: Duration = Duration::from_secs(14 * 24 * 3600);
/// Authorities may have signed each other, so a chain need not end.
const CHAIN_MAX: usize = 8;

/// When a certificate, or the chain that it begins, ceases to be valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// In seconds since 1970.
    pub at: u64,
    /// The certificate of an authority expires before the one that it has signed.
    pub is_of_issuer: bool,
}

impl Expiry {
    /// Whether the expiry is less than two weeks away, or has passed.
    #[must_use]
    pub fn is_near(&self) -> bool {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.at <= (now + WARNING_PERIOD).as_secs()
    }
}

/// The certificates of a file or a handshake, in their order. Unreadable ones are left out.
#[derive(Clone, Debug, Default)]
pub struct Certificates(Vec<Certificate>);

#[derive(Clone, Debug)]
struct Certificate {
    issuer: Vec<u8>,
    subject: Vec<u8>,
    expires_at: u64,
}

impl Certificates {
    #[must_use]
    pub fn from_pem(text: &[u8]) -> Certificates {
        let all = Vec::from_iter(CertificateDer::pem_slice_iter(text).map_while(Result::ok));
        Certificates::from_der(&all)
    }

    pub(crate) fn from_der<'a>(all: impl IntoIterator<Item = &'a CertificateDer<'a>>) -> Self {
        Certificates(all.into_iter().filter_map(|der| Certificate::parse(der).ok()).collect())
    }

    /// The earliest expiry in the chain of the first certificate. Its issuers are among the other
    /// certificates or the `authorities`. If an issuer has been renewed, the newer one counts.
    #[must_use]
    pub fn chain_expiry(&self, authorities: &[&Certificates]) -> Option<Expiry> {
        let (own, sent) = self.0.split_first()?;
        let known = || sent.iter().chain(authorities.iter().flat_map(|file| &file.0));
        let chain = std::iter::successors(Some(own), |signed| {
            let is_root = signed.issuer == signed.subject;
            let issuers = known().filter(|issuer| !is_root && issuer.subject == signed.issuer);
            issuers.max_by_key(|issuer| issuer.expires_at)
        });
        let at = chain.take(CHAIN_MAX).map(|certificate| certificate.expires_at).min()?;
        Some(Expiry { at, is_of_issuer: at < own.expires_at })
    }

    /// When a file of authorities has no valid certificate left.
    #[must_use]
    pub fn last_expiry(&self) -> Option<Expiry> {
        let at = self.0.iter().map(|certificate| certificate.expires_at).max()?;
        Some(Expiry { at, is_of_issuer: false })
    }
}

impl Certificate {
    /// Reads the beginning of a `TBSCertificate` (RFC 5280, section 4.1).
    fn parse(der: &[u8]) -> der::Result<Certificate> {
        let signed_part = AnyRef::decode(&mut SliceReader::new(AnyRef::from_der(der)?.value())?)?;
        let mut fields = SliceReader::new(signed_part.value())?;
        let mut next = || fields.decode::<AnyRef<'_>>();
        // Only certificates of a later version than 1 have a field before the serial number.
        if next()?.tag().is_context_specific() {
            next()?;
        }
        let (_algorithm, issuer, validity, subject) = (next()?, next()?, next()?, next()?);

        let mut dates = SliceReader::new(validity.value())?;
        let (_begin, end) = (AnyRef::decode(&mut dates)?, AnyRef::decode(&mut dates)?);
        let end = match end.decode_as::<UtcTime>() {
            Ok(time) => time.to_unix_duration(),
            Err(_) => end.decode_as::<GeneralizedTime>()?.to_unix_duration(),
        };
        Ok(Certificate {
            issuer: issuer.value().to_vec(),
            subject: subject.value().to_vec(),
            expires_at: end.as_secs(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::process::Command;

    #[test]
    fn a_chain_expires_with_its_first_certificate_and_other_authorities_do_not_count() {
        let directory = TempDir::new();
        // `openssl x509 -req` makes version 1, and a date after 2049 has another encoding.
        let script = "openssl genpkey -algorithm ed25519 -out key
            root() { openssl req -x509 -key key -subj /CN=$1 -days $2 -out $3; }
            root ca 13 old-ca; root ca 20000 new-ca; root other 1 other
            for days in 5 15; do openssl req -new -key key -subj /CN=server |
                openssl x509 -req -CA old-ca -CAkey key -days $days -out server-$days; done";
        let made = Command::new("sh").args(["-ec", script]).current_dir(&directory).output();
        assert!(made.expect("a shell").status.success());
        let read = |names: &str| {
            let files = names.split_whitespace().map(|name| std::fs::read(directory.join(name)));
            Certificates::from_pem(&Vec::from_iter(files.flatten()).concat())
        };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs();
        let days = |expiry: Expiry| (expiry.at - now + 3600) / 86_400;

        for (chain, authorities, expected) in [
            ("key server-5", "new-ca", Some((5, false, true))),
            ("server-15", "other", Some((15, false, false))),
            ("server-15", "other old-ca", Some((13, true, true))),
            ("server-15 old-ca", "", Some((13, true, true))),
            ("server-15 old-ca", "new-ca", Some((15, false, false))),
            ("new-ca", "old-ca", Some((20_000, false, false))),
            ("key", "old-ca", None),
        ] {
            let found = read(chain).chain_expiry(&[&read(authorities)]);
            let found = found.map(|expiry| (days(expiry), expiry.is_of_issuer, expiry.is_near()));
            assert_eq!(found, expected, "{chain} with {authorities}");
        }
        assert_eq!(read("old-ca other").last_expiry().map(days), Some(13));
        assert!(Certificate::parse(&[0x30, 2, 0x30, 0]).is_err());
    }
}
