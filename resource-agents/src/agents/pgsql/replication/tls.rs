//! TLS for the connections to other nodes: streaming, base backup, rewind and the agent's own queries.

use std::path::Path;

use crate::agents::pgsql::queries::session::Session;
use crate::contract::{Failure, Parameters};
use crate::metadata::{Kind, Parameter};
use crate::replicated::certificates::CertificateFiles;

/// The parameters that name files. Each has the name of libpq's option.
pub(crate) const FILES: [&str; 4] = ["sslrootcert", "sslcrl", "sslcert", "sslkey"];
const MODES: [&str; 5] = ["disable", "prefer", "require", "verify-ca", "verify-full"];

pub(crate) fn parameters() -> [Parameter; 5] {
    let file =
        |name, what: &str| Parameter::new(name, Kind::Path, &format!("Only in a service: {what}"));
    [
        Parameter::new(
            "sslmode",
            Kind::String,
            "Only in a service: libpq's `sslmode` for connections to other nodes; by default `verify-full` with \
             `sslrootcert`, `require` with only `sslcert`, and otherwise `prefer`",
        ),
        file("sslrootcert", "the certificate of the CA that has signed the servers' certificates"),
        file("sslcrl", "the list of certificates that this CA has revoked"),
        file("sslcert", "the client certificate of `replicator`"),
        file(
            "sslkey",
            "the key of `sslcert`, without a passphrase, of mode 0600 and of the server's user",
        ),
    ]
}

/// The `sslmode` that these parameters ask for; `None` for libpq's default.
pub(crate) fn mode<'a>(parameter: impl Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
    let implied = |name, mode| parameter(name).map(|_| mode);
    parameter("sslmode").or(implied("sslrootcert", "verify-full")).or(implied("sslcert", "require"))
}

pub(crate) fn is_required(mode: &str) -> bool {
    mode == "require" || mode.starts_with("verify-")
}

/// The options for a connection string.
///
/// # Errors
/// The parameters contradict each other.
pub(crate) fn options(parameters: &Parameters) -> Result<Vec<(&'static str, String)>, Failure> {
    let has = |name| parameters.text(name).is_some();
    let files = FILES.into_iter().filter_map(|name| Some((name, parameters.text(name)?)));
    let mode = mode(|name| parameters.text(name));
    let in_data = |(_, path): &(&str, &str)| {
        parameters.text("datadir").is_some_and(|datadir| Path::new(path).starts_with(datadir))
    };
    let fault = match (mode, files.clone().next(), files.clone().find(in_data)) {
        (Some(mode), ..) if !MODES.contains(&mode) => {
            format!("`sslmode` must be one of {}, found {mode:?}", MODES.join(", "))
        }
        (Some(mode), ..) if mode.starts_with("verify-") && !has("sslrootcert") => {
            format!("`sslmode: {mode}` needs `sslrootcert`, the certificate of the CA")
        }
        _ if has("sslcrl") && !has("sslrootcert") => "`sslcrl` needs `sslrootcert`".to_owned(),
        _ if has("sslcert") != has("sslkey") => "set both `sslcert` and `sslkey`".to_owned(),
        (Some(mode), Some((name, _)), _) if !is_required(mode) => {
            format!("`sslmode: {mode}` allows connections without TLS, although `{name}` is set")
        }
        (.., Some((name, _))) => {
            format!("`{name}` must be outside `datadir`, which a rewind or a new copy replaces")
        }
        _ => {
            // libpq would use GSSAPI encryption in place of TLS, and then check no certificate.
            let gss = mode.filter(|mode| is_required(mode)).map(|_| ("gssencmode", "disable"));
            let all = mode.map(|mode| ("sslmode", mode)).into_iter().chain(gss).chain(files);
            return Ok(all.map(|(name, value)| (name, value.to_owned())).collect());
        }
    };
    Err(Failure::configured(fault))
}

/// Reports a certificate that expires soon: of the server, or of its connections to other nodes.
pub(crate) fn report_expiry(session: &Session<'_>) {
    const SERVER_FILES: &str = "SELECT current_setting('ssl_cert_file'), \
        current_setting('ssl_ca_file') WHERE current_setting('ssl')::bool";
    let instance = session.instance;
    let Ok(owner) = instance.owner() else { return };
    let row = session.ask(&[SERVER_FILES]).unwrap_or_default();
    let (certificate, authority) = row.split_once('|').unwrap_or_default();

    let paths = |of_server: &str, option: &str| {
        let of_client = instance.tls.iter().filter(|(name, _)| *name == option);
        let all = of_client.map(|(_, path)| path.as_str()).chain([of_server]);
        all.filter(|path| !path.is_empty()).map(|path| instance.datadir.join(path)).collect()
    };
    let files = CertificateFiles {
        own: paths(certificate, "sslcert"),
        authorities: paths(authority, "sslrootcert"),
    };
    files.report_expiry(&session.call.channel, &owner.credentials);
}
