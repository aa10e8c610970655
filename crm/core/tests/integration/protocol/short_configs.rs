//! The short configurations of these tests.

use crm_collections::{SortedMap, SortedSet};
use crm_core::model::{
    AgentClass, AgentRef, Check, Cluster, Failback, FenceDevice, Fencing, Follow, Group,
    NamedCheck, NodeSpec, OnFail, PlannedWork, Probe, Resource, Service, ServiceKind, SyncMode,
    Timeouts, Timing,
};
use crm_core::types::id::{GroupId, NodeId, ServiceId};
use crm_core::types::time::Span;
use std::cell::Cell;

thread_local! {
    /// Whether the daemon that reads now is of a version that refuses a configuration that ends in
    /// `new-key`.
    pub(crate) static IS_OLD: Cell<bool> = const { Cell::new(false) };
}

/// The first word of a configuration text: `device` or `none`; then the nodes; then after `|` the
/// groups, each with its preferred nodes, `:auto` for failback, `:after=GROUP,…`, `:with=GROUP,…`,
/// `:requires=GROUP,…`, `:of=RESOURCE,…`, `:priority=N`, `:only` for `only_preferred`, `:early`,
/// `:follow=SERVICE/ROLE`, `:block` for what is done about a
/// failure. A resource named `copy…` has one on every node.
///
/// `two-levels` is `device` with a second fencing level.
/// `measured` is `device` without a fixed wait in a tie. `:expiry=SECONDS` says when failures are
/// forgotten. `:sync=on|required|off` makes the group the primary of a managed service on its
/// preferred nodes, and `:edited` changes a parameter of that service. With `:strict` the group
/// runs only where the check `link` passes. `:everywhere` makes it a service on all nodes, which
/// others name in `:needs=SERVICE`.
pub(crate) fn parse(text: &str) -> Result<Cluster, String> {
    if IS_OLD.get() && text.contains("new-key") {
        return Err("unknown key `new-key`".to_owned());
    }
    let text = text.trim_end_matches(" new-key");
    let (head, groups) = text.split_once('|').unwrap_or((text, ""));
    let mut words = head.split_whitespace();
    let protection = words.next().ok_or("empty")?;
    // `L=30` and such set timing in seconds, `ping` a tie-break address, `a+` has a watchdog, `a-`
    // no vote.
    let mut timing = Timing { initdead: Span::secs(2), ..Timing::default() };
    let mut tiebreak_ping = None;
    let mut power_on_after_fencing = false;
    let mut witness = None;
    let mut nodes: Vec<NodeSpec> = Vec::new();
    for word in words.by_ref() {
        if let Some((key, value)) = word.split_once('=') {
            let span = Span::secs(value.parse().map_err(|_| "number")?);
            match key {
                "L" => timing.lease = span,
                "P" => timing.tolerated_pause = span,
                "port" => timing.port = value.parse().map_err(|_| "port")?,
                "S" => timing.stop_margin = span,
                _ => timing.watchdog = span,
            }
        } else if word == "witness" {
            witness = Some(crm_core::model::WitnessSpec { address: "10.0.0.9".into() });
        } else if word == "power-on" {
            power_on_after_fencing = true;
        } else if word == "ping" {
            tiebreak_ping = Some("10.0.0.254".to_owned());
        } else {
            // `a@x,y`: at other addresses.
            let (word, links) = word.split_once('@').unwrap_or((word, ""));
            let name = word.trim_end_matches(['+', '-']);
            let links: Vec<String> =
                links.split(',').filter(|link| !link.is_empty()).map(str::to_owned).collect();
            let own = vec![format!("10.0.0.{name}")];
            nodes.push(NodeSpec {
                id: NodeId::new(name),
                links: if links.is_empty() { own } else { links },
                voter: !word.ends_with('-'),
                watchdog: word.ends_with('+').then(|| "/dev/watchdog".into()),
            });
        }
    }
    let device = FenceDevice {
        level: 1,
        switches_machine: false,
        agent: "command".into(),
        params: SortedMap::new(),
        timeout: Span::secs(10),
    };
    let mut levels = vec![device.clone()];
    if protection == "two-levels" {
        levels.push(FenceDevice { level: 2, agent: "outlet".into(), ..device });
    }
    let fixed = protection != "measured";
    let fencing = match protection {
        "device" | "measured" | "two-levels" => Fencing::Devices {
            devices: nodes.iter().map(|n| (n.id.clone(), levels.clone())).collect(),
            delay: if fixed { Span::millis(100) } else { Span::secs(20) },
            fixed,
            longest_turn: if fixed { Span::millis(12_500) } else { Span::secs(20) },
        },
        _ => Fencing::None,
    };
    let (mut services, mut everywhere) = (Vec::new(), Vec::new());
    let groups: Vec<Group> = groups
        .split_whitespace()
        .filter_map(|word| {
            let mut options = word.split(':');
            let head = options.next().unwrap_or_default();
            let (name, prefer) = head.split_once('@').unwrap_or((head, ""));
            let (mut failback, mut after, mut with) = (Failback::Manual, vec![], vec![]);
            let mut things = vec!["r"];
            let (mut on_fail, mut priority, mut unsafe_failover) = (OnFail::Restart, 0, false);
            let (mut follow, mut sync, mut expiry) = (None, None, 3600);
            let (mut params, mut requires) = (SortedMap::new(), vec![]);
            let (mut is_strict, mut only_preferred, mut early_takeover) = (false, false, false);
            let (mut is_service, mut need) = (false, None);
            for option in options {
                let (key, value) = option.split_once('=').unwrap_or((option, ""));
                let named = || value.split(',').map(GroupId::new).collect();
                match key {
                    "auto" => failback = Failback::Auto,
                    "after" => after = named(),
                    "requires" => requires = named(),
                    "with" => with = named(),
                    "of" => things = value.split(',').collect(),
                    "priority" => priority = value.parse().unwrap_or_else(|_| panic!("{value}")),
                    "expiry" => expiry = value.parse().expect("seconds"),
                    "sync" => sync = Some(value),
                    "edited" => params = SortedMap::from([("edited".into(), "yes".into())]),
                    "block" => on_fail = OnFail::Block,
                    "strict" => (is_strict, need) = (true, Some("link")),
                    "needs" => need = Some(value),
                    "everywhere" => is_service = true,
                    "early" => early_takeover = true,
                    "only" => only_preferred = true,
                    "unsafe" => unsafe_failover = true,
                    "follow" => {
                        let (service, role) = value.split_once('/').expect("SERVICE/ROLE");
                        let (role, otherwise) = role
                            .split_once('/')
                            .map_or((role, None), |it| (it.0, Some(it.1.to_owned())));
                        follow = Some(Follow {
                            service: service.into(),
                            role: role.to_owned(),
                            otherwise,
                        });
                    }
                    other => panic!("unknown option {other}"),
                }
            }
            let mut group = Group {
                prefer: prefer.split(',').filter(|p| !p.is_empty()).map(NodeId::new).collect(),
                failback,
                only_preferred,
                early_takeover,
                runs_with: with,
                starts_after: [after, requires.clone()].concat(),
                requires,
                follow,
                priority,
                failure_expiry: Span::secs(expiry),
                needs: need.into_iter().map(str::to_owned).collect(),
                stops_on_need_failure: is_strict,
                unsafe_failover,
                ..Group::new(
                    name.into(),
                    things
                        .into_iter()
                        .map(|thing| Resource { on_fail, ..resource(thing, protection) })
                        .collect(),
                )
            };
            if let Some(sync) = sync {
                let service = Service { params, ..managed(&group, sync) };
                group.resources = vec![service.server()];
                services.push(service);
            }
            everywhere.extend(is_service.then(|| group.clone()));
            (!is_service).then_some(group)
        })
        .collect();
    let followed: SortedSet<_> =
        groups.iter().filter_map(|group| Some(group.follow.as_ref()?.service.clone())).collect();
    Ok(Cluster {
        checks: groups
            .iter()
            .any(|it| it.stops_on_need_failure)
            .then(link_check)
            .into_iter()
            .collect(),
        name: "test".into(),
        nodes,
        witness,
        witness_store: None,
        timing,
        fencing,
        tiebreak_ping,
        power_on_after_fencing,
        groups,
        services: followed.into_iter().map(observed).chain(services).collect(),
        operators: vec![],
        everywhere,
        operate_only: Vec::new(),
        reset_connections: Default::default(),
        planned: with_update(),
        risks: Vec::new(),
        readiness: Default::default(),
    })
}

