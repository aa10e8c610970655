//! `oracle-role`: queries the Data Guard role of an Oracle database with `sqlplus`, as the owner of
//! the instance.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::login::Login;
use super::{Role, RoleSource, observer, profile, report_once, watch};
use crate::contract::deadline::Deadline;
use crate::contract::{Action, Agent, Call, Exit, Failure, Outcome, Parameters};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::child;
use crate::shared::interactive_child::Dialogue;
use crate::supervised::untrusted_paths;
use crate::supervised::user::User;

pub(crate) struct OracleRole;

impl Agent for OracleRole {
    const NAME: &str = "oracle-role";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "The Data Guard role of an Oracle database".to_owned(),
            long_description: "It changes nothing. A database that is not open has a role of its own, \
                such as `mounted-standby`."
                .to_owned(),
            primary: Some("sid".to_owned()),
            parameters: vec![
                Parameter::new("sid", Kind::String, "The instance; by default ORACLE_SID from the profile"),
                Parameter::new("home", Kind::Path, "ORACLE_HOME; by default from the profile"),
                Parameter::new("user", Kind::String, "The owner of the instance").default("oracle"),
                Parameter::new(
                    "profile",
                    Kind::Path,
                    "A file whose NAME=VALUE lines set the environment, read for each check; by \
                 default .bash_profile in the user's home",
                ),
                Parameter::new(
                    "events",
                    Kind::Boolean,
                    "Keep a connection open, to see changes between the status checks",
                )
                .default("true"),
                Parameter::new(
                    "events_interval",
                    Kind::Duration,
                    "Time between two queries on that connection. Oracle audits each statement of SYSDBA, so \
                     shorten it only together with `db_user`",
                )
                .default("1500ms"),
                Parameter::new(
                    "db_user",
                    Kind::String,
                    "A database account to log in with instead of SYSDBA; it needs CREATE SESSION, and SELECT \
                     on V_$DATABASE and V_$DATAGUARD_STATS",
                ),
                Parameter::new(
                    "db_password_file",
                    Kind::Path,
                    "A file that contains the password of `db_user`",
                ),
            ],
            reports_roles: Some(["primary", "standby", "logical-standby", "snapshot-standby", "mounted-primary", "mounted-standby", "far-sync"].map(String::from).into()),
            ..observer()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        Login::account(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::Status => report_once(call, &mut Database::connect(call)?),
            Action::Validate | Action::MetaData => Environment::read(call)?.sqlplus().map(|_| ()),
            _ => Err(Failure::new(Exit::Unimplemented, "this agent only reports a role")),
        }
    }

    fn run_optional(_action: &str, call: &Call) -> Outcome {
        watch(call, &mut Database::connect(call)?, call.parameters.duration("events_interval"))
    }
}

/// The environment that `sqlplus` needs to find the instance.
struct Environment {
    user: User,
    variables: Vec<(String, String)>,
    home: PathBuf,
    login: Option<Login>,
}

impl Environment {
    /// Reads the profile again for each check, and stores it nowhere.
    fn read(call: &Call) -> Result<Environment, Failure> {
        let user = User::find(call.parameters.required("user")?)?;
        let given = call.parameters.text("profile").map(PathBuf::from);
        let path = given.clone().unwrap_or_else(|| user.home.join(".bash_profile"));
        let mut variables =
            match untrusted_paths::read(&path, MAX_PROFILE_SIZE, Some(&user.credentials)) {
                Ok(bytes) => profile::variables(&crm_text::decode(&bytes), &user.home),
                Err(error) if given.is_none() && error.kind() == std::io::ErrorKind::NotFound => {
                    Vec::new()
                }
                Err(error) => {
                    return Err(Failure::system(format!("cannot read {}", path.display()), &error));
                }
            };
        for (name, parameter) in [("ORACLE_SID", "sid"), ("ORACLE_HOME", "home")] {
            if let Some(value) = call.parameters.text(parameter) {
                variables.push((name.to_owned(), value.to_owned()));
            }
        }
        let last = |name: &str| variables.iter().rev().find(|(found, _)| found == name);
        let lacks = |name: &str| {
            Failure::configured(format!("expected {name} in {}, found none", path.display()))
        };
        last("ORACLE_SID").ok_or_else(|| lacks("ORACLE_SID"))?;
        let home = last("ORACLE_HOME").ok_or_else(|| lacks("ORACLE_HOME"))?.1.clone();
        let login = Login::read(&call.parameters, &user)?;
        Ok(Environment { user, variables, home: home.into(), login })
    }

    fn sqlplus(&self) -> Result<PathBuf, Failure> {
        let path = self.home.join("bin/sqlplus");
        match child::is_executable(&path) {
            true => Ok(path),
            false => Err(Failure::installed(format!(
                "the program {} was not found; check that ORACLE_HOME is right and mounted",
                path.display()
            ))),
        }
    }

