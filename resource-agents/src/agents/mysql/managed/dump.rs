//! Fills an empty directory with a dump of the primary, through a server that no client can reach.
//!
//! A dump needs no other connection than the replica's own, and reads a snapshot.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::Server;
use super::follow::Primary;
use super::gtids::Gtids;
use super::helper::{Helper, SILENCE_MAX, cut_off};
use super::queries::quoted;
use super::server_options::ServerOptions;
use super::side_directory::SideDirectory;
use super::special_tables::{self, SpecialTable, Spool};
use super::table_lock::TableLock;
use crate::agents::mysql::{Instance, client};
use crate::contract::deadline::Pause;
use crate::contract::{Failure, Outcome};
use crate::supervised::stop;

const DUMP: [&str; 2] = ["mariadb-dump", "mysqldump"];
const INSTALL: [&str; 2] = ["mariadb-install-db", "mysql_install_db"];
const PRIVILEGES: &str = "BINLOG MONITOR, RELOAD, SELECT, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES";
const LARGE_ROWS: &str = "--max-allowed-packet=1G";
/// A dump would leave out, without an error, the databases that the account cannot see.
const EXAMINE: &str = "SELECT COUNT(DISTINCT privilege_type) AS granted FROM information_schema.user_privileges \
    WHERE grantee = CONCAT('''', REPLACE(CURRENT_USER(), '@', '''@'''), '''') AND privilege_type IN \
    ('BINLOG MONITOR', 'RELOAD', 'SELECT', 'SHOW VIEW', 'TRIGGER', 'EVENT', 'LOCK TABLES'); \
    SELECT CURRENT_USER() AS account, SUM(data_length + index_length) AS bytes \
    FROM information_schema.tables \
    WHERE table_schema NOT IN ('information_schema', 'performance_schema')";
/// With these options, the private server would use the files of the old data.
const DIRECTORY_OPTIONS: [&str; 4] = [
    "innodb_data_home_dir",
    "innodb_log_group_home_dir",
    "innodb_undo_directory",
    "aria_log_dir_path",
];

pub(super) fn check_programs(instance: &Instance) -> Outcome {
    client::tool(instance, DUMP).and_then(|_| client::tool(instance, INSTALL)).map(drop)
}

/// A primary that can be copied.
pub(super) struct Source<'a> {
    server: &'a Server<'a>,
    primary: &'a Primary<'a>,
    side: &'a SideDirectory,
    /// The server's estimate of its size.
    bytes: u64,
    special: Vec<SpecialTable>,
}

impl<'a> Source<'a> {
    pub(super) fn examine(
        server: &'a Server<'a>,
        primary: &'a Primary<'a>,
        side: &'a SideDirectory,
    ) -> Result<Source<'a>, Failure> {
        check_programs(&server.instance)?;
        let options = ServerOptions::read(server);
        let is_elsewhere =
            |name: &&&str| options.value(name).is_some_and(|it| !matches!(it, "." | "./"));
        if let Some(name) = DIRECTORY_OPTIONS.iter().find(is_elsewhere) {
            return Err(Failure::configured(format!(
                "cannot take a new copy while `{name}` is set, so remove it, or copy the data yourself"
            )));
        }

        let deadline = server.call.context.deadline.at_most(SILENCE_MAX);
        let fields =
            primary.remote.query(&format!("{EXAMINE}; {}", special_tables::QUERY), deadline)?;
        if fields.number("granted") != Some(PRIVILEGES.split(',').count() as u64) {
            let account = Vec::from_iter(fields.text("account").split('@').map(quoted)).join("@");
            return Err(Failure::configured(format!(
                "a new copy needs more privileges, so run `GRANT {PRIVILEGES} ON *.* TO {account}` on {}",
                primary.node
            )));
        }

        let bytes = fields.number("bytes").unwrap_or(0);
        let disk = nix::sys::statvfs::statvfs(&side.datadir).ok();
        let free = disk.map(|it| it.blocks_available().saturating_mul(it.fragment_size()));
        if let Some(free) = free.filter(|free| *free < bytes) {
            return Err(Failure::generic(format!(
                "a new copy needs {} MiB beside the old data, but {} has {} MiB free",
                bytes >> 20,
                side.datadir.display(),
                free >> 20
            )));
        }

