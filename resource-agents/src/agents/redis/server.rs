//! Finds this node's server, and logs in to it.

use std::io;
use std::path::PathBuf;

use socket2::SockAddr;

use super::client::Client;
use super::config_file::ConfigFile;
use super::data_files::DataFiles;
use super::{
    Instance, append_log, data_directory, data_position, old_files, replication, start, stop,
};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::replicated::certificates::CertificateFiles;
use crate::replicated::fields::Fields;
use crate::replicated::markers::Marker;
use crate::replicated::{Database, Files, QueryError, State, as_owner, read_password};
use crate::shared::syscall::Credentials;
use crate::supervised::record::Record;
use crate::supervised::server_identity::{ExclusiveData, is_named};
use crate::supervised::start::read_pid;
use crate::supervised::user::User;
use crate::supervised::{listener, open_handles};

/// The password that the running server last accepted. Its file may already hold the next one.
const PASSWORD: Marker = Marker("password");
pub(super) const DEFAULT_PORT: u16 = 6379;

pub(super) struct Server<'a> {
    pub(super) call: &'a Call,
    pub(super) instance: Instance,
    pub(super) config: ConfigFile,
    pub(super) user: Result<User, Failure>,
}

impl<'a> Server<'a> {
    pub(super) fn new(call: &'a Call, instance: Instance) -> Server<'a> {
        let user = User::find(&instance.user);
        let owner = user.as_ref().ok().map(|it| &it.credentials);
        let config = ConfigFile::read(&instance.config, &data_directory::base(&instance), owner);
        Server { call, instance, config, user }
    }

    pub(super) fn owner(&self) -> Result<&Credentials, Failure> {
        self.user.as_ref().map(|user| &user.credentials).map_err(Clone::clone)
    }

    pub(super) fn data_directory(&self) -> PathBuf {
        data_directory::configured(self)
    }

    /// Works on the files that the next start will find, with the rights of their owner.
    pub(super) fn with_files<T>(
        &self,
        work: impl FnOnce(&DataFiles) -> io::Result<T>,
    ) -> Result<T, Failure> {
        self.with_files_in(self.data_directory(), work)
    }

    pub(super) fn with_files_in<T>(
        &self,
        directory: PathBuf,
        work: impl FnOnce(&DataFiles) -> io::Result<T>,
    ) -> Result<T, Failure> {
        let what = format!("cannot keep or prepare the data files in {}", directory.display());
        let files = || DataFiles::new(directory, &self.call.context.group, &self.config);
        as_owner(self.owner()?, || work(&files())).map_err(|error| Failure::system(what, &error))
    }

    fn report_certificates(&self) {
        let uses_tls = self.config.is("tls-replication", "yes")
            || self.config.number::<u16>("tls-port").is_some_and(|port| port > 0);
        let Some(owner) = self.owner().ok().filter(|_| uses_tls) else { return };
        let path = |name: &&str| Some(self.data_directory().join(self.config.path(name)?));
        let paths = |names: &[&str]| names.iter().filter_map(path).collect();
        let files = CertificateFiles {
            own: paths(&["tls-cert-file", "tls-client-cert-file"]),
            authorities: paths(&["tls-ca-cert-file"]),
        };
        files.report_expiry(&self.call.channel, owner);
    }

    /// Instances may share their data directory, so a server is known by its socket or pid file.
    pub(super) fn served(&self) -> ExclusiveData<'_> {
        let Instance { socket, pid_file, program, .. } = &self.instance;
        let name = program.rsplit('/').next().unwrap_or_default();
        let names = [name, "redis-server", "valkey-server"];
        let listener = open_handles::listener_at(socket).ok();
        let named = read_pid(pid_file, self.owner().ok()).ok();
        ExclusiveData::new(socket.display().to_string(), move |stat| Some(stat.pid) == listener)
            .or_else(move |stat| Some(stat.pid) == named && is_named(stat.pid, names))
            .signal_main_process_only()
    }

    /// A server that its own unit has started may have no socket.
    fn address(&self) -> Result<SockAddr, QueryError> {
        let socket = &self.instance.socket;
        let at_port = || {
            let (pid, port) = (self.process().ok()??, self.config.number("port"));
            let mut all = listener::all().ok()?.into_iter();
            let (address, _) = all.find(|(address, listener)| {
                address.port() == port.unwrap_or(DEFAULT_PORT) && listener.is_held_by(pid)
            })?;
            Some(address.into())
        };
        let is_ours = || Record::load(&self.call.context).is_ok_and(|it| it.is_some());
        let other = if socket.exists() || is_ours() { None } else { at_port() };
        other.map_or_else(|| SockAddr::unix(socket), Ok).map_err(|error| {
            QueryError::Failed(format!("cannot use the socket {}: {error}", socket.display()))
        })
    }