fn with_update() -> PlannedWork {
    let mut planned = PlannedWork::default();
    planned.reboot.update = Some("upgrade".to_owned());
    planned
}

fn link_check() -> NamedCheck {
    let probe = Probe::Command { command: "link".into(), user: None };
    let check = Check { probe, interval: Span::secs(1), timeout: Span::secs(1), rise: 1, fall: 1 };
    NamedCheck { id: "link".into(), check: check.into() }
}

/// The database whose primary this group is.
fn managed(group: &Group, sync: &str) -> Service {
    let modes = [SyncMode::On, SyncMode::Required, SyncMode::Off];
    Service {
        nodes: group.prefer.clone(),
        kind: ServiceKind::Managed,
        sync: modes.into_iter().find(|mode| mode.as_str() == sync).expect("a mode"),
        ..observed(group.id.as_str().into())
    }
}

/// A database whose roles somebody else manages.
fn observed(id: ServiceId) -> Service {
    Service {
        id,
        agent: AgentRef { class: AgentClass::Own, name: "observe".into() },
        params: SortedMap::new(),
        nodes: vec![],
        kind: ServiceKind::Observed,
        sync: Default::default(),
        policy: Default::default(),
        timeouts: Timeouts::default(),
        interval: Span::secs(5),
        max_lag_bytes: None,
        max_lag_age: None,
        roles: SortedMap::new(),
        rise: 2,
        fall: 2,
        fixed_fall: false,
        ranks_by_score: false,
        short_status_timeout: false,
        has_events: false,
        validate: None,
        settings: Default::default(),
        check: None,
        on_stale: None,
    }
}

