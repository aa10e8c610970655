//! `vip`: an address that moves with its group.
//!
//! Start adds and announces the address, after checking that no other machine has it. Stop removes
//! the address. Status checks that the address is present and the link is up.

mod add_address;
mod announce;
mod arp;
mod duplicates;
mod interface_choice;
mod landmarks;
mod ndp;
mod netlink;
mod other_holder;
mod own_address;
mod raw_socket;
mod responder;
mod source_address;
mod start_record;
mod sysctl;

use crate::contract::absent_parts::NEW_RESOURCE;
use crate::contract::{
    Action, Agent, Call, EarlyTakeover, Exit, Failure, Outcome, Parameters, Watch,
};
use crate::metadata::{ActionSpec, ClaimKind, Kind, MetaData, Observe, Parameter};
use crate::shared::start_record::StartRecord;
use add_address::AddressRequest;
use announce::Announcement;
use interface_choice::{AddressSpec, Attachment};
pub use landmarks::{ClusterAddresses, Landmark, find_landmarks};
use netlink::{AssignedAddress, Link, Netlink, Snapshot};
pub use other_holder::{Neighbours, ask_neighbours};
pub use own_address::announce_own_address;
pub use responder::answer_for;
use start_record::{AddressRecord, Interruption};
use std::net::IpAddr;

pub(crate) struct Vip;

impl Agent for Vip {
    const NAME: &str = "vip";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "An IPv4 or IPv6 address that moves with its group".to_owned(),
            long_description: "Checks that no other machine has the address, adds it to the interface whose network \
             contains it, and announces it by gratuitous ARP or unsolicited neighbour \
             advertisements: one burst at once, and again after 1 and 5 seconds."
                .to_owned(),
            primary: Some("address".to_owned()),
            parameters: vec![
                Parameter::new("address", Kind::Address, "The address, with or without /PREFIX").claim(ClaimKind::Address)
                    .required()
                    .unique(),
                Parameter::new(
                    "interface",
                    Kind::String,
                    "The interface; by default the one whose network contains the address",
                ),
                Parameter::new(
                    "prefix",
                    Kind::Integer,
                    "The prefix length; by default that of the interface's network",
                ),
                Parameter::new("dad", Kind::Boolean, "Check for a duplicate address before the start")
                    .default("true"),
                Parameter::new(
                    "dad_wait",
                    Kind::Duration,
                    "How long to wait for a reply from a duplicate; this delays every start",
                )
                .default("2ms"),
                Parameter::new("garp_repeat", Kind::Integer, "Announcements in each burst (1 to 100)")
                    .default("3"),
            ],
            stateless: true,
            // Check on every node, so that one without a carrier is never chosen.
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

    fn check_parameters(parameters: &Parameters) -> Outcome {
        repeat(parameters)?;
        let spec = spec(parameters)?;
        if let Some(name) = spec.interface.as_deref().filter(|name| name.contains([':', '/', ' ']))
        {
            return Err(Failure::configured(format!(
                "`interface` must be the name of an interface, without a label, found {name:?}"
            )));
        }
        spec.prefix.map_or(Ok(()), |prefix| interface_choice::check_host_address(spec.ip, prefix))
    }

    fn run(call: &Call) -> Outcome {
        let spec = spec(&call.parameters)?;
        let repeat = repeat(&call.parameters)?;
        match call.action {
            Action::MetaData => Ok(()),
            Action::Validate => validate(call, &spec),
            Action::Start => start(call, &spec, repeat),
            Action::Stop => stop(call, &spec),
            Action::Status => status(call, &spec),
        }
    }
}

/// The interface to which this agent would add the address.
pub(crate) fn interface_for(ip: IpAddr, named: Option<&str>) -> Result<String, Failure> {
    let spec = AddressSpec { ip, prefix: None, interface: named.map(str::to_owned) };
    Netlink::with(async |netlink| Ok(place(&spec, &netlink.snapshot(ip).await?)?.link.name.clone()))
}

fn repeat(parameters: &Parameters) -> Result<u32, Failure> {
    match parameters.integer("garp_repeat").unwrap_or_default() {
        count @ 1..=100 => Ok(count as u32),
        other => Err(Failure::configured(format!("`garp_repeat` must be 1 to 100, found {other}"))),
    }
}

fn spec(parameters: &Parameters) -> Result<AddressSpec, Failure> {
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
    Ok(AddressSpec {
        ip,
        prefix: prefix.or(apart),
        interface: parameters.text("interface").map(str::to_owned),
    })
}

/// An earlier resource of the group may create it, which only the daemon can tell.
fn report_missing_interface(call: &Call, spec: &AddressSpec, now: &Snapshot) {
    if let Some(name) = spec.interface.as_ref().filter(|name| now.link_by_name(name).is_none()) {
        call.channel.attribute("missing_interface", name);
    }
}

