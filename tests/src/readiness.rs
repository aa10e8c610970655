//! What the status says of the standbys' readiness (I11), and a pair whose standby can be broken
//! in many ways.

use crate::namespaces::{Disk, Laboratory, Node, Options};
use crm_core::data::readiness::Readiness;
use crm_core::model::Fencing;
use crm_core::types::digest::digest;
use crm_core::types::id::NodeId;
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// Each node's own software, which outlasts its boots. Scripts on a node know it as `$OPT`.
pub const OPT: &str = "/run/lock/opt";
/// The address of the group `web`.
pub const ADDRESS: &str = "10.77.0.100";

/// `NAME` runs while a file exists that a boot removes. Its start needs its configuration.
const AGENT: &str = r#"#!/bin/sh
case "$1" in
start) grep -qx good /run/lock/opt/NAME.conf && : >/run/lock/NAME.runs ;;
stop) rm -f /run/lock/NAME.runs ;;
status|monitor) [ -e /run/lock/NAME.runs ] || exit STOPPED ;;
VALIDATE) grep -qx good /run/lock/opt/NAME.conf || { echo "NAME.conf is damaged" >&2; exit 6; } ;;
*) exit 3 ;;
esac
"#;

/// A stand-in, whose copies are always current.
const DRBD_AGENT: &str = r#"#!/bin/sh
printf 'attribute %s\n' 'eligible yes' 'peers alpha=current beta=current' >&3
case "$1" in
start) : >/run/lock/drbd.runs ;;
stop) rm -f /run/lock/drbd.runs ;;
status) [ -e /run/lock/drbd.runs ] || exit 7 ;;
validate) ;;
*) exit 3 ;;
esac
"#;

impl Node {
    /// The problems that `crm status` lists here; `None` if the daemon does not answer.
    #[must_use]
    pub fn problem_list(&self) -> Option<Vec<Value>> {
        let status: Value =
            serde_json::from_str(&self.try_run("crm", &["status", "--json"])?.stdout).ok()?;
        status.get("problems")?.as_array().cloned()
    }

    /// Runs a shell script here, which must succeed.
    ///
    /// # Panics
    /// If it does not.
    pub fn script(&self, script: &str) {
        let done = self.run("sh", &["-ec", &format!("OPT={OPT}; {script}")]);
        assert_eq!(done.code, 0, "{script} on {}: {}", self.name, done.stderr);
    }
}

impl Laboratory {
    /// The coordinator's view of a node's readiness for a group.
    #[must_use]
    pub fn readiness(&self, group: &str, node: &str) -> Option<Readiness> {
        let group = self.view()?.groups.into_iter().find(|it| it.id.as_str() == group)?;
        group.readiness.get(&node.into()).cloned()
    }

    /// Waits until every node but the owner is ready for every group that it may run.
    pub fn wait_ready(&self) {
        self.wait("every standby is ready", Duration::from_secs(90), |lab| {
            std::thread::sleep(Duration::from_millis(100));
            lab.view().is_some_and(|status| {
                status.readiness.len() == status.nodes.len()
                    && status
                        .readiness
                        .values()
                        .all(|it| it.faults.is_empty() && it.links.is_empty())
                    && status.groups.iter().all(|group| {
                        !group.readiness.is_empty()
                            && group.readiness.values().all(Readiness::is_ready)
                    })
            })
        });
    }

    /// Nodes with two links, on which the group `web` can run. It has an agent of each class, and
    /// `server` is a program that serves HTTP.
    #[must_use]
    pub fn with_software(names: &[&str], server: &Path, program: Option<&Path>) -> Laboratory {
        let options = Options { program: program.map(Path::to_owned), ..Options::new(names, 2) };
        let mut lab = Laboratory::new(options);
        for node in lab.nodes.values_mut() {
            node.daemon_environment.push(("OCF_ROOT", "/run/lock/opt/ocf"));
            let install = |path: &str, text: &str| {
                let path = node.disk.join(path);
                std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
                std::fs::write(&path, text).expect("a file");
                std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("a mode");
            };
            for (path, name, validate, stopped) in [
                ("agents/cache", "cache", "validate", "7"),
                ("agents/store", "store", "validate", "7"),
                ("opt/ocf/resource.d/lab/queue", "queue", "validate-all", "7"),
                ("opt/init.d/mailer", "mailer", "configtest", "3"),
            ] {
                let agent = AGENT.replace("NAME", name).replace("VALIDATE", validate);
                install(path, &agent.replace("STOPPED", stopped));
                install(&format!("opt/{name}.conf"), "good\n");
            }
            install("agents/drbd", DRBD_AGENT);
            install("opt/server", &format!("#!/bin/sh\nexec {} \"$@\"\n", server.display()));
            install("opt/environment", "MODE=live\n");
            install("opt/work/certificate", "first\n");
            install("opt/passwd", "root:x:0:0::/root:/bin/sh\nshop:x:0:0::/:/bin/sh\n");
            node.mount_software();
        }
        lab
    }

