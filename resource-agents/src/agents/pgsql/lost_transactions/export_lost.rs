//! For `crm service lost`: prints the transactions that only this node had, or the rows that they wrote.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::keep_lost::WAL_ONLY;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::linked_data;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::{programs, settings};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;

pub(crate) fn list(instance: &Instance) -> Outcome {
    let (side, mut text) = (SideDirectory::of(instance), String::new());
    for (kept, commits) in side.lost() {
        let (count, list) = (commits.lines().count(), kept.with_extension("txt"));
        let (kept, form) = match wal_only(&kept) {
            Some(wal) => (wal, ", as WAL from which no rows can be exported"),
            None => (kept, ""),
        };
        let kept = kept.display();
        text += &format!("{count} transactions are only in {kept}{form}:\n");
        text.extend(commits.lines().map(|line| format!("  {line}\n")));
        text += &format!("when you have what you need: rm -r {kept} {}\n", list.display());
    }
    for kept in side.kept() {
        text += &format!("data that were set aside for a new copy are in {}\n", kept.display());
    }
    let printed = std::io::stdout().write_all(text.as_bytes());
    printed.map_err(|error| Failure::system("cannot print the list", &error))
}

/// Prints each row that a lost transaction inserted or updated as one line of JSON. A deleted row shows only in the log.
pub(crate) fn export(call: &Call, instance: &Instance) -> Outcome {
    let mut left_out = Vec::new();
    for (kept, commits) in SideDirectory::of(instance).lost() {
        if let Some(wal) = wal_only(&kept) {
            left_out.push(format!("{} transactions in {}", commits.lines().count(), wal.display()));
            continue;
        }
        let server = KeptServer::start(call, instance, &kept)?;
        let script =
            server.write("crm-export.sql", &ROWS.replace("NUMBERS", &numbers(&commits)))?;
        let mut names = server.client(&instance.database)?;
        names.arg("--command=SELECT datname FROM pg_database WHERE datallowconn");
        for database in server.run(&mut names)?.lines() {
            let mut rows = server.client(database)?;
            let ended = rows.args(["--file", &script]).stdin(Stdio::null()).status();
            if !ended.is_ok_and(|status| status.success()) {
                return Err(Failure::generic(format!(
                    "the rows of database {database} could not be read"
                )));
            }
        }
    }
    if left_out.is_empty() {
        return Ok(());
    }
    Err(Failure::generic(format!(
        "the rows of {} were not exported, because only their WAL is kept; pg_waldump shows what they changed, \
         and a backup that is recovered with that WAL has the rows (see \"Run a large PostgreSQL database\" in the manual)",
        left_out.join(" and of ")
    )))
}

/// The directory with the WAL, if that was kept in place of these data.
fn wal_only(kept: &Path) -> Option<PathBuf> {
    Some(kept.with_extension(WAL_ONLY)).filter(|wal| wal.is_dir() && !kept.exists())
}

/// The numbers of the transactions and of their subtransactions, with commas.
fn numbers(commits: &str) -> String {
    let mut all: Vec<&str> = Vec::new();
    for line in commits.lines() {
        all.extend(line.split(',').next());
        let inner = line.split(';').filter_map(|part| part.trim().strip_prefix("subxacts:"));
        all.extend(inner.flat_map(str::split_whitespace));
        all.extend(
            line.split_once("COMMIT_PREPARED ").and_then(|(_, rest)| rest.split(':').next()),
        );
    }
    all.retain(|word| word.parse::<u32>().is_ok());
    all.join(",")
}

/// A temporary server on kept data. The server has no TCP port, only its user can reach the socket,
/// and dropping this value stops it.
struct KeptServer<'a> {
    call: &'a Call,
    instance: &'a Instance,
    directory: &'a Path,
}