/// `x` is something of that name, `data…` always of data, `copy…` and `port…` observed everywhere;
/// `x#1` and `x#2` are one mount with two sets of options. `unit…` is a systemd unit, and
/// `checked…` an init script with a `check`. `mount…#sda` mounts the disk `sda`, and so does
/// `ocf…#sda` with another agent. `ip7` is the address 10.0.1.7.
fn resource(word: &str, protection: &str) -> Resource {
    let (name, options) = word.split_once('#').unwrap_or((word, ""));
    let class = match name {
        _ if name.starts_with("unit") => AgentClass::Systemd,
        _ if name.starts_with("checked") => AgentClass::Lsb,
        _ if name.starts_with("ocf") => AgentClass::Ocf { provider: "heartbeat".into() },
        _ => AgentClass::Own,
    };
    let (agent, params) = if class == AgentClass::Systemd {
        (name, Vec::new())
    } else if class == AgentClass::Lsb {
        (name, [("check", "true".to_owned())].to_vec())
    } else if let Some(number) = name.strip_prefix("ip") {
        ("vip", [("address", format!("10.0.1.{number}"))].to_vec())
    } else if name == "linbit" {
        ("promotable", [("drbd_resource", "r0".to_owned())].to_vec())
    } else if options.is_empty() {
        ("vip", [("of", name.to_owned())].to_vec())
    } else if name.starts_with("ocf") {
        let params = [("directory", format!("/{name}")), ("device", format!("/dev/{options}"))];
        ("Filesystem", params.to_vec())
    } else if name.starts_with("mount") {
        ("filesystem", [("at", format!("/{name}")), ("device", format!("/dev/{options}"))].to_vec())
    } else {
        ("filesystem", [("at", format!("/{name}")), ("options", options.to_owned())].to_vec())
    };
    Resource {
        id: name.into(),
        agent: AgentRef { class, name: agent.into() },
        params: params.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        args: vec![],
        timeouts: Timeouts::default(),
        interval: Span::secs(10),
        may_rest: false,
        options: Default::default(),
        check: None,
        described_claims: Vec::new(),
        on_fail: OnFail::Restart,
        stateless: name == "port-address"
            || (protection == "stateless" && !name.starts_with("data")),
        observe_everywhere: name.starts_with("copy") || name.starts_with("port"),
    }
}
