//! Turns `tls_server_config` into the configuration of rustls.

use super::AccessError;
use super::files::Files;
use crm_config::web::{ClientCertificates, Located, Pem, TlsConfig};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{cipher_suite, kx_group};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{RootCertStore, ServerConfig};
use std::path::Path;
use std::sync::Arc;

/// Relative paths begin at `directory`.
pub(super) fn server_config(
    config: &TlsConfig,
    directory: &Path,
    files: &mut Files,
) -> Result<ServerConfig, AccessError> {
    let mut loader = Loader { provider: Arc::new(provider(config)?), directory, files };
    let identity = loader.identity(config)?;
    let verifier = match &config.clients {
        Some(clients) => loader.client_verifier(clients)?,
        None => WebPkiClientVerifier::no_client_auth(),
    };

    let versions = [config.allows_tls13.then_some(&TLS13), config.allows_tls12.then_some(&TLS12)];
    let mut server = ServerConfig::builder_with_provider(loader.provider)
        .with_protocol_versions(&Vec::from_iter(versions.into_iter().flatten()))
        .map_err(|error| AccessError::at(&config.certificate, error))?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    server.ignore_client_order = config.prefers_own_cipher_suites;
    Ok(server)
}

/// The cipher suites and curves that the configuration allows.
fn provider(config: &TlsConfig) -> Result<CryptoProvider, AccessError> {
    macro_rules! by_name {
        ($($suite:ident),+) => { [$((stringify!($suite), cipher_suite::$suite)),+] };
    }
    let suites = by_name![
        TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
    ];
    let curves = [
        ("X25519", kx_group::X25519),
        ("CurveP256", kx_group::SECP256R1),
        ("CurveP384", kx_group::SECP384R1),
    ];

    #[allow(deprecated, reason = "ring has no post-quantum key exchange, but is our one library")]
    let mut provider = rustls::crypto::ring::default_provider();
    // As in Go, the list does not restrict TLS 1.3.
    if config.allows_tls12 && !config.cipher_suites.is_empty() {
        provider.cipher_suites.retain(|suite| suite.tls13().is_some());
        provider.cipher_suites.extend(allowed(&config.cipher_suites, &suites)?);
    }
    if !config.curves.is_empty() {
        provider.kx_groups = allowed(&config.curves, &curves)?;
    }
    Ok(provider)
}

/// The listed algorithms that rustls has. Offering fewer than the list allows is safe.
fn allowed<T: Copy>(
    listed: &[Located<String>],
    supported: &[(&str, T)],
) -> Result<Vec<T>, AccessError> {
    let find = |wanted: &Located<String>| supported.iter().find(|(name, _)| *name == wanted.value);
    let found: Vec<T> = listed.iter().filter_map(find).map(|(_, algorithm)| *algorithm).collect();
    match listed.first() {
        Some(first) if found.is_empty() => {
            let names = Vec::from_iter(supported.iter().map(|(name, _)| *name)).join(", ");
            let fault = format!("crm web supports nothing in this list; add one of {names}");
            Err(AccessError::at(first, fault))
        }
        _ => Ok(found),
    }
}

struct Loader<'a> {
    provider: Arc<CryptoProvider>,
    directory: &'a Path,
    files: &'a mut Files,
}

impl Loader<'_> {
    fn identity(&mut self, config: &TlsConfig) -> Result<CertifiedKey, AccessError> {
        let chain = self.certificates(&config.certificate)?;
        // The parser's error may quote a line of the key.
        let key = PrivateKeyDer::from_pem_slice(&self.read(&config.key)?).map_err(|_| {
            let fault = "this is not a complete private key in PEM format, without a passphrase";
            AccessError::at(&config.key, fault)
        })?;
        let key = self.provider.key_provider.load_private_key(key).map_err(|_| {
            let fault = "this key cannot be used; use RSA with 2048 to 4096 bits, ECDSA with \
                         P-256 or P-384, or Ed25519";
            AccessError::at(&config.key, fault)
        })?;

        let identity = CertifiedKey::new(chain, key);
        match identity.keys_match() {
            Ok(()) => Ok(identity),
            Err(rustls::Error::InconsistentKeys(_)) => {
                let fault = "this key does not belong to the first certificate; install both \
                             files of one renewal, with the server's own certificate first";
                Err(AccessError::at(&config.key, fault))
            }
            Err(error) => {
                let fault = format!(
                    "this certificate cannot be used ({error}); issue one of X.509 version 3, \
                     with a subjectAltName"
                );
                Err(AccessError::at(&config.certificate, fault))
            }
        }
    }

    fn client_verifier(
        &mut self,
        clients: &ClientCertificates,
    ) -> Result<Arc<dyn ClientCertVerifier>, AccessError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.certificates(&clients.authorities)?);
        let mut verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), self.provider.clone());
        if !clients.are_required {
            verifier = verifier.allow_unauthenticated();
        }
        let unusable = |_| AccessError::at(&clients.authorities, "this has no usable certificate");
        verifier.build().map_err(unusable)
    }

    fn certificates(
        &mut self,
        source: &Located<Pem>,
    ) -> Result<Vec<CertificateDer<'static>>, AccessError> {
        let found: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(&self.read(source)?).collect();
        let fault = "this is not a complete certificate or chain in PEM format";
        found.ok().filter(|found| !found.is_empty()).ok_or_else(|| AccessError::at(source, fault))
    }

    fn read(&mut self, source: &Located<Pem>) -> Result<Vec<u8>, AccessError> {
        match &source.value {
            Pem::Inline(text) => Ok(text.clone().into_bytes()),
            // The error of a failed read would print the key as the file's name.
            Pem::File(name) if name.contains("-----BEGIN") => {
                Err(AccessError::at(source, "expected a file's name; remove `_file` from the key"))
            }
            Pem::File(name) => {
                let content = self.files.read(&self.directory.join(name));
                content.map_err(|fault| AccessError::at(source, fault))
            }
        }
    }
}
