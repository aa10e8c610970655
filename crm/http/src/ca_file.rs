//! TLS that trusts the certificates of one file, or those of the system.
//!
//! `ureq` could use them as authorities. But `rustls` refuses a server that presents an authority's own certificate, which is what
//! `openssl req -x509` makes. So a certificate that is in the file is accepted as it is, and that needs a connector of our own.

use crate::{Certificates, Expiry, TlsPem, Trust};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WantsClientCert, WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, ClientConnection, ConfigBuilder, DigitallySignedStruct,
    InconsistentKeys, RootCertStore, SignatureScheme, StreamOwned,
};
use std::fmt;
use std::io::{Read, Write};
use std::sync::{Arc, Mutex, PoisonError};
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout, Transport,
    TransportAdapter,
};

#[derive(Debug)]
pub(crate) struct CaFileConnector(Arc<ClientConfig>);

impl CaFileConnector {
    /// Every connection makes a full handshake, and leaves the certificate's expiry in `seen`.
    pub(crate) fn of_check(trust: Trust<'_>, seen: SeenExpiry) -> Result<CaFileConnector, String> {
        let (rule, listed, source) = match trust {
            Trust::File(file) => {
                let listed = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
                let listed = listed.map_err(|error| format!("{file} cannot be used: {error}"))?;
                (Some(ListedCertificate::Pinned), listed, file)
            }
            Trust::System => {
                let listed = rustls_native_certs::load_native_certs().certs;
                (Some(ListedCertificate::Checked), listed, "the system's store of certificates")
            }
            Trust::Any => (None, Vec::new(), "TLS"),
        };
        let unusable = |error| format!("{source} cannot be used: {error}");

        let authorities = Certificates::from_der(&listed);
        let verifier = rule.map(|rule| ListedOrSigned::new(rule, listed));
        let verifier = verifier.transpose().map_err(unusable)?;
        let config = config_with(Arc::new(ExpiryReader { verifier, authorities, seen }));
        let mut config = config.map_err(unusable)?.with_no_client_auth();
        // A resumed session would hide that the certificate has expired, or has been renewed.
        config.resumption = Resumption::disabled();
        Ok(CaFileConnector(config.into()))
    }

    pub(crate) fn of_system() -> Result<CaFileConnector, String> {
        let listed = rustls_native_certs::load_native_certs().certs;
        CaFileConnector::new(listed, None)
            .map_err(|error| format!("the system's store of certificates cannot be used: {error}"))
    }

    /// Trusts the certificates of `pem.authorities`, or else those of the system, and presents the client certificate.
    pub(crate) fn of_pem(pem: &TlsPem<'_>) -> Result<CaFileConnector, String> {
        let certificates = |pem, what: &str| {
            let found: Vec<CertificateDer<'static>> =
                CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().unwrap_or_default();
            let found = Some(found).filter(|found| !found.is_empty());
            found.ok_or_else(|| format!("{what} contains no certificate in PEM format"))
        };
        let listed = match pem.authorities {
            Some(authorities) => certificates(authorities, "the CA file")?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        if listed.is_empty() {
            return Err("the system has no trusted certificates, and no CA file is named".into());
        }
        let identity = match pem.certificate_and_key {
            Some((chain, key)) => Some((
                certificates(chain, "the certificate file")?,
                // The parser's error may quote a line of the key.
                PrivateKeyDer::from_pem_slice(key)
                    .map_err(|_| "the key file contains no unencrypted key in PEM format")?,
            )),
            None => None,
        };
        CaFileConnector::new(listed, identity)
    }

    fn new(
        listed: Vec<CertificateDer<'static>>,
        identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    ) -> Result<CaFileConnector, String> {
        let config =
            config_with(Arc::new(ListedOrSigned::new(ListedCertificate::Checked, listed)?))?;
        let config = match identity {
            Some((chain, key)) => {
                let unusable =
                    |error| format!("the certificate and its key cannot be used: {error}");
                let own = CertifiedKey::new(
                    chain,
                    crate::provider().key_provider.load_private_key(key).map_err(unusable)?,
                );
                // rustls cannot parse a certificate of version 1, as `openssl x509 -req` makes it. Servers accept those.
                if let Err(error @ rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) =
                    own.keys_match()
                {
                    return Err(unusable(error));
                }
                config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
            }
            None => config.with_no_client_auth(),
        };
        Ok(CaFileConnector(config.into()))
    }
}

fn config_with(
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, String> {
    let config = ClientConfig::builder_with_provider(crate::provider());
    let config = config.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(config.dangerous().with_custom_certificate_verifier(verifier))
}

impl<In: Transport> Connector<In> for CaFileConnector {
    type Out = Either<In, Tls>;

    fn connect(
        &self,
        details: &ConnectionDetails,
        tcp: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        let Some(tcp) = tcp else { return Ok(None) };
        if !details.needs_tls() {
            return Ok(Some(Either::A(tcp)));
        }
        let host = details.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| Error::Tls("the URL's host is not a valid server name"))?;
        let conn = ClientConnection::new(self.0.clone(), name).map_err(std::io::Error::other)?;
        let sock = TransportAdapter::new(tcp.boxed(), details.current_time.clone());
        let config = details.config;
        let buffers = LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size());
        // The first write makes the handshake.
        Ok(Some(Either::B(Tls { buffers, stream: StreamOwned { conn, sock } })))
    }
}

