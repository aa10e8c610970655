//! Finds resources that this machine also starts at boot, although only the cluster may start them. It reads files only, so
//! systemd need not run.

use crate::machine::entries;
use crm_agents::metadata::{ClaimKind, committed};
use crm_config::{BootEntry, StartedAtBoot};
use crm_core::model::{AgentClass, AgentRef, Cluster, Resource};
use std::fs;
use std::path::{Path, PathBuf};

/// The directories with links to enabled units.
const LINKS: [&str; 2] = ["etc/systemd/system", "lib/systemd/system"];
const RUNLEVELS: [&str; 4] = ["etc/rc2.d", "etc/rc3.d", "etc/rc4.d", "etc/rc5.d"];
/// Size limit for /etc/fstab, in bytes.
const FSTAB_BYTES_MAX: u64 = 1 << 20;

/// The resources that the machine with this root directory starts at boot.
pub(crate) fn started_at_boot(root: &Path, cluster: &Cluster) -> Vec<StartedAtBoot> {
    let mut found = Vec::new();
    for group in &cluster.groups {
        for (index, resource) in group.resources.iter().enumerate() {
            found.extend(starters(root, resource).map(|by| StartedAtBoot {
                group: group.id.clone(),
                resource: index,
                by,
            }));
        }
    }
    found
}

pub(crate) fn is_virtual() -> bool {
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    processors.split_whitespace().any(|flag| flag == "hypervisor")
}

/// A warning for a virtual machine on which `drbd.service` connects a copy before the agent would.
pub(crate) fn early_drbd(root: &Path, cluster: &Cluster) -> Option<String> {
    let is_brought_up_by_agent = |resource: &Resource| {
        resource.agent.class == AgentClass::Own
            && resource.agent.name == "drbd"
            && resource.params.get("up").is_none_or(|up| up != "never")
    };
    let mut resources = cluster.groups.iter().flat_map(|group| &group.resources);
    let unit = unit(root, "drbd").filter(|_| resources.any(is_brought_up_by_agent))?;
    Some(format!(
        "{unit} connects DRBD before crm can notice a revert to a snapshot, which may damage the \
         good copy; run `systemctl disable {unit}`, or set `up: never` if you need that unit"
    ))
}

fn starters(root: &Path, resource: &Resource) -> Option<BootEntry> {
    let name = resource.agent.name.as_str();
    let by_class = match &resource.agent.class {
        AgentClass::Systemd => unit(root, name),
        AgentClass::Lsb => unit(root, name).or_else(|| script(root, name)),
        AgentClass::Heartbeat => script(root, name),
        AgentClass::Own | AgentClass::Ocf { .. } => {
            // An OCF agent runs the same server as the built-in agent of its name.
            let namesake = AgentRef { class: AgentClass::Own, name: name.to_owned() };
            let assumed = committed::assumed(&resource.agent.to_string()).cloned();
            let descriptions = [crate::agent_catalog::describe(&namesake), assumed];
            let units = descriptions.into_iter().flatten().flat_map(|meta| meta.units);
            units
                .filter(|name| !starts_no_postgresql(root, name))
                .find_map(|name| unit(root, &name))
        }
    };
    let mut mounts = resource.claims();
    mounts.retain(|claim| claim.kind == Some(ClaimKind::MountPoint));
    by_class.or_else(|| mounts.iter().find_map(|claim| mount(root, &claim.value)))
}

/// Debian's `postgresql.service` stays enabled, and each cluster's `start.conf` decides.
fn starts_no_postgresql(root: &Path, unit: &str) -> bool {
    let is_manual = |cluster: &PathBuf| {
        let text = fs::read_to_string(cluster.join("start.conf")).unwrap_or_default();
        text.lines().any(|line| matches!(line.trim(), "manual" | "disabled"))
    };
    let clusters =
        Vec::from_iter(entries(root.join("etc/postgresql")).into_iter().flat_map(entries));
    unit == "postgresql" && !clusters.is_empty() && clusters.iter().all(is_manual)
}

/// The unit's full name, if a target that is reached at boot wants it.
fn unit(root: &Path, name: &str) -> Option<BootEntry> {
    let full = crm_agents::agents::systemd::full_name(name);
    let masked = root.join("etc/systemd/system").join(&full);
    if fs::read_link(masked).is_ok_and(|target| target == Path::new("/dev/null")) {
        return None;
    }
    let mut wanted = LINKS.iter().flat_map(|links| entries(root.join(links)));
    wanted
        .any(|directory| {
            let reached = directory.extension().is_some_and(|e| e == "wants" || e == "requires");
            reached && directory.join(&full).symlink_metadata().is_ok()
        })
        .then_some(BootEntry::Unit(full))
}

/// The link by which a runlevel starts the script.
fn script(root: &Path, name: &str) -> Option<BootEntry> {
    let mut links = RUNLEVELS.iter().flat_map(|level| entries(root.join(level)));
    let link = links.find(|link| {
        let file = link.file_name().unwrap_or_default().to_string_lossy();
        file.strip_prefix('S').is_some_and(|rest| {
            rest.trim_start_matches(|digit: char| digit.is_ascii_digit()) == name
        })
    })?;
    let path = Path::new("/").join(link.strip_prefix(root).unwrap_or(&link));
    Some(BootEntry::RunlevelLink(path.display().to_string()))
}

