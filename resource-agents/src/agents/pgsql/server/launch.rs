//! The arguments and surroundings of the server: the same that its distribution or its former manager gave it.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, chown};
use std::path::{Path, PathBuf};

use super::config_files::Config;
use super::{debian, programs, settings, takeover, unit_variables};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::datadir;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::child;

pub(crate) struct Launch<'a> {
    instance: &'a Instance,
    pub(crate) config_file: PathBuf,
    /// The server's arguments, without those for its role.
    pub(crate) arguments: Vec<String>,
    /// The settings of the files and the arguments together.
    pub(crate) config: Config,
}

impl<'a> Launch<'a> {
    /// # Errors
    /// The configuration file is not found.
    pub(crate) fn of(instance: &'a Instance) -> Result<Launch<'a>, Failure> {
        let taken = takeover::read(instance);
        Ok(Launch::with(instance, datadir::config(instance, &taken)?, &taken))
    }

    /// `taken` holds the files that were taken over from a running server.
    pub(crate) fn with(instance: &'a Instance, config_file: PathBuf, taken: &Config) -> Launch<'a> {
        let mut config = Config::read(instance, &config_file);
        config.add_file(instance, &instance.datadir.join(settings::AUTO_CONF));
        let datadir = instance.configured_datadir.display();
        // The file may name another data directory.
        let mut own = vec![
            format!("config_file={}", config_file.display()),
            format!("data_directory={datadir}"),
        ];
        for (name, file) in ACCESS_FILES {
            let cluster = debian::Cluster::of(&config_file).filter(|_| config.get(name).is_none());
            let debians = cluster.map(|cluster| cluster.file(file)).filter(|path| path.is_file());
            let path = taken.get(name).map(PathBuf::from).or(debians);
            own.extend(path.map(|path| format!("{name}={}", path.display())));
        }
        own.extend(instance.port.map(|port| format!("port={port}")));
        own.extend(instance.bind_address.as_ref().map(|it| format!("listen_addresses={it}")));
        let mut arguments: Vec<String> =
            own.into_iter().flat_map(|setting| ["-c".to_owned(), setting]).collect();
        arguments.extend(["-D".to_owned(), datadir.to_string()]);
        arguments.extend(instance.options.iter().cloned());
        config.add_arguments(&arguments);
        Launch { instance, config_file, arguments, config }
    }

    pub(crate) fn environment(&self) -> Vec<(String, String)> {
        // With this, the server's children give up its protection from the OOM killer.
        let mut all =
            vec![("PG_OOM_ADJUST_FILE".to_owned(), "/proc/self/oom_score_adj".to_owned())];
        all.extend(unit_variables::read(self.instance));
        if let Some(cluster) = debian::Cluster::of(&self.config_file) {
            all.extend(cluster.environment(self.instance, &self.config));
        }
        all
    }

    /// The value that a setting would have after a start, in the unit of `pg_settings`.
    pub(crate) fn value(&self, name: &str, deadline: Deadline) -> Option<String> {
        let mut command = programs::command(self.instance, "postgres").ok()?;
        command.args(["-C", name]).args(&self.arguments).envs(self.environment());
        let (finished, text) = child::run_for_output(&mut command, deadline, MAX_OUTPUT).ok()?;
        finished.succeeded().then(|| text.trim_end_matches('\n').to_owned())
    }

    /// Creates the directories that a boot removes, and that only the distribution's scripts would create again.
    pub(crate) fn make_directories(&self) -> Outcome {
        self.make_run_directory()?;
        let sockets = self.config.get("unix_socket_directories").unwrap_or_default().split(',');
        let statistics = self.config.get("stats_temp_directory").map(|path| (path, 0o750));
        for (path, mode) in sockets.map(|path| (path, 0o2775)).chain(statistics) {
            let path = Path::new(path.trim().trim_matches('"'));
            if path.is_absolute() {
                // Ignore a failure: the server reports a missing directory if it needs one.
                let make = || DirBuilder::new().recursive(true).mode(mode).create(path);
                let _ = settings::as_owner(self.instance, make);
            }
        }
        Ok(())
    }

    /// The distributions' builds put their sockets there.
    fn make_run_directory(&self) -> Outcome {
        let (directory, programs) =
            (Path::new("/var/run/postgresql"), programs::find(self.instance)?);
        let is_theirs = programs.starts_with("/usr") && !programs.starts_with("/usr/local");
        if directory.exists() || !is_theirs || !nix::unistd::geteuid().is_root() {
            return Ok(());
        }
        let owner = self.instance.owner()?.credentials;
        DirBuilder::new()
            .mode(0o755)
            .create(directory)
            .and_then(|()| chown(directory, Some(owner.uid.as_raw()), Some(owner.gid.as_raw())))
            .map_err(|error| {
                Failure::system(format!("cannot make {}", directory.display()), &error)
            })
    }
}

/// The settings that the server would start with; none while this node has no configuration.
pub(crate) fn config(instance: &Instance) -> Config {
    Launch::of(instance).map(|launch| launch.config).unwrap_or_default()
}

/// Makes the OOM killer choose a session rather than the whole server, as the distributions' units do.
pub(crate) fn protect_from_oom_killer(server: i32) {
    // A container may forbid it.
    let _ = fs::write(format!("/proc/{server}/oom_score_adj"), "-900");
}

/// The settings that name the files with the access rules, and the default names of those files.
pub(super) const ACCESS_FILES: [(&str, &str); 2] =
    [("hba_file", "pg_hba.conf"), ("ident_file", "pg_ident.conf")];
const MAX_OUTPUT: u64 = 65_536;
