//! `vip`: an address that moves with its group.
//!
//! Start looks whether somebody else answers for the address, adds it and tells the neighbours.
//! Stop takes it away. Status says whether the address is there and its link alive.

mod announce;
mod arp;
mod decide;
mod ndp;
mod netlink;
mod packet;
mod sysctl;

use std::net::IpAddr;
use std::time::Duration;

use crate::contract::{Action, Call, Exit, Failure, Outcome, Parameters, Watch};
use crate::metadata::{ActionSpec, Kind, MetaData, Observe, Parameter};
use crate::start_note::StartNote;
use announce::Announcement;
use decide::{Attachment, Wanted};
use netlink::{Holding, Netlink, Snapshot};
use packet::{Answer, Wire};

pub(crate) fn meta_data() -> MetaData {
    MetaData {
        name: "vip".to_owned(),
        short_description: "An IPv4 or IPv6 address that moves with its group".to_owned(),
        long_description: "Adds the address to the interface whose network it belongs to, after \
            asking whether another machine holds it, and tells the neighbours by gratuitous ARP or \
            unsolicited neighbour advertisements: a burst at once, again after 1 and 5 seconds."
            .to_owned(),
        primary: Some("address".to_owned()),
        parameters: vec![
            Parameter::new("address", Kind::Address, "The address, with or without /PREFIX")
                .required()
                .unique(),
            Parameter::new(
                "interface",
                Kind::String,
                "The interface; without it the one whose network holds the address",
            ),
            Parameter::new(
                "prefix",
                Kind::Integer,
                "The prefix length; without it that of the interface's network",
            ),
            Parameter::new("dad", Kind::Boolean, "Ask for another holder before the start")
                .default("true"),
            Parameter::new(
                "dad_wait",
                Kind::Duration,
                "How long to wait for another holder's answer; the start takes that much longer",
            )
            .default("2ms"),
            Parameter::new("garp_repeat", Kind::Integer, "Announcements in each burst (1 to 100)")
                .default("3"),
        ],
        stateless: true,
        // Who has no carrier is not given the address.
        observe: Observe::Everywhere,
        actions: vec![
            ActionSpec::new("start", 20_000),
            ActionSpec::new("stop", 20_000),
            ActionSpec::new("status", 10_000).every(10_000),
            ActionSpec::new("validate", 5_000),
            ActionSpec::new("meta-data", 5_000),
        ],
        ..MetaData::usual()
    }
}

pub(crate) fn run(call: &Call) -> Outcome {
    let wanted = wanted(&call.parameters)?;
    let repeat = match call.parameters.integer("garp_repeat") {
        Some(count) if (1..=100).contains(&count) => count as u32,
        other => {
            return Err(Failure::configured(format!(
                "`garp_repeat` must be 1 to 100, found {}",
                other.unwrap_or_default()
            )));
        }
    };
    match call.action {
        Action::MetaData => Ok(()),
        Action::Validate => validate(&wanted),
        Action::Start => start(call, &wanted, repeat),
        Action::Stop => stop(call, &wanted),
        Action::Status => status(call, &wanted),
    }
}

fn wanted(parameters: &Parameters) -> Result<Wanted, Failure> {
    let (ip, prefix) = parameters.address("address")?;
    let apart = match parameters.integer("prefix") {
        None => None,
        Some(number) => {
            let longest = if ip.is_ipv4() { 32 } else { 128 };
            match u8::try_from(number) {
                Ok(number) if (1..=longest).contains(&number) => Some(number),
                _ => {
                    return Err(Failure::configured(format!(
                        "`prefix` must be 1 to {longest}, found {number}"
                    )));
                }
            }
        }
    };
    if let (Some(one), Some(other)) = (prefix, apart)
        && one != other
    {
        return Err(Failure::configured(format!(
            "`address` says /{one} and `prefix` says {other}; leave one of them out"
        )));
    }
    if ip.is_unspecified() || ip.is_multicast() {
        return Err(Failure::configured(format!("{ip} cannot be given to an interface")));
    }
    Ok(Wanted {
        ip,
        prefix: prefix.or(apart),
        interface: parameters.text("interface").map(str::to_owned),
    })
}

fn validate(wanted: &Wanted) -> Outcome {
    Netlink::with(async |netlink| {
        let now = netlink.snapshot(wanted.ip).await?;
        decide::place(wanted, &now).map(|_| ())
    })
}

fn start(call: &Call, wanted: &Wanted, repeat: u32) -> Outcome {
    let noted = noted(call);
    let (announcement, wire, link) = Netlink::with(async |netlink| {
        let now = netlink.snapshot(wanted.ip).await?;
        let held = decide::held(wanted, noted, &now);
        let place = match held.iter().find(|held| Some(held.index) == noted) {
            // It runs, whatever its interface is called by now.
            Some(held) => now.link(held.index).map(|link| Attachment { link, prefix: held.prefix }),
            None => None,
        };
        let place = place.map_or_else(|| decide::place(wanted, &now), Ok)?;
        let link = place.link;
        decide::link_works(link)?;
        let announcement = Announcement::new(wanted.ip, link);
        let wire = announcement.wire()?;
        let runs = match (held.iter().find(|held| held.index == link.index), held.first()) {
            (Some(held), _) if !held.refused => true,
            // The kernel itself found a duplicate once; try anew.
            (Some(held), _) => {
                netlink.remove(held).await?;
                false
            }
            (None, Some(other)) => {
                return Err(decide::elsewhere(wanted.ip, link, now.name(other.index)));
            }
            (None, None) => false,
        };
        if !runs {
            take(call, &netlink, wanted.ip, &place, &announcement, wire.as_ref(), &now).await?;
        }
        // Names change, an interface's number does not.
        StartNote::new().with(INTERFACE, link.index).write(call);
        if let Some(wire) = &wire
            && let Err(error) = announcement.burst(wire, repeat)
        {
            call.channel.progress(format!(
                "cannot announce {} on {}: {error}",
                wanted.ip, announcement.name
            ));
        }
        Ok((announcement, wire, link.name.clone()))
    })?;
    if let Some(wire) = wire {
        announcement.repeat_later(call, repeat, wire)?;
    }
    watch(call, wanted.ip, &link);
    Ok(())
}

