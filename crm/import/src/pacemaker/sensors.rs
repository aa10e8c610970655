//! Clones that write a node attribute for location rules: `ping`, `ethmonitor` and `diskd` become checks, and the status of `pgsql` or `mysql` becomes a role.

use super::cib::{Cib, Item, Primitive};
use super::pairs::{INFINITY, time};
use super::units::{Follow, Unit};
use super::{clones, operations, postgresql, unused};
use crate::draft::Named;
use crate::finding::Origin;
use crate::names::Names;
use crate::{Known, addresses, shell};
use std::cell::Cell;
use std::net::IpAddr;

pub(super) struct Sensor {
    /// The clone's position in the CIB's items.
    pub(super) item: usize,
    pub(super) attribute: String,
    /// The values that the attribute can have, from the worst to the best. The first one is "not defined".
    pub(super) states: Vec<Option<String>>,
    pub(super) source: Source,
}

pub(super) enum Source {
    Check {
        /// A check that passes if any host answers.
        any: Box<Named>,
        /// One check for each host, if there are several.
        each: Vec<Named>,
        is_each_used: Cell<bool>,
    },
    /// The name of the managed service.
    Replication(String),
    /// The name of a managed MySQL service, whose agent says whether its copy may be read.
    Readable(String),
}

const HOSTS_MAX: usize = 32;
/// The resolver asks the next name server after 5 seconds.
const LOOKUP_SECONDS: u64 = 6;
const SECOND: u64 = 1_000_000;
const REPLICATION_STATES: [&str; 5] = ["STOP", "HS:alone", "HS:async", "HS:sync", "PRI"];

pub(super) fn of(cib: &Cib<'_>, known: &Known, names: &mut Names) -> Vec<Sensor> {
    let mut sensors = Vec::new();
    for (index, item) in cib.items.iter().enumerate() {
        let Some(primitive) = item.cloned() else { continue };
        let (attribute, states, source) = if primitive.is_standard(&["ping", "pingd"]) {
            ping(cib, item, primitive, known, names)
        } else if primitive.is_standard(&["ethmonitor"]) {
            link(cib, item, primitive, names)
        } else if primitive.is_standard(&["diskd"]) && primitive.params.peek("device").is_some() {
            disk(cib, item, primitive, names)
        } else if postgresql::is_replicated(item) {
            let states = REPLICATION_STATES.map(str::to_owned).to_vec();
            (
                format!("{}-status", primitive.id()),
                states,
                Source::Replication(names.free(item.id())),
            )
        } else if item.is_promotable() && primitive.is_ocf(&["mysql"]) {
            let attribute = primitive.params.peek("reader_attribute");
            (
                attribute.map_or("readable", |pair| pair.value).to_owned(),
                vec!["0".to_owned(), "1".to_owned()],
                Source::Readable(names.free(item.id())),
            )
        } else {
            continue;
        };
        let states = [None].into_iter().chain(states.into_iter().map(Some)).collect();
        sensors.push(Sensor { item: index, attribute, states, source });
    }
    sensors
}

fn ping<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    ping: &Primitive<'a>,
    known: &Known,
    names: &mut Names,
) -> (String, Vec<String>, Source) {
    let params = &ping.params;
    let number = |name| params.read(name, |it| it.parse::<u32>().ok()).map(|(it, _)| u64::from(it));
    let list = params.take("host_list").map_or("", |pair| pair.value);
    let hosts = list.split([' ', ',', '\t']).filter(|it| !it.is_empty()).take(HOSTS_MAX + 1);
    let address =
        |host: &str| addresses::resolve(host, known).map_or(host.to_owned(), |it| it.to_string());
    let hosts: Vec<String> = hosts.map(address).collect();
    let multiplier = number("multiplier").unwrap_or(1);
    let states = (0..)
        .take(hosts.len().min(HOSTS_MAX) + 1)
        .map(|count: u64| (count * multiplier).to_string());
    // The agent sends `attempts` pings, and the attribute changes after `dampen`.
    let timeout = number("timeout").unwrap_or(2).max(1);
    let dampen = params.read("dampen", time).map_or(5 * SECOND, |(time, _)| time.micros);
    let fall = number("attempts").unwrap_or(3) + dampen.div_ceil(timeout * SECOND);
    let check = |name: String, hosts: Vec<String>| {
        let check = probe(Named::new(name, &item.element.at()), hosts, timeout);
        check.with("fall", fall.max(1).to_string())
    };
    let mut any = check(names.free(item.id()), hosts.clone());
    if params.peek("timeout").is_none() {
        any.notes.push(any.at.other_default(
            "no `timeout` for `ping`",
            "the agent divided its monitor's timeout among its pings; now each ping has 2 s (`timeout` of the check)",
        ));
    }
    if hosts.len() > HOSTS_MAX {
        any.gone = Some(any.at.left(format!("it pings more than {HOSTS_MAX} hosts")));
    }
    let each = hosts.iter().take(HOSTS_MAX).filter(|_| hosts.len() > 1);
    let each =
        each.map(|host| check(names.free(&format!("{}-{host}", any.name)), vec![host.clone()]));
    let each = each.collect();
    let attribute = params.take("name").map_or("pingd", |pair| pair.value).to_owned();
    for pair in ["interval", "debug", "pidfile"].iter().filter_map(|name| params.take(name)) {
        any.notes.push(pair.at().not_needed("the daemon runs the check itself"));
    }
    (attribute, states.collect(), source(cib, item, ping, any, each))
}

