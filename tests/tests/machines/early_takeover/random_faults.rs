//! Random faults, in rounds of three that overlap. After each round the cluster must recover by
//! itself, with every acknowledged write and with equal copies.

use crm_tests::machines::guarded_pair::NAMES;
use crm_tests::random::{Draw, Rng};

use super::{HANG_DAEMON, Scene};

const FAULTS_PER_ROUND: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    PowerCut,
    Pause,
    Isolation,
    HungDaemon,
    KilledDaemon,
    CutLink(usize),
    /// The disk of `r0` is detached, and attached again at once.
    DiskFlap,
    LostWitness,
}

const SILENCES: [Fault; 4] = [Fault::PowerCut, Fault::Pause, Fault::Isolation, Fault::HungDaemon];
const OTHERS: [Fault; 5] = [
    Fault::KilledDaemon,
    Fault::CutLink(0),
    Fault::CutLink(1),
    Fault::DiskFlap,
    Fault::LostWitness,
];

#[test]
#[ignore = "long: twenty minutes; tests/run machines-long"]
fn r46_random_faults_lose_no_completed_write() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let (seed, faults) = (number("CRM_SEED").unwrap_or(1), number("CRM_FAULTS").unwrap_or(60));
    let (scene, mut random) = (&mut Scene::new(), Rng::with_seed(seed));

    for round in 1..=faults.div_ceil(FAULTS_PER_ROUND) {
        // One fault silences the owner. The others come before, during or after the takeover.
        let mut plan = vec![(*random.pick(&SILENCES), scene.owner)];
        while plan.len() < FAULTS_PER_ROUND as usize {
            let kinds = if random.u8(..3) == 0 { &SILENCES[..] } else { &OTHERS[..] };
            let fault = *random.pick(kinds);
            let is_for_owner = fault == Fault::Isolation || random.u8(..4) == 0;
            plan.push((fault, if is_for_owner { scene.owner } else { scene.standby() }));
        }
        if random.u8(..4) == 0 {
            plan.swap(0, 1);
        }

        let mut is_stopped = [false; 2];
        for (fault, node) in &plan {
            strike(scene, *fault, *node, &mut is_stopped);
            std::thread::sleep(random.milliseconds(0, 7000));
        }
        for node in (0..2).filter(|node| is_stopped[*node]) {
            if scene.pair.nodes[node].is_on() {
                scene.pause(node, false);
            }
        }
        scene.recover(&format!("round {round}, {plan:?}"), scene.standby());
    }
    assert!(scene.takeovers > 0, "no takeover was early");
}

/// `is_stopped` tells the machines that are off or paused.
fn strike(scene: &mut Scene, fault: Fault, node: usize, is_stopped: &mut [bool; 2]) {
    let mut run = |command: &str| {
        if !is_stopped[node] {
            scene.pair.until(node, &format!("{command}; true")).unwrap();
        }
    };
    match fault {
        Fault::HungDaemon => run(HANG_DAEMON),
        Fault::KilledDaemon => run("pkill -KILL -x crmd"),
        Fault::DiskFlap => run("(drbdadm detach r0; drbdadm attach r0) >/dev/null 2>&1 & true"),
        Fault::PowerCut => scene.pair.nodes[node].power_cut().unwrap(),
        Fault::Pause if is_stopped[node] => {}
        Fault::Pause => scene.pause(node, true),
        Fault::Isolation => scene.isolate(node),
        Fault::CutLink(link) => scene.pair.lab.link(link).cut_both(NAMES[0], NAMES[1]),
        Fault::LostWitness => scene.pair.witness.power_cut().unwrap(),
    }
    is_stopped[node] |= matches!(fault, Fault::PowerCut | Fault::Pause);
}
