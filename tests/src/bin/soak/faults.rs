//! The faults, and how each begins and ends.

use crate::cluster_config::{LINKS, NODES};
use crate::host::{self, Process};
use crm_collections::SortedMap;
use crm_tests::namespaces::{FenceMode, Laboratory, Part, Rule, switch_restarts};
use crm_tests::random::{Draw, Rng};
use nix::sys::signal::Signal;
use std::ops::Range;
use std::time::{Duration, Instant};

/// A fault that lasts.
enum Fault {
    Network(Vec<Rule>),
    Away(Part),
    Halted(Process),
    Frozen(String),
    Device,
    Mood(String),
}

/// What is broken now, and how often each kind was.
#[derive(Default)]
pub(crate) struct Faults {
    active: Vec<(Instant, Fault)>,
    pub(crate) counts: SortedMap<&'static str, u64>,
    /// When the clients' switch gave a node its carrier back and did not forward yet. No node can see that outage.
    pub(crate) switch_blind: Vec<Range<Instant>>,
    carrier_back: Option<Instant>,
}

/// Faults after which every daemon lives on.
const MILD: [&str; 10] = [
    "link cut one way",
    "link cut both ways",
    "cable pulled",
    "switch restarted",
    "weather",
    "machine frozen shortly",
    "daemon stopped shortly",
    "agent fails",
    "agent hangs",
    "server killed",
];

/// Faults that a machine or its daemon may not survive.
const DEADLY: [&str; 9] = [
    "node cut off",
    "node deaf",
    "node mute",
    "pair cut",
    "machine frozen",
    "daemon stopped",
    "daemon killed",
    "machine died",
    "stop hangs",
];

/// How the device behaves meanwhile.
const DEVICE: [&str; 4] = ["device slow", "device fails", "device lost", "device unreported"];

impl Faults {
    /// Begins one of any kind: a deadly one only for `victim` (`spares`: and nobody else), the others on
    /// `link` only, so that together they never cut anybody off.
    pub(crate) fn begin(
        &mut self,
        lab: &Laboratory,
        rng: &mut Rng,
        victim: Option<&str>,
        spares: bool,
        link: u8,
        deadtime: Duration,
    ) -> Result<String, String> {
        let deadtime = u64::try_from(deadtime.as_millis()).unwrap_or(u64::MAX);
        let kind = match (victim, rng.u64(0..=9)) {
            (Some(_), 0..=3) => {
                let kind = *rng.pick(&DEADLY);
                // Of a cut pair either may be shot: the one that the others do not side with.
                if kind == "pair cut" && spares { "node cut off" } else { kind }
            }
            (Some(_), 4) => *rng.pick(&DEVICE),
            _ => *rng.pick(&MILD),
        };
        *self.counts.entry(kind).or_default() += 1;
        let any = *rng.pick(&NODES);
        let others: Vec<&str> = NODES.into_iter().filter(|node| *node != any).collect();
        let other = *rng.pick(&others);
        let target = victim.unwrap_or(any);
        let mut lasts = rng.milliseconds(500, 12_000);
        let long = rng.milliseconds(deadtime + 500, deadtime + 6000);
        let short = rng.milliseconds(50, deadtime / 3);
        let per_cent = rng.u64(3..=40);
        let mood = *rng.pick(&["start", "status"]);
        let on = if MILD.contains(&kind) { any } else { target };
        let server = host::named(lab.try_process_of(on).unwrap_or(0), "lab-web");
        let daemon = host::named(lab.try_process_of(on).unwrap_or(0), "crmd").into_iter().next();
        let fault = match kind {
            "link cut one way" => Some(Fault::Network(one_way(&[link], any, other))),
            "link cut both ways" => Some(Fault::Network(
                [one_way(&[link], any, other), one_way(&[link], other, any)].concat(),
            )),
            "cable pulled" => {
                let port = Part::Port { node: any.to_owned(), link };
                lab.set_part(&port, false);
                Some(Fault::Away(port))
            }
            "switch restarted" => {
                for outage in switch_restarts(rng, &NODES, link, Duration::ZERO, lasts) {
                    lab.set_part(&outage.part, false);
                    self.active.push((Instant::now() + outage.ends, Fault::Away(outage.part)));
                }
                None
            }
            "weather" => {
                let loss = |link| Rule::Loss { link, from: any.to_owned(), per_cent };
                Some(Fault::Network((0..LINKS).map(loss).collect()))
            }
            "machine frozen shortly" | "machine frozen" if lab.try_process_of(on).is_some() => {
                lasts = if kind == "machine frozen" { long } else { short };
                lab.freeze(on, true);
                Some(Fault::Frozen(on.to_owned()))
            }
            "daemon stopped shortly" | "daemon stopped" => {
                lasts = if kind == "daemon stopped" { long } else { short };
                daemon.inspect(|daemon| daemon.signal(Signal::SIGSTOP)).map(Fault::Halted)
            }
            "daemon killed" => {
                daemon.inspect(|daemon| daemon.signal(Signal::SIGKILL));
                None
            }
            "server killed" => {
                server.first().inspect(|server| server.signal(Signal::SIGKILL));
                None
            }
            "machine died" => {
                lab.power_off(on);
                None
            }
            "agent fails" => Some(feel(lab, on, &format!("{mood}-fails"))?),
            "agent hangs" => Some(feel(lab, on, &format!("{mood}-hangs"))?),
            "stop hangs" => Some(feel(lab, on, "stop-hangs")?),
            "node cut off" | "node deaf" | "node mute" | "pair cut" => {
                let peers: Vec<&str> = NODES.into_iter().filter(|node| *node != on).collect();
                let peers = if kind == "pair cut" { vec![*rng.pick(&peers)] } else { peers };
                let links: Vec<u8> = (0..LINKS).collect();
                let mut rules = Vec::new();
                for peer in peers {
                    if kind != "node mute" {
                        rules.extend(one_way(&links, peer, on));
                    }
                    if kind != "node deaf" {
                        rules.extend(one_way(&links, on, peer));
                    }
                }
                Some(Fault::Network(rules))
            }
            "device slow" | "device fails" | "device lost" | "device unreported" => {
                lab.set_fencing(match kind {
                    "device slow" => FenceMode::Slow(rng.milliseconds(500, 8000)),
                    "device fails" => FenceMode::Fails,
                    "device lost" => FenceMode::Lost,
                    _ => FenceMode::Unreported,
                });
                Some(Fault::Device)
            }
            _ => None,
        };
        let said = format!("{kind}: {on}, {} ms", lasts.as_millis());
        self.active.extend(fault.map(|fault| (Instant::now() + lasts, fault)));
        self.cut(lab);
        Ok(said)
    }

