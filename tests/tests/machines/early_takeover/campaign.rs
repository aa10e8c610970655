//! The campaign on this pair. Each fault that silences the owner may come before, during or after
//! others.

use crm_collections::SortedSet;
use crm_tests::campaign::Outcome::{Serves, TakesOver};
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{self, NAMES, Outcome, Replication, Side, Site, Step, Times, Write};
use crm_tests::machines::guarded_pair::RECORDS;

use super::{HANG_DAEMON, Scene};
use crate::campaign::{new_records, records, times};

#[test]
#[ignore = "tests/run campaign-machines"]
fn r46_campaign_on_early_takeovers() {
    let site = GuardedSite { scene: Scene::new(), is_paused: [false; 2], taken: 0 };
    campaign::play("early takeovers", site, |it| {
        it.take_rounds(campaign::setting("CRM_FAULTS", 60), &mut Vec::new())?;
        assert!(it.site.scene.takeovers > 0, "no takeover was early");
        Ok(())
    });
}

struct GuardedSite {
    scene: Scene,
    is_paused: [bool; 2],
    /// How many acknowledgements the campaign has got.
    taken: usize,
}

type Fault = fn(&mut GuardedSite, usize);

/// A former owner is reset later, and DRBD then holds the new one's writes once more.
fn step(name: &str, side: Side, outcome: Outcome, fault: Fault) -> Step<GuardedSite> {
    let name = format!("{name} of the {side}");
    let step = Step::<GuardedSite>::new(name, side, outcome, move |it, node| {
        fault(&mut it.site, node);
        Ok(())
    });
    step.overlapping().untimed()
}

impl GuardedSite {
    fn pause(&mut self, node: usize) {
        if !std::mem::replace(&mut self.is_paused[node], true) {
            self.scene.pause(node, true);
        }
    }

    fn cut(&mut self, link: usize) {
        self.scene.pair.lab.link(link).cut_both(NAMES[0], NAMES[1]);
    }
}

impl Site for GuardedSite {
    const GROUPS: &[&str] = &["web"];
    const OVERLAPS: usize = 2;
    const HAS_READABLE_STANDBY: bool = false;

    fn steps(&self) -> Vec<Step<Self>> {
        const DISK_FLAP: &str = "(drbdadm detach r0; drbdadm attach r0) >/dev/null 2>&1 & true";
        let mut all = vec![
            step("isolation", Owner, TakesOver, |site, node| site.scene.isolate(node)),
            step("cut of link 0", Owner, Serves, |site, _| site.cut(0)),
            step("cut of link 1", Owner, Serves, |site, _| site.cut(1)),
            step("lost witness", Owner, Serves, |site, _| {
                site.scene.pair.witness.power_cut().unwrap();
            }),
        ];
        for (side, outcome) in [(Owner, TakesOver), (Standby, Serves)] {
            all.extend([
                step("power cut", side, outcome, Site::power_off),
                step("pause", side, outcome, GuardedSite::pause),
                step("hung daemon", side, outcome, |site, node| _ = site.run(node, HANG_DAEMON)),
                step("killed daemon", side, Serves, |it, node| {
                    _ = it.run(node, "pkill -9 -x crmd")
                }),
                step("flapping disk", side, Serves, |site, node| _ = site.run(node, DISK_FLAP)),
            ]);
        }
        all
    }

    fn times(&self) -> Times {
        times(25)
    }

    fn replication(&self) -> Replication {
        Replication::Synchronous
    }

    fn is_on(&self, node: usize) -> bool {
        self.scene.pair.nodes[node].is_on()
    }

    fn power_on(&mut self, node: usize) {
        self.scene.pair.nodes[node].power_on().unwrap();
    }

    fn power_off(&mut self, node: usize) {
        self.scene.pair.nodes[node].power_cut().unwrap();
        self.is_paused[node] = false;
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        let output = (!self.is_paused[node]).then(|| self.scene.pair.run(node, script))?.ok()?;
        Some((output.code, output.text))
    }

    fn take_writes(&mut self) -> Vec<Write> {
        new_records(&self.scene.pair.client, &mut self.taken)
    }

    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>> {
        let (code, text) = self.run(node, &format!("cat {RECORDS}"))?;
        (code == 0).then(|| records(text.as_bytes()))
    }

    /// It also finds local writes that were completed twice, and copies that differ.
    fn heal(&mut self) {
        for node in (0..2).filter(|node| std::mem::take(&mut self.is_paused[*node])) {
            self.scene.pause(node, false);
        }
        self.scene.recover("the repair", self.scene.standby());
    }

    fn log(&self, node: usize) -> String {
        self.scene.pair.nodes[node].console()
    }
}
