//! Serves a managed `ocf:heartbeat:redis`, with the parameters and defaults of that agent.

use std::path::{Path, PathBuf};

use super::server::Server;
use super::{ACTIONS, Instance, Route, default_config, run_optional};
use crate::contract::{Agent, Call, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::replicated::actions;

const PARAMETERS: [(&str, &str); 9] = [
    ("bin", "/usr/bin/redis-server"),
    ("config", ""),
    ("user", "redis"),
    ("rundir", "/var/run/redis"),
    ("pidfile_name", "redis-server.pid"),
    ("socket_name", "redis.sock"),
    ("port", "6379"),
    ("tunnel_host", "127.0.0.1"),
    ("tunnel_port_map", ""),
];

pub(crate) struct OcfRedis;

impl Agent for OcfRedis {
    const NAME: &str = "ocf-redis";
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        let parameter = |(name, default): (&str, &str)| match default {
            "" => Parameter::new(name, Kind::String, "As for the OCF agent"),
            _ => Parameter::new(name, Kind::String, "As for the OCF agent").default(default),
        };
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "The agent `redis` under its OCF name".to_owned(),
            parameters: PARAMETERS.map(parameter).into(),
            other_parameters: true,
            roles: true,
            actions: MetaData::usual_actions_and(&ACTIONS),
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        actions::run(call, &server(call))
    }

    fn run_optional(action: &str, call: &Call) -> Outcome {
        run_optional(action, &server(call))
    }
}

fn server(call: &Call) -> Server<'_> {
    let text = |name: &str| call.parameters.text(name).unwrap_or_default().to_owned();
    let in_rundir = |name: &str| Path::new(&text("rundir")).join(text(name));
    let route = match call.parameters.text("tunnel_port_map") {
        Some(ports) => Route::Tunnel { host: text("tunnel_host"), ports: ports.replace(' ', "") },
        None => Route::Name { port: text("port").parse().unwrap_or_default() },
    };
    let config = call.parameters.text("config").map(PathBuf::from);
    let instance = Instance {
        config: config.unwrap_or_else(|| default_config("redis")),
        program: text("bin"),
        user: text("user"),
        socket: in_rundir("socket_name"),
        pid_file: in_rundir("pidfile_name"),
        login: None,
        password_file: None,
        route,
    };
    Server::new(call, instance)
}