/// Lets `check` pass if one of the hosts answers in `seconds`. The daemon pings only addresses, so names need a command.
fn probe(mut check: Named, hosts: Vec<String>, seconds: u64) -> Named {
    let (addresses, names): (Vec<&String>, Vec<_>) =
        hosts.iter().partition(|host| host.parse::<IpAddr>().is_ok());
    let interval = format!("{seconds}s");
    if names.is_empty() {
        return check
            .with("ping", hosts)
            .with("interval", interval.as_str())
            .with("timeout", interval);
    }

    // The addresses come first, and each host has its own limit, so that a silent name server hides no answer.
    let limit = seconds + LOOKUP_SECONDS;
    let all = Vec::from_iter(addresses.iter().chain(&names).map(|host| shell::quoted(host)));
    let command = format!(
        "for host in {}; do timeout {limit} ping -nq -c 1 -W {seconds} -- \"$host\" && exit 0; done; exit 1",
        all.join(" ")
    );
    let timeout = all.iter().map(|_| limit).sum::<u64>() + 1;
    check.notes.push(check.at.changed(
        "the check runs the program `ping`, which looks the host names up each time, as Pacemaker's agent did. \
         It tries one host after the other, so it notices a failure later; `ping: [ADDRESS, …]` is faster, and needs no DNS",
    ));
    check.with("command", command).with("interval", interval).with("timeout", format!("{timeout}s"))
}

fn link<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    link: &Primitive<'a>,
    names: &mut Names,
) -> (String, Vec<String>, Source) {
    let interface = link.params.take("interface").map_or("", |pair| pair.value);
    let carrier = shell::quoted(&format!("/sys/class/net/{interface}/carrier"));
    let mut check = Named::new(names.free(item.id()), &item.element.at())
        .with("command", format!("grep -qx 1 {carrier}"));
    if link.params.is("link_status_only", true).is_none() {
        check
            .notes
            .push(check.at.changed("the check reads the carrier, and does not look for traffic"));
    }
    check.notes.push(check.at.other_default(
        "`ethmonitor`",
        "by default, a link failed after 5 probes that were 10 s apart; now after 3 that are 2 s apart (`fall`, `interval`)",
    ));
    let attribute = link.params.take("name").map(|pair| pair.value.to_owned());
    let attribute = attribute.unwrap_or_else(|| format!("ethmonitor-{interface}"));
    (attribute, vec!["0".to_owned(), "1".to_owned()], source(cib, item, link, check, Vec::new()))
}

fn disk<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    disk: &Primitive<'a>,
    names: &mut Names,
) -> (String, Vec<String>, Source) {
    let device = shell::quoted(disk.params.take("device").map_or("", |pair| pair.value));
    let read = format!("dd if={device} of=/dev/null bs=4096 count=1 iflag=direct status=none");
    let seconds = disk.params.read("interval", |it| it.parse::<u32>().ok().filter(|it| *it > 0));
    let mut check = Named::new(names.free(item.id()), &item.element.at())
        .with("command", read)
        .with("interval", format!("{}s", seconds.map_or(30, |(it, _)| it)))
        .with("timeout", "60s");
    check.notes.push(check.at.changed(
        "the check reads the first block of the device, and fails after three errors in a row (`fall`, `timeout`)",
    ));
    let attribute = disk.params.take("name").map_or("diskd", |pair| pair.value).to_owned();
    (
        attribute,
        vec!["ERROR".to_owned(), "normal".to_owned()],
        source(cib, item, disk, check, Vec::new()),
    )
}

