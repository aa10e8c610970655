//! `tomcat`: one instance of Tomcat, identified by its base directory (`CATALINA_BASE`).

use std::path::{Path, PathBuf};

use crate::agents::filesystem::check_on_mount;
use crate::contract::{Action, Agent, Call, Context, Failure, Outcome, Parameters};
use crate::metadata::{ClaimKind, Kind, MetaData, Parameter};
use crate::shared::child;
use crate::supervised::http_probe::{self, Page};
use crate::supervised::server_identity::{
    ExclusiveData, KnownPath, arguments_of, option, program_of, stop_all,
};
use crate::supervised::{Program, environment, open_handles, start, status, user};

pub(crate) struct Tomcat;

impl Agent for Tomcat {
    const NAME: &str = "tomcat";
    const LISTEN_SETTING: Option<&str> = Some("the `address` of its connector");

    fn meta_data() -> MetaData {
        let mut parameters = vec![
            Parameter::new("base", Kind::Path, "Its base directory, with conf/server.xml")
                .claim(ClaimKind::Directory)
                .required()
                .unique(),
            Parameter::new(
                "home",
                Kind::Path,
                "Where Tomcat is installed; by default the distribution's",
            ),
            Parameter::new(
                "java_home",
                Kind::Path,
                "The Java to run it with; by default Tomcat finds one",
            ),
            Parameter::new(
                "mount",
                Kind::Path,
                "The mount point that must contain the base directory",
            ),
            Parameter::new("user", Kind::String, "USER or USER:GROUP to run as").default("tomcat"),
            Parameter::new("environment", Kind::String, "NAME=VALUE words, quoted as in a shell"),
            Parameter::new(
                "environment_file",
                Kind::String,
                "A file of NAME=VALUE lines; a leading `-` means that it may be missing",
            ),
        ];
        parameters.extend(http_probe::parameters("http://127.0.0.1:8080/"));
        parameters.push(
            Parameter::new("stop_timeout", Kind::Duration, "How long it may take to exit")
                .default("30s"),
        );
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A Tomcat server".to_owned(),
            long_description: "Runs `catalina.sh run` and waits until it answers a request."
                .to_owned(),
            primary: Some("base".to_owned()),
            parameters,
            units: ["tomcat9", "tomcat10", "tomcat"].map(String::from).into(),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        Page::new(parameters)?;
        environment::from_words(parameters.text("environment")).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        let parameters = &call.parameters;
        match call.action {
            Action::MetaData => Ok(()),
            Action::Start => {
                let base = Path::new(parameters.required("base")?);
                if let Some(mount) = parameters.text("mount") {
                    check_on_mount(Path::new(mount), base)?;
                }
                require_config(base)?;
                let program = program(parameters, base)?;
                start::start_serving(call, &program, &Page::new(parameters)?, &served(base))
            }
            Action::Status => {
                let page = Page::new(parameters)?;
                let base = Path::new(parameters.required("base")?);
                status::answers(
                    call,
                    Some(&served(base)),
                    Context::probe_deadline,
                    |server, deadline| page.ask(server, deadline),
                )
            }
            Action::Stop => {
                let grace = parameters.duration("stop_timeout");
                stop_all(call, grace, || Ok(served(Path::new(parameters.required("base")?))))
            }
            Action::Validate => validate(call),
        }
    }
}

fn validate(call: &Call) -> Outcome {
    let parameters = &call.parameters;
    Page::new(parameters)?;
    let user = user::User::find(parameters.required("user")?)?;
    if parameters.text("home").is_none_or(|home| call.can_check(home)) {
        script(parameters)?;
    }
    if let Some(java) = call.checkable_file("java_home").map(|it| Path::new(it).join("bin/java"))
        && !child::is_executable(&java)
    {
        return Err(Failure::installed(format!("the program {} was not found", java.display())));
    }
    environment::from_file(call.checkable_file("environment_file"), Some(&user.credentials))?;
    let base = Path::new(parameters.required("base")?);
    if call.can_check_data(&base.join(CONFIG)) { require_config(base) } else { Ok(()) }
}

fn require_config(base: &Path) -> Outcome {
    match base.join(CONFIG).is_file() {
        true => Ok(()),
        false => Err(Failure::installed(format!(
            "expected {}/{CONFIG}, found none; is its filesystem mounted before this?",
            base.display()
        ))),
    }
}

/// A Tomcat with this base directory, also one that `startup.sh` or the distribution's unit has started.
fn served(base: &Path) -> ExclusiveData<'static> {
    let place = KnownPath::new(base);
    ExclusiveData::new(base.display().to_string(), move |stat| {
        let has_this_base = arguments_of(stat).is_some_and(|words| {
            // Tomcat uses `catalina.home` if `catalina.base` is not set.
            option(&words, &["-Dcatalina.base="])
                .or_else(|| option(&words, &["-Dcatalina.home="]))
                .is_some_and(|base| place.is_named_by(stat, Path::new(base)))
        });
        // A `grep` or a wrapper script may have the same argument.
        has_this_base
            && (program_of(stat).is_some_and(|name| JAVAS.contains(&name.as_str()))
                || open_handles::maps_any(stat, &["/libjvm.so"])
                || open_handles::listens(stat))
    })
}

fn program(parameters: &Parameters, base: &Path) -> Result<Program, Failure> {
    let (home, script) = script(parameters)?;
    let mut program = Program::new(vec![script.display().to_string(), "run".to_owned()]);
    let user = user::User::find(parameters.required("user")?)?;
    program.directory = base.to_owned();
    program.environment =
        environment::from_file(parameters.text("environment_file"), Some(&user.credentials))?;
    program.user = Some(user);
    program.environment.extend(environment::from_words(parameters.text("environment"))?);
    let mut set = |name: &str, value: String| program.environment.push((name.to_owned(), value));
    set("CATALINA_BASE", base.display().to_string());
    set("CATALINA_HOME", home.display().to_string());
    if let Some(java) = parameters.text("java_home") {
        set("JAVA_HOME", java.to_owned());
    }
    Ok(program)
}

/// Finds Tomcat's home directory and its `catalina.sh`.
fn script(parameters: &Parameters) -> Result<(PathBuf, PathBuf), Failure> {
    let homes: Vec<PathBuf> = match parameters.text("home") {
        Some(home) => vec![PathBuf::from(home)],
        None => HOMES.iter().map(PathBuf::from).collect(),
    };
    homes
        .iter()
        .map(|home| (home.clone(), home.join("bin/catalina.sh")))
        .find(|(_, script)| child::is_executable(script))
        .ok_or_else(|| {
            let tried: Vec<String> =
                homes.iter().map(|home| format!("{}/bin/catalina.sh", home.display())).collect();
            Failure::installed(format!(
                "expected {}, found none; install Tomcat or set `home`",
                tried.join(" or ")
            ))
        })
}

const CONFIG: &str = "conf/server.xml";
/// The programs that run Tomcat: Java itself, and the daemon wrapper jsvc.
const JAVAS: [&str; 2] = ["java", "jsvc"];
const HOMES: [&str; 4] =
    ["/usr/share/tomcat10", "/usr/share/tomcat9", "/usr/share/tomcat", "/opt/tomcat"];
