//! `crm generate`: man page and completions, made from the definition of the command line; and names for the completions.

use super::completion;
use crate::args::{Args, Generate, NodePaths};
use crate::output::{Failure, Output};
use clap::{Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;
use crm_api::Exit;
use std::io::Write;

pub(crate) fn run(
    place: &NodePaths,
    args: &Generate,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let mut command = Args::command();
    let mut text = Vec::new();
    match args.what.as_str() {
        "man" => man(command, "crm", &mut text)?,
        "man-witness" => {
            let witness = command.find_subcommand("witness").cloned().unwrap_or(command);
            man(witness.name("crm-witness"), "crm witness", &mut text)?;
        }
        "bash" => {
            clap_complete::generate(Shell::Bash, &mut command, "crm", &mut text);
            text.extend(completion::bash(&command).into_bytes());
        }
        "zsh" => {
            clap_complete::generate(Shell::Zsh, &mut command, "crm", &mut text);
            text = completion::zsh(&String::from_utf8_lossy(&text)).into_bytes();
        }
        "fish" => {
            clap_complete::generate(Shell::Fish, &mut command, "crm", &mut text);
            text.extend(completion::fish(&command).into_bytes());
        }
        kind => text = completion::names(place, kind).into_bytes(),
    }
    output.text(&String::from_utf8_lossy(&text))?;
    Ok(Exit::Done)
}

/// Renders a single man page that covers every subcommand.
fn man(command: Command, typed: &str, page: &mut Vec<u8>) -> std::io::Result<()> {
    let man = Man::new(command.clone().bin_name(typed));
    man.render_title(page)?;
    man.render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_description_section(page)?;
    man.render_options_section(page)?;
    writeln!(page, ".SH COMMANDS")?;
    subcommands(&command, typed, page)?;
    if command.get_after_help().is_some() {
        man.render_extra_section(page)?;
    }
    if command.get_version().is_some() {
        man.render_version_section(page)?;
    }
    Ok(())
}

fn subcommands(command: &Command, typed: &str, page: &mut Vec<u8>) -> std::io::Result<()> {
    for subcommand in command.get_subcommands().filter(|one| !one.is_hide_set()) {
        let typed = format!("{typed} {}", subcommand.get_name());
        writeln!(page, ".SS {typed}")?;
        let man = Man::new(subcommand.clone().bin_name(&typed));
        let mut section = Vec::new();
        man.render_synopsis_section(&mut section)?;
        writeln!(section, ".PP")?;
        man.render_description_section(&mut section)?;
        if subcommand.get_arguments().any(|argument| !argument.is_hide_set()) {
            man.render_options_section(&mut section)?;
        }
        without_headings(&section, page);
        subcommands(subcommand, &typed, page)?;
    }
    Ok(())
}

/// Appends a section without its `.SH` headings, because it is nested under a subcommand's heading.
fn without_headings(section: &[u8], page: &mut Vec<u8>) {
    for line in
        section.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.starts_with(b".SH "))
    {
        page.extend(line);
    }
}

/// Generates the command reference of the manual. `INSTA_UPDATE=always` rewrites it.
#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::assert_file;

    const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/commands.md");

    fn sections(command: &Command, typed: &str, page: &mut String) {
        for subcommand in command.get_subcommands().filter(|one| !one.is_hide_set()) {
            let typed = format!("{typed} {}", subcommand.get_name());
            let mut plain = subcommand.clone().bin_name(&typed).term_width(110);
            let help = plain.render_help().to_string();
            // Each subcommand has a section of its own.
            let parts = help.split("\n\n").filter(|part| !part.starts_with("Commands:"));
            let help = Vec::from_iter(parts).join("\n\n");
            let lines = help.trim_end().lines().map(str::trim_end);
            // The head of the page names this option once.
            let lines: Vec<&str> = lines.filter(|line| !line.starts_with("  -h, --help")).collect();
            let text = format!("{}\n", lines.join("\n")).replace("\nOptions:\n\n", "\n");
            let text = text.strip_suffix("\nOptions:\n").unwrap_or(&text);
            page.push_str(&format!("\n## {typed}\n\n```text\n{text}```\n"));
            sections(subcommand, &typed, page);
        }
    }

    #[test]
    fn the_command_reference_is_current() {
        let page = std::fs::read_to_string(PAGE).expect("the page");
        let mut current = page.split("\n## crm ").next().unwrap_or_default().to_owned();
        sections(&Args::command(), "crm", &mut current);
        assert_file(PAGE.as_ref(), &current);
    }
}
