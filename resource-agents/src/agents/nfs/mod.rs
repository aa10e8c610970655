//! `nfs`: exports directories of the group's volume through the kernel's NFS server (version 4).
//!
//! The kernel has a single NFS server, so a node runs at most one such resource, and this agent
//! starts and stops the server. Clients survive a takeover because:
//! - `nfsdcld` records them on the volume, so the new node lets exactly those reclaim their state;
//! - the server keeps its name (see `server_scope`), so they try to reclaim it;
//! - each directory has a fixed `fsid`, derived from its path, so file handles stay valid.

mod exports;
mod helper_daemons;
mod kernel;
mod probe;
mod server_scope;
mod start;
mod status;
mod stop;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::agents::Agent;
use crate::agents::filesystem::resolved_mount_point;
use crate::contract::{Action, Call, Failure, Outcome, Parameters};
use crate::metadata::{Kind, Listens, MetaData, Parameter};
use crate::shared::child;
use crate::supervised::shell_words;

pub(crate) struct Nfs;

impl Agent for Nfs {
    const NAME: &str = "nfs";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "Directories exported by NFS version 4".to_owned(),
            long_description: "Runs the kernel's NFS server (one per node) with `rpc.mountd` and `nfsdcld`, and \
                 exports the directories. Clients are recorded on the volume. After a takeover they \
                 can reclaim their open files and locks during `grace`, before any other client gets \
                 them. Put the address that clients use after this resource in the group."
                .to_owned(),
            primary: Some("directories".to_owned()),
            parameters: vec![
                Parameter::new(
                    "directories",
                    Kind::String,
                    "The directories to export, separated by spaces. Each must be on the filesystem at `mount`",
                )
                .required(),
                Parameter::new(
                    "clients",
                    Kind::String,
                    "The allowed clients, separated by spaces: addresses, networks (10.0.0.0/24), names or `*`",
                )
                .required(),
                Parameter::new("mount", Kind::Path, "The mount point of the volume").required(),
                Parameter::new(
                    "options",
                    Kind::String,
                    "Export options as in exports(5), except `async` and `fsid`",
                )
                .default("rw,sync,no_subtree_check"),
                Parameter::new(
                    "state",
                    Kind::Path,
                    "The directory on the volume in which clients are recorded; by default `.crm-nfs` \
                     at the mount point. Created if it is missing",
                ),
                Parameter::new("threads", Kind::Integer, "The number of server threads").default("8"),
                Parameter::new(
                    "grace",
                    Kind::Duration,
                    "The time that clients have after a start to reclaim their state, from 10 s to an \
                     hour. Also the lease time of a silent client",
                )
                .default("15s"),
            ],
            never_stateless: true,
            units: ["nfs-server", "nfs-kernel-server"].map(String::from).into(),
            // A node has one NFS server, so two of these cannot share a node.
            listens: Some(Listens { default_port: Some(2049), ..Listens::default() }),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        Server::as_written(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        let server = Server::new(&call.parameters)?;
        match call.action {
            Action::MetaData => Ok(()),
            Action::Start => start::start(call, &server),
            Action::Status => status::status(call, &server),
            Action::Stop => stop::stop(call, &server),
            Action::Validate => {
                call.report_unchecked("its exports are on a volume of the group");
                TOOLS.iter().try_for_each(|name| tool(name).map(|_| ()))
            }
        }
    }
}

/// The server as configured.
#[derive(Debug)]
struct Server {
    mount: PathBuf,
    /// `mount` with symlinks resolved, as the export table lists it after a reload.
    resolved_mount: PathBuf,
    directories: Vec<Directory>,
    clients: Vec<String>,
    options: String,
    state: PathBuf,
    threads: u32,
    grace: Duration,
}

/// A directory to export.
#[derive(Debug)]
struct Directory {
    /// The path as configured. It is the same on every node, so the `fsid` is derived from it.
    configured: PathBuf,
    resolved: PathBuf,
}

impl Server {
    fn new(parameters: &Parameters) -> Result<Server, Failure> {
        let mut server = Server::as_written(parameters)?;
        server.resolved_mount = resolved_mount_point(&server.mount)?;
        for Directory { configured, resolved } in &mut server.directories {
            let relative = configured.strip_prefix(&server.mount).unwrap_or(configured);
            let below = server.resolved_mount.join(relative);
            // The directory does not exist on a node where the volume is not mounted.
            *resolved = fs::canonicalize(&below).unwrap_or(below);
        }
        Ok(server)
    }

