//! Whether short dead times hold for an hour, on busy processors and while a group moves to and fro.
//! `CRM_BENCH_MINUTES` says another length.

use crate::scene::{self, Beat, QUICK, SHORTEST, TWO};
use crate::table::Table;
use crm_tests::namespaces::{Busy, Laboratory, Metronome, Options};
use std::time::{Duration, Instant};

/// Between two moves.
const PAUSE: Duration = Duration::from_secs(5);

pub(crate) fn measure(_rounds: usize, table: &mut Table) {
    let minutes =
        std::env::var("CRM_BENCH_MINUTES").map_or(60, |text| text.parse().expect("a number"));
    let mut pairs = [QUICK, SHORTEST].map(|beat| (beat, found(beat), 0));
    let (_busy, metronomes) = (Busy::start(), Metronome::on_each_processor());
    let (begun, mut longest) = (Instant::now(), Duration::ZERO);
    for to in TWO.iter().cycle().take_while(|_| begun.elapsed().as_secs() < minutes * 60) {
        for (_, lab, _) in &pairs {
            // A false alarm may make it fail, and those are counted.
            lab.node(to).run("crm", &["migrate", "web", to]);
        }
        std::thread::sleep(PAUSE);
        let stall = metronomes.iter().map(Metronome::longest_stall).max().unwrap_or_default();
        longest = longest.max(stall);
        for (Beat { deadtime, .. }, lab, alarms) in &mut pairs {
            let now = scene::count(lab, "peer-lost");
            if std::mem::replace(alarms, now) < now {
                let at = begun.elapsed();
                eprintln!(
                    "  {at:.0?}: false alarm at {deadtime} ms; a processor stood for {stall:.0?}"
                );
            }
        }
    }
    for (Beat { deadtime, .. }, lab, alarms) in &pairs {
        let what = format!("false alarms in {minutes} minutes, deadtime {deadtime} ms");
        table.values(&what, &[*alarms as f64], "", Some(0.0));
        table.values("  moves meanwhile", &[scene::count(lab, "group-running") as f64], "", None);
        let nodes = TWO.iter().flat_map(|node| lab.node(node).status().nodes);
        let gap = nodes.flat_map(|node| node.links).map(|link| link.longest_gap.as_micros()).max();
        table.times("  longest gap below that", &[Duration::from_micros(gap.unwrap_or(0))], None);
    }
    table.times("a processor stood still for at most", &[longest], None);
}

fn found(beat: Beat) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    scene::found_unfenced(&mut lab, beat);
    lab
}