fn validate(call: &Call, spec: &AddressSpec) -> Outcome {
    Netlink::with(async |netlink| {
        let now = netlink.snapshot(spec.ip).await?;
        report_missing_interface(call, spec, &now);
        let place = place(spec, &now)?;
        if std::env::var_os(NEW_RESOURCE).is_none() {
            return Ok(());
        }

        interface_choice::check_host_address(spec.ip, place.prefix)?;
        let announcement = Announcement::new(spec.ip, place.link);
        match announcement.wire()?.filter(|_| call.parameters.boolean("dad") && place.link.works())
        {
            Some(wire) => duplicates::Prober::new(&announcement, &wire, &now).require_free(),
            None => Ok(()),
        }
    })
}

/// Chooses the interface, and checks that it would accept the address.
fn place<'a>(spec: &AddressSpec, now: &'a Snapshot) -> Result<Attachment<'a>, Failure> {
    let is_off = |link: &Link| sysctl::ipv6_is_off(spec.ip, &link.name);
    match interface_choice::place(spec, now) {
        // Network managers switch IPv6 off while they reconfigure an interface.
        Ok(place) => {
            is_off(place.link).map_or(Ok(place), |why| Err(Failure::generic(why).outside()))
        }
        // An interface without IPv6 has no IPv6 network, which may be why none matched.
        Err(mut failure) => {
            let mut candidates =
                now.links.iter().filter(|link| link.has_neighbours && link.works());
            if failure.outside
                && spec.interface.is_none()
                && let Some(why) = candidates.find_map(is_off)
            {
                failure.reason = format!("{} ({why})", failure.reason);
            }
            Err(failure)
        }
    }
}

/// Like `place`, and also requires the link to work.
fn could_run<'a>(spec: &AddressSpec, now: &'a Snapshot) -> Result<Attachment<'a>, Failure> {
    let place = place(spec, now)?;
    interface_choice::link_works(place.link).map(|()| place)
}

fn start(call: &Call, spec: &AddressSpec, repeat: u32) -> Outcome {
    let note = AddressRecord::read(&call.context);
    let is_virtual = start_record::virtual_addresses(&call.context);
    let (announcement, wire, link) = Netlink::with(async |netlink| {
        let now = netlink.snapshot(spec.ip).await?;
        let held = interface_choice::held(spec, note.interface(), &now);
        let recorded = held.iter().find(|held| Some(held.index) == note.interface());
        let place = match recorded.and_then(|held| Some((now.link(held.index)?, held.prefix))) {
            // The address is already there, even if its interface was renamed.
            Some((link, prefix)) => {
                interface_choice::link_works(link).map(|()| Attachment { link, prefix })
            }
            None => could_run(spec, &now),
        };
        let place =
            place.inspect_err(|why| call.channel.attribute("eligible", format!("no {why}")))?;
        let link = place.link;
        let announcement = Announcement::new(spec.ip, link);
        let wire = announcement.wire()?;
        let running = match (held.iter().find(|held| held.index == link.index), held.first()) {
            (Some(held), _) if !held.refused => Some(*held),
            // The kernel found a duplicate earlier. Try again.
            (Some(held), _) => {
                netlink.remove(held).await?;
                None
            }
            (None, Some(other)) => {
                return Err(interface_choice::wrong_interface(
                    spec.ip,
                    link,
                    now.name(other.index),
                ));
            }
            (None, None) => None,
        };
        let wait = call.parameters.duration("dad_wait");
        let prefix = running.map_or(place.prefix, |held| held.prefix);
        let claim = AddressRequest {
            netlink: &netlink,
            ip: spec.ip,
            prefix,
            yields: source_address::must_yield((link.index, spec.ip, prefix), &now, &is_virtual),
            announcement: &announcement,
            wire: wire.as_ref().filter(|_| running.is_none() && call.parameters.boolean("dad")),
            now: &now,
        };
        if let Some(wire) = claim.wire.filter(|_| may_be_on_former_owner(call)) {
            // Half of the time is left for the rest of the start, which must not time out.
            let deadline = call.context.deadline.at_most(call.context.deadline.remaining() / 2);
            duplicates::Prober::new(&announcement, wire, &now).await_free(deadline)?;
        }
        match running {
            None => claim.take(wait).await?,
            Some(held) if source_address::is_preferred(held, &now, &is_virtual) => {
                claim.add_again(held).await?;
            }
            Some(_) => {}
        }
        if let Some(wire) = &wire
            && let Err(error) = announcement.burst(wire, repeat)
        {
            call.channel
                .progress(format!("cannot announce {} on {}: {error}", spec.ip, announcement.name));
        }
        if let Some(wire) =
            wire.as_ref().filter(|_| running.is_some() && call.parameters.boolean("dad"))
        {
            duplicates::Prober::new(&announcement, wire, &now).report(call);
        }

        // If the address has already disappeared, the next status check reports it.
        let added = netlink.find_address(link.index, spec.ip).await;
        let added = added.unwrap_or_else(|| AssignedAddress::new(link.index, spec.ip, prefix));
        let was_away = running.is_none_or(|held| held.created != added.created);
        let lost_routes =
            note.interruption(&added, link).is_some_and(|it| it != Interruption::CarrierLost);
        if note.is_complete() && (was_away || lost_routes) {
            call.channel.attribute("returned", "yes");
        }
        AddressRecord::write(call, &added, link);
        Ok((announcement, wire, link.name.clone()))
    })?;
    if let Some(wire) = wire {
        announcement.repeat_later(call, repeat, wire)?;
    }
    call.channel.watch(Watch::Address(spec.ip));
    call.channel.watch(Watch::Carrier(link));
    Ok(())
}

