//! Runs `crmd --check` with the program now on disk and this daemon's options and environment.

use super::{CHECK_TIMEOUT, Successor, timeout_message};
use crate::executor::{CallContext, ExitReason, Launch, TOKEN};
use crate::migrate::floor;
use crm_agents::is_executable;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

pub(crate) async fn check(context: &CallContext) -> Result<Successor, String> {
    if let Some(problem) = context.unkillable.blocks_next_daemon() {
        return Err(problem);
    }
    let own = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let directory = std::env::current_dir().unwrap_or_else(|_| "/".into());
    let check = ["--check".to_owned(), format!("--for-reload={}", directory.display())];
    let (code, output) = run(context, program(), own.chain(check).collect()).await?;
    let (_, version) = run(context, program(), vec!["--version".to_owned()]).await?;
    floor::judge_downgrade(
        version.trim().trim_start_matches("crmd "),
        Successor::read(code, &output),
    )
}

/// The path by which this daemon was started; an upgrade may since have replaced the file or a
/// symbolic link to it. The first call caches it, so call this at start-up.
pub(crate) fn program() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| find(&std::env::args_os().next().unwrap_or_default().to_string_lossy()))
}

fn find(called: &str) -> PathBuf {
    let search = std::env::var_os("PATH").unwrap_or_default();
    let path = match called.contains('/') {
        true => Some(PathBuf::from(called)),
        false => std::env::split_paths(&search)
            .map(|directory| directory.join(called))
            .find(|path| is_executable(path)),
    };
    let path = path.or_else(|| std::env::current_exe().ok()).unwrap_or_default();
    std::path::absolute(&path).unwrap_or(path)
}

/// Returns the program's exit code and output.
async fn run(
    context: &CallContext,
    program: &Path,
    arguments: Vec<String>,
) -> Result<(Option<i32>, String), String> {
    let token = format!("{}.reload", context.run);
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let launch = Launch {
        program: program.to_owned(),
        own_name: Some("crmd"),
        arguments,
        environment: variables.chain([(TOKEN.to_owned(), token.clone())]).collect(),
        input: None,
        token,
        cgroup: None,
        priority: None,
    };
    let cannot_run = |error| format!("{} cannot be executed: {error}", program.display());
    let mut running = launch.start(&context.awaited).map_err(cannot_run)?;
    let ended = running.wait(CHECK_TIMEOUT, std::future::pending()).await;
    running.tree.remove_cgroup();
    match ended.map_err(cannot_run)?.end {
        ExitReason::Exited(status) => Ok((status.code(), running.output.tail.text())),
        ExitReason::NotExecuted(number) => Err(format!(
            "{}\nhint: install the package again",
            cannot_run(std::io::Error::from_raw_os_error(number))
        )),
        ExitReason::TimedOut | ExitReason::Cancelled => Err(timeout_message()),
    }
}
