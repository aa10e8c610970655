//! `pgsql`: one instance of PostgreSQL.
//!
//! An instance is identified by its data directory. Start waits until the server answers on its socket. Stop ends when no server
//! runs on the directory, whoever started it. Status also tests a write, because a server keeps answering on a disk that is
//! full, hangs or has become read-only.

mod archive;
mod background;
mod data;
mod demote;
mod health;
mod init_checks;
mod instance;
mod lost_transactions;
mod managed_settings;
mod planned_move;
mod promote;
mod queries;
mod rejoin;
mod replication;
mod server;
mod start;
mod status;
mod stop;

use crate::contract::{Action, Agent, Call, Exit, Failure, Outcome, Parameters};
use crate::metadata::{
    ClaimKind, DEMOTE, DRAIN, Kind, Listens, MetaData, PREPARE, PROMOTE, Parameter, SettingsCheck,
    SettingsFault,
};
use crate::shared::syscall;

use instance::Instance;
use lost_transactions::export_lost;
use rejoin::copy_options;
use replication::{sync, tls};

/// The actions for a managed service. The daemon calls the first three, and `crm service` the others.
const OF_A_SERVICE: [&str; 7] = [PROMOTE, DEMOTE, "sync", "inspect", "adjust", "lost", "export"];

pub(crate) struct Pgsql;

impl Agent for Pgsql {
    const NAME: &str = "pgsql";
    const LISTEN_SETTING: Option<&str> = Some("`bind_address`");

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A PostgreSQL server".to_owned(),
            long_description: "One instance of PostgreSQL 13 or later, identified by its data directory. It \
                counts as started when it answers a query over its socket, and as stopped when no server works in the \
                data directory any more. The data directory is never created or initialised."
                .to_owned(),
            primary: Some("datadir".to_owned()),
            parameters: parameters().into_iter().chain(copy_options::parameters()).chain(tls::parameters()).collect(),
            roles: true,
            actions: MetaData::usual_actions_and(&[&OF_A_SERVICE[..], &[PREPARE, DRAIN]].concat()),
            never_stateless: true,
            units: ["postgresql"].map(String::from).into(),
            listens: Some(Listens { address: Some("bind_address".to_owned()), ..Listens::default() }),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        copy_options::CopyOptions::read(parameters)?;
        Instance::check_parameters(parameters)
    }

    fn check_settings(check: &SettingsCheck<'_>) -> Vec<SettingsFault> {
        managed_settings::faults(check)
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        if call.action != Action::Stop && !call.context.roles.urgent {
            // These read `/proc` and the WAL for a long time on a large server, and must not starve a fence agent.
            // An urgent check is a part of the outage, and begins only after the old primary was stopped or fenced.
            syscall::ordinary_priority();
        }
        let instance = Instance::new(call)?;
        match call.action {
            Action::MetaData => Ok(()),
            Action::Start => start::start(call, &instance),
            Action::Status => status::status(call, &instance),
            Action::Stop => stop::stop(call, &instance),
            Action::Validate => instance.validate(call),
        }
    }

    fn run_optional(word: &str, call: &Call) -> Outcome {
        let instance = &Instance::new(call)?;
        match word {
            PROMOTE => promote::promote(call, instance),
            DEMOTE => demote::demote(call, instance),
            PREPARE => planned_move::prepare(call, instance),
            DRAIN => planned_move::drain(call, instance),
            "sync" => sync::sync(call, instance),
            "inspect" => init_checks::inspect(call, instance),
            "adjust" => init_checks::adjust(call, instance),
            "lost" => export_lost::list(instance),
            "export" => export_lost::export(call, instance),
            _ => Err(Failure::new(Exit::Unimplemented, format!("there is no action `{word}`"))),
        }
    }
}

fn parameters() -> Vec<Parameter> {
    vec![
        Parameter::new("datadir", Kind::Path, "The data directory").claim(ClaimKind::Directory).required().unique(),
        Parameter::new(
            "mount",
            Kind::Path,
            "The mount point on which the data directory must lie; a start without it is refused",
        ),
        Parameter::new(
            "config",
            Kind::Path,
            "The server's postgresql.conf; else that of Debian's cluster with this data directory, or the one in the \
             data directory",
        ),
        Parameter::new(
            "port",
            Kind::Integer,
            "The port; else what the server's own configuration says",
        ).claim(ClaimKind::Port),
        Parameter::new(
            "bind_address",
            Kind::String,
            "The addresses on which the port is open, with commas; else what the server's own configuration says",
        ),
        Parameter::new(
            "options",
            Kind::String,
            "More options for the server, quoted as in a shell; no passwords: they are visible to all users of the \
             machine",
        ),
        Parameter::new("user", Kind::String, "The user that the server runs as")
            .default("postgres"),
        Parameter::new(
            "programs",
            Kind::Path,
            "The directory of postgres and psql; else the distribution's for the version of the data",
        ),
        Parameter::new(
            "login",
            Kind::String,
            "The role with which the agent logs in over the server's socket; by default the name of `user`",
        ),
        Parameter::new("database", Kind::String, "The database to which the agent connects")
            .default("postgres"),
        Parameter::new(
            "passfile",
            Kind::Path,
            "A password file as PostgreSQL's clients read it, of mode 0600 and of the server's user; not needed where \
             the socket lets that user in",
        ),
        Parameter::new(
            "peers",
            Kind::String,
            "Only in a service: every node as NODE=ADDRESS or NODE=ADDRESS:PORT, its fixed address, with spaces between \
             them; else the first link of each node",
        ),
        Parameter::new(
            "replicator",
            Kind::String,
            "Only in a service: the role as which a standby logs in at the primary; its password is in `passfile`",
        )
        .default("postgres"),
        Parameter::new(
            "log_file",
            Kind::Path,
            "Where its output goes; else Debian's log file, a file beside the data of a service, or one in the state \
             directory",
        ),
        Parameter::new(
            "stop_timeout",
            Kind::Duration,
            "How long it may take to shut down before it is killed; else four fifths of the time that the stop has",
        ),
    ]
}