    /// The configuration for [`Laboratory::with_software`]. `more` are further keys of the group.
    #[must_use]
    pub fn software_yaml(&self, interval: Duration, more: &str) -> String {
        format!(
            "cluster: lab\n{}{}\
             heartbeat: {{keepalive: 100ms, warntime: 2s, deadtime: 3s, initdead: 12s}}\n\
             readiness: {{interval: {}s}}\n\
             groups:\n  web:\n    {more}\n    same_files: [{OPT}/work/certificate]\n    resources:\n\
             \x20     - cache: {{}}\n\
             \x20     - ocf:lab:queue: {{}}\n\
             \x20     - lsb:mailer\n\
             \x20     - filesystem: {{device: none, at: {OPT}/volume, type: tmpfs}}\n\
             \x20     - vip: {ADDRESS}/24\n\
             \x20     - process: {{name: server, command: \"{OPT}/server {ADDRESS}:80\", ready_tcp: \"{ADDRESS}:80\", \
             user: shop, directory: {OPT}/work, environment_file: {OPT}/environment}}\n",
            self.nodes_yaml(),
            self.fencing_yaml("5s", "300ms"),
            interval.as_secs(),
        )
    }

    /// Prepares the pair for [`SETUP_BREAKAGES`], and returns its configuration. That adds a DRBD
    /// resource, a volume with a data directory, and fencing devices with plugs and passwords.
    /// `spare` needs a filesystem.
    #[must_use]
    pub fn prepare_setup(&self, interval: Duration, more: &str, spare: &Disk) -> String {
        let mut config = self.software_yaml(interval, more);
        config = config.replace("cache: {}", &format!("cache: {{spool: {OPT}/spool}}"));
        config += &format!(
            "      - drbd: {{drbd_resource: r0}}\n\
             \x20     - ocf:heartbeat:Filesystem: {{device: /dev/drbd0, directory: {OPT}/shared, \
             fstype: ext4}}\n\
             \x20     - filesystem: {{name: disk, device: {OPT}/disk, at: {OPT}/data, \
             options: bind}}\n\
             \x20     - store: {{datadir: {OPT}/db}}\n"
        );
        let mut hosts = String::new();
        for name in self.nodes.keys() {
            let device = format!("{name}: {{agent: command");
            let login = format!("plug: id-of-{name}, password_file: {OPT}/password");
            config = config.replace(&device, &format!("{device}, {login}"));
            let address = self.address(name, 0);
            hosts += &format!("on {name} {{\ndisk {OPT}/backing;\naddress {address}:7788;\n}}\n");
        }

        let cluster = crm_config::parse(&config).expect("a valid configuration");
        let Fencing::Devices { devices, .. } = &cluster.fencing else { panic!("no devices") };
        for node in self.nodes.values() {
            // What `crm fence-drill` leaves behind if it switches its own machine off.
            let is_other = |(name, _): &(&NodeId, _)| name.as_str() != node.name;
            let (other, devices) = devices.iter().find(is_other).expect("a pair");
            let wiring = format!("{:?}", Vec::from_iter(devices.iter().map(|it| &it.params)));
            let marker = format!("earlier-boot {other} {:x}", digest(wiring.as_bytes()).0);
            let drbd = format!(
                "resource r0 {{
                 device minor 0;
                 meta-disk internal;
                 options {{ on-no-data-accessible suspend-io; }}
                 disk {{ fencing resource-and-stonith; }}
                 handlers {{ fence-peer \"/usr/lib/crm/crm-fence-peer\"; }}
                 {hosts}}}\n"
            );

            node.script(&format!(
                "cd $OPT; mkdir -p disk/db data class/dmi/id; touch backing; ln -s data/db db
                 echo secret >password; chmod 600 password; cp -a /sys/class/net class/
                 echo id-of-{other} >class/dmi/id/product_uuid
                 echo '{marker}' >marker; echo '{drbd}' | tee drbd.conf >drbd.good"
            ));
            // DRBD's device does not exist, so a stand-in mounts it.
            node.script(&format!(
                "cd $OPT; mkdir look; ln -s {} spare; cd ocf/resource.d; mkdir heartbeat
                 sed s/queue.runs/shared.runs/ lab/queue >heartbeat/Filesystem
                 chmod +x heartbeat/Filesystem",
                spare.device.display()
            ));
            node.mount_drbd_conf();
        }
        config
    }
}

