//! I8, I11: seeded random faults on real DRBD, while a client fsyncs numbered records.
//!
//! A round injects several overlapping faults, repairs them all, and looks for every acknowledged record.
//! `CRM_FAULTS` is the least number of faults for each resource file, and `CRM_SEED` chooses them.
//! `CRM_FIRST_ROUND` skips the rounds before the one that you want to repeat.

mod files;
mod inject;
mod judge;
mod ordinary_days;
mod plan;
mod repair;

use crm_collections::SortedMap;
use std::time::Instant;

use crm_tests::random::Rng;

use crate::recorded_pair::RecordedPair;
use crate::resource_files::ResourceFile;

#[test]
#[ignore = "long: fifteen minutes; tests/run machines-long"]
fn i8_no_record_is_lost_with_our_resource_file() {
    run(ResourceFile::Ours, false);
}

#[test]
#[ignore = "long: fifteen minutes; tests/run machines-long"]
fn i8_no_record_is_lost_with_a_volume_in_a_file() {
    run(ResourceFile::Ours, true);
}

#[test]
#[ignore = "long: fifteen minutes; tests/run machines-long"]
fn i8_no_record_is_lost_with_drbds_defaults() {
    run(ResourceFile::Defaults, false);
}

#[test]
#[ignore = "long: fifteen minutes; tests/run machines-long"]
fn i8_no_record_is_lost_with_pacemakers_handlers() {
    run(ResourceFile::Pacemaker, false);
}

/// The test of one resource file.
struct Trial {
    pair: RecordedPair,
    file: ResourceFile,
    is_in_file: bool,
    started: Instant,
    round: Round,
    faults: u64,
    /// How often each fault was injected and each check was made.
    counts: SortedMap<String, u32>,
}

/// What has happened since the last repair.
#[derive(Default)]
struct Round {
    links_cut: [bool; 2],
    failed_disk: Option<usize>,
    spoilt_file_is_removed: bool,
    reverted: Option<usize>,
    reverted_copy_is_invalidated: bool,
    replication_broken: bool,
    maintenance: bool,
    standby: [bool; 2],
    /// The cluster has had a reason to stop or suspend the service.
    disrupted: bool,
    /// The time of the last fault that the cluster has to detect by itself.
    last_damage: Option<Instant>,
}

fn run(file: ResourceFile, is_in_file: bool) {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let seed: u64 = setting("CRM_SEED", 1);
    let mut rng = Rng::with_seed(seed.wrapping_mul(3).wrapping_add(file as u64));
    let round = if is_in_file { plan::round_on_files } else { plan::round };
    let rounds = (0..).map(|number| (number, round(number, &mut rng)));

    let mut trial = Trial {
        pair: if is_in_file {
            RecordedPair::serving_from_file()
        } else {
            RecordedPair::serving(file)
        },
        file,
        is_in_file,
        started: Instant::now(),
        round: Round::default(),
        faults: 0,
        counts: SortedMap::new(),
    };
    trial.repair();
    trial.check_warnings();

    for (number, steps) in rounds.skip_while(|(number, _)| *number < setting("CRM_FIRST_ROUND", 0))
    {
        trial.log(&format!("{file:?}, seed {seed}, round {number}"));
        trial.play(&steps);
        if trial.faults >= setting("CRM_FAULTS", 60) {
            break;
        }
    }
}

/// A failed test reports its figures too.
impl Drop for Trial {
    fn drop(&mut self) {
        self.report();
    }
}

impl Trial {
    /// Each command that reads a configuration warns of an unsafe resource file, and only of that.
    fn check_warnings(&mut self) {
        let alpha = &mut self.pair.nodes[0];
        alpha.ok("mkdir /root/ha.d").unwrap();
        alpha.write_file("/root/ha.d/ha.cf", "node alpha beta\nbcast eth0\n").unwrap();
        alpha.write_file("/root/ha.d/haresources", "alpha drbddisk::r0\n").unwrap();

        let is_unsafe = self.file != ResourceFile::Ours;
        for command in [
            "check /root/cluster.yaml",
            "apply --yes /root/cluster.yaml",
            "import heartbeat /root/ha.d",
        ] {
            let output = alpha.ok(&format!("crm {command} 2>&1")).unwrap();
            let warns =
                output.lines().any(|line| line.contains("r0.res:") && line.contains("fence-peer"));
            assert_eq!(warns, is_unsafe, "crm {command}:\n{output}");
        }
    }

    fn play(&mut self, steps: &[plan::Step]) {
        let began = Instant::now();
        let is_unsafe = self.file != ResourceFile::Ours;
        assert_eq!(self.shows_handler_risk(), is_unsafe, "the RISK that names fence-peer");
        self.round = Round::default();
        for step in steps {
            self.take(*step, began);
        }

        let lost = self.repair();
        if let Some(ack) = lost.first() {
            let at = ack.received.duration_since(self.started);
            panic!("{} records are lost, such as at {at:.1?}: {ack:?}", lost.len());
        }
        self.log("repaired");
    }

    fn report(&self) {
        let all = self.pair.client.acknowledgements();
        self.log(&format!("{:?}: {} faults; {:?}", self.file, self.faults, self.counts));
        println!("{} records acknowledged", all.len());
        println!("first write without the peer to stale mark: {:.1?}", judge::windows(&all));
    }

    fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    fn log(&self, text: &str) {
        println!("{:6.1} s  {text}", self.started.elapsed().as_secs_f32());
    }
}
