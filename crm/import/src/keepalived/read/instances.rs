//! `vrrp_instance` and `vrrp_sync_group`.

use super::Reader;
use super::scripts::DefaultUser;
use super::trackers::link;
use crate::finding::Origin;
use crate::keepalived::blocks::Block;
use crate::keepalived::model::{Election, Instance, OWNER, Subject, Tracked, USUAL_PRIORITY, Unit};
use std::collections::HashMap;
use std::net::IpAddr;

impl Reader<'_> {
    /// Reads the units, in the order of their first instances.
    pub(super) fn units(&mut self, file: &Block) -> Vec<Unit> {
        let (mut units, mut groups) = (Vec::new(), Vec::new());
        let mut by_name: HashMap<&str, usize> = HashMap::new();
        let mut default = DefaultUser::default();
        for block in &file.children {
            default.update(block);
            match block.name.as_str() {
                "vrrp_sync_group" => groups.push((block, default.clone())),
                "vrrp_instance"
                    if block.take(2).len() != 1 || by_name.contains_key(block.value()) =>
                {
                    let why =
                        "keepalived ignores an instance unless it has one name that no other has";
                    self.notes.push(block.whole().left(why));
                }
                "vrrp_instance" => {
                    by_name.insert(block.value(), units.len());
                    units.push(Some(self.instance(block, &default)));
                }
                _ => {}
            }
        }
        for (block, default) in groups {
            let mut members = Vec::new();
            for line in block.listed(&["group"]) {
                for name in std::iter::once(&line.name).chain(line.take_all()) {
                    let index = by_name.remove(name.as_str());
                    match index.and_then(|index| Some((index, units.get_mut(index)?.take()?))) {
                        Some(member) => members.push(member),
                        None => self
                            .undefined(&line.at.part(name), "instance outside other sync groups"),
                    }
                }
            }
            let first = members.iter().map(|(index, _)| *index).min();
            let group = self.sync_group(block, members.into_iter().map(|(_, unit)| unit), &default);
            if let Some(slot) = first.and_then(|index| units.get_mut(index)) {
                *slot = group;
            }
        }
        let mut units: Vec<Unit> = units.into_iter().flatten().collect();
        units.iter_mut().for_each(|unit| self.settle_weights(unit));
        units
    }

    fn instance(&mut self, block: &Block, default: &DefaultUser) -> Unit {
        let before = self.notes.len();
        let line = self.setting(block, "interface").filter(|line| !line.value().is_empty());
        let interface = line.map(Block::value);
        let lines = block.listed(&["virtual_ipaddress", "virtual_ipaddress_excluded"]);
        let mut addresses: Vec<_> =
            lines.into_iter().map(|line| self.address(line, interface)).collect();
        let garp_repeat =
            self.number_of(block, "garp_master_repeat", 1..=u32::MAX).or(self.globals.garp_repeat);
        addresses.iter_mut().for_each(|address| address.garp_repeat = garp_repeat);

        let mut tracked: Vec<Tracked> =
            addresses.iter().filter_map(|it| Some(link(it.device.as_ref()?, &it.at))).collect();
        match self.setting(block, "dont_track_primary") {
            None => tracked.extend(line.map(|line| link(line.value(), &line.at))),
            Some(untracked) => {
                self.notes.push(
                    match addresses.iter().any(|it| it.device.as_deref() == interface) {
                        true => untracked.whole().changed("a `vip` always monitors its interface"),
                        false => untracked
                            .whole()
                            .note("no check is written for the instance's interface"),
                    },
                );
                self.notes
                    .extend(line.map(|line| line.at.note("heartbeats use the nodes' `links`")));
            }
        }
        let routes = self.routes(block, &mut tracked);
        tracked.extend(self.tracked(block));

        let number = self.setting(block, "virtual_router_id").map(|line| {
            self.notes.push(line.at.not_needed("groups have names, and need no numbers"));
            line.value().to_owned()
        });
        let own = self.last(block.named(&["mcast_src_ip", "unicast_src_ip"]));
        let own_address = own.and_then(|line| self.machine_address(line.value(), line));
        let peers = block.listed(&["unicast_peer"]).into_iter().filter_map(|line| {
            if !line.take_all().is_empty() {
                self.notes
                    .push(line.at.not_needed("the words after the address tune the VRRP packets"));
            }
            self.machine_address(&line.name, line)
        });
        let peers = peers.collect();
        let instance = Instance {
            name: block.value().to_owned(),
            interface: interface.map(str::to_owned),
            number: number.unwrap_or_default(),
            addresses,
            routes,
            own_address,
            peers,
            silence: self.silence(block),
        };
        let (election, notify) = (self.election(block), self.notify(block, default));
        self.mail(block);
        self.other_keywords(block);
        Unit {
            name: instance.name.clone(),
            at: block.at.clone(),
            election,
            instances: vec![instance],
            tracked,
            notify,
            notes: self.notes.split_off(before),
        }
    }

    fn machine_address(&mut self, word: &str, line: &Block) -> Option<(IpAddr, Origin)> {
        let address = word.parse().ok().filter(|it| crate::addresses::is_of_a_machine(*it));
        if address.is_none() {
            self.notes.push(line.at.left("heartbeats need an IP address that is not link-local"));
        }
        Some((address?, line.at.clone()))
    }

    fn silence(&mut self, block: &Block) -> (u64, Origin) {
        let line = self.setting(block, "advert_int");
        let interval = self.time(line, 0.01..=255.0).unwrap_or(1000);
        let missed =
            self.number_of(block, "down_timer_adverts", 1..=100).or(self.globals.down_adverts);
        (interval * missed.unwrap_or(3), line.map_or(&block.at, |line| &line.at).clone())
    }

    fn mail(&mut self, block: &Block) {
        let own = self.setting(block, "smtp_alert").map(|line| self.smtp_alert(line));
        self.sends_mail |= own.unwrap_or(self.globals.sends_mail);
    }

    fn election(&mut self, block: &Block) -> Election {
        let states = block.named(&["state"]);
        let why = "the priorities decide which machine is the master";
        self.notes.extend(states.iter().map(|line| line.at.not_needed(why)));
        let says_master = states.iter().filter(|line| line.value() == "MASTER").count() > 0;
        let line = self.setting(block, "priority");
        let usual = if says_master && line.is_none() { OWNER } else { USUAL_PRIORITY };
        let priority = self.number(line, 1..=OWNER).unwrap_or(usual);
        let begins_as_master = says_master || (states.is_empty() && priority == OWNER);

        let is_eager = begins_as_master || priority == OWNER;
        let ignored = "keepalived ignores it with `state MASTER` and with priority 255";
        let mut preempts = true;
        if let Some(line) = self.last(block.named(&["preempt", "nopreempt"])) {
            line.take(0);
            preempts = line.name == "preempt" || is_eager;
            self.notes.push(match line.name == "nopreempt" && is_eager {
                true => line.at.not_needed(ignored),
                false => line.at.note("`failback` follows the machine with the highest priority"),
            });
        }
        let mut delay = 0;
        if let Some(line) = self.setting(block, "preempt_delay") {
            let time = self.time(Some(line), 0.0..=1000.0).unwrap_or(0);
            delay = if preempts && !begins_as_master { time } else { 0 };
            self.notes.push(match delay == time {
                true => {
                    line.at.note("`failback_delay` follows the machine with the highest priority")
                }
                false => line
                    .at
                    .not_needed("keepalived ignores it with `state MASTER` and with `nopreempt`"),
            });
        }
        let at = line.map_or(&block.at, |line| &line.at).clone();
        Election { priority, begins_as_master, preempts, delay, at }
    }

    fn sync_group(
        &mut self,
        block: &Block,
        mut members: impl Iterator<Item = Unit>,
        default: &DefaultUser,
    ) -> Option<Unit> {
        let Some(first) = members.next() else {
            let why = "its `group` names no instance, so keepalived ignores it";
            let at = block.whole();
            self.notes.push(if self.has_gaps { at.left(why) } else { at.not_needed(why) });
            return None;
        };
        let before = self.notes.len();
        let mut unit = Unit { name: block.value().to_owned(), at: block.at.clone(), ..first };
        for member in members {
            let rank = |it: &Election| (it.priority, it.preempts, it.delay);
            if rank(&member.election) != rank(&unit.election) {
                self.notes.push(member.election.at.guess(
                    "the instances of this sync group differ in priority or preemption: those of the first one are used",
                ));
            }
            unit.instances.extend(member.instances);
            unit.tracked.extend(member.tracked);
            unit.notify.extend(member.notify);
            unit.notes.extend(member.notes);
        }
        match self.last(block.named(&["global_tracking", "sync_group_tracking_weight"])) {
            Some(line) => self
                .notes
                .push(line.whole().note("the weights of all instances count for the group")),
            None => unit.tracked.retain_mut(|tracked| self.keeps(tracked, true)),
        }
        unit.tracked.extend(self.tracked(block));
        unit.notify.extend(self.notify(block, default));
        self.mail(block);
        self.other_keywords(block);
        unit.notes.extend(self.notes.drain(before..));
        Some(unit)
    }

    /// Applies keepalived's rules for a weight that cannot count: in a sync group's instance, or else with priority 255. False if it is not tracked.
    fn keeps(&mut self, tracked: &mut Tracked, is_in_group: bool) -> bool {
        let becomes_fault = match tracked.probe.subject {
            _ if tracked.weight == 0 => return true,
            Subject::Process if is_in_group => return true,
            Subject::Interface => is_in_group,
            Subject::File => tracked.weight.abs() == 1,
            Subject::Script | Subject::Process => false,
        };
        let place =
            if is_in_group { "in the instances of a sync group" } else { "with priority 255" };
        let weight = std::mem::take(&mut tracked.weight);
        self.notes.push(match becomes_fault {
            true => tracked.at.note(format!("{place}, keepalived ignores the weight {weight}, so a failure is a fault")),
            false => tracked.at.not_needed(format!(
                "{place}, keepalived ignores what has a weight, here {weight}. To act on it, write a check and name it in `needs`"
            )),
        });
        becomes_fault
    }

    /// Leaves one entry for each thing that the unit tracks. One without a weight prevails.
    fn settle_weights(&mut self, unit: &mut Unit) {
        let before = self.notes.len();
        let mut places: HashMap<(Subject, String), usize> = HashMap::new();
        for mut tracked in std::mem::take(&mut unit.tracked) {
            let is_owner = unit.election.priority == OWNER;
            if (is_owner && !self.keeps(&mut tracked, false)) || !self.weighted_file(&mut tracked) {
                continue;
            }
            let key = (tracked.probe.subject, tracked.probe.name.clone());
            let index = *places.entry(key).or_insert(unit.tracked.len());
            let Some(known) = unit.tracked.get_mut(index) else {
                unit.tracked.push(tracked);
                continue;
            };
            if known.weight != 0 && tracked.weight == 0 {
                std::mem::swap(known, &mut tracked);
            }
            if (known.weight, &known.probe.command) != (tracked.weight, &tracked.probe.command) {
                self.notes.push(
                    tracked.at.not_needed(format!(
                        "line {} already tracks it, and prevails",
                        known.at.line
                    )),
                );
            }
        }
        unit.notes.extend(self.notes.drain(before..));
    }
}