impl Node {
    /// After each boot of a node of [`Laboratory::with_software`]. The mounts are the node's own.
    pub fn mount_software(&self) {
        self.script(&format!(
            "mkdir -p $OPT; mount --bind {}/opt $OPT; \
             mount --bind $OPT/init.d /etc/init.d; mount --bind $OPT/passwd /etc/passwd",
            self.disk.display()
        ));
    }

    /// After each boot of a node of [`Laboratory::prepare_setup`].
    pub fn mount_drbd_conf(&self) {
        // The overlay provides the file on a machine without DRBD. It hides earlier mounts.
        self.script(
            "mkdir -p $OPT/etc; touch $OPT/etc/drbd.conf
             mount -t overlay -o lowerdir=$OPT/etc:/etc none /etc
             for name in drbd.conf init.d passwd; do mount --bind $OPT/$name /etc/$name; done",
        );
    }
}

/// One way to break a standby of [`Laboratory::with_software`].
#[derive(Clone, Copy, Debug)]
pub struct Breakage {
    pub name: &'static str,
    /// The code of the problem that it causes, and of the fault in its details, if there is one.
    pub code: &'static str,
    pub fault: &'static str,
    pub script: &'static str,
    /// Empty if the cluster repairs it.
    pub repair: &'static str,
}

impl Breakage {
    /// # Panics
    /// If there is none of this name.
    #[must_use]
    pub fn named(name: &str) -> Breakage {
        *BREAKAGES.iter().find(|it| it.name == name).unwrap_or_else(|| panic!("no breakage {name}"))
    }

    #[must_use]
    pub fn is_among(&self, problems: &[Value]) -> bool {
        problems.iter().any(|problem| {
            let fault = &problem["details"]["fault"];
            problem["code"] == self.code
                && problem["gravity"] == "risk"
                && (self.fault.is_empty() || fault.get(self.fault).is_some())
        })
    }
}

const fn not_ready(
    name: &'static str,
    fault: &'static str,
    script: &'static str,
    repair: &'static str,
) -> Breakage {
    Breakage { name, code: "not-ready", fault, script, repair }
}

