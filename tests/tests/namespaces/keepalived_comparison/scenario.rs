//! The files of a keepalived pair and a series of faults, from a seed.

use crm_tests::random::{Draw, Rng};
use std::fmt::Write;
use std::path::Path;

pub(super) const NODES: [&str; 2] = ["alpha", "beta"];
const FAULTS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    ScriptFails,
    ScriptHangs,
    ProcessEnds,
    FileSet,
    /// The tracked interface, which has no virtual address.
    UplinkDown,
    /// The interface of the addresses and of the heartbeats.
    LinkDown,
    Death,
    Shutdown,
}

/// A fault on a node begins or ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) node: &'static str,
    pub(super) fault: Fault,
    pub(super) begins: bool,
}

#[derive(Clone, Debug)]
struct Instance {
    priorities: [u64; 2],
    /// `state`, `nopreempt` and `preempt_delay` of each node.
    election: [String; 2],
    tracked: String,
    /// The keywords of its notify scripts.
    notify: Vec<&'static str>,
}

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    instances: Vec<Instance>,
    is_sync_group: bool,
    /// The settings of the `vrrp_script`.
    script: String,
    /// The script passes while the node is unhealthy.
    pub(super) is_reversed: bool,
    pub(super) is_weighted: bool,
    pub(super) steps: Vec<Step>,
}

fn one_in(rng: &mut Rng, count: u64) -> bool {
    rng.u64(1..=count) == 1
}

impl Scenario {
    pub(super) fn new(seed: u64) -> Scenario {
        let rng = &mut Rng::with_seed(seed);
        let (is_weighted, is_reversed) = (one_in(rng, 3), one_in(rng, 4));
        let weight = if is_weighted { *rng.pick(&[-80, -20, -5, 5, 20, 80]) } else { 0 };
        let script = format!(
            "interval 1\ntimeout 1\nfall {}\nrise {}\nweight {weight} {}",
            rng.u64(2..=3),
            rng.u64(1..=3),
            if is_reversed { "reverse" } else { "" },
        );
        let mut faults = vec![
            Fault::ScriptFails,
            Fault::ScriptFails,
            Fault::LinkDown,
            Fault::Death,
            Fault::Shutdown,
        ];
        faults.extend((!is_reversed).then_some(Fault::ScriptHangs));
        let mut instances: Vec<Instance> =
            (0..rng.u64(1..=2)).map(|_| Instance::new(rng, is_weighted, &mut faults)).collect();
        let is_sync_group = instances.len() == 2 && !is_weighted && one_in(rng, 2);
        if is_sync_group {
            let Instance { priorities, election, .. } = instances[0].clone();
            instances[1] = Instance { priorities, election, ..instances[1].clone() };
        }
        let steps = steps(rng, &faults, is_weighted);
        Scenario { instances, is_sync_group, script, is_reversed, is_weighted, steps }
    }

    /// Only alpha preempts, and its script fails when it returns from a shutdown.
    pub(super) fn return_with_a_failing_script() -> Scenario {
        let instance = Instance {
            priorities: [101, 100],
            election: ["MASTER", "BACKUP"].map(|state| format!("state {state}\nnopreempt")),
            tracked: "track_script {\nhealth\n}\n".to_owned(),
            notify: Vec::new(),
        };
        let steps = [
            ("alpha", Fault::Death, false),
            ("beta", Fault::Death, false),
            ("alpha", Fault::Shutdown, true),
            ("alpha", Fault::ScriptFails, true),
            ("alpha", Fault::Shutdown, false),
            ("alpha", Fault::ScriptFails, false),
        ];
        Scenario {
            instances: vec![instance],
            is_sync_group: false,
            script: "interval 1\nweight -20".to_owned(),
            is_reversed: false,
            is_weighted: true,
            steps: steps.map(|(node, fault, begins)| Step { node, fault, begins }).into(),
        }
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        (0..self.instances.len()).map(|number| format!("10.77.0.{}", 100 + number)).collect()
    }

