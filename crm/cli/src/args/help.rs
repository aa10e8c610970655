//! `crm --help`, with the commands grouped by task.

use super::Args;
use clap::{Command, CommandFactory};

/// Each task with its commands and an example.
const TASKS: [(&str, &str, &str); 7] = [
    ("Look", "status why explain events top", "why db"),
    (
        "Operate",
        "migrate start stop restart standby online reboot maintenance leave keep",
        "migrate db",
    ),
    ("Recover", "clear fence confirm-dead promote report", "clear db"),
    ("Configure", "config check plan apply agents", "plan cluster.yaml"),
    ("Set up", "init join drbd service witness keygen import", "join 192.0.2.11"),
    ("Monitor", "web alerts", "web"),
    ("Test", "demo verify replay simulate fence-drill", "verify cluster.yaml"),
];
const WIDTH: usize = 100;

pub(crate) fn grouped() -> Command {
    let command = Args::command();
    let mut text = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (task, names, example) in TASKS {
        text.push_str(&format!("\n{task} (for example: crm {example})\n"));
        for one in names.split(' ').filter_map(|name| command.find_subcommand(name)) {
            let mut line = format!("  {:13}", one.get_name());
            for word in one.get_about().unwrap_or_default().to_string().split(' ') {
                if line.len() + word.len() >= WIDTH {
                    text.push_str(&(std::mem::replace(&mut line, " ".repeat(15)) + "\n"));
                }
                line.push_str(&format!(" {word}"));
            }
            text.push_str(&(line + "\n"));
        }
    }
    command.help_template(text + "\nOptions:\n{options}\n\n`crm help COMMAND` shows its options.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_one_task_and_every_example_parses() {
        for command in Args::command().get_subcommands().filter(|it| !it.is_hide_set()) {
            let names = TASKS.iter().flat_map(|(_, names, _)| names.split(' '));
            assert_eq!(names.filter(|it| *it == command.get_name()).count(), 1, "{command}");
        }
        for (.., example) in TASKS {
            grouped().try_get_matches_from(format!("crm {example}").split(' ')).expect(example);
        }
    }
}
