//! `mysql`: one instance of MariaDB or MySQL.
//!
//! An instance is identified by its data directory. Start waits until the server answers a query on
//! its socket. Stop succeeds once no server uses the directory, including servers that we did not
//! start. In a group, a data directory is never created, initialised or repaired. `managed` has what
//! a service with replicas adds.

pub(crate) mod client;
mod datadir;
pub(crate) mod managed;
mod planned_move;
mod servers;
mod stale_files;
mod start;
mod status;
mod stop;

use crm_text::shell_words;

use crate::metadata::{ClaimKind, DRAIN, Kind, Listens, MetaData, PREPARE, Parameter, UNPREPARE};
use crate::shared::preparation::Preparation;
use std::path::PathBuf;

use crate::confinement::apparmor::Profile;
use crate::contract::{Action, Agent, Call, Failure, Outcome, Parameters};
use crate::replicated::actions;
use crate::shared::child;

const MOVE_ACTIONS: [&str; 3] = [PREPARE, UNPREPARE, DRAIN];

pub(crate) struct Mysql;

impl Agent for Mysql {
    const NAME: &str = "mysql";
    const LISTEN_SETTING: Option<&str> = Some("`bind_address`");

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A MariaDB or MySQL server".to_owned(),
            long_description:
                "One instance, identified by its data directory, socket and port. It counts as \
             started when it answers a query on its socket, and as stopped when no server uses \
             the data directory. MariaDB can also run as a managed service with replicas."
                    .to_owned(),
            primary: Some("datadir".to_owned()),
            parameters: [
                Parameter::new("datadir", Kind::Path, "The data directory")
                    .claim(ClaimKind::Directory)
                    .required()
                    .unique(),
                Parameter::new(
                    "mount",
                    Kind::Path,
                    "The mount point that must contain the data directory; otherwise a start is refused",
                ),
                Parameter::new(
                    "socket",
                    Kind::Path,
                    "The server's socket; by default `mysqld.sock` in the data directory",
                )
                .unique(),
                Parameter::new(
                    "port",
                    Kind::Integer,
                    "The TCP port; by default the one in the server's configuration, or 3306",
                )
                .claim(ClaimKind::Port),
                Parameter::new("bind_address", Kind::String, "The address to listen on"),
                Parameter::new(
                    "config",
                    Kind::Path,
                    "The only option file that the server reads; by default the system's usual ones",
                ),
                Parameter::new(
                    "options",
                    Kind::String,
                    "More options for the server, quoted as in a shell. Do not put passwords here: \
                 every user of the machine can see them",
                ),
                Parameter::new("user", Kind::String, "The user that the server runs as")
                    .default("mysql"),
                Parameter::new(
                    "program",
                    Kind::String,
                    "The server program; by default mariadbd or mysqld",
                ),
                Parameter::new(
                    "client_options",
                    Kind::Path,
                    "An option file for the health check, with `user` and `password` under \
                 `[client]`; by default it logs in as root on the socket, without a password",
                ),
                Parameter::new(
                    "pid_file",
                    Kind::Path,
                    "The server's pid file; by default `mysqld.pid` in the data directory",
                )
                .unique(),
                Parameter::new(
                    "log_file",
                    Kind::Path,
                    "The file for its output; by default a file in the state directory that `status` \
                 truncates",
                ),
                Parameter::new(
                    "stop_timeout",
                    Kind::Duration,
                    "How long it may take to shut down before it is killed; by default 80% of the \
                 stop's timeout",
                ),
            ]
            .into_iter()
            .chain(managed::parameters())
            .collect(),
            roles: true,
            ranks_by_score: true,
            actions: MetaData::usual_actions_and(&[&managed::ACTIONS[..], &MOVE_ACTIONS].concat()),
            never_stateless: true,
            units: ["mariadb", "mysql", "mysqld"].map(String::from).into(),
            listens: Some(Listens {
                default_port: Some(3306),
                default_unless: Some("config".to_owned()),
                address: Some("bind_address".to_owned()),
                disabled_by: [(
                    "options".to_owned(),
                    ["--skip-networking", "--skip_networking"].map(String::from).into(),
                )]
                .into(),
            }),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        Instance::new(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        let instance = Instance::new(&call.parameters)?;
        if call.context.roles.peers.is_some() {
            return actions::run(call, &managed::Server::new(call, instance));
        }
        match call.action {
            Action::MetaData => Ok(()),
            Action::Start => start::start(call, &instance),
            Action::Status => status::status(call, &instance)
                .map(|()| planned_move::restore_if_abandoned(call, &instance)),
            Action::Stop => stop::stop(call, &instance).map(|()| Preparation::end(call)),
            Action::Validate => instance.validate(call),
        }
    }

    fn run_optional(action: &str, call: &Call) -> Outcome {
        managed::Server::new(call, Instance::new(&call.parameters)?).run_optional(action)
    }
}

