//! Asks the installed server which values it accepts, before they get into a file that the real server reads.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{Settings, check_settings, take_from};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::launch::Launch;
use crate::agents::pgsql::server::{config_files, programs, settings};
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;

pub(super) struct Validation<'a> {
    pub(super) instance: &'a Instance,
    pub(super) launch: &'a Launch<'a>,
    pub(super) deadline: Deadline,
}

type Pair<'a> = (&'a String, &'a String);

impl Validation<'_> {
    /// Returns the wanted settings, in which each invalid one has its `verified` value, and the reasons.
    ///
    /// # Errors
    /// The server could not be asked.
    pub(super) fn accept(
        &self,
        wanted: &Settings,
        verified: &Settings,
    ) -> Result<(Settings, Vec<String>), Failure> {
        let changed = wanted.iter().filter(|(name, value)| verified.get(*name) != Some(value));
        let (mut invalid, mut plausible) = (Vec::new(), Vec::new());
        for (name, value) in changed {
            let controlled =
                check_settings::controlled(name).map(|_| "the cluster controls it".to_owned());
            match controlled.or_else(|| self.unusable_file(wanted, name, value)) {
                Some(why) => invalid.push((name, why)),
                None => plausible.push((name, value)),
            }
        }
        self.bisect(&plausible, &mut invalid)?;
        let mut accepted = wanted.clone();
        invalid.iter().for_each(|(name, _)| take_from(verified, name, &mut accepted));
        Ok((accepted, invalid.iter().map(|(name, why)| format!("{name}: {why}")).collect()))
    }

    /// The server's messages do not reliably name the setting, so the halves of a list that fails are tried apart.
    fn bisect<'s>(
        &self,
        pairs: &[Pair<'s>],
        invalid: &mut Vec<(&'s String, String)>,
    ) -> Result<(), Failure> {
        if pairs.is_empty() {
            return Ok(());
        }
        let Some(output) = self.errors(pairs)? else { return Ok(()) };
        if let [(name, value)] = pairs {
            invalid.push((*name, message(&output, value)));
            return Ok(());
        }
        let (left, right) = pairs.split_at(pairs.len() / 2);
        self.bisect(left, invalid).and_then(|()| self.bisect(right, invalid))
    }

    /// `postgres -C` reads a file with only these settings. On its command line every user could see them.
    fn errors(&self, pairs: &[Pair<'_>]) -> Result<Option<String>, Failure> {
        let side = SideDirectory::of(self.instance);
        side.prepare()?;
        let path = side.join("settings-to-validate");
        let text: String =
            pairs.iter().map(|(name, value)| config_files::line(name, value)).collect();
        settings::store_as_owner(self.instance, &path, &text)?;
        let mut command = programs::command(self.instance, "postgres")?;
        command.args(["-C", "port", "-c", "log_line_prefix=", "-c", "lc_messages=C", "-c"]);
        command.arg(format!("config_file={}", path.display())).arg("-D").arg(side.join("."));
        let finished = child::run(command.envs(self.launch.environment()), self.deadline);
        files::remove(self.instance, &path)?;
        let finished = finished.map_err(|error| Failure::system("cannot run postgres", &error))?;
        match finished.code {
            Some(0) => Ok(None),
            Some(1) => Ok(Some(finished.output)),
            _ => Err(Failure::generic(format!(
                "cannot validate the settings: {}",
                finished.summary()
            ))),
        }
    }

    /// The server opens these files only at its next start, or at each login.
    fn unusable_file(&self, wanted: &Settings, name: &str, value: &str) -> Option<String> {
        let setting =
            |name: &str| wanted.get(name).map(String::as_str).or(self.launch.config.get(name));
        let tls_file = |name: &str, default| {
            let path = self.instance.datadir.join(setting(name).unwrap_or(default));
            let why =
                settings::as_owner(self.instance, || check_pem(&path, name == "ssl_key_file"))
                    .err()?;
            Some(format!("cannot use {}: {why}", path.display()))
        };
        match name {
            "ssl" if settings::is_enabled(value) => tls_file("ssl_cert_file", "server.crt")
                .or_else(|| tls_file("ssl_key_file", "server.key")),
            _ if name.starts_with("ssl_") && name.ends_with("_file") && !value.is_empty() => {
                tls_file(name, "")
            }
            "shared_preload_libraries" | "session_preload_libraries" | "archive_library" => {
                let directory = self
                    .library_directory()
                    .filter(|_| setting("dynamic_library_path").is_none())?;
                let mut libraries = value.split(',').map(|word| word.trim().trim_matches('"'));
                let missing =
                    libraries.find(|it| !it.is_empty() && !is_installed(&directory, it))?;
                Some(format!("the library {missing} is not installed in {}", directory.display()))
            }
            _ => None,
        }
    }

    fn library_directory(&self) -> Option<PathBuf> {
        let mut command = programs::command(self.instance, "pg_config").ok()?;
        let finished = child::run(command.arg("--pkglibdir"), self.deadline).ok()?;
        Some(PathBuf::from(finished.output.trim()))
            .filter(|path| finished.succeeded() && path.is_dir())
    }
}

/// A reload would only log these faults, and keep the former certificate or none.
fn check_pem(path: &Path, is_key: bool) -> io::Result<()> {
    let found = fs::metadata(path)?;
    if !found.is_file() || !String::from_utf8_lossy(&fs::read(path)?).contains("-----BEGIN ") {
        return Err(io::Error::other("it is not a PEM file"));
    }
    let forbidden = if found.uid() == 0 { 0o037 } else { 0o077 };
    match is_key && found.mode() & forbidden != 0 {
        true => Err(io::Error::other("a key must have mode 0600, or 0640 if it belongs to root")),
        false => Ok(()),
    }
}

fn is_installed(directory: &Path, library: &str) -> bool {
    let name = library.strip_prefix("$libdir/").unwrap_or(library);
    directory.join(name).is_file() || directory.join(format!("{name}.so")).is_file()
}

/// The server's complaint without the value, which may be a secret, and without the name of our temporary file.
fn message(output: &str, value: &str) -> String {
    let texts = output.lines().filter_map(|line| Some(line.split_once(":  ")?.1));
    let texts = texts.filter(|text| !text.contains("configuration file \""));
    let texts: Vec<&str> =
        texts.map(|text| text.split(" in file \"").next().unwrap_or(text)).collect();
    texts
        .join("; ")
        .replace(&format!(": \"{value}\""), "")
        .replace(&format!("\"{value}\""), "the value")
}