impl<'a> KeptServer<'a> {
    fn start(call: &'a Call, instance: &'a Instance, directory: &'a Path) -> Result<Self, Failure> {
        if directory.is_symlink()
            || !directory.is_dir()
            || !linked_data::links(directory).is_empty()
        {
            return Err(Failure::generic(format!(
                "expected whole data in {}, found none, or links to the files of the running server",
                directory.display()
            )));
        }
        let server = KeptServer { call, instance, directory };
        // An interrupted export leaves its server running. Any other pid file is a copy of the old primary's.
        if directory.join(SOCKET).exists() {
            let _ = server.control("stop");
        }
        for name in ["postmaster.pid", "standby.signal"] {
            let _ = settings::as_owner(instance, || fs::remove_file(directory.join(name)));
        }
        server.write("postgresql.auto.conf", "")?;
        server.write("pg_hba.conf", "local all all trust\n")?;
        server.write("postgresql.conf", CONFIGURATION)?;
        server.control("start")?;
        Ok(server)
    }

    fn write(&self, name: &str, text: &str) -> Result<String, Failure> {
        let path = self.directory.join(name);
        settings::store_as_owner(self.instance, &path, text)?;
        Ok(path.display().to_string())
    }

    fn control(&self, word: &str) -> Outcome {
        let mut command = programs::command(self.instance, "pg_ctl")?;
        command.args([word, "--wait", "--timeout=3600", "--pgdata"]).arg(self.directory);
        self.run(command.arg("--log").arg(self.directory.join("crm-export.log"))).map(|_| ())
    }

    fn client(&self, database: &str) -> Result<Command, Failure> {
        let mut command = programs::command(self.instance, "psql")?;
        command
            .args(["-XAtqw", "--set=ON_ERROR_STOP=1", "--port=5432", "--host"])
            .arg(self.directory);
        command.env("PGDATABASE", database).env("PGUSER", &self.instance.login);
        command.env("PGCLIENTENCODING", "UTF8");
        // With the usual search path, tables in `public` are printed without their schema.
        command.env("PGOPTIONS", programs::session_options(self.instance));
        Ok(command)
    }

    fn run(&self, command: &mut Command) -> Result<String, Failure> {
        let ran = child::run_for_output(command, self.call.context.deadline, MAX_OUTPUT);
        match ran.map_err(|error| Failure::system("cannot open the kept data", &error))? {
            (finished, output) if finished.succeeded() => Ok(output),
            (finished, _) => Err(Failure::generic(format!(
                "cannot open the kept data: {}; see {}/crm-export.log",
                finished.summary(),
                self.directory.display()
            ))),
        }
    }
}

impl Drop for KeptServer<'_> {
    fn drop(&mut self) {
        let _ = self.control("stop");
    }
}

const SOCKET: &str = ".s.PGSQL.5432";
const CONFIGURATION: &str = "listen_addresses = ''\nport = 5432\nunix_socket_directories = '.'\n\
    unix_socket_permissions = 0700\nautovacuum = off\ndefault_transaction_read_only = on\n\
    max_logical_replication_workers = 0\nmax_prepared_transactions = 1000\nmax_replication_slots = 100\n\
    wal_level = logical\nwal_keep_size = 100GB\n";
const ROWS: &str = "SELECT format('SELECT jsonb_build_object(''database'', current_database(), ''table'', %L, \
    ''transaction'', r.xmin::text::bigint, ''row'', to_jsonb(r.*)) FROM ONLY %s r WHERE r.xmin::text::bigint IN (NUMBERS)', \
    oid::regclass, oid::regclass) FROM pg_class WHERE relkind = 'r' AND relpersistence = 'p' AND oid >= 16384 \\gexec\n";
const MAX_OUTPUT: u64 = 1024 * 1024;

#[cfg(test)]
mod tests {
    #[test]
    fn rows_of_savepoints_and_of_prepared_transactions_are_sought_too() {
        let commits = "728, lsn: 0/1, desc: COMMIT 2026-12-18 UTC; subxacts: 729 730; inval msgs: catcache 7\n\
            0, lsn: 0/2, desc: COMMIT_PREPARED 731: 2026-12-18 UTC\n); DROP, x\n";
        assert_eq!(super::numbers(commits), "728,729,730,0,731");
    }
}