/// The instance as configured.
#[derive(Clone)]
pub(crate) struct Instance {
    datadir: PathBuf,
    mount: Option<PathBuf>,
    socket: PathBuf,
    pid_file: PathBuf,
    port: Option<u16>,
    bind_address: Option<String>,
    config: Option<PathBuf>,
    options: Vec<String>,
    user: String,
    program: Option<String>,
    client_program: Option<String>,
    client_options: Option<PathBuf>,
    /// The agent's login, if it is neither root nor in `client_options`.
    account: Option<client::Account>,
    log_file: Option<PathBuf>,
}

impl Instance {
    fn new(parameters: &Parameters) -> Result<Instance, Failure> {
        let path = |name: &str| parameters.text(name).map(PathBuf::from);
        let datadir = PathBuf::from(parameters.required("datadir")?);
        let socket = path("socket").unwrap_or_else(|| datadir.join("mysqld.sock"));
        let length = socket.as_os_str().len();
        if length > MAX_SOCKET_PATH {
            return Err(Failure::configured(format!(
                "the path of the socket may have {MAX_SOCKET_PATH} bytes, found {length}: {}; set \
                 `socket`",
                socket.display()
            )));
        }
        let port = parameters
            .integer("port")
            .map(|port| {
                u16::try_from(port).ok().filter(|port| *port > 0).ok_or_else(|| {
                    Failure::configured(format!("`port` must be 1 to 65535, found {port}"))
                })
            })
            .transpose()?;
        let options = shell_words::split(parameters.text("options").unwrap_or_default())
            .map_err(|error| Failure::configured(format!("`options`: {error}")))?;
        // Options that identify the instance must be set only through their parameters.
        for (option, parameter) in RESERVED_OPTIONS {
            if options.iter().any(|word| word == option || word.starts_with(&format!("{option}=")))
            {
                return Err(Failure::configured(format!(
                    "`options` must not contain {option}; use the parameter `{parameter}`"
                )));
            }
        }
        Ok(Instance {
            mount: path("mount"),
            pid_file: path("pid_file").unwrap_or_else(|| datadir.join("mysqld.pid")),
            socket,
            port,
            bind_address: parameters.text("bind_address").map(str::to_owned),
            config: path("config"),
            options,
            user: parameters.text("user").unwrap_or("mysql").to_owned(),
            program: parameters.text("program").map(str::to_owned),
            client_program: None,
            client_options: path("client_options"),
            account: None,
            log_file: path("log_file"),
            datadir,
        })
    }

    /// The server to run.
    fn program(&self) -> Result<PathBuf, Failure> {
        match &self.program {
            Some(name) if name.contains('/') => {
                Some(PathBuf::from(name)).filter(|path| child::is_executable(path))
            }
            Some(name) => child::find_tool(name),
            None => SERVERS.iter().find_map(child::find_tool),
        }
        .ok_or_else(|| {
            let wanted = self.program.clone().unwrap_or_else(|| SERVERS.join(" or "));
            Failure::installed(format!(
                "the program {wanted} was not found; install mariadb-server or mysql-server"
            ))
        })
    }

    /// The option for the server's own file. It must be the first argument.
    fn defaults_file(&self) -> Option<String> {
        self.config.as_ref().map(|config| format!("--defaults-file={}", config.display()))
    }

    fn check_confinement(&self) -> Outcome {
        let profile = Profile::of(&self.program()?);
        let denial = profile.and_then(|it| it.denial(&self.datadir, self.config.as_deref()));
        denial.map_or(Ok(()), |denial| Err(Failure::installed(denial)))
    }

    /// Checks everything that does not need the data volume, which may be mounted on another node.
    fn validate(&self, call: &Call) -> Outcome {
        if self.program.as_ref().is_none_or(|name| call.can_check_program(name)) {
            self.program()?;
            self.check_confinement()?;
        }
        client::program(self)?;
        crate::supervised::user::User::find(&self.user)?;
        call.require_files(&["config", "client_options", "password_file"])?;
        if call.context.absent.is_on_standby() {
            self.check_port_is_free(call)?;
        }
        if call.can_check(&self.datadir) && call.context.absent.is_on_standby() {
            datadir::check(self)?;
            datadir::check_access(self)?;
        }
        Ok(())
    }
}

/// The names of the server program, in order of preference.
const SERVERS: [&str; 2] = ["mariadbd", "mysqld"];

/// Options that have a parameter of their own.
const RESERVED_OPTIONS: [(&str, &str); 9] = [
    ("--datadir", "datadir"),
    ("-h", "datadir"),
    ("--socket", "socket"),
    ("--port", "port"),
    ("-P", "port"),
    ("--bind-address", "bind_address"),
    ("--pid-file", "pid_file"),
    ("--user", "user"),
    ("--defaults-file", "config"),
];

/// The size of `sun_path`, without the terminating NUL.
const MAX_SOCKET_PATH: usize = 107;
