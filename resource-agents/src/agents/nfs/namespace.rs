//! The network namespace of a server with `address`.
//!
//! Groups cannot share a server. They would share its identity, client records and grace period, so
//! moving one group would break the other group's clients.
//!
//! The address is on an ipvlan link in L3S mode. The packets therefore pass the node's firewall and
//! routing table, and need no forwarding. ARP is left to the group's `vip`.

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::statfs::{NSFS_MAGIC, statfs};

use super::kernel;
use crate::agents::vip;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::{child, state_files};

const LINK: &str = "nfs0";
const NOTHING: Option<&str> = None;

pub(super) struct Namespace<'a> {
    call: &'a Call,
    address: IpAddr,
    /// As `ip netns` lists it.
    name: String,
    /// Holds the server's own `/run` and `/var/lib/nfs`, whose paths the programs cannot be told.
    files: PathBuf,
}

impl<'a> Namespace<'a> {
    pub(super) fn of(call: &'a Call, address: IpAddr) -> Result<Namespace<'a>, Failure> {
        let files = state_files::path(&call.context, "root")
            .map_err(|error| Failure::system("cannot create the state directory", &error))?;
        Ok(Namespace { call, address, name: format!("crm-{}", call.context.instance), files })
    }

    pub(super) fn exists(&self) -> bool {
        statfs(&self.path()).is_ok_and(|it| it.filesystem_type() == NSFS_MAGIC)
    }

    pub(super) fn validate(&self) -> Outcome {
        ip_program()?;
        let deadline = self.call.context.deadline;
        if !Path::new("/sys/module/ipvlan").exists()
            && let Some(modprobe) = child::find_tool("modprobe")
            && let Ok(found) = child::run(Command::new(modprobe).args(["-n", "ipvlan"]), deadline)
            && found.code.is_some_and(|code| code != 0)
        {
            return Err(Failure::installed("`address` needs the kernel module ipvlan"));
        }

        // The `vip` reports a missing interface.
        let Ok(parent) = self.parent() else { return Ok(()) };
        let macvlans = self.ip("-brief link show type macvlan")?;
        match macvlans.split_whitespace().find_map(|it| it.strip_suffix(&format!("@{parent}"))) {
            Some(other) => Err(Failure::installed(format!(
                "`address` needs an ipvlan link on {parent}, which has the macvlan link {other}"
            ))),
            None => Ok(()),
        }
    }

    /// Without a route, the server answers no client yet.
    pub(super) fn create(&self) -> Outcome {
        let Namespace { name, address, .. } = self;
        let parent = self.parent()?;
        if !self.exists() {
            let _ = fs::remove_file(self.path());
            let _ = fs::remove_dir_all(&self.files);
            self.ip(&format!("netns add {name}"))?;
        }
        if !self.has_link()? {
            self.ip(&format!(
                "link add link {parent} name {LINK} netns {name} type ipvlan mode l3s"
            ))?;
        }
        self.ip(&format!("-n {name} link set lo up"))?;
        self.ip(&format!("-n {name} link set {LINK} up"))?;
        self.ip(&format!("-n {name} address replace {address} dev {LINK}")).map(drop)
    }

    pub(super) fn connect(&self) -> Outcome {
        self.ip(&format!("-n {} route replace default dev {LINK}", self.name)).map(drop)
    }

    /// Call this inside. The link disappears with its parent, as when a bond is created anew.
    pub(super) fn check_connected(&self) -> Outcome {
        if self.ip("route show default")?.trim().is_empty() {
            return Err(Failure::generic(format!(
                "the server has lost its link at {}",
                self.address
            )));
        }
        Ok(())
    }

    /// The kernel would remove the link too, but only later.
    pub(super) fn remove(&self) -> Outcome {
        if self.has_link()? {
            self.ip(&format!("-n {} link delete {LINK}", self.name))?;
        }
        self.ip(&format!("netns delete {}", self.name))?;
        let _ = fs::remove_dir_all(&self.files);
        Ok(())
    }

    /// Runs `work` where the usual ports and paths are those of this server.
    pub(super) fn inside(&self, work: impl FnOnce() -> Outcome) -> Outcome {
        let failed = |error: io::Error| {
            Failure::system(format!("cannot use the namespace {}", self.name), &error)
        };
        let open = |kind: &str| File::open(format!("/proc/self/ns/{kind}")).map_err(failed);
        let own = [open("net")?, open("mnt")?];

        self.enter().map_err(failed)?;
        let outcome = work();
        for namespace in own {
            setns(namespace, CloneFlags::empty()).map_err(|error| failed(error.into()))?;
        }
        outcome
    }

    fn enter(&self) -> io::Result<()> {
        setns(File::open(self.path())?, CloneFlags::CLONE_NEWNET)?;
        unshare(CloneFlags::CLONE_NEWNS)?;
        // The unmounts of other groups have to take effect here too.
        mount(NOTHING, "/", NOTHING, MsFlags::MS_REC | MsFlags::MS_SLAVE, NOTHING)?;

        bind(&self.files.join("nfs"), Path::new("/var/lib/nfs"))?;
        for table in ["/var/lib/nfs/etab", "/var/lib/nfs/rmtab"] {
            File::options().append(true).create(true).open(table)?;
        }

        // The agent's own files are below /run, and must stay visible.
        let state_dir = &self.call.context.state_dir;
        let handle = File::open(state_dir)?;
        bind(&self.files.join("run"), Path::new("/run"))?;
        bind(Path::new(&format!("/proc/self/fd/{}", handle.as_raw_fd())), state_dir)?;

        for (kind, at) in [("nfsd", kernel::CONTROL), ("rpc_pipefs", kernel::PIPES)] {
            fs::create_dir_all(at)?;
            mount(Some(kind), at, Some(kind), MsFlags::empty(), NOTHING)?;
        }
        Ok(())
    }

    fn path(&self) -> PathBuf {
        Path::new("/run/netns").join(&self.name)
    }

    fn parent(&self) -> Result<String, Failure> {
        vip::interface_for(self.address, self.call.parameters.text("interface"))
    }

    fn has_link(&self) -> Result<bool, Failure> {
        Ok(self.ip(&format!("-n {} -brief link show", self.name))?.contains(LINK))
    }

    /// No name in the arguments can contain a space.
    fn ip(&self, arguments: &str) -> Result<String, Failure> {
        let mut command = Command::new(ip_program()?);
        command.args(arguments.split(' '));
        match child::run_for_output(&mut command, self.call.context.deadline, 1 << 16) {
            Ok((finished, output)) if finished.succeeded() => Ok(output),
            Ok((failed, _)) => {
                Err(Failure::generic(format!("ip {arguments}: {}", failed.summary())))
            }
            Err(error) => Err(Failure::system("cannot run ip", &error)),
        }
    }
}

/// Creates both directories if necessary.
pub(super) fn bind(source: &Path, at: &Path) -> io::Result<()> {
    fs::create_dir_all(source)?;
    fs::create_dir_all(at)?;
    Ok(mount(Some(source), at, NOTHING, MsFlags::MS_BIND, NOTHING)?)
}

fn ip_program() -> Result<PathBuf, Failure> {
    child::find_tool("ip")
        .ok_or_else(|| Failure::installed("the program ip was not found; install iproute2"))
}
