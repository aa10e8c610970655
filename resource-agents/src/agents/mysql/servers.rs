//! Finds the servers that use this data directory, including those that we did not start.

use crate::agents::group_processes::GroupProcesses;
use crate::contract::{Call, Failure, Outcome};
use std::cell::OnceCell;
use std::net::IpAddr;

use super::{Instance, SERVERS};
use crate::shared::procfs::{self, Stat};
use crate::supervised::server_identity::{
    ExclusiveData, KnownPath, arguments_of, option, runs_one_of,
};
use crate::supervised::{listener, open_handles};

impl Instance {
    /// A server changes into its data directory right after reading its options. One with a known
    /// program name is recognised by that, and any other by the files or socket that it holds.
    pub(super) fn served(&self) -> ExclusiveData<'_> {
        let datadir = KnownPath::new(&self.datadir);
        // The configured program may have another name.
        let own = self.program.as_deref().and_then(|program| program.rsplit('/').next());
        let files = SYSTEM_FILES.map(|name| KnownPath::new(&self.datadir.join(name)));
        let (worked_in, listener) = (KnownPath::new(&self.datadir), OnceCell::new());
        ExclusiveData::new(self.datadir.display().to_string(), move |stat| {
            is_server(stat, own)
                && (datadir.is_cwd_of(stat)
                    || arguments_of(stat).is_some_and(|words| {
                        option(&words, &["-h", "--datadir"])
                            .is_some_and(|path| datadir.is_named_by(stat, path.as_ref()))
                    }))
        })
        .or_else(move |stat| open_handles::updates_any(stat, &files))
        // This finds a read-only server, or one whose system files are elsewhere.
        .or_else(move |stat| {
            *listener.get_or_init(|| open_handles::listener_at(&self.socket).ok()) == Some(stat.pid)
                && worked_in.is_cwd_of(stat)
        })
    }

    /// Fails if another database server has the port, as the package's own unit does by default.
    pub(super) fn check_port_is_free(&self, call: &Call) -> Outcome {
        let has_default = self.config.is_none() && self.options.is_empty();
        let Some(port) = self.port.or(has_default.then_some(3306)) else { return Ok(()) };
        let own = self.bind_address.as_ref().and_then(|it| it.parse::<IpAddr>().ok());
        let own = own.filter(|ip| !ip.is_unspecified());
        let mut listeners = listener::all().unwrap_or_default();
        listeners.retain(|(at, _)| {
            at.port() == port && (at.ip().is_unspecified() || own.is_none_or(|ip| ip == at.ip()))
        });
        if listeners.is_empty() || self.served().server()?.is_some() {
            return Ok(());
        }

        // The group's own server, which may run with an older definition, stops before the start.
        let group = GroupProcesses::of(call);
        let mut servers =
            procfs::living()?.into_iter().filter(|it| is_server(it, None) && !group.holds(it.pid));
        match servers.find(|it| listeners.iter().any(|(_, socket)| socket.is_held_by(it.pid))) {
            Some(other) => Err(Failure::configured(format!(
                "another server has port {port}: {}; stop it, and disable its unit",
                procfs::describe(other.pid)
            ))),
            None => Ok(()),
        }
    }
}

fn is_server(stat: &Stat, own: Option<&str>) -> bool {
    runs_one_of(stat, SERVERS.into_iter().chain(own))
}

/// A running server keeps these files open for the storage engines that it uses.
const SYSTEM_FILES: [&str; 3] = ["ibdata1", "mysql.ibd", "aria_log_control"];
