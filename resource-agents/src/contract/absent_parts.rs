//! What `validate` cannot check on a standby: the files on the group's volumes, and the devices
//! that its earlier resources provide. An agent skips these, reports that, and checks the rest.

use std::fmt::Display;
use std::path::{Component, Path, PathBuf};

use super::{Call, Failure, Outcome};
use crm_linux::child;

/// The variable with the mount points of the earlier resources, one on each line.
pub const ABSENT_MOUNTS: &str = "CRM_ABSENT_MOUNTS";
/// The variable that is `yes` if an earlier resource may provide this one's block device.
pub const ABSENT_DEVICE: &str = "CRM_ABSENT_DEVICE";
/// The attribute in which a successful `validate` lists the parts that it could not check.
pub const UNCHECKED: &str = "unchecked";
/// The attribute of a failed `validate` whose finding does not prove that a start would fail.
pub const MAY_START: &str = "may_start";
/// The attribute with which `validate` lists the paths that a start would create.
pub const CREATES: &str = "creates";
/// The variable with the users who own a volume's data on the group's owner, as `NAME=UID` words.
pub const DATA_OWNERS: &str = "CRM_DATA_OWNERS";

/// The variable that is `yes` if an edit is about to add the resource, so that it runs nowhere yet.
pub const NEW_RESOURCE: &str = "CRM_NEW_RESOURCE";
/// The variable that is `yes` if the resource runs here by an earlier definition, so that its
/// volumes are mounted, except for those in [`ABSENT_MOUNTS`].
pub const VOLUMES_PRESENT: &str = "CRM_VOLUMES_PRESENT";
/// The variable that is `yes` for `can-stop` if a server of the cluster may use the device
/// directly.
pub const LATER_SERVERS: &str = "CRM_LATER_SERVERS";

/// The kernel's limit.
const SYMLINKS_MAX: usize = 40;

#[derive(Debug, Clone)]
pub(crate) struct AbsentParts {
    /// `None` if the caller has not said, as in a call by hand.
    mount_points: Option<Vec<String>>,
    pub(crate) device: bool,
}

impl AbsentParts {
    pub(super) fn read(variable: impl Fn(&str) -> Option<String>) -> AbsentParts {
        AbsentParts {
            mount_points: variable(ABSENT_MOUNTS)
                .map(|lines| lines.lines().map(str::to_owned).collect()),
            device: variable(ABSENT_DEVICE).as_deref() == Some("yes"),
        }
    }

    /// Whether the daemon makes this call, on a node that does not run the group.
    pub(crate) fn is_on_standby(&self) -> bool {
        self.mount_points.is_some()
    }

    pub(crate) fn has_volumes(&self) -> bool {
        self.mount_points.as_ref().is_some_and(|all| !all.is_empty())
    }
}

impl Call {
    pub(crate) fn report_unchecked(&self, what: impl Display) {
        self.channel.attribute(UNCHECKED, what);
    }

    /// False for a path on one of the group's volumes, which is then reported as unchecked. A
    /// server's `mount` parameter names such a volume too.
    pub(crate) fn can_check(&self, path: impl AsRef<Path>) -> bool {
        let path = path.as_ref();
        let mut volumes = self.context.absent.mount_points.clone().unwrap_or_default();
        let is_mounted = std::env::var_os(VOLUMES_PRESENT).is_some();
        volumes.extend(self.parameters.text("mount").filter(|_| !is_mounted).map(str::to_owned));
        let is_absent = leads_below(path, &volumes);
        if is_absent {
            self.report_unchecked(format_args!("{} is on a volume of the group", path.display()));
        }
        !is_absent
    }

    /// The same for a server's data or configuration. In a call by hand, what is missing may be on
    /// a volume.
    pub(crate) fn can_check_data(&self, path: &Path) -> bool {
        self.can_check(path) && (self.context.absent.is_on_standby() || path.exists())
    }

    /// The same for a program, which is looked up in `PATH` unless its name has a slash.
    pub(crate) fn can_check_program(&self, name: &str) -> bool {
        if name.contains('/') {
            return self.can_check(name);
        }
        let search_path = std::env::var_os("PATH").unwrap_or_default();
        child::find_tool(name).is_some()
            || std::env::split_paths(&search_path).all(|it| self.can_check(it.join(name)))
    }

    /// The value of a parameter that names a file, unless that cannot be checked. A leading `-`
    /// marks an optional file.
    pub(crate) fn checkable_file(&self, parameter: &str) -> Option<&str> {
        let path = self.parameters.text(parameter)?;
        self.can_check(path.strip_prefix('-').unwrap_or(path)).then_some(path)
    }

    /// Checks that the files exist which these parameters name.
    pub(crate) fn require_files(&self, parameters: &[&str]) -> Outcome {
        parameters.iter().try_for_each(|name| match self.checkable_file(name) {
            Some(file) if !Path::new(file).is_file() => {
                Err(Failure::installed(format!("the file in `{name}` does not exist: {file}")))
            }
            _ => Ok(()),
        })
    }

    /// Whether a line of a configuration file names a path that cannot be checked.
    pub(crate) fn names_absent_path(&self, line: &str) -> bool {
        let mut words = line.split(|c: char| c.is_whitespace() || "\"'=".contains(c));
        words.any(|word| word.starts_with('/') && !self.can_check(word))
    }
}

/// Whether the path is at or below one of the mount points, also through symbolic links.
#[must_use]
pub fn leads_below(path: &Path, mount_points: &[String]) -> bool {
    let mounts: Vec<PathBuf> =
        mount_points.iter().flat_map(|mount| spellings(Path::new(mount))).collect();
    !mounts.is_empty() && spellings(path).any(|path| mounts.iter().any(|it| path.starts_with(it)))
}

/// Where an absolute path leads through symbolic links, even if nothing is there yet.
#[must_use]
pub fn destination(path: &Path) -> Option<PathBuf> {
    spellings(path).last()
}

/// The path, with one more symbolic link followed each time. The kernel cannot do that here,
/// because the targets do not exist.
fn spellings(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let follow = |path: &PathBuf| {
        let ancestors: Vec<&Path> = path.ancestors().collect();
        ancestors.into_iter().rev().find_map(|link| {
            let target = link.parent()?.join(link.read_link().ok()?);
            Some(without_dots(&target.join(path.strip_prefix(link).ok()?)))
        })
    };
    let first = path.is_absolute().then(|| without_dots(path));
    std::iter::successors(first, follow).take(SYMLINKS_MAX)
}

fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => _ = plain.pop(),
            other => plain.push(other),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_path_is_on_a_volume_by_whole_names_and_through_dangling_links() {
        let base = TempDir::new();
        std::fs::create_dir_all(base.join("etc")).expect("made");
        for (target, link) in [("../volume/app", "etc/app"), ("loop", "loop"), ("volume", "data")] {
            symlink(target, base.join(link)).expect("a link");
        }
        let is_below = |path: &str, mount: &str| {
            leads_below(&base.join(path), &[base.join(mount).display().to_string()])
        };
        for path in ["volume", "volume/file", "etc/app/app.conf", "data/file"] {
            assert!(is_below(path, "volume") && is_below(path, "data"), "{path}");
        }
        for path in ["volume2/file", "volume/../etc/file", "etc/other.conf", "loop"] {
            assert!(!is_below(path, "volume"), "{path}");
        }
    }
}
