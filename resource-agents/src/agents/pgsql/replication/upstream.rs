//! Queries the primary that this node is to follow, over the network and as the replication role.

use super::peers::{self, Peer};
use super::{login_fault, slots};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::rejoin::rejoin_method::{self, Source};
use crate::agents::pgsql::server::programs;
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crm_metadata::replica::Position;

pub(crate) struct Upstream<'a> {
    instance: &'a Instance,
    node: String,
    pub(crate) connection: String,
    deadline: Deadline,
}

impl<'a> Upstream<'a> {
    /// `own` is this node's name, which the primary shows for it.
    pub(crate) fn new(
        instance: &'a Instance,
        peer: &Peer,
        own: &str,
        deadline: Deadline,
    ) -> Upstream<'a> {
        let connection = peer.connection(instance, Some(own));
        Upstream { instance, node: peer.node.clone(), connection, deadline }
    }

    /// # Errors
    /// The server does not answer, is not a primary, or has another system identifier than the `recorded` one. All are
    /// external faults.
    pub(crate) fn identify(&self, recorded: Option<&str>) -> Result<Source, Failure> {
        let in_recovery = self.ask("SELECT pg_is_in_recovery()");
        let identity = in_recovery.as_ref().ok().map(|_| self.command("IDENTIFY_SYSTEM"));
        let failure =
            in_recovery.as_ref().err().or(identity.as_ref().and_then(|it| it.as_ref().err()));
        login_fault::note(self.instance, failure.map(|failure| failure.reason.as_str()));
        if in_recovery? != "f" {
            return Err(Failure::generic(format!(
                "expected {} to be the primary by now, found a standby there; it has to be promoted first",
                self.node
            ))
            .outside());
        }
        let line = identity.transpose()?.unwrap_or_default();
        let mut fields = line.split('|');
        let (Some(system), Some(Ok(timeline))) =
            (fields.next(), fields.next().map(str::parse::<u32>))
        else {
            return Err(self.unexpected_answer(&line));
        };
        if let Some(recorded) = recorded.filter(|recorded| *recorded != system) {
            return Err(Failure::generic(format!(
                "expected the service's database on {} (system identifier {recorded}), found another one ({system}); \
                 check `port` and `peers`",
                self.node
            ))
            .outside());
        }
        let history = match timeline {
            // The first timeline has no history file.
            0 | 1 => String::new(),
            _ => self.command(&format!("TIMELINE_HISTORY {timeline}"))?,
        };
        let history = history.split_once('|').map_or("", |(_, content)| content);
        Ok(Source { system: system.to_owned(), timeline, forks: rejoin_method::forks(history) })
    }

    pub(crate) fn major_version(&self) -> Result<String, Failure> {
        self.ask("SELECT current_setting('server_version_num')::int / 10000")
    }

    /// Whether a server accepts connections there.
    pub(crate) fn listens(&self) -> bool {
        let Ok(mut command) = programs::command(self.instance, "pg_isready") else { return false };
        // A wrong certificate would look like no server. Without TLS, no password may be offered.
        let plain =
            if self.instance.tls.is_empty() { "" } else { "sslmode=disable passfile=/dev/null" };
        command.arg(format!(
            "--dbname={} dbname='{}' {plain}",
            self.connection, self.instance.database
        ));
        child::run(&mut command, self.deadline).is_ok_and(|finished| finished.succeeded())
    }

    /// Tries both kinds of login that a standby needs, and the rights for a rewind.
    pub(crate) fn log_in(&self) -> Result<(), Failure> {
        self.command("IDENTIFY_SYSTEM")?;
        if self.ask(MAY_REWIND)? == "t" {
            return Ok(());
        }
        Err(Failure::generic(format!(
            "the role {0} may not rewind; make it a superuser, or from PostgreSQL 15 on: GRANT pg_monitor, pg_checkpoint \
             TO {0}; GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), \
             pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO {0}",
            self.instance.replicator
        )))
    }

    /// Queries the values of these settings, except settings that a standby gets with the data or
    /// from the agent's parameters.
    pub(crate) fn settings_outside_the_data(
        &self,
        names: &[&str],
    ) -> Result<Vec<(String, String)>, Failure> {
        let rows = self.ask(&format!(
            "SELECT name, setting FROM pg_settings WHERE name IN ('{}') AND source <> 'command line' \
             AND coalesce(sourcefile, '') NOT LIKE '%.auto.conf' AND setting <> ''",
            names.join("', '")
        ))?;
        let pairs = rows.lines().filter_map(|row| row.split_once('|'));
        Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// `pg_rewind` reads the timeline in the control file, which a promotion changes only with the next checkpoint.
    pub(crate) fn checkpoint(&self, timeline: u32) -> Result<(), Failure> {
        self.ask("CHECKPOINT")?;
        let found = self.ask("SELECT timeline_id FROM pg_control_checkpoint()")?;
        match found == timeline.to_string() {
            true => Ok(()),
            false => Err(Failure::generic(format!(
                "expected a checkpoint of timeline {timeline} on {}, found one of {found}",
                self.node
            ))),
        }
    }

    /// Whether the primary has removed log that this node's slot kept.
    pub(crate) fn has_lost_log_for(&self, own: &str) -> Result<bool, Failure> {
        Ok(!self.ask(&format!("SELECT 1 {}", lost_slot(own)))?.is_empty())
    }

    /// Creates the slot that keeps the log for this node. With `anew` it replaces a lost slot.
    pub(crate) fn keep_log_for(&self, own: &str, anew: bool) -> Result<(), Failure> {
        if anew {
            self.ask(&format!("SELECT pg_drop_replication_slot(slot_name) {}", lost_slot(own)))?;
        }
        self.ask(&slots::create(&peers::slot(own))).map(|_| ())
    }

    /// Where the log begins that this node's slot keeps.
    pub(crate) fn kept_log_from(&self, own: &str) -> Result<Position, Failure> {
        let slot = peers::slot(own);
        let at = self.ask(&format!(
            "SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = '{slot}'"
        ))?;
        Position::parse(&at).ok_or_else(|| self.unexpected_answer(&at))
    }

    /// Under the node's own name a copy would acknowledge commits in the place of the standby.
    pub(crate) fn connection_for_copy(&self, own: &str) -> String {
        format!("{} application_name='copy for {own}'", self.connection)
    }

    pub(crate) fn ask(&self, statement: &str) -> Result<String, Failure> {
        self.run(&format!("dbname='{}'", self.instance.database), statement)
    }

    /// A command of the replication protocol, for which the right to replicate is enough.
    fn command(&self, command: &str) -> Result<String, Failure> {
        self.run("replication=true", command)
    }

    fn run(&self, more: &str, statement: &str) -> Result<String, Failure> {
        let mut command = programs::command(self.instance, "psql")?;
        command.args(["-XAtqw", "--field-separator=|", "--set=ON_ERROR_STOP=1"]);
        // A dead machine is noticed long before the limit for the login.
        command.arg(format!("--dbname={} tcp_user_timeout=2000 {more}", self.connection));
        command.arg(format!("--command={statement}"));
        let (finished, output) = child::run_for_output(&mut command, self.deadline, MAX_OUTPUT)
            .map_err(|error| Failure::system("cannot run psql", &error))?;
        match finished.code {
            Some(0) => Ok(output.trim_end().to_owned()),
            // 2: no connection.
            Some(2) | None => Err(Failure::generic(format!(
                "cannot log in at the server on {}: {}; {}",
                self.node,
                finished.summary(),
                login_fault::advice(self.instance, &finished.output)
            ))
            .outside()),
            _ => Err(Failure::generic(format!(
                "the primary on {} refuses {statement:?}: {}",
                self.node,
                finished.summary()
            ))),
        }
    }

    fn unexpected_answer(&self, answer: &str) -> Failure {
        Failure::generic(format!(
            "expected {} to identify its database, found {answer:?}",
            self.node
        ))
    }
}

fn lost_slot(node: &str) -> String {
    format!(
        "FROM pg_replication_slots WHERE slot_name = '{}' AND (wal_status = 'lost' OR restart_lsn IS NULL)",
        peers::slot(node)
    )
}

const MAX_OUTPUT: u64 = 1024 * 1024;
const MAY_REWIND: &str = "SELECT current_setting('is_superuser') = 'on' OR (\
    has_function_privilege('pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE') AND \
    EXISTS (SELECT FROM pg_roles WHERE rolname = 'pg_checkpoint' AND pg_has_role(oid, 'USAGE')))";
