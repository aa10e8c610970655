//! Storms of cuts, restarts, moves and operators, from seeds (I1).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask};
use crm_core::data::command::Command;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use fastrand::Rng;

/// A small storm: whatever happens, no group runs twice, and in calm everything runs again.
fn storm(config: &str, seed: u64) -> Result<(), String> {
    let mut random = Rng::with_seed(seed);
    let mut roll = |bound: u64| random.u64(..bound);
    let mut lab = Lab::new(config);
    let names: Vec<NodeId> = lab.machines.keys().cloned().collect();
    let some = |n: u64| names[n as usize % names.len()].clone();
    lab.run(Span::secs(5));
    let mut scenario = Vec::new();
    for step in 0..14 {
        let (what, one, two) = (roll(14), some(roll(99)), some(roll(99)));
        scenario.push(format!("{} {what} {one} {two}", lab.now));
        match what {
            0 | 1 => lab.cut(one.as_str(), two.as_str()),
            2 => lab.cut.clear(),
            3 => lab.crash(&one),
            4 | 5 => {
                if lab.machines[&one].node.is_none() && lab.machines[&one].running.is_empty() {
                    lab.boot(&one);
                }
            }
            6 | 7 => lab.restart_daemon(&one),
            8 => {
                for other in names.iter().filter(|n| **n != one) {
                    lab.cut(one.as_str(), other.as_str());
                }
            }
            9 => ask(
                &mut lab,
                one.as_str(),
                step + 10,
                Command::Migrate { group: "g".into(), to: None },
            ),
            10 => ask(&mut lab, one.as_str(), step + 10, Command::Standby { node: two }),
            11 => ask(&mut lab, one.as_str(), step + 10, Command::Online { node: two }),
            12 => ask(&mut lab, one.as_str(), step + 10, Command::Restart { group: "h".into() }),
            _ => lab.stop_takes = Span::millis(20 + roll(4000)),
        }
        let short = roll(3) > 0;
        lab.run(Span::millis(if short { roll(800) } else { roll(40_000) }));
        if !lab.twice.is_empty() {
            return Err(format!(
                "{seed}: {:?}\n{}\n{}",
                lab.twice,
                scenario.join("\n"),
                lab.log.join("\n")
            ));
        }
    }
    lab.cut.clear();
    lab.stop_takes = Span::millis(20);
    lab.run(Span::secs(40));
    for name in &names {
        if lab.machines[name].node.is_none() {
            lab.crash(name);
            lab.boot(name);
        }
    }
    lab.run(Span::secs(10));
    for (i, name) in names.iter().enumerate() {
        ask(&mut lab, names[0].as_str(), 100 + i as u64, Command::Online { node: name.clone() });
        ask(
            &mut lab,
            names[0].as_str(),
            200 + i as u64,
            Command::Clear { group: None, node: None },
        );
    }
    lab.run(Span::secs(120));
    for group in ["g", "h"] {
        if lab.holders(group).len() != 1 || !lab.twice.is_empty() {
            return Err(format!(
                "{seed}: {group} on {:?}\n{}\n{}",
                lab.holders(group),
                scenario.join("\n"),
                lab.log.join("\n")
            ));
        }
    }
    Ok(())
}

#[test]
fn i1_a_storm_of_cuts_restarts_and_moves_ends_well() {
    let seeds: u64 = 2;
    for seed in 1..=seeds {
        for config in [
            "none a+ b+ c+ | g@a h@c",
            "device a b | g@a h@b",
            "none a+ b+ witness | g@a h@b",
            "device a b c | g@a h@c",
        ] {
            if let Err(text) = storm(config, seed) {
                panic!("{config}: {text}");
            }
        }
    }
}

/// What is applied in a storm: things that come, go and change hands.
const SHAPES: [&str; 9] = [
    "g@a:of=z,x h@b:of=y",
    "g@a:of=z h@b:of=y",
    "g@a:of=z h@b:of=y,x",
    "g@a:of=x h@b:of=z",
    "h@b:of=y,x,z",
    "g@a:of=y,x",
    "g@a:of=x,z k@c:of=y",
    "k@c:of=x h@b:of=y g@a:of=z",
    "g@c:of=z,y h@a:of=w",
];