pub(crate) struct Tls {
    buffers: LazyBuffers,
    stream: StreamOwned<ClientConnection, TransportAdapter>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

impl Transport for Tls {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.stream.sock.set_timeout(timeout);
        Ok(self.stream.write_all(&self.buffers.output()[..amount])?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.stream.sock.set_timeout(timeout);
        let count = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(count);
        Ok(count > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

/// How a server is treated that presents one of the trusted certificates themselves.
#[derive(Debug, PartialEq, Eq)]
enum ListedCertificate {
    Pinned,
    /// It must not have expired, and must name the host.
    Checked,
}

/// In both cases the server must prove that it has the certificate's key.
#[derive(Debug)]
struct ListedOrSigned {
    rule: ListedCertificate,
    listed: Vec<CertificateDer<'static>>,
    signed: Arc<WebPkiServerVerifier>,
}

impl ListedOrSigned {
    fn new(rule: ListedCertificate, listed: Vec<CertificateDer<'static>>) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(listed.iter().cloned());
        let signed = WebPkiServerVerifier::builder_with_provider(roots.into(), crate::provider());
        let signed = signed.build().map_err(|_| "it contains no PEM certificate")?;
        Ok(ListedOrSigned { rule, listed, signed })
    }
}

impl ServerCertVerifier for ListedOrSigned {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_listed = self.listed.iter().any(|listed| listed.as_ref() == own.as_ref());
        if is_listed && self.rule == ListedCertificate::Pinned {
            return Ok(ServerCertVerified::assertion());
        }
        match self.signed.verify_server_cert(own, chain, name, ocsp, now) {
            // This is how an authority's certificate is refused, after its dates have been checked.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_))) if is_listed => {
                verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.signed.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.signed.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}

/// The expiry of the certificate in the last handshake.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenExpiry(Arc<Mutex<Option<Expiry>>>);

impl SeenExpiry {
    pub(crate) fn replace(&self, expiry: Option<Expiry>) -> Option<Expiry> {
        std::mem::replace(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner), expiry)
    }
}

/// Notes when the server's certificate expires, whether or not it is accepted.
#[derive(Debug)]
struct ExpiryReader {
    /// `None` accepts any server.
    verifier: Option<ListedOrSigned>,
    authorities: Certificates,
    seen: SeenExpiry,
}

impl ServerCertVerifier for ExpiryReader {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let sent = Certificates::from_der(std::iter::once(own).chain(chain));
        self.seen.replace(sent.chain_expiry(&[&self.authorities]));
        match &self.verifier {
            Some(verifier) => verifier.verify_server_cert(own, chain, name, ocsp, now),
            None => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.verifier {
            Some(verifier) => verifier.verify_tls12_signature(message, certificate, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.verifier {
            Some(verifier) => verifier.verify_tls13_signature(message, certificate, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crate::provider().signature_verification_algorithms.supported_schemes()
    }
}
