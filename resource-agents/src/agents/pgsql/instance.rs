//! The instance as it is configured.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crm_text::shell_words;

use super::data::datadir;
use super::replication::peers::{self, Peer};
use super::replication::tls;
use super::server::programs;
use crate::contract::{Call, Failure, Outcome, Parameters};
use crate::supervised::user::User;

#[derive(Debug)]
pub(crate) struct Instance {
    /// The directory itself, even if the parameter names a link to it.
    pub(super) datadir: PathBuf,
    /// The data directory as it is configured. The server gets this path, because backup tools
    /// compare it with their configured path.
    pub(super) configured_datadir: PathBuf,
    pub(super) mount: Option<PathBuf>,
    pub(super) config: Option<PathBuf>,
    pub(super) port: Option<u16>,
    pub(super) bind_address: Option<String>,
    pub(super) options: Vec<String>,
    pub(super) user: String,
    pub(super) programs: Option<PathBuf>,
    pub(super) login: String,
    pub(super) database: String,
    pub(super) passfile: Option<PathBuf>,
    pub(super) log_file: Option<PathBuf>,
    pub(super) peers: Vec<Peer>,
    pub(super) replicator: String,
    /// libpq's options for connections to other nodes.
    pub(super) tls: Vec<(&'static str, String)>,
}

impl Instance {
    pub(super) fn new(call: &Call) -> Result<Instance, Failure> {
        let parameters = &call.parameters;
        let path = |name: &str| parameters.text(name).map(PathBuf::from);
        let (port, options) = (port(parameters)?, options(parameters)?);
        let user = parameters.text("user").unwrap_or("postgres").to_owned();
        let peers = peers::read(call)?;
        let name = user.split(':').next().unwrap_or_default();
        let configured_datadir: PathBuf =
            Path::new(parameters.required("datadir")?).components().collect();
        Ok(Instance {
            // Only a service renames and copies its directory. Other instances must not touch a disk that may hang.
            datadir: match peers.is_empty() {
                true => configured_datadir.clone(),
                false => follow_links(&configured_datadir, &user),
            },
            configured_datadir,
            mount: path("mount"),
            config: path("config"),
            port,
            bind_address: parameters.text("bind_address").map(str::to_owned),
            options,
            login: parameters.text("login").unwrap_or(name).to_owned(),
            user,
            programs: path("programs"),
            database: parameters.text("database").unwrap_or("postgres").to_owned(),
            passfile: path("passfile"),
            log_file: path("log_file"),
            peers,
            tls: tls::options(parameters)?,
            replicator: parameters.text("replicator").unwrap_or("postgres").to_owned(),
        })
    }

    pub(super) fn check_parameters(parameters: &Parameters) -> Outcome {
        port(parameters)?;
        options(parameters)?;
        tls::options(parameters)?;
        peers::from_words(parameters.text("peers").unwrap_or_default())?;
        match parameters.text("user").and_then(|user| user.split(':').next()) {
            Some("root") => Err(Failure::configured(NOT_AS_ROOT)),
            _ => Ok(()),
        }
    }

    /// The user that the server runs as. PostgreSQL refuses to run as root.
    pub(super) fn owner(&self) -> Result<User, Failure> {
        let user = User::find(&self.user)?;
        if user.credentials.uid.is_root() {
            return Err(Failure::configured(NOT_AS_ROOT));
        }
        Ok(user)
    }

    /// Checks what does not need the data, which may be mounted on another node.
    pub(super) fn validate(&self, call: &Call) -> Outcome {
        if self.programs.as_ref().is_none_or(|directory| call.can_check(directory)) {
            programs::find(self)?;
        }
        self.owner()?;
        call.require_files(&["config", "passfile"])?;
        call.require_files(&tls::FILES)?;
        // The standby of a service makes its own copy.
        let needs_data = self.peers.is_empty() && call.can_check(&self.datadir);
        if needs_data && call.context.absent.is_on_standby() {
            datadir::check(self)?;
        }
        Ok(())
    }
}

const NOT_AS_ROOT: &str = "`user` may not be root: PostgreSQL does not run as root";

fn port(parameters: &Parameters) -> Result<Option<u16>, Failure> {
    let port = |port| {
        u16::try_from(port)
            .ok()
            .filter(|port| *port > 0)
            .ok_or_else(|| Failure::configured(format!("`port` must be 1 to 65535, found {port}")))
    };
    parameters.integer("port").map(port).transpose()
}

fn options(parameters: &Parameters) -> Result<Vec<String>, Failure> {
    let options = shell_words::split(parameters.text("options").unwrap_or_default())
        .map_err(|error| Failure::configured(format!("`options`: {error}")))?;
    check(&options)?;
    Ok(options)
}

/// Follows the links at the end of the path. The target is missing while a copy is put in its place.
///
/// The server's user may own the link, and root renames the target. So a link to another user's directory is not followed.
fn follow_links(path: &Path, user: &str) -> PathBuf {
    let next = |link: &PathBuf| {
        let target = link.parent()?.join(fs::read_link(link).ok()?);
        Some(fs::canonicalize(target.parent()?).ok()?.join(target.file_name()?))
    };
    let Some(target) = std::iter::successors(next(&path.to_owned()), next).take(MAX_LINKS).last()
    else {
        return path.to_owned();
    };
    let owner = User::find(user).ok().map(|user| user.credentials.uid.as_raw());
    match fs::symlink_metadata(&target) {
        Ok(found) if Some(found.uid()) != owner => path.to_owned(),
        _ => target,
    }
}

/// The kernel's limit.
const MAX_LINKS: usize = 40;

/// Rejects the options that identify the instance. Each of those has a separate parameter.
fn check(options: &[String]) -> Outcome {
    for (at, word) in options.iter().enumerate() {
        let before = at.checked_sub(1).and_then(|at| options.get(at)).map(String::as_str);
        let setting = match (before, word.strip_prefix("--").or_else(|| word.strip_prefix("-c"))) {
            (Some("-c"), _) => word.as_str(),
            (_, Some(setting)) => setting,
            _ => word.as_str(),
        };
        let name = setting.split('=').next().unwrap_or_default().replace('-', "_");
        let short = word.get(..2).unwrap_or_default();
        let taken = RESERVED_OPTIONS
            .iter()
            .find(|(option, _)| name.eq_ignore_ascii_case(option) || short == *option);
        if let Some((option, parameter)) = taken {
            return Err(Failure::configured(format!(
                "`options` may not hold {option}; use the parameter `{parameter}`"
            )));
        }
    }
    Ok(())
}

/// Options and settings that have a parameter of their own.
const RESERVED_OPTIONS: [(&str, &str); 6] = [
    ("-D", "datadir"),
    ("data_directory", "datadir"),
    ("config_file", "config"),
    ("-p", "port"),
    ("port", "port"),
    ("listen_addresses", "bind_address"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_a_parameter_is_refused_as_an_option() {
        let of = |line: &str| check(&shell_words::split(line).expect("words"));
        for (line, parameter) in [
            ("-D /x", "datadir"),
            ("-D/x", "datadir"),
            ("-c data_directory=/x", "datadir"),
            ("-cport=1", "port"),
            ("--listen-addresses=*", "bind_address"),
            ("-c Config_File=/x", "config"),
            ("-c work_mem=1MB -p 5", "port"),
        ] {
            assert!(of(line).expect_err(line).reason.contains(parameter), "{line}");
        }
        for line in ["", "-c work_mem=1MB", "--shared-buffers=1GB", "-N 5", "-c x=port=5"] {
            assert_eq!(of(line), Ok(()), "{line}");
        }
    }
}
