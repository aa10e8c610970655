//! `apache`: one instance of the Apache web server, identified by its configuration file.
//!
//! It runs in the foreground with its PidFile in the state directory, so a stale pid that a crash
//! left on the volume does no harm.

mod pid_link;
mod rotated_logs;
mod validate;

use std::path::{Path, PathBuf};
use std::process::Command;

use crm_text::shell_words;
use nix::sys::signal::Signal;

use crate::contract::deadline::Pause;
use crate::contract::{Action, Agent, Call, Context, Failure, Outcome, Parameters};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::child;
use crate::shared::procfs::Stat;
use crate::shared::state_files;
use crate::supervised::http_probe::{self, Page};
use crate::supervised::record::Record;
use crate::supervised::server_identity::{
    ExclusiveData, KnownPath, arguments_of, option, program_of,
};
use crate::supervised::{Program, open_handles, start, status, stop};

pub(crate) struct Apache;

impl Agent for Apache {
    const NAME: &str = "apache";
    const LISTEN_SETTING: Option<&str> = Some("`Listen`");

    fn meta_data() -> MetaData {
        let mut parameters = vec![
            Parameter::new(
                "config",
                Kind::Path,
                "Its configuration file; by default /etc/apache2/apache2.conf or \
             /etc/httpd/conf/httpd.conf",
            )
            .unique(),
            Parameter::new(
                "program",
                Kind::String,
                "The server program; by default apache2 or httpd",
            ),
            Parameter::new(
                "envvars",
                Kind::Path,
                "A file of shell assignments that the configuration needs; by default Debian's \
             `envvars` next to the configuration, if it exists",
            ),
            Parameter::new("options", Kind::String, "More options, quoted as in a shell"),
        ];
        parameters.extend(http_probe::parameters("http://127.0.0.1/"));
        parameters.extend([
            Parameter::new(
                "graceful",
                Kind::Duration,
                "How long a stop waits for requests in progress",
            )
            .default("5s"),
            Parameter::new(
                "stop_timeout",
                Kind::Duration,
                "How long it may take to exit after that",
            )
            .default("10s"),
        ]);
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "An Apache web server".to_owned(),
            long_description:
                "The configuration is tested before each start. It counts as started when it \
                answers a request."
                    .to_owned(),
            primary: Some("config".to_owned()),
            parameters,
            units: ["apache2", "httpd"].map(String::from).into(),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        Page::new(parameters)?;
        options(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::MetaData => Ok(()),
            Action::Start => start(call).map(|()| rotated_logs::reopen(call)),
            Action::Status => check_status(call, &Page::new(&call.parameters)?)
                .map(|()| rotated_logs::reopen(call)),
            Action::Stop => stop(call),
            Action::Validate => validate::validate(call),
        }
    }
}

fn start(call: &Call) -> Outcome {
    let page = Page::new(&call.parameters)?;
    let config = config(&call.parameters)?;
    require_config(&config)?;
    let mut command = command(&call.parameters)?;
    test(call, &command)?;
    let pid_file = state_files::path(&call.context, "pid")
        .map_err(|error| Failure::system("cannot use the state directory", &error))?;
    let ours = Record::load(&call.context)?.is_some_and(|record| record.main_is_alive());
    if !ours {
        let _ = state_files::remove(&pid_file);
    }
    pid_link::create(call, &command, &pid_file);
    command.extend(["-c".to_owned(), format!("PidFile {}", pid_file.display())]);
    command.push("-DFOREGROUND".to_owned());
    start::start_serving(call, &Program::new(command), &page, &served(&call.parameters, &config))
}

fn require_config(config: &Path) -> Outcome {
    match config.is_file() {
        true => Ok(()),
        false => Err(Failure::installed(format!(
            "expected the configuration {}, found none; is its filesystem mounted before this?",
            config.display()
        ))),
    }
}

fn check_status(call: &Call, page: &Page) -> Outcome {
    let config = config(&call.parameters)?;
    let served = served(&call.parameters, &config);
    status::answers(call, Some(&served), Context::probe_deadline, |server, deadline| {
        page.ask(server, deadline)
    })
}

/// Sends SIGWINCH (graceful stop) to the main process, then stops whatever is left.
fn stop(call: &Call) -> Outcome {
    if let Some(record) = Record::load(&call.context)?.filter(Record::main_is_alive) {
        let polite = call.context.deadline.at_most(
            call.parameters
                .duration("graceful")
                .min(call.context.deadline.remaining().mul_f64(SHARE_OF_GRACE)),
        );
        if !polite.passed() {
            stop::signal(&[record.pid], Signal::SIGWINCH);
        }
        let mut pause = Pause::new();
        while record.main_is_alive() && pause.sleep(polite) {}
    }
    rotated_logs::forget(call);
    let grace = call.parameters.duration("stop_timeout");
    stop::stop(call, Signal::SIGTERM, grace)?;
    // If the configuration cannot be read, no other server can be running with it.
    match config(&call.parameters) {
        Ok(config) => served(&call.parameters, &config).end(call, Signal::SIGTERM, grace),
        Err(_) => Ok(()),
    }
}