    /// Ends those whose time has come, or all.
    pub(crate) fn end(&mut self, lab: &Laboratory, all: bool) {
        let now = Instant::now();
        let (over, rest) = std::mem::take(&mut self.active)
            .into_iter()
            .partition(|(until, _)| all || *until <= now);
        self.active = rest;
        let over: Vec<(Instant, Fault)> = over;
        for (_, fault) in &over {
            match fault {
                Fault::Network(_) => {}
                Fault::Away(part) => lab.set_part(part, true),
                Fault::Halted(process) => process.resume(),
                Fault::Frozen(node) => lab.freeze(node, false),
                Fault::Device => lab.set_fencing(FenceMode::Works),
                Fault::Mood(node) => {
                    let _ = std::fs::remove_file(lab.node(node).disk.join("mood"));
                }
            }
        }
        let is_switch = |(_, fault): &(Instant, Fault)| {
            matches!(fault, Fault::Away(Part::Forwarding { link: 0 }))
        };
        let is_port = |(_, fault): &(Instant, Fault)| {
            matches!(fault, Fault::Away(Part::Port { link: 0, .. }))
        };
        if !self.active.iter().any(is_switch) {
            self.switch_blind.extend(self.carrier_back.take().map(|since| since..Instant::now()));
        } else if over.iter().any(is_port) {
            self.carrier_back.get_or_insert(now);
        }
        if !over.is_empty() {
            self.cut(lab);
        }
    }

    /// Whether its commands would be answered by nobody.
    pub(crate) fn is_frozen(&self, node: &str) -> bool {
        self.active.iter().any(|(_, fault)| matches!(fault, Fault::Frozen(name) if name == node))
    }

    fn cut(&self, lab: &Laboratory) {
        let rules: Vec<Rule> = self
            .active
            .iter()
            .filter_map(|(_, fault)| match fault {
                Fault::Network(rules) => Some(rules.clone()),
                _ => None,
            })
            .flatten()
            .collect();
        lab.set_rules(&rules);
    }
}

fn one_way(links: &[u8], from: &str, to: &str) -> Vec<Rule> {
    let cut = |link: &u8| Rule::Cut { link: *link, from: from.to_owned(), to: to.to_owned() };
    links.iter().map(cut).collect()
}

fn feel(lab: &Laboratory, node: &str, mood: &str) -> Result<Fault, String> {
    let path = lab.node(node).disk.join("mood");
    std::fs::write(&path, format!("{mood}\n"))
        .map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(Fault::Mood(node.to_owned()))
}
