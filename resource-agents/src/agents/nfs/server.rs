//! The server as its parameters describe it.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::export_list::{self, Directory};
use crate::agents::filesystem::resolved_mount_point;
use crate::contract::{Failure, Parameters};

/// The kernel's bounds, in seconds.
const GRACE: std::ops::RangeInclusive<u64> = 10..=3600;
const THREADS: std::ops::RangeInclusive<u32> = 1..=1024;

#[derive(Debug)]
pub(super) struct Server {
    /// The mount point of the volume that holds `state`.
    pub(super) mount: PathBuf,
    /// All mount points: as configured, and with symlinks resolved, as the export table lists them
    /// after a reload.
    pub(super) mounts: Vec<PathBuf>,
    pub(super) directories: Vec<Directory>,
    pub(super) state: PathBuf,
    pub(super) threads: u32,
    pub(super) grace: Duration,
    /// Set if the server has a network namespace of its own.
    pub(super) address: Option<IpAddr>,
    pub(super) nfs3: bool,
}

impl Server {
    pub(super) fn new(parameters: &Parameters) -> Result<Server, Failure> {
        let mut server = Server::as_written(parameters)?;
        for mount in server.mounts.clone() {
            let resolved = resolved_mount_point(&mount)?;
            for directory in server.directories.iter_mut().filter(|it| it.mount == mount) {
                let relative = directory.configured.strip_prefix(&mount).unwrap_or(Path::new(""));
                let below = resolved.join(relative);
                // The directory does not exist on a node where the volume is not mounted.
                directory.resolved = fs::canonicalize(&below).unwrap_or(below);
            }
            server.mounts.extend((resolved != mount).then_some(resolved));
        }
        Ok(server)
    }

    /// Without following the links on this machine.
    pub(super) fn as_written(parameters: &Parameters) -> Result<Server, Failure> {
        let mount = PathBuf::from(parameters.required("mount")?);
        let others = parameters.text("other_mounts").unwrap_or_default().split_whitespace();
        let mounts = Vec::from_iter([mount.clone()].into_iter().chain(others.map(PathBuf::from)));
        if mounts.iter().any(|it| it.is_relative()) {
            return Err(Failure::configured("`other_mounts` must be absolute paths"));
        }
        let directories = export_list::parse(parameters, &mounts)?;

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

        let address = parameters.text("address").map(|_| parameters.address("address"));
        let server = Server {
            state: parameters.text("state").map_or_else(|| mount.join(".crm-nfs"), PathBuf::from),
            address: address.transpose()?.map(|(ip, _)| ip),
            nfs3: parameters.boolean("nfs3"),
            directories,
            mount,
            mounts,
            threads,
            grace,
        };
        server.check_address().map(|()| server)
    }

    /// For `rpc.nfsd` and `rpc.mountd`.
    pub(super) fn version_options(&self) -> [&'static str; 2] {
        [if self.nfs3 { "--nfs-version" } else { "--no-nfs-version" }, "3"]
    }

    fn check_address(&self) -> Result<(), Failure> {
        let mut clients = self.directories.iter().flat_map(|it| &it.clients);
        let uses_kerberos = clients.clone().any(|it| it.options.contains("krb5"));
        match (self.address, clients.find(|it| it.name != "*" && !it.is_address())) {
            (None, _) if self.nfs3 => Err(Failure::configured(
                "`nfs3` needs `address`, because the locks of NFS 3 belong to the server's address",
            )),
            // The answers to the node's neighbour solicitations would go to the server's namespace.
            (Some(IpAddr::V6(_)), _) => Err(Failure::configured(
                "`address` must be an IPv4 address; only a server without it can serve IPv6",
            )),
            (Some(_), _) if uses_kerberos => {
                Err(Failure::configured("a server with `address` cannot use Kerberos"))
            }
            (Some(_), Some(client)) => Err(Failure::configured(format!(
                "a server with `address` cannot look up {:?}; write an address, a network or `*`",
                client.name
            ))),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Nfs;
    use super::*;
    use crate::contract::Agent;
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
    fn exports_have_the_syntax_and_the_defaults_of_etc_exports() {
        let text = "# comment\n/data/a/ ::1(rw) \\\n  *\n\"/more/c d\" -rw one two(ro) # comment";
        let server = server(&[("exports", text), ("other_mounts", "/more")]).expect("fits");
        let exports = server.directories.iter().flat_map(|directory| {
            let path = directory.configured.display();
            directory.clients.iter().map(move |it| format!("{path} {} {}", it.name, it.options))
        });
        let expected = [
            "/data/a 10.0.0.0/24 rw,sync,no_subtree_check",
            "/data/a ::1 ro,sync,no_subtree_check,rw",
            "/data/a * ro,sync,no_subtree_check",
            "/data/b 10.0.0.0/24 rw,sync,no_subtree_check",
            "/more/c d one ro,sync,no_subtree_check,rw",
            "/more/c d two ro,sync,no_subtree_check,rw,ro",
        ];
        assert_eq!(Vec::from_iter(exports), expected);
    }

    #[test]
    fn invalid_parameters_are_refused() {
        for (name, value, expected) in [
            ("directories", "/other", "below `mount`"),
            ("directories", "/data/../etc", "below `mount`"),
            ("directories", "/database", "below `mount`"),
            ("exports", r"/data/a\012b *(ro)", "control characters"),
            ("exports", r"/data/\377 *(ro)", "UTF-8"),
            ("exports", r"/data/\056\056/etc *(ro)", "below `mount`"),
            ("directories", "' '", "below `mount`"),
            ("clients", "10.0.0.1(rw)", "`clients`"),
            ("clients", "-a", "`clients`"),
            ("clients", "'", "`clients`"),
            ("options", "rw,async", "async"),
            ("options", "rw,fsid=7", "fsid"),
            ("exports", "/data/c 10.0.0.1 (rw)", "no space"),
            ("exports", "/data/c 10.0.0.1(rw, sync)", "no space"),
            ("exports", "/data/c 10.0.0.1(rw,async)", "async"),
            ("exports", "/data/c *(rw,no_rot_squash)", "no_rot_squash"),
            ("exports", "/data/c", "no clients"),
            ("exports", "10.0.0.1(rw)", "begin with a directory"),
            ("exports", "/data/a/ 10.0.0.0/24(ro)", "twice"),
            ("exports", "/other/c *(ro)", "below `mount`"),
            ("exports", "/data/c 10.0.0.0/33", "not a network"),
            ("clients", "10.0.0.300/24", "not a network"),
            ("address", "2001:db8::1", "IPv4"),
            ("nfs3", "true", "needs `address`"),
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