/// The same with changes of the configuration: nothing that two groups had runs twice, and in calm nothing is left.
fn storm_of_changes(nodes: &str, seed: u64) -> Result<(), String> {
    // The recorded seeds reach their cases only with this generator.
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut roll = |bound: u64| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 11) % bound
    };
    let shape = |n: u64| format!("{nodes} | {}", SHAPES[n as usize % SHAPES.len()]);
    let mut lab = Lab::new(&shape(0));
    lab.agents_know_their_own = roll(2) == 0;
    let names: Vec<NodeId> = lab.machines.keys().cloned().collect();
    let some = |n: u64| names[n as usize % names.len()].clone();
    lab.run(Span::secs(5));
    let mut scenario = Vec::new();
    let fail = |lab: &Lab, what: &str, scenario: &[String]| {
        Err(format!(
            "{seed} {what}: {:?}\n{}\n{}",
            lab.twice,
            scenario.join("\n"),
            lab.log.join("\n")
        ))
    };
    for step in 0..20 {
        let (what, one, two) = (roll(20), some(roll(99)), some(roll(99)));
        let which = roll(99);
        scenario.push(format!("{} {what} {one} {two} {}", lab.now, shape(which)));
        let request = step + 10;
        match what {
            0 => lab.cut(one.as_str(), two.as_str()),
            1 | 2 => lab.cut.clear(),
            3 => lab.crash(&one),
            4 | 5 => {
                if lab.machines[&one].node.is_none() && lab.machines[&one].running.is_empty() {
                    lab.boot(&one);
                }
            }
            6 | 7 => lab.restart_daemon(&one),
            8 => {
                let to = (roll(2) == 0).then_some(two);
                ask(&mut lab, one.as_str(), request, Command::Migrate { group: "g".into(), to });
            }
            9 => ask(&mut lab, one.as_str(), request, Command::Standby { node: two }),
            10 => ask(&mut lab, one.as_str(), request, Command::Online { node: two }),
            11 => ask(
                &mut lab,
                one.as_str(),
                request,
                Command::Maintenance { on: roll(2) == 0, lasts: None },
            ),
            12 => ask(
                &mut lab,
                one.as_str(),
                request,
                Command::Stop { group: ["g", "h", "k"][which as usize % 3].into() },
            ),
            13 => ask(
                &mut lab,
                one.as_str(),
                request,
                Command::Start { group: ["g", "h", "k"][which as usize % 3].into() },
            ),
            14 => lab.stop_takes = Span::millis(20 + roll(4000)),
            _ => apply(&mut lab, one.as_str(), request, &shape(which)),
        }
        let short = roll(3) > 0;
        lab.run(Span::millis(if short { roll(800) } else { roll(20_000) }));
        if !lab.twice.is_empty() {
            return fail(&lab, "I1", &scenario);
        }
    }
    lab.cut.clear();
    lab.stop_takes = Span::millis(20);
    lab.run(Span::secs(40));
    for name in &names {
        if lab.machines[name].node.is_none() {
            lab.crash(name);
            lab.boot(name);
        }
    }
    lab.run(Span::secs(10));
    let first = names[0].as_str();
    ask(&mut lab, first, 90, Command::Maintenance { on: false, lasts: None });
    ask(&mut lab, first, 91, Command::Start { group: "g".into() });
    for (i, name) in names.iter().enumerate() {
        ask(&mut lab, first, 100 + i as u64, Command::Online { node: name.clone() });
        ask(&mut lab, first, 200 + i as u64, Command::Clear { group: None, node: None });
    }
    lab.run(Span::secs(30));
    for (i, group) in ["g", "h", "k"].into_iter().enumerate() {
        ask(&mut lab, first, 300 + i as u64, Command::Stop { group: group.into() });
    }
    lab.run(Span::secs(20));
    apply(&mut lab, first, 310, &shape(1));
    lab.run(Span::secs(5));
    for (i, group) in ["g", "h"].into_iter().enumerate() {
        ask(&mut lab, first, 320 + i as u64, Command::Start { group: group.into() });
    }
    lab.run(Span::secs(20));
    let record = lab.machines[&names[0]].disk.record.clone().unwrap_or_default();
    let good = lab.twice.is_empty()
        && lab.holders("z").len() == 1
        && lab.holders("y").len() == 1
        && lab.holders("x").is_empty()
        && lab.holders("w").is_empty()
        && record.retired.is_empty();
    if good { Ok(()) } else { fail(&lab, "in calm", &scenario) }
}

/// R11, R17. With an entry of `retired` forgotten before its owner has told that nothing is left, seed 66 ends with I1.
#[test]
fn i1_a_storm_of_changes_ends_well() {
    for nodes in ["device a b c", "none a+ b+ c+", "device a b", "device a b witness"] {
        for seed in [66, 70] {
            if let Err(why) = storm_of_changes(nodes, seed) {
                panic!("{nodes}: {why}");
            }
        }
    }
}