/// The interface on which the last start has put the address.
fn noted(call: &Call) -> Option<u32> {
    StartNote::read(&call.context)?.first(INTERFACE)?.parse().ok()
}

/// Asks and adds; an answer that comes late undoes it.
async fn take(
    call: &Call,
    netlink: &Netlink,
    ip: IpAddr,
    place: &Attachment<'_>,
    announcement: &Announcement,
    wire: Option<&Wire>,
    now: &Snapshot,
) -> Outcome {
    let (index, prefix) = (announcement.index, place.prefix);
    decide::is_for_one(ip, prefix)?;
    let beside =
        decide::networks_of_addresses(ip, &now.holdings).iter().any(|(at, _)| *at == index);
    let Some(wire) = wire.filter(|_| call.parameters.boolean("dad")) else {
        return netlink.add(index, ip, prefix, beside).await;
    };
    let own: Vec<[u8; 6]> = now.links.iter().filter_map(|link| link.mac).collect();
    announcement.ask(wire)?;
    let wait = call.parameters.duration("dad_wait");
    if let Some(answer) = announcement.listen(wire, wait, &own)? {
        return Err(taken(ip, announcement, answer));
    }
    netlink.add(index, ip, prefix, beside).await?;
    // Nobody has been told yet: a late answer still costs nobody anything.
    if let Some(answer) = announcement.listen(wire, Duration::ZERO, &own)? {
        netlink.remove(&Holding { index, ip, prefix, peer: None, refused: false }).await?;
        return Err(taken(ip, announcement, answer));
    }
    Ok(())
}

fn taken(ip: IpAddr, announcement: &Announcement, answer: Answer) -> Failure {
    Failure::generic(format!(
        "{ip} is in use: {answer} answers for it on {}; free it there, or set another address",
        announcement.name
    ))
    .outside()
}

fn stop(call: &Call, wanted: &Wanted) -> Outcome {
    // First, so that nothing announces an address that is about to go.
    announce::end_repeats(&call.context);
    let noted = noted(call);
    Netlink::with(async |netlink| {
        let now = netlink.snapshot(wanted.ip).await?;
        let ours = decide::held(wanted, noted, &now);
        for held in &ours {
            let name = now.name(held.index);
            if wanted.ip.is_ipv4()
                && let Err(error) = sysctl::keep_others(name, wanted.ip)
            {
                call.channel.progress(format!(
                    "other addresses of its network may go from {name} with {}: \
                     promote_secondaries cannot be set: {error}",
                    wanted.ip
                ));
            }
            netlink.remove(held).await?;
        }
        for other in now.holdings.iter().filter(|other| other.ip == wanted.ip) {
            if !ours.contains(&other) {
                call.channel.progress(format!(
                    "{} is also on {}, which is not this resource's interface: left alone",
                    wanted.ip,
                    now.name(other.index)
                ));
            }
        }
        if ours.is_empty() {
            return Ok(());
        }
        let after = netlink.snapshot(wanted.ip).await?;
        match decide::held(wanted, noted, &after).first() {
            None => Ok(()),
            Some(left) => Err(Failure::generic(format!(
                "{}/{} was removed and is still on {}; remove it by hand (ip address del)",
                left.ip,
                left.prefix,
                after.name(left.index)
            ))),
        }
    })?;
    StartNote::forget(&call.context);
    Ok(())
}

fn status(call: &Call, wanted: &Wanted) -> Outcome {
    let noted = noted(call);
    Netlink::with(async |netlink| {
        let now = netlink.snapshot(wanted.ip).await?;
        let found = decide::running(wanted, noted, &now);
        // Also where it does not run: who has no carrier is not given the address.
        let could = match &found {
            Err(failure) if failure.exit == Exit::NotRunning => decide::could_run(wanted, &now),
            Err(failure) => Err(failure.clone()),
            Ok(link) => Ok(*link),
        };
        match &could {
            Ok(_) => call.channel.attribute("eligible", "yes"),
            Err(why) => call.channel.attribute("eligible", format!("no {why}")),
        }
        let link = could.ok().or_else(|| decide::place(wanted, &now).ok().map(|place| place.link));
        if let Some(link) = link {
            watch(call, wanted.ip, &link.name);
        }
        found.map(|_| ())
    })
}

fn watch(call: &Call, ip: IpAddr, link: &str) {
    call.channel.watch(Watch::Address(ip));
    call.channel.watch(Watch::Carrier(link.to_owned()));
}

/// In the note of a start.
const INTERFACE: &str = "interface";
