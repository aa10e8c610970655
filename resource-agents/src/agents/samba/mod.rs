//! `samba`: one Samba file server, identified by its configuration file and bound to the group's
//! address.
//!
//! It runs in the foreground. Persistent state is in one directory on the volume, and pids and
//! sockets are in the state directory. Start and status probe it with an SMB2 negotiate request.

mod negotiate;
mod write_through;

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;

use crate::agents::filesystem::check_on_mount;
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Action, Agent, Call, Context, Failure, Outcome, Parameters};
use crate::metadata::{ClaimKind, Kind, Listens, MetaData, Parameter};
use crate::shared::child;
use crate::shared::procfs::Stat;
use crate::shared::state_files;
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::server_identity::{
    ExclusiveData, KnownPath, arguments_of, option, program_of,
};
use crate::supervised::untrusted_paths;
use crate::supervised::{Program, Readiness, open_handles, start, status, stop};

pub(crate) struct Samba;

impl Agent for Samba {
    const NAME: &str = "samba";
    const LISTEN_SETTING: Option<&str> = Some("`address` and `interfaces`");

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A Samba file server".to_owned(),
            long_description: "Runs `smbd` with its own configuration and directories, listening on one address \
             only. It counts as started when it answers an SMB2 negotiate request, and as stopped \
             when none of its processes is left."
                .to_owned(),
            primary: Some("config".to_owned()),
            parameters: vec![
                Parameter::new("config", Kind::Path, "Its smb.conf, which may be on the volume")
                    .required()
                    .unique(),
                Parameter::new(
                    "address",
                    Kind::Address,
                    "The only address that it listens on: the group's `vip`, which must come before it",
                )
                .required(),
                Parameter::new("port", Kind::Integer, "The TCP port").claim(ClaimKind::Port).default("445"),
                Parameter::new(
                    "state",
                    Kind::Path,
                    "The directory of its databases (passwords, locks, open files); by default \
                 `state` next to the configuration. Created if it is missing",
                ).claim(ClaimKind::Directory)
                .unique(),
                Parameter::new(
                    "mount",
                    Kind::Path,
                    "The mount point that must contain the configuration and state; otherwise a start \
                 is refused",
                ),
                Parameter::new("program", Kind::String, "The server program; by default smbd"),
                Parameter::new("stop_timeout", Kind::Duration, "How long it may take to exit")
                    .default("10s"),
            ],
            never_stateless: true,
            units: ["smbd", "nmbd", "smb"].map(String::from).into(),
            listens: Some(Listens { address: Some("address".to_owned()), ..Listens::default() }),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        Server::new(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::MetaData => Ok(()),
            // Stop checks no files, because the volume may be gone already.
            Action::Stop => {
                let grace = call.parameters.duration("stop_timeout");
                stop::stop(call, Signal::SIGTERM, grace)?;
                Server::new(&call.parameters)?.served().end(call, Signal::SIGTERM, grace)
            }
            Action::Start => start(call, &Server::new(&call.parameters)?),
            Action::Status => {
                let server = Server::new(&call.parameters)?;
                status::answers(
                    call,
                    Some(&server.served()),
                    Context::probe_deadline,
                    |asked, deadline| server.ask(asked, deadline),
                )
            }
            Action::Validate => Server::new(&call.parameters)?.validate(call),
        }
    }
}

/// The server as configured.
#[derive(Debug)]
struct Server {
    config: PathBuf,
    address: IpAddr,
    port: u16,
    state: PathBuf,
    mount: Option<PathBuf>,
    program: String,
}

impl Server {
    fn new(parameters: &Parameters) -> Result<Server, Failure> {
        let path = |name: &str| parameters.text(name).map(PathBuf::from);
        let config = PathBuf::from(parameters.required("config")?);
        let port = parameters.integer("port").unwrap_or(DEFAULT_PORT);
        let port = u16::try_from(port).ok().filter(|port| *port > 0).ok_or_else(|| {
            Failure::configured(format!("`port` must be 1 to 65535, found {port}"))
        })?;
        let (address, _) = parameters.address("address")?;
        if address.is_unspecified() {
            return Err(Failure::configured(format!(
                "`address` must be the group's own address, found {address}"
            )));
        }
        Ok(Server {
            address,
            port,
            state: path("state")
                .unwrap_or_else(|| config.parent().unwrap_or(Path::new("/")).join("state")),
            mount: path("mount"),
            program: parameters.text("program").unwrap_or(SMBD).to_owned(),
            config,
        })
    }

    fn socket(&self) -> SocketAddr {
        SocketAddr::new(self.address, self.port)
    }

