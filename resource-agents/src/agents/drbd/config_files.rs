//! Reads DRBD's configuration files directly, which saves the two processes of `drbdadm dump`.

use std::path::{Path, PathBuf};

use crm_drbd::conf::{self, Configuration, Context, Era, Source};
use crm_drbd::proc_drbd::ProcDrbd;

use crate::shared::child;

/// Returns the configuration of a resource, or `None` if we cannot be sure to read it correctly.
pub(super) fn resource(name: &str) -> Option<conf::Resource> {
    resource_in(Path::new(DIRECTORY), loaded(), name)
}

/// This machine's backing disks of a resource. A fault elsewhere in the files does not hide them.
pub(super) fn own_disks(name: &str) -> Vec<String> {
    let whole = parse(&main_file()).unwrap_or_default();
    whole.resources.iter().filter(|it| it.name == name).flat_map(disks_of).collect()
}

pub(super) fn disks_of(resource: &conf::Resource) -> Vec<String> {
    let volumes = resource.host(&host_name()).into_iter().flat_map(|it| it.volumes.values());
    volumes.filter_map(|volume| volume.disk.clone()).collect()
}

/// Whether the resource's file lets a Primary acknowledge writes that its peer lacks. `None` if the
/// file cannot be read.
pub(crate) fn writes_alone(name: &str) -> Option<bool> {
    let whole = read_file(&main_file())?;
    let resource = whole.resources.iter().find(|resource| resource.name == name)?;
    Some(!conf::missing_lines(resource, whole.running_era(&this_machine())).is_empty())
}

fn resource_in(directory: &Path, loaded: Option<Era>, name: &str) -> Option<conf::Resource> {
    let whole = read_file(&main_file_in(directory, loaded))?;
    whole.resources.into_iter().find(|resource| resource.name == name)
}

/// `None` if there is anything in the files that we do not understand.
pub(super) fn read_file(file: &Path) -> Option<Configuration> {
    parse(file).filter(|whole| whole.faults.is_empty())
}

fn parse(file: &Path) -> Option<Configuration> {
    let bytes = crm_text::read_bounded(file).ok()?;
    conf::read(&file.display().to_string(), &bytes, &mut Files).ok()
}

/// The file with which drbdadm begins.
#[must_use]
pub fn main_file() -> PathBuf {
    main_file_in(Path::new(DIRECTORY), loaded())
}

fn main_file_in(directory: &Path, loaded: Option<Era>) -> PathBuf {
    let of_nine = (loaded != Some(Era::Eight)).then_some("drbd-90.conf");
    let mut preferred = of_nine.into_iter().chain(PREFERRED_FILES).map(|name| directory.join(name));
    preferred.find(|file| file.exists()).unwrap_or_else(|| directory.join("drbd.conf"))
}

/// What a check of the configuration needs to know about this machine.
#[must_use]
pub fn this_machine() -> Context {
    let exists: fn(&str) -> bool = |program| {
        // The kernel gives its helpers this search path. An absolute path replaces the directory.
        let directories = ["/sbin", "/usr/sbin", "/bin", "/usr/bin"].map(Path::new);
        directories.iter().any(|directory| child::is_executable(&directory.join(program)))
    };
    Context { loaded: loaded(), machine: Some((host_name(), exists)), ..Context::default() }
}

/// Returns the fault and advice if the resource has no section for this machine.
#[must_use]
pub fn missing_host(resource: &conf::Resource) -> Option<(String, String)> {
    let host = host_name();
    let is_floating = resource.hosts.iter().any(|other| other.names.is_empty());
    let what = format!("there is no `on {host}`, so drbdadm ignores {} here", resource.name);
    (resource.host(&host).is_none() && !is_floating)
        .then(|| (what, "correct the file or the host name".to_owned()))
}

pub(super) fn host_name() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

/// The DRBD version whose files and tools this machine's kernel takes.
fn loaded() -> Option<Era> {
    Some(if module()?.version.starts_with("9.") { Era::Nine } else { Era::Eight })
}

/// What the loaded module says about itself.
#[must_use]
pub fn module() -> Option<ProcDrbd> {
    crm_drbd::proc_drbd::read(&std::fs::read_to_string("/proc/drbd").ok()?).ok()
}

/// Resolves `include` patterns relative to the including file, as drbdadm does.
#[derive(Clone, Copy, Debug, Default)]
pub struct Files;

impl Source for Files {
    fn include(&mut self, pattern: &str, from: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
        let base = Path::new(from).parent().unwrap_or(Path::new("/"));
        let whole = base.join(pattern);
        let mut files =
            if pattern.contains(['*', '?', '[']) { matching(&whole)? } else { vec![whole] };
        files.sort();
        let read = |file: PathBuf| {
            let bytes = crm_text::read_bounded(&file)
                .map_err(|error| format!("{}: {error}", file.display()))?;
            Ok((file.display().to_string(), bytes))
        };
        files.into_iter().map(read).collect()
    }
}

