//! Validate: all that the unit declares is on this machine, and the same for the units that it needs.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use nix::unistd::Group;

use super::dbus_message::Value::{Number, Text, Texts};
use super::manager::{Manager, Unit};
use super::{related_units, start};
use crate::contract::absent_parts::CREATES;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;
use crate::shared::program_check::require_program;
use crate::supervised::user::User;

pub(super) fn validate(call: &Call, manager: &mut Manager, name: &str) -> Outcome {
    if !call.can_check(Path::new("/etc/systemd/system").join(name)) {
        return Ok(());
    }
    let unit = start::startable_unit(manager, name)?;
    let units = to_be_started(call, manager, &unit)?;

    let mut check = Check { call, manager, created: Vec::new(), bound: Vec::new() };
    for other in units.iter().rev() {
        // systemd skips a unit whose conditions fail, and starts those that require it all the same.
        match check.conditions(other, "Conditions") {
            Err(_) if *other != unit => continue,
            outcome => outcome?,
        }
        check.conditions(other, "Asserts")?;
        check.declarations(other)?;
    }
    call.channel.attribute(CREATES, check.created.join(" "));
    Ok(())
}

/// The unit, its parts, and the units that they require and that do not run yet.
fn to_be_started(call: &Call, manager: &mut Manager, unit: &Unit) -> Result<Vec<Unit>, Failure> {
    let mut units = [vec![unit.clone()], related_units::parts(manager, unit)?].concat();
    let mut next = 0;
    while let Some(unit) = units.get(next).cloned() {
        for name in manager.related(&unit, &["Requires", "Requisite", "BindsTo"])? {
            let required = manager.unit(&name)?;
            if units.contains(&required) || related_units::is_up(manager, &required)? {
                continue;
            }
            let state = manager.text(&required, "LoadState")?;
            if name.ends_with(".device")
                || (name.ends_with(".mount") && call.context.absent.has_volumes())
            {
                call.report_unchecked(format_args!("an earlier resource may provide {name}"));
            } else if state == "loaded" {
                units.push(required);
            } else {
                return Err(Failure::installed(format!(
                    "{} requires {name}, which is {state}",
                    unit.name
                )));
            }
        }
        next += 1;
    }
    Ok(units)
}

struct Check<'a> {
    call: &'a Call,
    manager: &'a mut Manager,
    /// Missing paths that systemd or an earlier command may create.
    created: Vec<String>,
    /// Paths at which the units see other files than this agent.
    bound: Vec<String>,
}

