//! `nfs`: exports directories of the group's volume through the kernel's NFS server.
//!
//! The kernel has one NFS server for each network namespace, and this agent starts and stops it.
//! Clients survive a takeover because:
//! - `nfsdcld` records them on the volume, so the new node lets exactly those reclaim their state;
//! - the server keeps its name (see `server_scope`), so they try to reclaim it;
//! - each directory has a fixed `fsid`, derived from its path, so file handles stay valid.

mod export_list;
mod export_words;
mod exports;
mod helper_daemons;
mod kernel;
mod namespace;
mod nfs3;
mod probe;
mod server;
mod server_scope;
mod start;
mod status;
mod stop;

use crate::contract::{Action, Agent, Call, Exit, Failure, Outcome, Parameters};
use std::path::PathBuf;

use crate::metadata::{Kind, Listens, MetaData, Parameter};
use crate::shared::child;
use namespace::Namespace;
use server::Server;

pub(crate) struct Nfs;

impl Agent for Nfs {
    const NAME: &str = "nfs";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "Directories exported by NFS".to_owned(),
            long_description: "Runs the kernel's NFS server with `rpc.mountd` and `nfsdcld`, and \
                 exports the directories. Clients are recorded on the volume. After a takeover they \
                 can reclaim their open files and locks during `grace`, before any other client gets \
                 them. Put the address that clients use after this resource in the group."
                .to_owned(),
            primary: Some("directories".to_owned()),
            parameters: vec![
                Parameter::new(
                    "directories",
                    Kind::String,
                    "The directories to export, separated by spaces. Each must be on a volume",
                ),
                Parameter::new(
                    "clients",
                    Kind::String,
                    "The allowed clients, separated by spaces: addresses, networks \
                     (10.0.0.0/24), names or `*`",
                ),
                Parameter::new(
                    "exports",
                    Kind::String,
                    "Directories with their own clients and options, as in /etc/exports",
                ),
                Parameter::new("mount", Kind::Path, "The mount point of the volume").required(),
                Parameter::new(
                    "other_mounts",
                    Kind::String,
                    "The mount points of further volumes, separated by spaces",
                ),
                Parameter::new(
                    "address",
                    Kind::Address,
                    "An address of the group. It gets a server of its own, and serves only NFS",
                )
                .unique(),
                Parameter::new("interface", Kind::String, "The interface of `address`"),
                Parameter::new("nfs3", Kind::Boolean, "Serve NFS 3 too; needs `address`")
                    .default("false"),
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
            listens: Some(Listens {
                default_port: Some(2049),
                default_unless: Some("address".to_owned()),
                ..Listens::default()
            }),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        if parameters.text("exports").is_some_and(export_words::has_unclosed_quote) {
            return Err(Failure::configured(
                "`exports` has a quote that is not closed on its line",
            ));
        }
        Server::as_written(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        let server = Server::new(&call.parameters)?;
        let namespace = server.address.map(|address| Namespace::of(call, address)).transpose()?;
        match (call.action, namespace) {
            (Action::MetaData, _) => Ok(()),
            (Action::Validate, namespace) => {
                call.report_unchecked("its exports are on a volume of the group");
                let mut tools = TOOLS.iter().chain(NFS3_TOOLS.iter().filter(|_| server.nfs3));
                tools.try_for_each(|name| tool(name).map(|_| ()))?;
                namespace.map_or(Ok(()), |it| it.validate())
            }

            (Action::Start, None) => start::start(call, &server),
            (Action::Start, Some(namespace)) => {
                namespace.create()?;
                namespace.inside(|| start::start(call, &server))?;
                namespace.connect()
            }

            (Action::Status, None) => status::status(call, &server),
            (Action::Status, Some(namespace)) if namespace.exists() => namespace.inside(|| {
                // A namespace without a server still has to be removed by a stop.
                status::status(call, &server)
                    .map_err(|it| Failure { exit: Exit::Generic, ..it })?;
                namespace.check_connected()
            }),
            (Action::Status, Some(_)) => status::without_namespace(call),

            (Action::Stop, None) => stop::stop(call, &server),
            (Action::Stop, Some(namespace)) if namespace.exists() => {
                // The start may have failed to enter it, as on a kernel without an NFS server.
                if helper_daemons::HelperDaemons::load(call)?.is_ours() {
                    namespace.inside(|| stop::stop(call, &server))?;
                }
                namespace.remove()
            }
            (Action::Stop, Some(_)) => stop::stop_helpers(call),
        }
    }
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
const NFS3_TOOLS: [&str; 4] = ["rpcbind", "rpcinfo", "rpc.statd", "sm-notify"];