    /// Logs in, and returns the server's `INFO` too.
    pub(super) fn connect(&self, deadline: Deadline) -> Result<(Client<'_>, Fields), QueryError> {
        let mut client = Client::connect(&self.address()?, &self.config, deadline)?;
        let configured = match &self.instance.password_file {
            Some(file) => read_password(file).ok().map(String::into_bytes),
            None => self.config.value("requirepass"),
        };

        let mut reply = client.ask(&["INFO"])?;
        let needs_login = reply.code() == Some("NOAUTH") || self.instance.login.is_some();
        let earlier = PASSWORD.get(self.call).map(String::into_bytes);
        for password in configured.into_iter().chain(earlier).filter(|_| needs_login) {
            let login = self.instance.login.iter().map(|name| name.as_bytes());
            let words = [&b"AUTH"[..]].into_iter().chain(login).chain([&password[..]]);
            reply = client.ask(&Vec::from_iter(words))?;
            if reply.code().is_none() {
                let _ = PASSWORD.set(self.call, &String::from_utf8_lossy(&password));
                reply = client.ask(&["INFO"])?;
                break;
            }
        }

        let is_denied = matches!(reply.code(), Some("NOAUTH" | "WRONGPASS" | "NOPERM"));
        match reply.values() {
            Ok(values) => Ok((client, Fields::parse(&values.concat()))),
            Err(QueryError::Refused(why)) if is_denied => Err(QueryError::Refused(format!(
                "{why} Set `requirepass`, or `login` and `password_file` of the agent `redis`"
            ))),
            Err(error) => Err(error),
        }
    }
}

impl Database for Server<'_> {
    fn process(&self) -> Result<Option<i32>, Failure> {
        match Record::load(&self.call.context)?.filter(Record::main_is_alive) {
            Some(record) => Ok(Some(record.pid)),
            None => Ok(self.served().server()?.map(|server| server.pid)),
        }
    }

    fn validate(&self) -> Outcome {
        start::program(self)?.find()?;
        self.instance.password_file.iter().try_for_each(|file| read_password(file).map(drop))
    }

    fn report_files(&self) -> Files {
        let channel = &self.call.channel;
        channel.report(|it| {
            it.renewed = old_files::renewed(self).or_else(|| Some("never".to_owned()))
        });
        // `crm service init` asks before it replaces data.
        if self.call.context.roles.primary.is_none()
            && matches!(self.process(), Ok(None))
            && let Ok(has_data) = self.with_files(|files| Ok(files.has_data()))
        {
            channel.report(|it| it.data_position = Some(has_data.into()));
        }
        Files::Usable
    }

    fn check(&self, deadline: Deadline) -> Result<State, QueryError> {
        let (mut client, info) = self.connect(deadline)?;
        self.report_certificates();
        let (channel, context) = (&self.call.channel, &self.call.context);
        let misplaced =
            data_directory::fault(self).filter(|_| !append_log::is_cache(&mut client, &info));
        if context.roles.primary.is_none() {
            channel.report(|it| it.unfit = misplaced);
            let has_data = data_position::has_data(&mut client, &info);
            channel.report(|it| it.data_position = Some(has_data.into()));
            return replication::check(self, &mut client, &info);
        }

        let unlogged = append_log::keep_on(self, &mut client, &info)?;
        channel.report(|it| it.warning = misplaced.or(unlogged));
        // A primary must still be compared with the data that this replica had.
        if context.is_primary() || !old_files::is_discarded(self) {
            let position = data_position::current(self, &mut client, &info)?;
            channel.report(|it| it.data_position = position);
        }
        replication::check(self, &mut client, &info)
    }

    fn ping(&self, deadline: Deadline) -> Result<(), QueryError> {
        self.connect(deadline).map(drop)
    }

    fn renew_data(&self, _primary: &str) -> Outcome {
        data_directory::prepare(self)?;
        old_files::renew(self)
    }

    fn launch(&self) -> Outcome {
        start::launch(self)
    }

    fn follow(&self, primary: &str) -> Outcome {
        replication::follow(self, primary)
    }

    fn promote(&self) -> Outcome {
        replication::promote(self)
    }

    fn shut_down(&self) -> Outcome {
        stop::shut_down(self)
    }

    fn report_final_position(&self) {
        stop::report_final_position(self.call);
    }
}