fn source<'a>(
    cib: &Cib<'a>,
    item: &Item<'a>,
    primitive: &Primitive<'a>,
    mut any: Named,
    each: Vec<Named>,
) -> Source {
    any.gone = any.gone.or_else(|| super::resources::disabled(primitive));
    let why = "a check has its own `interval` and `timeout`";
    operations::skip(cib, primitive, why, &mut any.notes);
    for pair in clones::OPTIONS.iter().filter_map(|name| item.meta.take(name)) {
        any.notes.push(pair.at().not_needed("a check runs once on every node"));
    }
    clones::skip_placement_options(primitive, &clones::GROUP_OPTIONS, &mut any.notes);
    unused::report(item.element, &mut any.notes);
    Source::Check { any: Box::new(any), each, is_each_used: Cell::new(false) }
}

impl Sensor {
    pub(super) fn checks(self) -> Vec<Named> {
        let Source::Check { any, mut each, is_each_used } = self.source else { return Vec::new() };
        each.retain(|_| is_each_used.get());
        each.iter_mut().for_each(|check| check.gone.clone_from(&any.gone));
        [*any].into_iter().chain(each).collect()
    }

    /// Gives `unit` the needs or the role that these scores of the sensor's states stand for.
    pub(super) fn apply(&self, scores: &[i64], at: &Origin, unit: &mut Unit) {
        match (&self.source, scores) {
            (Source::Check { any, each, is_each_used }, [_, answering @ ..]) => {
                let Some(needs_all) = threshold(answering, at, unit) else { return };
                is_each_used.set(is_each_used.get() || needs_all);
                let is_binding = answering.first().is_some_and(|worst| *worst < 0);
                for check in if needs_all { each.as_slice() } else { std::slice::from_ref(&**any) }
                {
                    unit.need(&check.name, is_binding, at);
                }
            }
            (Source::Replication(service), [down @ .., lagging, standby, primary]) => {
                let (role, otherwise) = match (*standby, *primary) {
                    (0.., primary) if *standby > primary => ("standby", primary >= 0),
                    (standby, 0..) if *primary > standby => ("primary", false),
                    _ => {
                        return unit
                            .lose(at.left("its rules choose neither the primary nor a standby"));
                    }
                };
                let differs = match role {
                    "standby" => *lagging < 0,
                    _ => *standby >= 0 || *lagging >= 0,
                };
                if differs || down.iter().any(|score| *score >= 0) {
                    unit.notes.push(at.changed(match role {
                        "standby" => format!(
                            "the group follows the roles of `{service}`, and not the agent's status; a standby counts while it is within `max_lag`"
                        ),
                        _ => format!("the group runs only beside the primary of `{service}`, and stops while there is none"),
                    }));
                }
                unit.follow(Follow { service: service.clone(), role, otherwise, at: at.clone() });
            }
            (Source::Readable(service), [_, unreadable, readable])
                if *unreadable < 0 && *readable >= 0 =>
            {
                unit.notes.push(at.changed(format!(
                    "the group runs beside a standby of `{service}`, however far that lags; with `otherwise`, it joins the primary only while there is none"
                )));
                let (service, at) = (service.clone(), at.clone());
                unit.follow(Follow { service, role: "standby", otherwise: true, at });
            }
            (Source::Readable(_), _) => {
                unit.lose(at.left("its rules do not ask for a copy that may be read"));
            }
            _ => {}
        }
    }
}

/// `scores` has one score for each number of hosts that answer. Returns whether all hosts must answer, or `None` if none must.
fn threshold(scores: &[i64], at: &Origin, unit: &mut Unit) -> Option<bool> {
    let (worst, best) = (*scores.first()?, *scores.last()?);
    if best < 0 || !scores.is_sorted() {
        unit.lose(at.left("the rule keeps the resource off a node whose check passes"));
        return None;
    } else if worst == best {
        unit.notes.push(at.not_needed("the rule does not depend on the result of the check"));
        return None;
    }
    if worst > -INFINITY {
        unit.notes.push(
            at.guess("assumed that a failed check outweighs stickiness and all other scores"),
        );
    }
    let count = |wanted: i64| scores.iter().filter(|score| **score == wanted).count();
    let needs_all = scores.len() > 2 && count(worst) == scores.len() - 1;
    if !needs_all && count(best) != scores.len() - 1 {
        unit.notes.push(
            at.changed("one host that answers is enough, and nodes are not ranked by their number"),
        );
    }
    Some(needs_all)
}
