//! The options with which the server starts: those of its files, and then those of the service.

use std::process::Command;

use crate::agents::mysql::managed::Server;
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;

const MAX_OUTPUT: u64 = 256 << 10;

/// Each as its name with underscores, and its value.
pub(crate) struct ServerOptions(Vec<(String, String)>);

impl ServerOptions {
    /// A file that the server cannot read makes its start fail, with a better message.
    pub(crate) fn read(server: &Server<'_>) -> ServerOptions {
        ServerOptions::try_read(server, server.call.context.deadline.for_probe()).unwrap_or_else(
            |_| ServerOptions::parse(server.instance.options.iter().map(String::as_str)),
        )
    }

    /// For a caller that must not miss an option.
    pub(crate) fn try_read(server: &Server<'_>, deadline: Deadline) -> Result<Self, Failure> {
        let (instance, what) = (&server.instance, "cannot read the server's options");
        let mut command = Command::new(instance.program()?);
        command.args(instance.defaults_file()).arg("--print-defaults");
        let (finished, printed) = child::run_for_output(&mut command, deadline, MAX_OUTPUT)
            .map_err(|error| Failure::system(what, &error))?;
        if !finished.succeeded() {
            let why = finished.summary();
            return Err(Failure::generic(format!("{what}: {why}; check its option files")));
        }
        let own = instance.options.iter().map(String::as_str);
        Ok(ServerOptions::parse(printed.split_whitespace().chain(own)))
    }

    pub(crate) fn parse<'a>(words: impl Iterator<Item = &'a str>) -> ServerOptions {
        let option = |word: &str| {
            let (name, value) = word.split_once('=').unwrap_or((word, "ON"));
            let name = name.strip_prefix("--")?.replace('-', "_");
            let name = name.strip_prefix("loose_").unwrap_or(&name);
            Some(match name.strip_prefix("skip_").or(name.strip_prefix("disable_")) {
                Some(name) => (name.to_owned(), "OFF".to_owned()),
                None => (name.to_owned(), value.to_owned()),
            })
        };
        ServerOptions(words.filter_map(option).collect())
    }

    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        let is_off = |value: &str| {
            ["off", "0", "false", "disabled"].iter().any(|it| value.eq_ignore_ascii_case(it))
        };
        self.value(name).is_some_and(|value| !is_off(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_spelling_of_an_option_counts() {
        let words = "started with: --port=1 --log-bin --loose-port=2 --event_scheduler=1 --skip-event-scheduler";
        let options = ServerOptions::parse(words.split(' '));
        assert_eq!(options.value("port"), Some("2"));
        assert!(options.is_on("log_bin") && !options.is_on("event_scheduler"));
    }
}