    /// Also checks the listener, because several Samba servers can share an address and its
    /// clients.
    fn ask(&self, asked: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        negotiate::ask(self.socket(), deadline)?;
        asked.answers_at(self.socket())
    }

    /// Any Samba that uses this configuration or these databases, including one that we did not
    /// start.
    fn served(&self) -> ExclusiveData<'_> {
        let own = self.program.rsplit('/').next();
        let places = || (KnownPath::new(&self.config), KnownPath::new(&self.state.join(LOCKS)));
        let (by_name, by_holdings) = (places(), places());
        let database = [KnownPath::new(&self.state.join(LOCKS).join("locking.tdb"))];
        ExclusiveData::new(self.config.display().to_string(), move |stat| {
            program_of(stat).is_some_and(|name| name == SMBD || own == Some(&name))
                && arguments_of(stat).is_some_and(|words| uses(stat, &words, &by_name))
        })
        // Under another name it must listen: `smbstatus` has the same arguments and opens the same files.
        .or_else(move |stat| {
            let is_configured = arguments_of(stat).is_some_and(|words| {
                uses(stat, &words, &by_holdings) && open_handles::maps_any(stat, &["/libsmbd-base"])
            });
            (is_configured || open_handles::updates_any(stat, &database))
                && open_handles::listens(stat)
        })
    }

    /// The command line. It overrides the directories and addresses in the configuration file.
    fn program(&self, run: &Path) -> Program {
        let mut command = vec![self.program.clone(), "--foreground".to_owned()];
        command.push("--no-process-group".to_owned());
        command.push("--debug-stdout".to_owned());
        command.push(format!("--configfile={}", write_through::file(run).display()));
        let mut option = |name: &str, value: &str| command.push(format!("--option={name}={value}"));
        option("interfaces", &self.address.to_string());
        option("bind interfaces only", "yes");
        option("smb ports", &self.port.to_string());
        for (name, directory) in DIRECTORIES {
            option(name, &self.state.join(directory).display().to_string());
        }
        option("pid directory", &run.display().to_string());
        option("ncalrpc dir", &run.join("ncalrpc").display().to_string());
        Program::new(command)
    }

    fn require_config(&self) -> Outcome {
        match self.config.is_file() {
            true => Ok(()),
            false => Err(Failure::installed(format!(
                "expected the configuration {}, found none; is its filesystem mounted before this?",
                self.config.display()
            ))),
        }
    }

    fn validate(&self, call: &Call) -> Outcome {
        if call.can_check_program(&self.program) {
            Program::new(vec![self.program.clone()]).find()?;
        }
        if !call.can_check_data(&self.config) {
            return Ok(());
        }
        self.require_config()?;
        // `testparm` requires Samba's own directories, but not those of the shares.
        let needs_volume = |line: &str| {
            let key = line.split('=').next().unwrap_or_default().trim().to_ascii_lowercase();
            DIRECTORIES.iter().any(|(name, _)| *name == key) && call.names_absent_path(line)
        };
        self.test(call).or_else(|failure| {
            let config = std::fs::read(&self.config).unwrap_or_default();
            let is_explained = String::from_utf8_lossy(&config).lines().any(needs_volume);
            if is_explained { Ok(()) } else { Err(failure) }
        })
    }

    /// Checks the configuration with `testparm`, if that is installed.
    fn test(&self, call: &Call) -> Outcome {
        let Some(testparm) = child::find_tool("testparm") else { return Ok(()) };
        let mut tool = std::process::Command::new(testparm);
        tool.arg("--suppress-prompt").arg(&self.config);
        let finished = child::run(&mut tool, call.context.deadline)
            .map_err(|error| Failure::system("cannot run testparm", &error))?;
        match finished.succeeded() {
            true => Ok(()),
            false => Err(Failure::configured(format!(
                "Samba refuses the configuration: {}",
                finished.summary()
            ))),
        }
    }
}

/// Whether a Samba with these arguments uses this configuration or this lock directory.
fn uses(stat: &Stat, words: &[String], (config, locks): &(KnownPath, KnownPath)) -> bool {
    let given = option(words, &["-s", "--configfile"]).unwrap_or(DEFAULT_CONFIG);
    config.is_named_by(stat, Path::new(given))
        || option(words, &["--option=lock directory="])
            .is_some_and(|given| locks.is_named_by(stat, Path::new(given)))
}

