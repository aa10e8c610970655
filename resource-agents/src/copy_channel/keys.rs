//! TLS 1.3 with raw public keys (RFC 7250). Each side accepts one key, which it knows beforehand.

use std::io;
use std::net::TcpStream;
use std::sync::Arc;

use crm_http::provider;
use ring::rand::SystemRandom;
use ring::signature::Ed25519KeyPair;
use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::sign::any_eddsa_type;
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct};
use rustls::{DistinguishedName, Error, PeerIncompatible, ServerConfig, ServerConnection};
use rustls::{SignatureScheme, StreamOwned};

use super::{Receiver, Sender};

/// Its private half never leaves this process.
pub(super) struct OneTimeKey(Arc<CertifiedKey>);

impl OneTimeKey {
    pub(super) fn new() -> io::Result<OneTimeKey> {
        let no_key = || io::Error::other("no key can be generated");
        let pair = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(|_| no_key())?;
        let key = any_eddsa_type(&pair.as_ref().into()).map_err(io::Error::other)?;
        let public = key.public_key().ok_or_else(no_key)?.to_vec();
        Ok(OneTimeKey(Arc::new(CertifiedKey::new(vec![public.into()], key))))
    }

    pub(super) fn public(&self) -> Vec<u8> {
        self.0.cert.iter().flat_map(|it| it.to_vec()).collect()
    }

    pub(super) fn connect(&self, mut socket: TcpStream, peer: Vec<u8>) -> io::Result<Receiver> {
        let own = AlwaysResolvesClientRawPublicKeys::new(self.0.clone());
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(PeerKey(peer)))
            .with_client_cert_resolver(Arc::new(own));
        let name = ServerName::from(socket.peer_addr()?.ip());
        let mut tls = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        tls.complete_io(&mut socket)?;
        Ok(StreamOwned::new(tls, socket))
    }

    pub(super) fn server_config(&self, peer: Vec<u8>) -> io::Result<Arc<ServerConfig>> {
        let own = AlwaysResolvesServerRawPublicKeys::new(self.0.clone());
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(io::Error::other)?
            .with_client_cert_verifier(Arc::new(PeerKey(peer)))
            .with_cert_resolver(Arc::new(own));
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }
}

/// Returns when the client has proved that it has its key.
pub(super) fn accept(mut socket: TcpStream, config: Arc<ServerConfig>) -> io::Result<Sender> {
    let mut tls = ServerConnection::new(config).map_err(io::Error::other)?;
    while tls.is_handshaking() {
        tls.complete_io(&mut socket)?;
    }
    Ok(StreamOwned::new(tls, socket))
}

#[derive(Debug)]
struct PeerKey(Vec<u8>);

impl PeerKey {
    fn check(&self, shown: &CertificateDer<'_>) -> Result<(), Error> {
        if **shown == *self.0 { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) }
    }
}

/// The methods that the verifiers of both sides have.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            _: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = provider().signature_verification_algorithms;
            let key = self.0.as_slice().into();
            verify_tls13_signature_with_raw_key(message, &key, signature, &algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for PeerKey {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(shown).map(|()| ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for PeerKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(shown).map(|()| ClientCertVerified::assertion())
    }

    verify_signatures!();
}
