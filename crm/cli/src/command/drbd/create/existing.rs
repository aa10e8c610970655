//! A volume that at least one of the two nodes has already, and what the other one needs to get it.

use crate::args::CreateVolume;
use crate::new_volume::progress::{Plan, Progress, Stage, resource_file};
use crate::new_volume::{Contents, Inspection, Wish};
use crate::output::Failure;
use crm_api::replication::bytes;

pub(super) struct Existing {
    /// The index of the node that has the volume. If both have it, that of the first disk.
    pub(super) holder: usize,
    progress: Progress,
}

impl Existing {
    pub(super) fn among(found: &[Inspection; 2]) -> Option<Existing> {
        let known = found.iter().enumerate();
        let known = known.filter_map(|(index, it)| Some((index, it.progress.clone()?)));
        let holders = known.filter(|(_, it)| it.stage >= Stage::Copying);
        let (holder, progress) = holders.max_by_key(|(_, it)| it.is_source)?;
        Some(Existing { holder, progress })
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.progress.plan
    }

    /// Refuses arguments that describe another volume of the same name. A disk that was grown or
    /// replaced since still counts.
    pub(super) fn check_request(
        &self,
        args: &CreateVolume,
        found: &[Inspection; 2],
    ) -> Result<(), Failure> {
        let plan = self.plan();
        let fits = |node: &Inspection| match &node.progress {
            Some(own) => {
                own.plan.filesystem == plan.filesystem
                    && (node.contents == Contents::Volume || node.disk == *own.disk())
            }
            None => plan.disks.iter().any(|it| it.node == node.disk.node),
        };
        if found.iter().all(fits)
            && args.kind == plan.filesystem.kind
            && args.link.is_none_or(|link| link == plan.link)
            && args.port.is_none_or(|port| port == plan.port)
        {
            return Ok(());
        }

        let Plan { name, disks: [first, second], .. } = plan;
        let reason = format!(
            "{name} exists already, with {} on {} and {} on {}",
            first.name(),
            first.node,
            second.name(),
            second.node
        );
        Err(Failure::refused(reason, "choose another name; `crm drbd status` shows it"))
    }

    /// A group may start while the first copy is under way, and DRBD then completes that alone.
    pub(super) fn is_complete(&self, found: &[Inspection; 2], has_group: bool) -> bool {
        let enough = if has_group { Stage::Copying } else { Stage::Complete };
        found.iter().all(|node| match &node.progress {
            Some(progress) => progress.stage >= enough,
            // The operator has set this node up by hand.
            None => node.contents == Contents::Volume,
        })
    }

    /// Lets the other node recognise the copy that it had before it was reinstalled.
    pub(super) fn with_former_copy(&self, mut wishes: [Wish; 2]) -> [Wish; 2] {
        let is_source = !self.progress.is_source;
        let former = Progress { plan: self.plan().clone(), is_source, stage: Stage::Filled };
        wishes[1 - self.holder].former = Some(Box::new(former));
        wishes
    }

    /// The progress with which the other node goes on. Its disk becomes the second of the plan,
    /// so that no later run can format it or declare it the good copy.
    pub(super) fn newcomer(&self, found: &[Inspection; 2]) -> Result<Progress, String> {
        let (holder, other) = (&found[self.holder], &found[1 - self.holder]);
        if let Some(begun) = &other.progress {
            return Ok(begun.clone());
        }

        let (plan, disk) = (self.plan(), &other.disk);
        let former = &plan.disks[usize::from(self.progress.is_source)];
        // Files grow together, and the plan has only their first size.
        let needed = match plan.disks.iter().all(|it| it.file().is_some()) {
            true => holder.disk.bytes,
            false => former.bytes.min(self.progress.disk().bytes),
        };
        if disk.bytes < needed {
            let (node, path) = (&disk.node, disk.name());
            return Err(format!("{path} on {node} is too small; it needs {}", bytes(needed)));
        }

        let text = holder.resource_file.as_ref();
        let text = text.and_then(|text| with_disk(text, &other.host, &former.path, &disk.path));
        let resource_file = text.ok_or_else(|| {
            format!(
                "{} on {} does not give {} the disk {}; follow docs/how-to/replace-a-node.md",
                resource_file(&plan.name).display(),
                holder.disk.node,
                other.host,
                former.path
            )
        })?;
        let disks = [self.progress.disk().clone(), disk.clone()];
        let has_copy = other.contents == Contents::FormerCopy;
        Ok(Progress {
            plan: Plan { disks, resource_file, ..plan.clone() },
            is_source: false,
            stage: if has_copy { Stage::Filled } else { Stage::Planned },
        })
    }
}

/// The resource file with another disk in the section of this host, and all other edits kept.
fn with_disk(text: &str, host: &str, old: &str, new: &str) -> Option<String> {
    let start = text.find(&format!("on {host} {{"))?;
    let (before, rest) = text.split_at(start);
    let (section, after) = rest.split_at(rest.find('}')?);
    let spellings = [format!("disk {old};"), format!("disk \"{old}\";")];
    let line = spellings.iter().find(|it| section.contains(*it))?;
    if old == new {
        return Some(text.to_owned());
    }
    Some([before, &section.replacen(line, &format!("disk \"{new}\";"), 1), after].concat())
}

#[cfg(test)]
mod tests {
    use super::with_disk;

    const FILE: &str = "resource r0 {\n  net { timeout 90; }\n  on alpha {\n    disk /dev/vdb;\n  \
                        }\n  on beta {\n    disk /dev/vdb;\n  }\n}\n";

    #[test]
    fn only_the_disk_of_the_reinstalled_host_changes() {
        let edited = with_disk(FILE, "beta", "/dev/vdb", "/dev/sdc").expect("edited");
        let (old, new) = ("beta {\n    disk /dev/vdb", "beta {\n    disk \"/dev/sdc\"");
        assert_eq!(edited, FILE.replace(old, new));
        assert_eq!(with_disk(FILE, "alpha", "/dev/vdb", "/dev/vdb").as_deref(), Some(FILE));
    }

    #[test]
    fn a_file_that_names_another_disk_is_not_edited() {
        let edited = FILE.replacen("/dev/vdb", "/dev/vdb1", 1);
        assert_eq!(with_disk(&edited, "alpha", "/dev/vdb", "/dev/sdc"), None);
        assert_eq!(with_disk(FILE, "gamma", "/dev/vdb", "/dev/sdc"), None);
    }
}
