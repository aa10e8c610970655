//! `pgsql-role`: queries the role of a local PostgreSQL server with `psql`.

use std::process::Command;

use super::{MIN_POLL_INTERVAL, Role, RoleSource, observer, report_once, watch};
use crate::contract::deadline::Deadline;
use crate::contract::{Action, Agent, Call, Exit, Failure, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::child;
use crate::shared::interactive_child::Dialogue;
use crate::supervised::user::User;

pub(crate) struct PgsqlRole;

impl Agent for PgsqlRole {
    const NAME: &str = "pgsql-role";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "Whether a PostgreSQL server is the primary or a standby".to_owned(),
            long_description:
                "It changes nothing. For a standby it also reports the lag and whether it is \
             streaming."
                    .to_owned(),
            primary: Some("socket".to_owned()),
            parameters: vec![
                Parameter::new("socket", Kind::Path, "Directory of the server's socket")
                    .default("/var/run/postgresql"),
                Parameter::new("port", Kind::Integer, "The server's port, which names its socket")
                    .default("5432"),
                Parameter::new("user", Kind::String, "The system user that runs psql")
                    .default("postgres"),
                Parameter::new(
                    "role",
                    Kind::String,
                    "The database role to log in as; by default `user`",
                ),
                Parameter::new("database", Kind::String, "The database to connect to")
                    .default("postgres"),
                Parameter::new(
                    "streams",
                    Kind::Boolean,
                    "A standby counts only while it streams from its primary",
                )
                .default("false"),
                Parameter::new(
                    "events",
                    Kind::Boolean,
                    "Keep a connection open, to see changes at once",
                )
                .default("true"),
            ],
            reports_roles: Some(["primary", "standby"].map(String::from).into()),
            ..observer()
        }
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::Status => report_once(call, &mut Server::connect(call)?),
            Action::Validate | Action::MetaData => client().map(|_| ()),
            _ => Err(Failure::new(Exit::Unimplemented, "this agent only reports a role")),
        }
    }

    fn run_optional(_action: &str, call: &Call) -> Outcome {
        watch(call, &mut Server::connect(call)?, MIN_POLL_INTERVAL)
    }
}

fn client() -> Result<std::path::PathBuf, Failure> {
    child::find_tool("psql")
        .ok_or_else(|| Failure::installed("expected `psql`, found none; install postgresql-client"))
}

struct Server {
    dialogue: Dialogue,
    must_stream: bool,
}

impl Server {
    fn connect(call: &Call) -> Result<Server, Failure> {
        let parameters = &call.parameters;
        let user = User::find(parameters.required("user")?)?;
        let mut command = Command::new(client()?);
        command
            // If a password is needed, psql reads it from ~/.pgpass.
            .args(["--no-psqlrc", "--no-align", "--tuples-only", "--quiet", "--no-password"])
            .arg(format!("--host={}", parameters.required("socket")?))
            .arg(format!("--port={}", parameters.required("port")?))
            .arg(format!("--username={}", parameters.text("role").unwrap_or(&user.name)))
            .arg(format!("--dbname={}", parameters.required("database")?))
            .env("HOME", &user.home)
            .env("PGCONNECT_TIMEOUT", "0")
            .env("PGAPPNAME", "crm")
            .current_dir("/");
        let dialogue = Dialogue::start(&mut command, Some(user.credentials), "\\echo")
            .map_err(|error| Failure::system("psql cannot be started", &error))?;
        Ok(Server { dialogue, must_stream: parameters.boolean("streams") })
    }
}

impl RoleSource for Server {
    fn role(&mut self, deadline: Deadline) -> Result<Role, String> {
        let lines = self.dialogue.ask(QUERY, deadline)?;
        parse_role(&lines, self.must_stream)
    }
}

/// Selects the recovery flag, the WAL receiver's status, and the known bytes not yet replayed.
const QUERY: &str = "select 'role', pg_is_in_recovery(), \
    coalesce((select status from pg_stat_wal_receiver limit 1), 'none'), \
    case when pg_is_in_recovery() then pg_wal_lsn_diff(greatest(pg_last_wal_receive_lsn(), \
    (select latest_end_lsn from pg_stat_wal_receiver limit 1)), pg_last_wal_replay_lsn()) end;";

fn parse_role(lines: &[String], must_stream: bool) -> Result<Role, String> {
    let answer = lines.iter().find_map(|line| line.strip_prefix("role|"));
    let fields: Vec<&str> = answer.unwrap_or_default().split('|').collect();
    let [recovers, receiver, lag] = fields.as_slice() else {
        return Err(match child::one_line(&lines.join("\n")) {
            words if words.is_empty() => "the server answered nothing".to_owned(),
            words => words,
        });
    };
    match *recovers {
        "f" => Ok(Role { word: "primary".to_owned(), lag: None }),
        "t" if must_stream && *receiver != "streaming" => {
            Err(format!("it is a standby that does not stream (its receiver: {receiver})"))
        }
        "t" => {
            let lag = (!lag.is_empty()).then(|| format!("{lag} bytes"));
            let apart = (*receiver != "streaming").then(|| "it does not stream".to_owned());
            Ok(Role { word: "standby".to_owned(), lag: apart.or(lag) })
        }
        other => Err(format!("expected `t` or `f` of pg_is_in_recovery(), found {other:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_answer_yields_a_role() {
        let of = |line: &str, must| parse_role(&[line.to_owned()], must);
        let role = |word: &str, lag: Option<&str>| {
            Ok(Role { word: word.to_owned(), lag: lag.map(str::to_owned) })
        };
        assert_eq!(of("role|f|none|", false), role("primary", None));
        assert_eq!(of("role|t|streaming|24", true), role("standby", Some("24 bytes")));
        assert_eq!(of("role|t|none|0", false), role("standby", Some("it does not stream")));
        assert!(of("role|t|none|0", true).is_err());
        for text in ["", "ERROR:  the database system is starting up", "role|x||", "role|t"] {
            assert!(of(text, false).is_err(), "{text}");
        }
    }
}
