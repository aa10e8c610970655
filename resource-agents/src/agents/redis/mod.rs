//! `redis`: a Redis or Valkey server as a managed service.
//!
//! The server starts as a replica of nobody, so that no replica can copy data that the cluster has
//! not compared yet.

mod append_log;
mod client;
mod config_file;
mod data_directory;
mod data_files;
mod data_position;
mod drain;
pub(crate) mod ocf_name;
mod old_files;
mod private_server;
mod replication;
mod server;
mod snapshot;
mod start;
mod stop;

use std::path::{Path, PathBuf};

use crate::contract::{Agent, Call, Failure, Outcome};
use crate::metadata::{DEMOTE, DRAIN, Kind, MetaData, PROMOTE, Parameter};
use crate::replicated::actions;
use crate::shared::child;
use server::Server;

/// The actions beside those of every agent.
const ACTIONS: [&str; 3] = [PROMOTE, DEMOTE, DRAIN];
/// The names of the server, in order of preference.
const FLAVOURS: [&str; 2] = ["redis", "valkey"];

pub(crate) struct Redis;

impl Agent for Redis {
    const NAME: &str = "redis";

    fn meta_data() -> MetaData {
        let path = |name, text| Parameter::new(name, Kind::Path, text);
        let text = |name, text| Parameter::new(name, Kind::String, text);
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A Redis or Valkey server with replicas".to_owned(),
            long_description: "It runs only as a managed service, with `sync: off`. In the \
                defaults, NAME is `redis`, or `valkey` for that server."
                .to_owned(),
            parameters: vec![
                path("config", "The server's configuration; by default /etc/NAME/NAME.conf")
                    .unique(),
                text("program", "The server program; by default redis-server or valkey-server"),
                text("user", "The user that the server runs as; by default NAME"),
                path("socket", "The server's socket; by default /run/NAME/CONFIG.sock"),
                path("pid_file", "The server's pid file; by default /run/NAME/CONFIG-server.pid"),
                text("login", "The ACL user of the agent; by default the default user"),
                path("password_file", "A file with the agent's password; by default `requirepass`"),
            ],
            roles: true,
            ranks_by_score: true,
            actions: MetaData::usual_actions_and(&ACTIONS),
            never_stateless: true,
            units: ["redis", "redis-server", "valkey", "valkey-server"].map(String::from).into(),
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        if call.context.roles.peers.is_none() && call.action == crate::contract::Action::Start {
            return Err(Failure::configured(
                "`redis` runs only as a managed service; in a group, use `systemd:redis-server`",
            ));
        }
        actions::run(call, &Server::new(call, Instance::new(call)))
    }

    fn run_optional(action: &str, call: &Call) -> Outcome {
        run_optional(action, &Server::new(call, Instance::new(call)))
    }
}

fn run_optional(action: &str, server: &Server<'_>) -> Outcome {
    match action {
        PROMOTE => actions::promote(server.call, server),
        DEMOTE => actions::stop(server.call, server),
        _ => drain::drain(server),
    }
}

/// The instance as configured.
struct Instance {
    config: PathBuf,
    program: String,
    user: String,
    socket: PathBuf,
    pid_file: PathBuf,
    login: Option<String>,
    password_file: Option<PathBuf>,
    route: Route,
}

/// How a replica reaches its primary.
enum Route {
    /// At the node's first link, and the port of this node's own server.
    FirstLink,
    /// At the node's name, if that resolves, and else at its first link.
    Name { port: u16 },
    /// Through a local port for each node, listed as `NODE:PORT;NODE:PORT`.
    Tunnel { host: String, ports: String },
}

impl Instance {
    fn new(call: &Call) -> Instance {
        let text = |name: &str| call.parameters.text(name).map(str::to_owned);
        let path = |name: &str| call.parameters.text(name).map(PathBuf::from);
        let flavour = flavour(text("program").or(text("config")).as_deref());
        let config = path("config").unwrap_or_else(|| default_config(flavour));

        // Instances with different configuration files get different sockets.
        let stem = config.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let in_run = |ending: &str| PathBuf::from(format!("/run/{flavour}/{stem}{ending}"));
        Instance {
            program: text("program").unwrap_or_else(|| format!("{flavour}-server")),
            user: text("user").unwrap_or_else(|| flavour.to_owned()),
            socket: path("socket").unwrap_or_else(|| in_run(".sock")),
            pid_file: path("pid_file").unwrap_or_else(|| in_run("-server.pid")),
            login: text("login"),
            password_file: path("password_file"),
            route: Route::FirstLink,
            config,
        }
    }
}

/// The server that a file is named after, or else the first one that is installed.
fn flavour(file: Option<&str>) -> &'static str {
    let name = file.and_then(|it| it.rsplit('/').next()).unwrap_or_default();
    // Valkey can install links with the names of Redis, but it creates no such user.
    let is_installed = |flavour: &&str| {
        child::find_tool(format!("{flavour}-server")).is_some() && default_config(flavour).exists()
    };
    let named = FLAVOURS.into_iter().find(|flavour| name.starts_with(flavour));
    named
        .filter(is_installed)
        .or_else(|| FLAVOURS.into_iter().find(is_installed))
        .unwrap_or("redis")
}

fn default_config(flavour: &str) -> PathBuf {
    let older = format!("/etc/{flavour}.conf");
    if Path::new(&older).is_file() { older } else { format!("/etc/{flavour}/{flavour}.conf") }
        .into()
}