#[rustfmt::skip]
pub const BREAKAGES: &[Breakage] = &[
    not_ready("program removed", "invalid", "mv $OPT/server $OPT/gone", "mv $OPT/gone $OPT/server"),
    not_ready("program not executable", "invalid", "chmod -x $OPT/server", "chmod +x $OPT/server"),
    not_ready("user removed", "invalid", "echo root:x:0:0::/root:/bin/sh >$OPT/passwd", "echo shop:x:0:0::/:/bin/sh >>$OPT/passwd"),
    not_ready("environment file removed", "invalid", "mv $OPT/environment $OPT/gone", "mv $OPT/gone $OPT/environment"),
    not_ready("working directory removed", "invalid", "mv $OPT/work $OPT/gone", "mv $OPT/gone $OPT/work"),
    not_ready("mount point is a file", "invalid", "rm -rf $OPT/volume; : >$OPT/volume", "rm $OPT/volume"),
    not_ready("agent removed", "agent-missing", "mv $CRM_AGENTS_DIR/cache $OPT/gone", "mv $OPT/gone $CRM_AGENTS_DIR/cache"),
    not_ready("configuration damaged", "invalid", "echo bad >$OPT/cache.conf", "echo good >$OPT/cache.conf"),
    not_ready("OCF agent removed", "agent-missing", "mv $OPT/ocf $OPT/gone", "mv $OPT/gone $OPT/ocf"),
    not_ready("OCF configuration damaged", "invalid", "echo bad >$OPT/queue.conf", "echo good >$OPT/queue.conf"),
    not_ready("init script removed", "agent-missing", "mv $OPT/init.d/mailer $OPT/gone", "mv $OPT/gone $OPT/init.d/mailer"),
    not_ready("certificate differs", "file-differs", "echo second >$OPT/work/certificate", "echo first >$OPT/work/certificate"),
    not_ready("certificate removed", "file-unreadable", "rm $OPT/work/certificate", "echo first >$OPT/work/certificate"),
    not_ready("state directory read-only", "not-writable",
        "mount --bind $CRM_STATE $CRM_STATE; mount -o remount,ro,bind $CRM_STATE", "umount -l $CRM_STATE"),
    not_ready("run directory read-only", "not-writable",
        "mount --bind $CRM_RUN $CRM_RUN; mount -o remount,ro,bind $CRM_RUN", "umount -l $CRM_RUN"),
    not_ready("link address removed", "link-address-missing",
        "ip -4 -o address show eth1 | awk '{print $4}' >$OPT/address; ip -4 address flush eth1", "ip address add $(cat $OPT/address) dev eth1"),
    Breakage { name: "large datagrams do not arrive", code: "large-datagrams-lost", fault: "",
        script: "nft 'add table ip f; add chain ip f c { type filter hook input priority 0; }; add rule ip f c udp dport 694 meta length > 1100 drop'",
        repair: "nft delete table ip f" },
    Breakage { name: "large datagrams do not leave", code: "large-datagrams-lost", fault: "",
        script: "nft 'add table ip f; add chain ip f c { type filter hook output priority 0; }; add rule ip f c udp dport 694 meta length > 1100 drop'",
        repair: "nft delete table ip f" },
    Breakage { name: "second copy", code: "second-copy", fault: "", script: "/etc/init.d/mailer start", repair: "" },
];

const fn of_fencing(name: &'static str, script: &'static str, repair: &'static str) -> Breakage {
    Breakage { name, code: "setup-fault", fault: "", script, repair }
}

const RESTORE_DRBD_CONF: &str = "cat $OPT/drbd.good >$OPT/drbd.conf";

/// These need [`Laboratory::prepare_setup`].
pub const SETUP_BREAKAGES: &[Breakage] = &[
    not_ready(
        "data directory outside the volume",
        "invalid",
        "rm $OPT/db; mkdir $OPT/db",
        "rmdir $OPT/db; ln -s data/db $OPT/db",
    ),
    not_ready("path used before its mount", "invalid", "ln -s data $OPT/spool", "rm $OPT/spool"),
    not_ready(
        "backing disk mounted instead of DRBD",
        "invalid",
        "sed s,/backing,/disk, $OPT/drbd.good >$OPT/drbd.conf",
        RESTORE_DRBD_CONF,
    ),
    not_ready("backing disk removed", "invalid", "rm $OPT/backing", "touch $OPT/backing"),
    not_ready(
        "backing disk mounted by hand",
        "invalid",
        "ln -sf spare $OPT/backing; mount $OPT/spare $OPT/look",
        "umount $OPT/look",
    ),
    not_ready(
        "DRBD's device is not the mounted one",
        "invalid",
        "sed 's/minor 0/minor 1/' $OPT/drbd.good >$OPT/drbd.conf",
        RESTORE_DRBD_CONF,
    ),
    not_ready(
        "DRBD's address on no interface",
        "invalid",
        "sed 's/[0-9]*:7788/250:7788/' $OPT/drbd.good >$OPT/drbd.conf",
        RESTORE_DRBD_CONF,
    ),
    of_fencing("password file removed", "mv $OPT/password $OPT/gone", "mv $OPT/gone $OPT/password"),
    of_fencing(
        "fencing device leads to the standby",
        "mount --bind $OPT/class /sys/class",
        "umount -l /sys/class",
    ),
    of_fencing(
        "a drill switched the standby off",
        "cp $OPT/marker $CRM_STATE/fence-drill",
        "rm $CRM_STATE/fence-drill",
    ),
];
