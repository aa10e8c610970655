//! Runs a short system program that belongs to no resource.

use crate::executor::launch::child::Launch;
use crate::executor::launch::environment;
use crate::executor::{CallContext, ExitReason};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the program's output, or the first line of the output as the error.
pub(crate) async fn run(
    context: &CallContext,
    name: &str,
    arguments: &[&str],
) -> Result<String, String> {
    let token = format!("{}.{name}", context.run);
    let launch = Launch {
        program: "/usr/bin/env".into(),
        own_name: None,
        arguments: [name].iter().chain(arguments).map(|word| (*word).to_owned()).collect(),
        environment: environment::clean(&token),
        input: None,
        token,
        cgroup: None,
        priority: context.priority,
    };
    let mut running = launch.start(&context.awaited).map_err(|error| error.to_string())?;
    match running.wait(TIMEOUT, std::future::pending()).await {
        Ok(ended) if matches!(ended.end, ExitReason::Exited(status) if status.success()) => {
            Ok(running.output.tail.text())
        }
        _ => Err(running.output.tail.text().lines().next().unwrap_or("it has failed").to_owned()),
    }
}