    /// Without following the links on this machine.
    fn as_written(parameters: &Parameters) -> Result<Server, Failure> {
        let mount = PathBuf::from(parameters.required("mount")?);
        let list = |name: &str| {
            let words = shell_words::split(parameters.required(name)?)
                .map_err(|error| Failure::configured(format!("`{name}`: {error}")))?;
            match words.is_empty() {
                true => Err(Failure::configured(format!("`{name}` is empty"))),
                false => Ok(words),
            }
        };
        let directories: Vec<PathBuf> =
            list("directories")?.into_iter().map(PathBuf::from).collect();
        for directory in &directories {
            let plain = directory.to_str().is_some_and(|text| {
                text.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '"' | '\\'))
            });
            if !plain || !directory.starts_with(&mount) || has_dots(directory) {
                return Err(Failure::configured(format!(
                    "`directories` must be paths below `mount` ({}) without spaces, found {:?}",
                    mount.display(),
                    directory.display().to_string()
                )));
            }
        }
        let clients = list("clients")?;
        let fits = |c: char| c.is_ascii_graphic() && !matches!(c, '(' | ')' | '"' | ',' | '\\');
        if let Some(bad) =
            clients.iter().find(|client| client.starts_with('-') || !client.chars().all(fits))
        {
            return Err(Failure::configured(format!(
                "`clients` must be addresses, networks, names or `*`, found {bad:?}"
            )));
        }
        let options = parameters.required("options")?;
        exports::check_options(options)?;
        let grace = parameters.duration("grace");
        if !GRACE.contains(&grace.as_secs()) || grace.subsec_nanos() != 0 {
            return Err(Failure::configured(format!(
                "`grace` must be whole seconds, {} to {}, found {}s",
                GRACE.start(),
                GRACE.end(),
                grace.as_secs_f64()
            )));
        }
        let threads = parameters.integer("threads").unwrap_or(0);
        let threads = u32::try_from(threads)
            .ok()
            .filter(|threads| THREADS.contains(threads))
            .ok_or_else(|| {
                Failure::configured(format!(
                    "`threads` must be {} to {}, found {threads}",
                    THREADS.start(),
                    THREADS.end()
                ))
            })?;
        let state = parameters.text("state").map(PathBuf::from);
        let resolved_mount = mount.clone();
        let directories = directories
            .into_iter()
            .map(|configured| Directory { resolved: configured.clone(), configured });
        Ok(Server {
            state: state.unwrap_or_else(|| mount.join(".crm-nfs")),
            options: options.to_owned(),
            directories: directories.collect(),
            mount,
            resolved_mount,
            clients,
            threads,
            grace,
        })
    }
}

impl Server {
    /// The mount point as configured and as resolved.
    fn mounts(&self) -> [&Path; 2] {
        [&self.mount, &self.resolved_mount]
    }
}

fn has_dots(path: &Path) -> bool {
    path.components().any(|part| part == std::path::Component::ParentDir)
}

/// A program of the distribution's NFS server.
fn tool(name: &str) -> Result<PathBuf, Failure> {
    child::find_tool(name).ok_or_else(|| {
        Failure::installed(format!(
            "the program {name} was not found; install nfs-kernel-server or nfs-utils"
        ))
    })
}

/// Key in the start record for the resolved mount point. A symlink may change before the stop.
const EXPORTED_BELOW: &str = "exported-below";
const TOOLS: [&str; 4] = ["rpc.nfsd", "rpc.mountd", "nfsdcld", "exportfs"];
/// The kernel's bounds, in seconds.
const GRACE: std::ops::RangeInclusive<u64> = 10..=3600;
const THREADS: std::ops::RangeInclusive<u32> = 1..=1024;

#[cfg(test)]
mod tests {
    use super::*;
    use crm_collections::SortedMap;

    fn server(given: &[(&str, &str)]) -> Result<Server, Failure> {
        let usual =
            [("directories", "/data/a /data/b"), ("clients", "10.0.0.0/24"), ("mount", "/data")];
        let given: SortedMap<String, String> = usual
            .iter()
            .chain(given)
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        Server::new(&Parameters::checked(&Nfs::meta_data(), given)?)
    }

    #[test]
    fn state_lies_on_the_volume_and_the_grace_is_short() {
        let server = server(&[]).expect("fits");
        assert_eq!(server.state, PathBuf::from("/data/.crm-nfs"));
        assert_eq!((server.grace, server.threads), (Duration::from_secs(15), 8));
        assert_eq!(server.directories.len(), 2);
    }

    #[test]
    fn invalid_parameters_are_refused() {
        for (name, value, expected) in [
            ("directories", "/other", "below `mount`"),
            ("directories", "/data/../etc", "below `mount`"),
            ("directories", "/database", "below `mount`"),
            ("directories", "'/data/a b'", "without spaces"),
            ("directories", "' '", "below `mount`"),
            ("clients", "10.0.0.1(rw)", "`clients`"),
            ("clients", "-a", "`clients`"),
            ("clients", "'", "`clients`"),
            ("options", "rw,async", "async"),
            ("options", "rw,fsid=7", "fsid"),
            ("grace", "5s", "`grace`"),
            ("grace", "10500ms", "`grace`"),
            ("grace", "2h", "`grace`"),
            ("threads", "0", "`threads`"),
            ("threads", "-8", "`threads`"),
        ] {
            let failure = server(&[(name, value)]).expect_err(value);
            assert!(failure.reason.contains(expected), "{name} {value}: {failure}");
        }
    }
}