    fn command(&self) -> Result<Command, Failure> {
        let mut command = Command::new(self.sqlplus()?);
        let path = |directory: &Path| directory.display().to_string();
        command
            .args(["-S", "-L", if self.login.is_some() { "/nolog" } else { "/ as sysdba" }])
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", path(&self.home.join("bin"))))
            .env("LD_LIBRARY_PATH", self.home.join("lib"))
            .env("HOME", &self.user.home)
            .env("USER", &self.user.name)
            .env("LOGNAME", &self.user.name)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .current_dir("/");
        Ok(command)
    }
}

struct Database {
    dialogue: Dialogue,
    login: Option<Login>,
    /// Sent before the first query.
    preamble: String,
}

impl Database {
    fn connect(call: &Call) -> Result<Database, Failure> {
        let environment = Environment::read(call)?;
        let user = environment.user.credentials.clone();
        let dialogue = Dialogue::start(&mut environment.command()?, Some(user), "prompt")
            .map_err(|error| Failure::system("sqlplus cannot be started", &error))?;
        let connect = environment.login.as_ref().map(Login::statement).unwrap_or_default();
        Ok(Database { dialogue, login: environment.login, preamble: connect + SETTINGS })
    }
}

impl RoleSource for Database {
    fn role(&mut self, deadline: Deadline) -> Result<Role, String> {
        let query = std::mem::take(&mut self.preamble) + QUERY;
        let role = self.dialogue.ask(&query, deadline).and_then(|lines| parse_role(&lines));
        role.map_err(|why| match &self.login {
            Some(login) => login.redact(&why),
            None => why,
        })
    }
}

const SETTINGS: &str = "set heading off feedback off pagesize 0 linesize 200\n";
/// One statement, because Oracle writes each statement of SYSDBA to its audit files.
const QUERY: &str = "select 'role='||database_role||';'||open_mode from v$database union all \
    select 'lag='||value from v$dataguard_stats where name = 'apply lag';";

fn parse_role(lines: &[String]) -> Result<Role, String> {
    let value = |name: &str| lines.iter().find_map(|line| line.trim().strip_prefix(name));
    let Some((role, mode)) = value("role=").and_then(|text| text.split_once(';')) else {
        // The first error is the cause; after a failed login the later ones only say "Not connected".
        let cause = lines.iter().map(|line| line.trim()).find(|line| line.starts_with("ORA-"));
        return Err(
            match cause.map_or_else(|| child::one_line(&lines.join("\n")), str::to_owned) {
                words if words.is_empty() => "sqlplus answered nothing".to_owned(),
                words => words,
            },
        );
    };
    let plain = match role {
        "PHYSICAL STANDBY" => "standby".to_owned(),
        other => other.to_lowercase().replace(' ', "-"),
    };
    // A database that is not open serves no clients, so it must not attract the role's address.
    let word = match (role, mode) {
        ("FAR SYNC", _) => plain,
        ("PRIMARY", "READ WRITE") => plain,
        ("PRIMARY", _) => format!("{}-primary", mode_name(mode)),
        (_, mode) if mode.starts_with("READ") => plain,
        (_, mode) => format!("{}-{plain}", mode_name(mode)),
    };
    let lag = value("lag=").map(str::trim).filter(|lag| !lag.is_empty()).map(str::to_owned);
    Ok(Role { word, lag })
}

/// Turns `MOUNTED` into `mounted`.
fn mode_name(mode: &str) -> String {
    mode.to_lowercase().replace(' ', "-")
}

const MAX_PROFILE_SIZE: u64 = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn word(text: &str) -> Result<String, String> {
        let lines: Vec<String> = text.lines().map(str::to_owned).collect();
        parse_role(&lines).map(|role| role.word)
    }

    #[test]
    fn each_data_guard_role_has_its_name() {
        for (text, expected) in [
            ("role=PRIMARY;READ WRITE", "primary"),
            ("role=PHYSICAL STANDBY;READ ONLY WITH APPLY\nlag=+00 00:00:01", "standby"),
            ("role=SNAPSHOT STANDBY;READ WRITE", "snapshot-standby"),
            ("role=LOGICAL STANDBY;READ WRITE", "logical-standby"),
            ("role=PHYSICAL STANDBY;MOUNTED", "mounted-standby"),
            ("role=PRIMARY;MOUNTED", "mounted-primary"),
        ] {
            assert_eq!(word(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_database_between_two_states_has_no_role() {
        for text in ["ORA-01034: ORACLE not available", "ORA-01507: database not mounted", ""] {
            assert!(word(text).is_err(), "{text}");
        }
    }
}