        let special = SpecialTable::all_in(fields.text("special"));
        Ok(Source { server, primary, side, bytes, special })
    }

    pub(super) fn copy_to(&self, directory: &Path) -> Outcome {
        let (private, instance) = self.start_private_server(directory)?;
        let mut client = client::local_command(&instance, self.server.call.context.deadline)?;
        let mut loader = Helper::spawn(client.args(["--binary-mode", "--comments", LARGE_ROWS]))?;
        let mut input = io::BufWriter::new(loader.input()?);

        let sent = self.send_dump(directory, &mut input).and_then(|gtids| {
            let last = writeln!(input, "SET GLOBAL gtid_slave_pos = '{gtids}';");
            last.and_then(|()| input.flush()).map_err(cut_off)
        });
        drop(input);
        // A loader that has failed breaks the pipe, and a dump that was cut off fails the loader.
        match (sent, loader.finish()) {
            (Err(sent), Err(loaded)) => {
                return Err(Failure::generic(format!("{sent}, and {loaded}")));
            }
            (sent, loaded) => sent.and(loaded)?,
        }

        stop::signal(&[private.child.id() as i32], Signal::SIGTERM);
        private.finish()
    }

    /// Returns the server, and how to connect to it.
    fn start_private_server(&self, directory: &Path) -> Result<(Helper, Instance), Failure> {
        let (own, deadline) = (&self.server.instance, self.server.call.context.deadline);
        let instance = Instance {
            socket: own.socket.with_extension("new"),
            client_options: None,
            account: None,
            ..own.clone()
        };
        let as_owner = |program: PathBuf| {
            let mut command = Command::new(program);
            if nix::unistd::geteuid().is_root() {
                command.uid(self.side.owner.uid.as_raw()).gid(self.side.owner.gid.as_raw());
            }
            command.current_dir(directory).args(own.defaults_file()).args(&own.options);
            command.arg(format!("--datadir={}", directory.display()));
            command.args([
                "--skip-log-bin",
                "--skip-log-error",
                "--read-only=0",
                "--event-scheduler=OFF",
            ]);
            command
        };
        crate::replicated::create_parent(&instance.socket, &self.side.owner)?;
        Helper::spawn(as_owner(client::tool(own, INSTALL)?).args(["--skip-test-db", "--force"]))?
            .finish()?;

        let mut command = as_owner(own.program()?);
        command.args([
            "--skip-networking",
            "--skip-slave-start",
            "--innodb-flush-log-at-trx-commit=0",
            LARGE_ROWS,
        ]);
        command.arg(format!("--socket={}", instance.socket.display()));
        command.arg(format!("--pid-file={}", directory.join("copy.pid").display()));
        let (mut private, mut pause) = (Helper::spawn(&mut command)?, Pause::slow());
        while client::execute(&instance, "DO 0", deadline).is_err() {
            if !matches!(private.child.try_wait(), Ok(None)) || !pause.sleep(deadline) {
                return Err(private.failure());
            }
        }
        Ok((private, instance))
    }

    /// Returns the primary's position at the snapshot.
    fn send_dump(&self, directory: &Path, input: &mut impl Write) -> Result<Gtids, Failure> {
        let mut lock = Some(TableLock::take(&self.primary.remote, &self.special)?);
        let spool =
            Spool::begin(&self.special, || self.dump_command(), || self.unnamed_file(directory))?;

        let mut command = self.dump_command()?;
        command.args(["--all-databases", "--routines", "--events", "--master-data=2", "--gtid"]);
        command.args(
            self.special
                .iter()
                .map(|it| format!("--ignore-table-data={}.{}", it.database, it.name)),
        );
        let mut dump = Helper::spawn(&mut command)?;
        let mut lines = BufReader::new(dump.output()?);

        let (mut gtids, mut line, mut progress) = (None, Vec::new(), Progress::new(self));
        while lines.read_until(b'\n', &mut line).map_err(cut_off)? > 0 {
            // The snapshot is taken before the first database is printed.
            if line.starts_with(b"USE `") {
                lock.take().map_or(Ok(()), TableLock::release)?;
            }
            if let Some(rest) = line.strip_prefix(b"-- SET GLOBAL gtid_slave_pos='") {
                gtids.get_or_insert(Gtids::parse(&String::from_utf8_lossy(rest).replace("';", "")));
            }
            input.write_all(&line).map_err(cut_off)?;
            progress.add(line.len());
            line.clear();
        }
        dump.finish()?;
        spool.send(input, |bytes| progress.add(bytes))?;

        // The dump names only the GTIDs in the primary's own log.
        let gtids = gtids.ok_or_else(|| Failure::generic("the dump names no GTID position"))?;
        Ok(self.primary.promotion.gtids().unwrap_or_default().merged(&gtids))
    }

    fn dump_command(&self) -> Result<Command, Failure> {
        let mut command =
            self.primary.remote.command(client::tool(&self.server.instance, DUMP)?)?;
        command.args(["--single-transaction", "--hex-blob", "--loose-dump-history", LARGE_ROWS]);
        Ok(command)
    }

    fn unnamed_file(&self, directory: &Path) -> Result<File, Failure> {
        let path = directory.join("table.sql");
        self.side.work("create a file", || {
            let file = File::options().read(true).write(true).create_new(true).open(&path)?;
            std::fs::remove_file(&path).map(|()| file)
        })
    }
}

/// Reports the bytes that were copied, ever less often, because a call may send only 512 lines.
struct Progress<'a> {
    source: &'a Source<'a>,
    bytes: u64,
    began: Instant,
    due: Duration,
}

impl<'a> Progress<'a> {
    fn new(source: &'a Source<'a>) -> Progress<'a> {
        Progress { source, bytes: 0, began: Instant::now(), due: Duration::from_secs(1) }
    }

    fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        let (elapsed, Source { server, primary, bytes: all, .. }) =
            (self.began.elapsed(), self.source);
        if elapsed >= self.due {
            self.due = elapsed + (elapsed / 30).max(Duration::from_secs(2));
            let (node, done, all) = (primary.node, self.bytes >> 20, self.bytes.max(*all) >> 20);
            server
                .call
                .channel
                .progress(format!("copies the data from {node}: {done} of about {all} MiB"));
        }
    }
}