impl Check<'_> {
    fn declarations(&mut self, unit: &Unit) -> Outcome {
        let name = &unit.name;
        for row in self.manager.rows(unit, "EnvironmentFiles") {
            // The number says whether the file is optional.
            if let [Text(file), Number(0)] = row.as_slice()
                && !file.contains(['*', '?', '['])
                && self.can_check(file)
                && !Path::new(file).exists()
            {
                return Err(Failure::installed(format!(
                    "there is no environment file {file} for {name}"
                )));
            }
        }
        if OWN_FILES.iter().any(|property| self.is_set(unit, property)) {
            self.call.report_unchecked(format_args!("{name} sees other files than the cluster"));
            return Ok(());
        }

        for row in ["BindPaths", "BindReadOnlyPaths"].map(|it| self.manager.rows(unit, it)).concat()
        {
            if let [_, Text(destination), ..] = row.as_slice() {
                self.bound.push(destination.clone());
            }
        }
        for (property, base) in CREATED {
            let names = self.texts(unit, property);
            self.note_created(names.iter().map(|name| format!("{base}/{name}")));
        }
        // The property starts with `!` if the directory may be missing.
        let directory = self.manager.type_text(unit, "WorkingDirectory");
        if directory.starts_with('/')
            && self.can_check(&directory)
            && !Path::new(&directory).is_dir()
        {
            return Err(Failure::installed(format!(
                "there is no directory {directory} for {name}"
            )));
        }
        self.programs(unit)?;
        self.paths(unit)?;
        self.accounts(unit)?;
        self.permissions(unit)
    }

    /// Finds programs that only another user may execute. Groups and ACLs are given the benefit of the doubt.
    fn permissions(&mut self, unit: &Unit) -> Outcome {
        let name = self.manager.type_text(unit, "User");
        let Ok(Some(user)) = nix::unistd::User::from_name(&name) else { return Ok(()) };
        if user.uid.is_root() || self.is_set(unit, "PermissionsStartOnly") {
            return Ok(());
        }
        for row in COMMANDS.map(|it| self.manager.rows(unit, &format!("{it}Ex"))).concat() {
            // The flags stand for prefixes such as `+` and `-`.
            if let [Text(program), _, Texts(flags), ..] = row.as_slice()
                && flags.is_empty()
                && self.can_check(program)
                && let Ok(file) = std::fs::metadata(program)
                && file.mode() & 0o011 == 0
                && file.uid() != user.uid.as_raw()
            {
                let unit = &unit.name;
                return Err(Failure::installed(format!(
                    "{name} may not execute {program} for {unit}"
                )));
            }
        }
        Ok(())
    }

    /// The paths that systemd needs to set up the unit's sandbox, its credentials and its output.
    fn paths(&mut self, unit: &Unit) -> Outcome {
        let mut paths = SANDBOX_PATHS.map(|property| self.texts(unit, property)).concat();
        for property in ["BindPaths", "BindReadOnlyPaths", "LoadCredential"] {
            for row in self.manager.rows(unit, property) {
                // The number says whether the source of a bind mount is optional.
                if let [Text(path), _, Number(0), ..] | [_, Text(path)] = row.as_slice() {
                    paths.push(path.clone());
                }
            }
        }

        paths.extend(self.output_directories(unit));

        // An optional path starts with `-`.
        let mut required = paths.iter().filter(|path| path.starts_with('/'));
        match required.find(|path| !Path::new(path).exists() && self.can_check(path)) {
            Some(path) => Err(Failure::installed(format!("there is no {path} for {}", unit.name))),
            None => Ok(()),
        }
    }

    /// The directories of the files that receive the unit's output. No property contains these
    /// paths.
    fn output_directories(&mut self, unit: &Unit) -> Vec<String> {
        let file = self.manager.text(unit, "FragmentPath").ok();
        let mut drop_ins = self.manager.related(unit, &["DropInPaths"]).unwrap_or_default();
        drop_ins.sort_by_key(|path| Path::new(path).file_name().map(ToOwned::to_owned));
        let texts = file.iter().chain(&drop_ins).filter_map(|it| std::fs::read_to_string(it).ok());
        let text = Vec::from_iter(texts).join("\n");

        let directories = ["StandardOutput=", "StandardError="].into_iter().filter_map(|key| {
            let last = text.lines().rev().find_map(|line| line.trim().strip_prefix(key))?;
            let (directory, _) = last.split_once(':')?.1.rsplit_once('/')?;
            (!directory.contains('%')).then(|| directory.to_owned())
        });
        directories.collect()
    }

    fn programs(&mut self, unit: &Unit) -> Outcome {
        let has_own_path = self.is_set(unit, "ExecSearchPath")
            || self.texts(unit, "Environment").iter().any(|it| it.starts_with("PATH="));
        let is_oneshot = related_units::is_oneshot(self.manager, unit);
        for property in COMMANDS {
            for row in self.manager.rows(unit, property) {
                let [Text(program), Texts(words), Number(is_optional), ..] = row.as_slice() else {
                    continue;
                };
                if *is_optional == 0 && self.can_check(program) {
                    match require_program(self.call, program, &unit.name) {
                        // The program or its interpreter may be in one of the unit's private
                        // directories.
                        Err(why)
                            if has_own_path
                                && (!program.contains('/')
                                    || child::is_executable(Path::new(program))) =>
                        {
                            self.call.report_unchecked(why);
                        }
                        outcome => outcome?,
                    }
                }
                if property == "ExecStartPre" || (property == "ExecStart" && is_oneshot) {
                    let words = words.iter().skip(1).flat_map(|it| it.split([' ', '>', ';', '=']));
                    self.note_created(words.filter(|it| it != program).map(str::to_owned));
                }
            }
        }
        Ok(())
    }

    fn accounts(&mut self, unit: &Unit) -> Outcome {
        let is_name = |text: &&String| text.parse::<u32>().is_err();
        let mut groups = self.texts(unit, "SupplementaryGroups");
        if !self.is_set(unit, "DynamicUser") {
            self.texts(unit, "User")
                .iter()
                .filter(is_name)
                .try_for_each(|it| User::find(it).map(drop))?;
            groups.extend(self.texts(unit, "Group"));
        }
        match groups.iter().filter(is_name).find(|it| matches!(Group::from_name(it), Ok(None))) {
            Some(group) => Err(Failure::installed(format!(
                "there is no group {group:?} here for {}",
                unit.name
            ))),
            None => Ok(()),
        }
    }

    /// Evaluates the conditions with systemd's tool. At least one of the conditions marked with `|`
    /// must hold.
    fn conditions(&mut self, unit: &Unit, property: &str) -> Outcome {
        let (mut tests, mut alternatives) = (Vec::new(), Vec::new());
        for row in self.manager.rows(unit, property) {
            let [Text(kind), Number(is_alternative), Number(is_negated), Text(value), ..] =
                row.as_slice()
            else {
                continue;
            };
            let not = if *is_negated == 0 { "" } else { "!" };
            let line =
                self.can_check(value).then(|| format!("{kind}={not}{}", value.replace('%', "%%")));
            if *is_alternative == 0 { tests.push(vec![line]) } else { alternatives.push(line) }
        }
        tests.extend((!alternatives.is_empty()).then_some(alternatives));

        let holds = |line: &str| {
            let mut tool = Command::new("systemd-analyze");
            child::run(tool.args(["condition", line]), self.call.context.deadline)
                .is_ok_and(|it| it.succeeded())
        };
        let mut known =
            tests.into_iter().filter_map(|lines| lines.into_iter().collect::<Option<Vec<_>>>());
        let Some(failed) = known.find(|lines| !lines.iter().any(|it| holds(it))) else {
            return Ok(());
        };
        if holds("ConditionPathExists=/") {
            return Err(Failure::installed(format!(
                "{} of {} does not hold",
                failed.join(" or "),
                unit.name
            )));
        }
        self.call.report_unchecked("`systemd-analyze condition` does not work here");
        Ok(())
    }

    fn note_created(&mut self, paths: impl Iterator<Item = String>) {
        self.created
            .extend(paths.filter(|path| path.starts_with('/') && !Path::new(path).exists()));
    }

    fn can_check(&self, path: &str) -> bool {
        let may_appear = (path.starts_with("/run/") && !Path::new(path).exists())
            || self.created.iter().chain(&self.bound).any(|it| Path::new(path).starts_with(it));
        if may_appear {
            self.call.report_unchecked(format_args!("{path} may be created by the start"));
        }
        !may_appear && self.call.can_check(path)
    }

    fn texts(&mut self, unit: &Unit, property: &str) -> Vec<String> {
        match self.manager.own(unit, property) {
            Some(Text(text)) if !text.is_empty() => vec![text],
            Some(Texts(texts)) => texts,
            _ => Vec::new(),
        }
    }

    fn is_set(&mut self, unit: &Unit, property: &str) -> bool {
        match self.manager.own(unit, property) {
            Some(Text(text)) => !text.is_empty(),
            Some(Texts(texts)) => !texts.is_empty(),
            other => matches!(other, Some(Number(1..))),
        }
    }
}

const COMMANDS: [&str; 7] = [
    "ExecCondition",
    "ExecStartPre",
    "ExecStart",
    "ExecStartPost",
    "ExecReload",
    "ExecStop",
    "ExecStopPost",
];
const SANDBOX_PATHS: [&str; 3] = ["ReadWritePaths", "ReadOnlyPaths", "InaccessiblePaths"];
const OWN_FILES: [&str; 2] = ["RootDirectory", "RootImage"];
/// The settings with which systemd creates directories at the start.
const CREATED: [(&str, &str); 5] = [
    ("RuntimeDirectory", "/run"),
    ("StateDirectory", "/var/lib"),
    ("CacheDirectory", "/var/cache"),
    ("LogsDirectory", "/var/log"),
    ("ConfigurationDirectory", "/etc"),
];