fn start(call: &Call, server: &Server) -> Outcome {
    server.require_config()?;
    if let Some(mount) = &server.mount {
        check_on_mount(mount, &server.config)?;
    }
    if let Err(error) = TcpListener::bind((server.address, 0)) {
        return Err(Failure::generic(format!(
            "expected the address {} on this machine: {error}; its `vip` must come before this \
             resource in the group",
            server.address
        )));
    }
    let parent = server.state.parent().unwrap_or(Path::new("/"));
    if !parent.is_dir() {
        return Err(Failure::installed(format!(
            "the directory {} does not exist; it is needed for the server's databases",
            parent.display()
        )));
    }
    for (_, directory) in DIRECTORIES {
        create_directory(&server.state.join(directory))?;
    }
    if let Some(mount) = &server.mount {
        check_on_mount(mount, &server.state)?;
    }
    let run = state_files::path(&call.context, "samba")
        .map_err(|error| Failure::system("cannot use the state directory", &error))?;
    create_directory(&run.join("ncalrpc"))?;
    server.test(call)?;
    let smbd = Program::new(vec![server.program.clone()]).find()?;
    write_through::store(&run, &server.config, &smbd, call.context.deadline)
        .map_err(|error| Failure::system(format!("cannot write to {}", run.display()), &error))?;
    let address = server.socket().to_string();
    let ready = NegotiateReadiness { server, address };
    start::start_serving(call, &server.program(&run), &ready, &server.served())
}

/// Creates a directory with mode 0755: Samba requires that only root can write to it, and users
/// must be able to traverse it.
fn create_directory(directory: &Path) -> Outcome {
    // It will hold passwords, so refuse a path that contains another user's symlink.
    let made = untrusted_paths::check_directory(directory.parent().unwrap_or(directory))
        .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
        .and_then(|()| DirBuilder::new().recursive(true).mode(0o755).create(directory))
        .and_then(|()| untrusted_paths::check_directory(directory));
    made.map_err(|error| {
        Failure::system(format!("cannot create the directory {}", directory.display()), &error)
    })
}

/// The server is ready when it answers a negotiate request.
struct NegotiateReadiness<'a> {
    server: &'a Server,
    address: String,
}

impl Readiness for NegotiateReadiness<'_> {
    fn address(&self) -> Option<&str> {
        Some(&self.address)
    }

    fn check_ready(&self, asked: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        self.server.ask(asked, deadline.at_most(PROBE_TIMEOUT))
    }
}

const DEFAULT_PORT: i64 = 445;
const SMBD: &str = "smbd";
const DEFAULT_CONFIG: &str = "/etc/samba/smb.conf";
const LOCKS: &str = "lock";
/// Samba's option for each directory, and its name below `state`.
const DIRECTORIES: [(&str, &str); 4] = [
    ("private dir", "private"),
    ("lock directory", LOCKS),
    ("state directory", "lib"),
    ("cache directory", "cache"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crm_collections::SortedMap;

    fn server(given: &[(&str, &str)]) -> Result<Server, Failure> {
        let given: SortedMap<String, String> =
            given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Server::new(&Parameters::checked(&Samba::meta_data(), given)?)
    }

    #[test]
    fn everything_lies_on_the_volume_and_only_one_address_is_served() {
        let server = server(&[("config", "/data/samba/smb.conf"), ("address", "10.9.0.100/24")]);
        let command = server.expect("fits").program(Path::new("/run/crm/x")).command;
        for wanted in [
            "--configfile=/run/crm/x/defaults.conf",
            "--option=interfaces=10.9.0.100",
            "--option=bind interfaces only=yes",
            "--option=smb ports=445",
            "--option=private dir=/data/samba/state/private",
            "--option=lock directory=/data/samba/state/lock",
            "--option=state directory=/data/samba/state/lib",
            "--option=cache directory=/data/samba/state/cache",
            "--option=pid directory=/run/crm/x",
        ] {
            assert!(command.iter().any(|word| word == wanted), "{wanted} in {command:?}");
        }
    }

    #[test]
    fn a_wildcard_address_or_invalid_port_is_refused() {
        for (given, expected) in [
            ([("address", "0.0.0.0"), ("port", "445")], "own address"),
            ([("address", "::"), ("port", "445")], "own address"),
            ([("address", "10.9.0.100"), ("port", "0")], "`port`"),
            ([("address", "10.9.0.100"), ("port", "65536")], "`port`"),
            ([("address", "server"), ("port", "445")], "address"),
        ] {
            let given = [&[("config", "/data/smb.conf")], &given[..]].concat();
            let failure = server(&given).expect_err("refused");
            assert!(failure.reason.contains(expected), "{given:?}: {failure}");
        }
    }
}
