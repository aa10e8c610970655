//! A server that only the agent can reach. It shows whether the files load, and replays a log that
//! the real server would not replay in full.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use socket2::SockAddr;

use super::append_log;
use super::client::Client;
use super::server::Server;
use crate::contract::deadline::Pause;
use crate::contract::{Failure, Outcome};
use crate::replicated::QueryError;
use crate::shared::{child, syscall};
use crate::supervised::Program;

/// The settings that could keep the agent out, or limit what a log may contain.
const ACCESS_SETTINGS: [&str; 3] = ["user", "aclfile", "requirepass"];

/// It is killed when this is dropped, or with the agent's process group.
pub(super) struct PrivateServer<'a> {
    server: &'a Server<'a>,
    process: Child,
    socket: PathBuf,
}

impl<'a> PrivateServer<'a> {
    /// Waits until it has loaded its data. `None` if it has exited instead.
    pub(super) fn start(
        server: &'a Server<'a>,
        program: &Program,
        arguments: &[&str],
    ) -> Result<Option<PrivateServer<'a>>, Failure> {
        let failed = |error| Failure::system("cannot start a server to read the files", &error);
        let socket = server.instance.socket.with_added_extension("2");
        let settings = child::input_file(&server.config.text_without(&ACCESS_SETTINGS));
        let mut command = Command::new(program.find()?);
        // The real server's options follow its program and its file.
        command.arg0(&server.instance.program).arg("-").args(program.command.iter().skip(2));
        command.args(["--port", "0", "--save", "", "--pidfile", "", "--unixsocketperm", "600"]);
        command.args(["--slave-serve-stale-data", "yes"]);
        if server.config.value("tls-port").is_some() {
            command.args(["--tls-port", "0"]);
        }
        command.arg("--unixsocket").arg(&socket).args(arguments).current_dir(&program.directory);
        command.stdin(settings.map_err(failed)?).stdout(Stdio::null()).stderr(Stdio::null());
        syscall::become_user(&mut command, server.owner()?.clone());

        let process = command.spawn().map_err(failed)?;
        let (mut private, mut pause) = (PrivateServer { server, process, socket }, Pause::new());
        while !private.connect().and_then(|mut it| it.info()).is_ok_and(|it| !it.is_on("loading")) {
            if private.process.try_wait().map_err(failed)?.is_some() {
                return Ok(None);
            }
            if !pause.sleep(server.call.context.deadline) {
                return Err(Failure::generic("the server does not load its files in time"));
            }
        }
        Ok(Some(private))
    }

    fn connect(&self) -> Result<Client<'a>, QueryError> {
        let address = SockAddr::unix(&self.socket);
        let address = address.map_err(|error| QueryError::Failed(error.to_string()))?;
        Client::connect(&address, &self.server.config, self.server.call.context.deadline)
    }

    /// Replaces the log by one that holds the data, and none of the commands that led to them.
    pub(super) fn rewrite_log(&self) -> Outcome {
        let (mut client, mut pause) = (self.connect()?, Pause::new());
        client.run(&["BGREWRITEAOF"])?;
        while append_log::is_being_written(&client.info()?) && pause.sleep(client.deadline) {}
        match append_log::is_complete(&client.info()?) {
            true => Ok(()),
            false => Err(Failure::generic(
                "the server cannot rewrite its append-only file; see its log, and check that its \
                 disk has room",
            )),
        }
    }
}

impl Drop for PrivateServer<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = self.server.with_files(|_| std::fs::remove_file(&self.socket));
    }
}