/// The /etc/fstab entry that mounts this directory at boot.
fn mount(root: &Path, at: &str) -> Option<BootEntry> {
    use std::io::Read;
    let mut bytes = Vec::new();
    let file = fs::File::open(root.join("etc/fstab")).ok()?;
    file.take(FSTAB_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    // An old comment may be in an old code page.
    let text = crm_text::decode(&bytes);
    let mounts = |line: &str| {
        let mut fields = line.split_whitespace();
        let (device, directory) = (fields.next()?, fields.next()?);
        let options = fields.nth(1).unwrap_or_default();
        let here = directory.trim_end_matches('/') == at.trim_end_matches('/');
        let by_itself = !options.split(',').any(|option| option == "noauto");
        (here && by_itself && !device.starts_with('#')).then(|| BootEntry::Fstab(device.to_owned()))
    };
    text.lines().find_map(mounts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::os::unix::fs::symlink;

    #[test]
    fn the_unit_of_drbd_is_named_only_if_the_agent_would_bring_the_resource_up() {
        let root = TempDir::new();
        let warns = |resource: &str| {
            let text = format!(
                "cluster: x\nnodes: {{a: {{links: [10.0.0.1]}}, b: {{links: [10.0.0.2]}}}}\n\
                 fencing: none\ngroups:\n  g: {{resources: [{resource}]}}\n"
            );
            early_drbd(root.path(), &crm_config::parse(&text).expect(resource)).is_some()
        };
        assert!(!warns("drbd: r0"));

        let wants = root.join("etc/systemd/system/multi-user.target.wants");
        fs::create_dir_all(&wants).expect("directories");
        symlink("/lib/systemd/system/drbd.service", wants.join("drbd.service")).expect("a link");
        assert!(!warns("vip: 10.0.0.9/24"));
        assert!(!warns("drbd: {drbd_resource: r0, up: never}"));
        assert!(warns("drbd: r0"));
    }

    #[test]
    fn resources_that_start_at_boot_are_found() {
        let directory = TempDir::new();
        let root = directory.path();
        let wants = root.join("etc/systemd/system/multi-user.target.wants");
        fs::create_dir_all(&wants).expect("directories");
        fs::create_dir_all(root.join("etc/rc3.d")).expect("directories");
        for name in ["mariadb.service", "nginx.service", "masked.service", "postgresql.service"] {
            symlink(Path::new("/lib/systemd/system").join(name), wants.join(name)).expect("a link");
        }
        symlink("/dev/null", root.join("etc/systemd/system/masked.service")).expect("a link");
        fs::write(root.join("etc/rc3.d/S20oractl"), "").expect("a script");
        fs::write(root.join("etc/rc3.d/K20stopped"), "").expect("a script");
        let table = "# /dev/x /srv/b ext4\n/dev/drbd0 /srv/a/ ext4 defaults 0 0\n/dev/y /srv/c ext4 noauto,ro 0 0\n";
        fs::write(root.join("etc/fstab"), table).expect("a table");
        let text = "cluster: x\nnodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}}\nfencing: none\ngroups:\n  g:\n    resources:\n";
        let starts = |resource: &str| -> Vec<String> {
            let text = format!("{text}      - {resource}\n");
            let cluster = crm_config::parse(&text).expect(resource);
            started_at_boot(root, &cluster).into_iter().map(|found| found.by.to_string()).collect()
        };
        let found: Vec<Vec<String>> = [
            "mysql: /srv/a/db",
            "systemd:nginx",
            "systemd:masked",
            "systemd:other",
            "heartbeat:oractl: {args: [X]}",
            "lsb:stopped",
            "filesystem: {device: /dev/drbd0, at: /srv/a}",
            "filesystem: {device: /dev/x, at: /srv/b}",
            "filesystem: {device: /dev/y, at: /srv/c}",
            "vip: 10.0.0.9/24",
        ]
        .map(starts)
        .to_vec();
        let one = |text: &str| vec![text.to_owned()];
        let none = Vec::new;
        let wanted = [
            one("mariadb.service"),
            one("nginx.service"),
            none(),
            none(),
            one("/etc/rc3.d/S20oractl"),
            none(),
            one("/etc/fstab (/dev/drbd0)"),
            none(),
            none(),
            none(),
        ];
        assert_eq!(found, wanted);

        assert_eq!(starts("pgsql: /srv/a/pg"), one("postgresql.service"));
        let cluster = root.join("etc/postgresql/15/main");
        fs::create_dir_all(&cluster).expect("directories");
        for (text, wanted) in
            [("# manual\nauto\n", one("postgresql.service")), ("manual\n", none())]
        {
            fs::write(cluster.join("start.conf"), text).expect("a file");
            assert_eq!(starts("pgsql: /srv/a/pg"), wanted);
        }
    }
}
