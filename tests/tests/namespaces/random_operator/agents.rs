//! The agents of the random operator's resources, and the log that they and the fencing device
//! write.

use crm_collections::SortedMap;
use crm_simulation::random_operator::{Call, Instance};
use crm_tests::namespaces::{Laboratory, Node};
use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

pub(super) struct Agents {
    directory: PathBuf,
    log: PathBuf,
}

fn write_program(path: &Path, text: &str) {
    // A file that this process has open for writing cannot be run while another thread forks.
    let source = path.with_extension("source");
    fs::write(&source, text).expect("a script");
    fs::set_permissions(&source, fs::Permissions::from_mode(0o755)).expect("its mode");
    let copied = std::process::Command::new("cp").arg(&source).arg(path).status();
    assert!(copied.expect("cp").success());
}

impl Agents {
    pub(super) fn new(lab: &Laboratory) -> Agents {
        let agents = Agents { directory: lab.directory.clone(), log: lab.directory.join("calls") };
        for folder in ["ocf/resource.d/rehearsal", "init.d"] {
            fs::create_dir_all(agents.directory.join(folder)).expect("a folder");
        }
        fs::write(&agents.log, "").expect("the log");

        let (log, switch) = (agents.log.display(), crm_sandbox::script(&lab.directory));
        let agent = include_str!("agent.sh").replace("@LOG@", &log.to_string());
        write_program(&agents.agent(), &agent);
        let device =
            format!("#!/bin/sh\n{} && echo \"$CRM_FENCE_TARGET off\" >>{log}\n", switch.display());
        write_program(&agents.fencing_device(), &device);
        agents
    }

    fn agent(&self) -> PathBuf {
        self.directory.join("ocf/resource.d/rehearsal/step")
    }

    pub(super) fn fencing_device(&self) -> PathBuf {
        self.directory.join("logged-power-off")
    }

    /// Mounts the agents in the node's own namespace, after each boot. Returns false if a fencing
    /// order that was under way has switched the node off again.
    pub(super) fn install(&self, node: &Node) -> bool {
        let script = "mount --bind $0/ocf /usr/lib/ocf; mount --bind $0/init.d /etc/init.d";
        let done = node.run("sh", &["-ec", script, &self.directory.to_string_lossy()]);
        assert!(done.code == 0 || !node.is_up(), "{done:?}");
        done.code == 0
    }

    /// Creates the init scripts that a configuration names.
    pub(super) fn add_scripts(&self, config: &str) {
        for rest in config.split("lsb:").skip(1) {
            let name: String = rest.chars().take_while(char::is_ascii_alphanumeric).collect();
            let path = self.directory.join("init.d").join(name);
            if !path.exists() {
                fs::hard_link(self.agent(), path).expect("an init script");
            }
        }
    }

    /// Appends a line. `NODE off` says that nothing runs there any more, and `# ...` is a comment.
    pub(super) fn note(&self, line: &str) {
        let mut log = fs::OpenOptions::new().append(true).open(&self.log).expect("the log");
        log.write_all(format!("{line}\n").as_bytes()).expect("a line in the log");
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(&self.log).expect("the log")
    }

    /// All calls so far, and what runs after them.
    pub(super) fn replay(&self) -> (Vec<Call>, Vec<Instance>) {
        let (log, mut calls) = (self.log(), Vec::new());
        let mut running: SortedMap<(&str, &str), Instance> = SortedMap::new();
        for line in log.lines().filter(|line| !line.starts_with('#')) {
            let words: Vec<&str> = line.split(' ').collect();
            let &[node, action, name, resource, version] = words.as_slice() else {
                assert_eq!(words[1..], ["off"], "{line}");
                running.retain(|(node, _), _| *node != words[0]);
                continue;
            };

            // An agent stops what it has started, whatever parameters it is given now.
            let instance = running.remove(&(node, name)).unwrap_or_else(|| Instance {
                node: node.to_owned(),
                resource: resource.parse().expect("an id"),
                version: version.parse().expect("a version"),
            });
            let others = running.values().filter(|it| it.resource == instance.resource);
            let others = others.map(|it| it.node.clone()).collect();
            if action == "starts" {
                running.insert((node, name), instance.clone());
            }
            calls.push(Call {
                starts: action != "stops",
                fails: action == "fails",
                is_incomplete: action == "fails",
                instance,
                others,
            });
        }
        (calls, running.into_values().collect())
    }
}
