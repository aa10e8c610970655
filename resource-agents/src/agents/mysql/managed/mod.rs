//! MariaDB as a managed service: one primary, and replicas that follow it by GTID.
//!
//! `history` decides where a copy may continue, `follow` attaches it, and `new_copy` replaces it.

mod backup;
mod binlog;
mod crash_recovery;
mod divergence;
mod events;
mod follow;
mod history;
mod launch;
mod lost_writes;
mod new_copy;
pub(crate) mod ocf_name;
mod options;
mod promote;
mod queries;
mod restored_data;
mod semi_sync;
mod server_log;
mod server_report;
mod server_state;
mod side_directory;
mod status;
mod stop;
mod switchover;
mod write_guard;

use std::path::PathBuf;

use super::client::Account;
use super::{Instance, datadir, planned_move};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::copy_channel::SEND_COPY;
use crate::metadata::{DEMOTE, Kind, PREPARE, PROMOTE, Parameter, SYNC, UNPREPARE};
use crate::replicated::{Database, Files, QueryError, State, actions, read_password};
use crate::shared::preparation::Preparation;
use crate::supervised::record::Record;
use side_directory::SideDirectory;

/// The actions of a managed service. `crm service` calls the last two, and the daemon the others.
pub(super) const ACTIONS: [&str; 6] = [PROMOTE, DEMOTE, SYNC, SEND_COPY, LOST, EXPORT];
const LOST: &str = "lost";
const EXPORT: &str = "export";

pub(super) fn parameters() -> [Parameter; 5] {
    let of_service =
        |name, kind, text| Parameter::new(name, kind, &format!("Only in a service: {text}"));
    [
        of_service("replicator", Kind::String, "the account of a replica on the primary")
            .default("repl"),
        of_service("password_file", Kind::Path, "a file with the password of that account"),
        of_service("sslrootcert", Kind::Path, "the CA of the primary's certificate"),
        of_service("sslcert", Kind::Path, "the replica's certificate"),
        of_service("sslkey", Kind::Path, "the key of that certificate"),
    ]
}

/// This node's server.
#[derive(Clone)]
pub(crate) struct Server<'a> {
    call: &'a Call,
    instance: Instance,
    /// The account with which a replica logs in at the primary.
    replicator: Result<Account, Failure>,
    /// By default, the port of this node's own server.
    primary_port: Option<u16>,
    /// The files for TLS, each with its name in the client's options.
    tls: Vec<(&'static str, PathBuf)>,
    /// The service has the OCF agent's name. It then has neither `sync` nor automatic copies.
    has_ocf_name: bool,
}

impl<'a> Server<'a> {
    pub(super) fn new(call: &'a Call, instance: Instance) -> Server<'a> {
        let path = |name: &str| call.parameters.text(name).map(PathBuf::from);
        let password = path("password_file").map_or(Ok(String::new()), |file| read_password(&file));
        let replicator = password.map(|password| Account {
            user: call.parameters.text("replicator").unwrap_or_default().to_owned(),
            password,
        });
        let tls = [("ca", "sslrootcert"), ("cert", "sslcert"), ("key", "sslkey")];
        let tls =
            tls.into_iter().filter_map(|(option, name)| Some((option, path(name)?))).collect();
        Server { call, instance, replicator, primary_port: None, tls, has_ocf_name: false }
    }

    /// Carries out one of the [`ACTIONS`], or an action before a planned move.
    pub(super) fn run_optional(&self, action: &str) -> Outcome {
        let (call, instance) = (self.call, &self.instance);
        match action {
            PROMOTE => actions::promote(call, self),
            DEMOTE => actions::stop(call, self),
            SYNC => semi_sync::sync(self),
            SEND_COPY => backup::send::send(self),
            LOST => lost_writes::list(self),
            EXPORT => lost_writes::export(self),
            PREPARE => {
                let flushed = planned_move::prepare(call, instance);
                switchover::wait_for_a_replica(self);
                flushed
            }
            UNPREPARE => planned_move::restore_settings(call, instance),
            _ => planned_move::drain(call, instance),
        }
    }

    fn side(&self) -> Result<SideDirectory, Failure> {
        SideDirectory::of(&self.instance)
    }

    /// What to do about a copy that cannot follow the primary.
    fn advice(&self) -> String {
        let context = &self.call.context;
        format!("take a new copy with `crm service rejoin {} {}`", context.group, context.node)
    }
}

impl Database for Server<'_> {
    fn process(&self) -> Result<Option<i32>, Failure> {
        match Record::load(&self.call.context)?.filter(Record::main_is_alive) {
            Some(record) => Ok(Some(record.pid)),
            None => Ok(self.instance.served().server()?.map(|server| server.pid)),
        }
    }

    fn validate(&self) -> Outcome {
        launch::validate(self)
    }

    fn report_files(&self) -> Files {
        let Ok(side) = self.side() else { return Files::Usable };
        // No stop follows a start that was cancelled.
        new_copy::remove_interrupted(&side);
        self.call.channel.report(|it| {
            it.renewed = Some(side.renewed().unwrap_or_else(|| "never".to_owned()));
            it.lost = Some(lost_writes::count(&side));
        });
        if restored_data::is_present(self, &side) && matches!(self.process(), Ok(None)) {
            self.call.channel.report(|it| it.data_position = Some(restored_data::POSITION));
        }
        match datadir::holds_a_database(&self.instance.datadir) {
            _ if new_copy::is_half_placed(&side) => Files::Incomplete,
            true => Files::Usable,
            false => Files::Missing,
        }
    }

    fn check(&self, deadline: Deadline) -> Result<State, QueryError> {
        status::check(self, deadline)
    }

    fn ping(&self, deadline: Deadline) -> Result<(), QueryError> {
        self.query("DO 0", deadline).map(drop)
    }

    fn renew_data(&self, primary: &str) -> Outcome {
        new_copy::take_if_due(self, primary)
    }

    fn launch(&self) -> Outcome {
        launch::launch(self)
    }

    fn follow(&self, primary: &str) -> Outcome {
        follow::follow(self, primary)
    }

    fn promote(&self) -> Outcome {
        promote::promote(self)
    }

    fn shut_down(&self) -> Outcome {
        stop::shut_down(self).inspect(|()| Preparation::end(self.call))
    }

    fn report_final_position(&self) {
        stop::report_final_position(self);
    }
}