/// An Apache with this configuration, also one that `apachectl` or the distribution's unit has started.
fn served<'a>(parameters: &'a Parameters, config: &Path) -> ExclusiveData<'a> {
    let own = parameters.text("program").and_then(|program| program.rsplit('/').next());
    let (place, same_place) = (KnownPath::new(config), KnownPath::new(config));
    ExclusiveData::new(config.display().to_string(), move |stat| {
        program_of(stat).is_some_and(|name| SERVERS.contains(&name.as_str()) || own == Some(&name))
            && arguments_of(stat).is_some_and(|words| uses_config(stat, &words, &place))
    })
    // Under another program name it must also listen: `tail -f httpd.conf` has the same arguments.
    .or_else(move |stat| {
        arguments_of(stat).is_some_and(|words| {
            uses_config(stat, &words, &same_place)
                && (option(&words, &["-f"]).is_some() || open_handles::maps_any(stat, &MODULES))
                && open_handles::listens(stat)
        })
    })
}

/// Whether an Apache with these arguments reads this configuration.
fn uses_config(stat: &Stat, words: &[String], config: &KnownPath) -> bool {
    let root = option(words, &["-d"]);
    let given = option(words, &["-f"]).map(PathBuf::from);
    CONFIGS.iter().any(|usual| {
        // Missing options take the distribution's defaults.
        let usual = Path::new(usual);
        let root = root.map_or(usual.ancestors().nth(1), |root| Some(Path::new(root)));
        let root = root.unwrap_or(Path::new("/"));
        config.is_named_by(stat, &given.as_ref().map_or(usual.to_owned(), |file| root.join(file)))
    })
}

/// Runs the configuration test (`-t`), which names the faulty line.
fn test(call: &Call, command: &[String]) -> Outcome {
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    let mut tool = Command::new(program);
    tool.args(arguments).arg("-t");
    let finished = child::run(&mut tool, call.context.deadline)
        .map_err(|error| Failure::system(format!("cannot run {program}"), &error))?;
    match finished.succeeded() {
        true => Ok(()),
        false => Err(Failure::configured(format!(
            "Apache refuses the configuration: {}",
            finished.summary()
        ))),
    }
}

fn program(parameters: &Parameters) -> Result<PathBuf, Failure> {
    let wanted = parameters.text("program");
    match wanted {
        Some(name) if name.contains('/') => Some(PathBuf::from(name)),
        Some(name) => child::find_tool(name),
        None => SERVERS.iter().find_map(child::find_tool),
    }
    .filter(|path| child::is_executable(path))
    .ok_or_else(|| {
        Failure::installed(format!(
            "the program {} was not found; install apache2 or httpd",
            wanted.unwrap_or("apache2 or httpd")
        ))
    })
}

fn command(parameters: &Parameters) -> Result<Vec<String>, Failure> {
    let program = program(parameters)?;
    let config = config(parameters)?;
    let mut command = Vec::new();
    let beside = config.parent().unwrap_or(Path::new("/")).join("envvars");
    let given = parameters.text("envvars").map(PathBuf::from);
    if let Some(given) = given.as_ref().filter(|given| !given.is_file()) {
        return Err(Failure::installed(format!(
            "expected the file {}, found none",
            given.display()
        )));
    }
    if let Some(envvars) = given.or_else(|| Some(beside).filter(|file| file.is_file())) {
        // The file must be sourced by a shell, and the directories that it names do not survive a
        // boot.
        command.extend(["/bin/sh", "-c", WITH_ENVVARS].map(str::to_owned));
        command.push(envvars.display().to_string());
    }
    command.push(program.display().to_string());
    command.extend(["-f".to_owned(), config.display().to_string()]);
    command.extend(options(parameters)?);
    Ok(command)
}

fn options(parameters: &Parameters) -> Result<Vec<String>, Failure> {
    shell_words::split(parameters.text("options").unwrap_or_default())
        .map_err(|error| Failure::configured(format!("`options`: {error}")))
}

fn config(parameters: &Parameters) -> Result<PathBuf, Failure> {
    match parameters.text("config") {
        Some(path) => Ok(PathBuf::from(path)),
        None => CONFIGS.iter().map(PathBuf::from).find(|path| path.is_file()).ok_or_else(|| {
            Failure::installed(format!("expected {}, found neither", CONFIGS.join(" or ")))
        }),
    }
}

const SERVERS: [&str; 2] = ["apache2", "httpd"];
/// Where the distributions keep Apache's modules.
const MODULES: [&str; 2] = [" /usr/lib/apache2/modules/", " /usr/lib64/httpd/modules/"];
const CONFIGS: [&str; 2] = ["/etc/apache2/apache2.conf", "/etc/httpd/conf/httpd.conf"];
const WITH_ENVVARS: &str = ". \"$0\" && for d in \"$APACHE_RUN_DIR\" \"$APACHE_LOCK_DIR\"; do \
    [ -z \"$d\" ] || mkdir -p \"$d\"; done; exec \"$@\"";
/// The largest share of the stop's time that the graceful stop may use.
const SHARE_OF_GRACE: f64 = 0.5;