    /// The file of the node with this index. `place` has the scripts, and `process` is the name of the node's tracked process.
    pub(super) fn file(&self, index: usize, place: &Path, process: &str) -> String {
        let (node, place, script) = (NODES[index], place.display(), &self.script);
        let mut text = format!(
            "global_defs {{\nscript_user root\n}}\n\
             vrrp_script health {{\nscript \"{place}/health {node} a&b 'c d'\"\n{script}\n}}\n\
             vrrp_track_process server {{\nprocess {process}\n}}\n\
             track_file drain {{\nfile {place}/drain-{node}\n}}\n"
        );
        if self.is_sync_group {
            let _ = write!(
                text,
                "vrrp_sync_group both {{\ngroup {{\nv0\nv1\n}}\nnotify \"{place}/notify {node} both\"\n}}\n"
            );
        }
        for (number, (instance, address)) in self.instances.iter().zip(self.addresses()).enumerate()
        {
            let _ = write!(
                text,
                "vrrp_instance v{number} {{\ninterface eth0\nvirtual_router_id {}\npriority {}\n{}\n\
                 unicast_src_ip 10.77.0.{}\nunicast_peer {{\n10.77.0.{}\n}}\nvirtual_ipaddress {{\n{address}{}\n}}\n{}",
                51 + number,
                instance.priorities[index],
                instance.election[index],
                1 + index,
                2 - index,
                ["/24", ""][number],
                instance.tracked,
            );
            for keyword in &instance.notify {
                let arguments = match keyword.strip_prefix("notify_") {
                    Some(state) => format!("v{number} 'x;y $z' {}", state.to_uppercase()),
                    None => format!("any-v{number}"),
                };
                let _ = writeln!(text, "{keyword} \"{place}/notify {node} {arguments}\"");
            }
            text.push_str("}\n");
        }
        text
    }
}

impl Instance {
    /// Adds the faults that it tracks. The import reports a weight beside other tracked things as a change, so there is no such mix.
    fn new(rng: &mut Rng, is_weighted: bool, faults: &mut Vec<Fault>) -> Instance {
        let mut priorities = [100, *rng.pick(&[110, 150])];
        if one_in(rng, 2) {
            priorities.reverse();
        }
        let preemption =
            *rng.pick(&["", "", "nopreempt", if is_weighted { "" } else { "preempt_delay 2" }]);
        // `state` does not follow the priority. With a weight, it must not switch `nopreempt` off on one node alone.
        let election = NODES.map(|_| {
            let is_master = one_in(rng, 3) && (!is_weighted || preemption.is_empty());
            format!("state {}\n{preemption}", if is_master { "MASTER" } else { "BACKUP" })
        });
        let mut tracked = "track_script {\nhealth\n}\n".to_owned();
        for (fault, block) in [
            (Fault::ProcessEnds, "track_process {\nserver\n}\n"),
            (Fault::FileSet, "track_file {\ndrain weight 0\n}\n"),
            (Fault::UplinkDown, "track_interface {\neth1\n}\n"),
        ] {
            if !is_weighted && one_in(rng, 2) {
                tracked.push_str(block);
                faults.push(fault);
            }
        }
        let mut notify = Vec::new();
        if !one_in(rng, 4) {
            notify.extend(["notify_master", "notify_backup", "notify_fault", "notify_stop"]);
        }
        notify.extend(one_in(rng, 2).then_some("notify"));
        Instance { priorities, election, tracked, notify }
    }
}

/// Both nodes boot, one after the other. Then at most two faults are present at once.
fn steps(rng: &mut Rng, faults: &[Fault], is_weighted: bool) -> Vec<Step> {
    let first = usize::from(one_in(rng, 2));
    let boot = |index: usize| Step { node: NODES[index], fault: Fault::Death, begins: false };
    let mut steps = vec![boot(first), boot(1 - first)];
    let mut present: Vec<Step> = Vec::new();
    let is_of_script = |step: &Step| matches!(step.fault, Fault::ScriptFails | Fault::ScriptHangs);
    let is_off = |step: &Step| matches!(step.fault, Fault::Death | Fault::Shutdown);
    while steps.len() < 2 + FAULTS {
        if present.len() == 2 || (present.len() == 1 && one_in(rng, 2)) {
            let index = usize::from(present.len() == 2 && one_in(rng, 2));
            steps.push(Step { begins: false, ..present.remove(index) });
            continue;
        }
        let node = NODES[usize::from(one_in(rng, 2))];
        let new = Step { node, fault: *rng.pick(faults), begins: true };
        // While a weighted check fails on both nodes, the addresses stay where they are, as the import says.
        let collides = |old: &Step| {
            let are_scripts = is_of_script(old) && is_of_script(&new);
            (are_scripts && is_weighted)
                || (old.node == new.node
                    && (are_scripts || old.fault == new.fault || is_off(old) || is_off(&new)))
        };
        if !present.iter().any(collides) {
            present.push(new);
            steps.push(new);
        }
    }
    steps
}
