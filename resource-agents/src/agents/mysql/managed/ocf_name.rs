//! Serves a managed `ocf:heartbeat:mysql`, with the parameters and defaults of that agent.

use std::path::{Path, PathBuf};

use crm_text::shell_words;

use super::{ACTIONS, Server};
use crate::agents::mysql::client::Account;
use crate::agents::mysql::{Instance, MOVE_ACTIONS, SERVERS};
use crate::contract::{Agent, Call, Failure, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::replicated::actions;
use crate::shared::child;

/// Each with its default on Debian, and that on other systems.
const PARAMETERS: [(&str, &str, &str); 15] = [
    ("binary", "", ""),
    ("client_binary", "", ""),
    ("config", "/etc/mysql/my.cnf", "/etc/my.cnf"),
    ("datadir", "/var/lib/mysql", "/var/lib/mysql"),
    ("user", "mysql", "mysql"),
    ("log", "/var/log/mysql/error.log", "/var/log/mysqld.log"),
    ("pid", "/var/run/mysqld/mysqld.pid", "/var/run/mysql/mysqld.pid"),
    ("socket", "/var/run/mysqld/mysqld.sock", "/var/lib/mysql/mysql.sock"),
    ("additional_parameters", "", ""),
    ("replication_user", "root", "root"),
    ("replication_passwd", "", ""),
    ("replication_port", "3306", "3306"),
    ("replication_master_ssl_ca", "", ""),
    ("replication_master_ssl_cert", "", ""),
    ("replication_master_ssl_key", "", ""),
];

pub(crate) struct OcfMysql;

impl Agent for OcfMysql {
    const NAME: &str = "ocf-mysql";
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        let parameter = |(name, _, _)| Parameter::new(name, Kind::String, "As for the OCF agent");
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "The agent `mysql` under its OCF name".to_owned(),
            parameters: PARAMETERS.map(parameter).into(),
            other_parameters: true,
            roles: true,
            actions: MetaData::usual_actions_and(&[&ACTIONS[..], &MOVE_ACTIONS].concat()),
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        actions::run(call, &server(call)?)
    }

    fn run_optional(action: &str, call: &Call) -> Outcome {
        server(call)?.run_optional(action)
    }
}

fn server(call: &Call) -> Result<Server<'_>, Failure> {
    let is_debian = Path::new("/etc/mysql").is_dir();
    let text = |name: &str| {
        let known = PARAMETERS.iter().find(|(known, ..)| *known == name);
        let default = known.map_or("", |(_, debian, other)| if is_debian { debian } else { other });
        call.parameters.text(name).unwrap_or(default).to_owned()
    };
    let given = |name: &str| Some(text(name)).filter(|it| !it.is_empty());

    let mut options = vec![format!("--log-error={}", text("log"))];
    let more = shell_words::split(&text("additional_parameters"));
    options
        .extend(more.map_err(|it| Failure::configured(format!("`additional_parameters`: {it}")))?);
    let account = Account { user: text("replication_user"), password: text("replication_passwd") };
    let instance = Instance {
        datadir: text("datadir").into(),
        mount: None,
        socket: text("socket").into(),
        pid_file: text("pid").into(),
        port: None,
        bind_address: None,
        config: Some(text("config").into()),
        options,
        user: text("user"),
        program: given("binary").and_then(without_wrapper),
        client_program: given("client_binary"),
        client_options: None,
        account: Some(account.clone()),
        log_file: None,
    };

    let file =
        |option| Some((option, PathBuf::from(given(&format!("replication_master_ssl_{option}"))?)));
    Ok(Server {
        call,
        instance,
        replicator: Ok(account),
        primary_port: text("replication_port").parse().ok(),
        tls: ["ca", "cert", "key"].into_iter().filter_map(file).collect(),
        has_ocf_name: true,
    })
}

/// `mysqld_safe` would restart a crashed server without the cluster, so the server beside it runs.
fn without_wrapper(binary: String) -> Option<String> {
    let path = Path::new(&binary);
    if !path.file_name().is_some_and(|name| name.to_string_lossy().contains("safe")) {
        return Some(binary);
    }
    let places = ["", "../sbin/", "../libexec/"].into_iter();
    let mut all =
        places.flat_map(|place| SERVERS.map(|name| path.with_file_name(format!("{place}{name}"))));
    let server = all.find(|file| file.is_absolute() && child::is_executable(file))?;
    Some(server.display().to_string())
}