/// R46: the group was taken from a node that may still run.
fn may_be_on_former_owner(call: &Call) -> bool {
    matches!(call.context.early_takeover, EarlyTakeover::FormerOwner { .. })
        && call.context.peers_dead.is_empty()
}

fn stop(call: &Call, spec: &AddressSpec) -> Outcome {
    // Do this first, so that nothing announces an address that is being removed.
    announce::end_repeats(&call.context);
    let recorded = AddressRecord::read(&call.context).interface();
    Netlink::with(async |netlink| {
        let now = netlink.snapshot(spec.ip).await?;
        let ours = interface_choice::held(spec, recorded, &now);
        for held in &ours {
            let name = now.name(held.index);
            if spec.ip.is_ipv4()
                && let Err(error) = sysctl::promote_secondaries(name, spec.ip)
            {
                call.channel.progress(format!(
                    "removing {} may also remove other addresses of its network from {name}: \
                     promote_secondaries cannot be set: {error}",
                    spec.ip
                ));
            }
            netlink.remove(held).await?;
        }
        for other in now.addresses.iter().filter(|other| other.ip == spec.ip) {
            if !ours.contains(&other) {
                call.channel.progress(format!(
                    "{} is also on {}, which is not this resource's interface: left alone",
                    spec.ip,
                    now.name(other.index)
                ));
            }
        }
        if ours.is_empty() {
            return Ok(());
        }
        let after = Snapshot { addresses: netlink.addresses(spec.ip).await?, ..now };
        match interface_choice::held(spec, recorded, &after).first() {
            None => Ok(()),
            Some(left) => Err(Failure::generic(format!(
                "{}/{} was removed and is still on {}; remove it by hand (ip address del)",
                left.ip,
                left.prefix,
                after.name(left.index)
            ))),
        }
    })?;
    StartRecord::forget(&call.context);
    duplicates::forget(call);
    Ok(())
}

fn status(call: &Call, spec: &AddressSpec) -> Outcome {
    let note = AddressRecord::read(&call.context);
    Netlink::with(async |netlink| {
        let now = netlink.snapshot(spec.ip).await?;
        report_missing_interface(call, spec, &now);
        let found = interface_choice::running(spec, note.interface(), &now);
        // Report eligibility on every node, so that one without a carrier is never chosen.
        let could = match &found {
            Err(failure) if failure.exit == Exit::NotRunning => {
                could_run(spec, &now).map(|place| place.link)
            }
            other => other.clone(),
        };
        match &could {
            Ok(_) => call.channel.attribute("eligible", "yes"),
            Err(why) => call.channel.attribute("eligible", format!("no {why}")),
        }
        let link =
            could.ok().or_else(|| interface_choice::place(spec, &now).ok().map(|place| place.link));
        call.channel.watch(Watch::Address(spec.ip));
        if let Some(link) = link {
            call.channel.watch(Watch::Carrier(link.name.clone()));
        }
        let held = interface_choice::held(spec, note.interface(), &now);
        match held.first().and_then(|held| Some((*held, now.link(held.index)?))) {
            Some((held, link)) if found.is_ok() => {
                call.channel.all_is_watched();
                ask_for_repair(call, &note, held, link, &now);
                let announcement = Announcement::new(spec.ip, link);
                if duplicates::was_found(call)
                    && let Ok(Some(wire)) = announcement.wire()
                {
                    duplicates::Prober::new(&announcement, &wire, &now).report(call);
                }
            }
            Some((_, link)) if !link.works() => {
                call.channel.all_is_watched();
                note.add_outage(call, link);
            }
            _ => {}
        }
        found.map(drop)
    })
}

/// Asks the daemon to run `start` again if a working address needs to be re-added or announced.
fn ask_for_repair(
    call: &Call,
    note: &AddressRecord,
    held: &AssignedAddress,
    link: &Link,
    now: &Snapshot,
) {
    if !note.is_complete() {
        // Only write the record: other virtual addresses may lack theirs too,
        // and would be mistaken for the machine's own.
        AddressRecord::write(call, held, link);
    } else if source_address::is_preferred(
        held,
        now,
        &start_record::virtual_addresses(&call.context),
    ) {
        call.channel.attribute("repair", "it has become the source address of this machine");
    } else if let Some(interruption) = note.interruption(held, link) {
        call.channel.attribute("repair", interruption.text());
    }
}