/// Lists the files that match `pattern`. Wildcards are supported only in the file name.
fn matching(pattern: &Path) -> Result<Vec<PathBuf>, String> {
    let name = pattern.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let directory = pattern.parent().unwrap_or(Path::new("/"));
    if directory.to_string_lossy().contains(['*', '?', '[']) || name.contains(['?', '[']) {
        return Err("only `*` in the file name is supported".to_owned());
    }
    let Ok(entries) = std::fs::read_dir(directory) else { return Ok(Vec::new()) };
    let paths = entries.flatten().map(|entry| entry.path());
    let name_matches = |path: &PathBuf| {
        path.file_name().and_then(|own| own.to_str()).is_some_and(|own| matches_wildcard(name, own))
    };
    Ok(paths.filter(|path| path.is_file() && name_matches(path)).collect())
}

/// Matches as a shell does: `*` is any text, and a leading dot must be matched explicitly.
fn matches_wildcard(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let first = parts.next().unwrap_or_default();
    if name.starts_with('.') && !pattern.starts_with('.') {
        return false;
    }
    let Some(mut rest) = name.strip_prefix(first) else { return false };
    let parts: Vec<&str> = parts.collect();
    let Some((last, middle)) = parts.split_last() else { return rest.is_empty() };
    for part in middle {
        match rest.find(part) {
            Some(at) => rest = rest.get(at + part.len()..).unwrap_or_default(),
            None => return false,
        }
    }
    rest.ends_with(last)
}

const DIRECTORY: &str = "/etc";
const PREFERRED_FILES: [&str; 4] = ["drbd-84.conf", "drbd-83.conf", "drbd-82.conf", "drbd-08.conf"];

#[cfg(test)]
mod tests {
    use super::*;
    use crm_drbd::conf::read;
    use crm_test_support::TempDir;

    #[test]
    fn a_resource_is_returned_only_if_all_files_parse() {
        let directory = TempDir::new();
        let write =
            |name: &str, text: &str| std::fs::write(directory.join(name), text).expect("write");
        let good = include_str!("../../../../docs/layouts/r0.res");
        write("r0.res", good);
        write(
            "drbd.conf",
            "global { usage-count no; }\ncommon { net { protocol C; } }\ninclude \"*.res\";\n",
        );
        let found = resource_in(&directory, None, "r0").expect("r0");
        let names: Vec<_> = found.hosts.iter().flat_map(|host| &host.names).collect();
        assert_eq!(names, ["alpha", "beta"]);
        assert_eq!(resource_in(&directory, None, "r1"), None);
        write("r1.res", "resource r1 { something new; }");
        assert_eq!(resource_in(&directory, None, "r0"), None, "there may be more to it");
        write("r1.res", "resource r1 {");
        assert_eq!(resource_in(&directory, None, "r0"), None, "drbdadm would refuse it too");
        write("r1.res", "");
        assert!(resource_in(&directory, None, "r0").is_some());
        write("drbd-84.conf", "");
        assert_eq!(resource_in(&directory, None, "r0"), None, "drbdadm reads another file");
    }

    #[test]
    fn wildcards_match_as_in_a_shell() {
        for (pattern, name, expected) in [
            ("*.res", "r0.res", true),
            ("*.res", ".res", false),
            ("*.res", "r0.res.old", false),
            ("r*0*.res", "r10.res", true),
            ("r*0*.res", "r1.res", false),
            ("r0.res", "r0.res", true),
            ("r0.res", "r0.res2", false),
            ("*", "anything", true),
            ("a*a", "a", false),
        ] {
            assert_eq!(matches_wildcard(pattern, name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn included_files_are_found_beside_the_file_that_names_them() {
        let directory = TempDir::new();
        std::fs::create_dir_all(directory.join("drbd.d")).expect("directory");
        let write =
            |name: &str, text: &str| std::fs::write(directory.join(name), text).expect("write");
        write("drbd.conf", "include \"drbd.d/common.conf\";\ninclude \"drbd.d/*.res\";\n");
        write("drbd.d/common.conf", "common { net { protocol B; } }");
        write("drbd.d/b.res", "resource b { }");
        write("drbd.d/a.res", "resource a { }");
        write("drbd.d/a.res.dpkg-old", "resource a { }");
        let file = directory.join("drbd.conf");
        let bytes = crm_text::read_bounded(&file).expect("read");
        let found = read(&file.display().to_string(), &bytes, &mut Files);
        let found = found.expect("read");
        let names: Vec<&str> = found.resources.iter().map(|one| one.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
        assert_eq!(
            found.resources[0].settings.find("net", "protocol").map(|one| one.value.as_str()),
            Some("B")
        );
    }
}
