//! Status: whether this node serves the resource, whether it could be promoted, and what is at
//! risk.

use super::lvm;
use std::time::Duration;

use crm_drbd::health::{Condition, Effect, conditions, differing_peers};
use crm_drbd::peer_copies::PeerCopy;
use crm_drbd::quorum::Quorum;
use crm_drbd::state::{Connection, Resync, Role};
use crm_drbd::{Eligibility, RecordWord, Resource, conf};

use super::disk_probe::DiskAnswer;
use super::history::{History, since_boot};
use super::safe_settings::SafeSettings;
use super::stalls::HANGS_AFTER;
use super::tools::Tools;
use super::{
    await_peer, bring_up, config_findings, dead_peer, early_takeover, file_faults, hung_disk,
    peers, recorded_freshness, rollback,
};
use crate::contract::{Call, DataHistory, Failure, Outcome, Watch};

/// No event reports the first write without the peer, or the progress of a resync.
const POLL_LOST_PEER: Duration = Duration::from_millis(100);
const POLL_SILENT_PEER: Duration = Duration::from_secs(2);
const POLL_OPEN_READ: Duration = Duration::from_secs(2);
const POLL_RESYNC: Duration = Duration::from_secs(3);

/// The resource counts as running if this node is Primary.
pub(super) fn status(call: &Call, tools: &Tools, name: &str) -> Outcome {
    let mut history = History::load(call);
    let outcome = match call.context.data_history {
        DataHistory::RolledBack => check_rolled_back(call, tools, name, &mut history),
        _ => check(call, tools, name, &mut history),
    };
    history.store(call);
    if let Some(reason) = hung_disk::forced_detach(&call.context) {
        call.channel.attribute("needs_reboot", reason);
    }
    outcome
}

/// The usual findings are left out, because they would advise the operator to reconnect.
fn check_rolled_back(call: &Call, tools: &Tools, name: &str, history: &mut History) -> Outcome {
    history.observe_copy(None);
    let found = rollback::isolate(call, tools, name)?;
    call.channel.watch(Watch::Drbd(name.to_owned()));
    let resource = found.ok_or_else(|| Failure::not_running(format!("{name} is not up here")))?;
    report_state(call, &resource);
    outcome(&resource, None)
}

fn check(call: &Call, tools: &Tools, name: &str, history: &mut History) -> Outcome {
    let (channel, began) = (&call.channel, since_boot());
    rollback::release(call, tools, name);
    dead_peer::reconnect(call, tools, name);
    let mut found = tools.resource(name).inspect_err(|failure| {
        channel.attribute("eligible", Eligibility::Unknown(failure.reason.clone()));
        // This error does not show a fault of the resource, and a stop could not be verified
        // either.
        if history.was_primary {
            channel.attribute("shortage", "yes");
        }
    })?;
    history.was_primary = found.as_ref().is_some_and(|it| it.role == Role::Primary);
    channel.watch(Watch::Drbd(name.to_owned()));

    let new_volumes = found.as_mut().map(|it| history.take_new_volumes(it)).unwrap_or_default();
    history.observe_copy(found.as_ref());
    if found.is_none() && call.context.data_history == DataHistory::Unchecked {
        let reason = format!("{name} stays down until another node answers, or `initdead` is over");
        channel.attribute("eligible", Eligibility::No(reason.clone()));
        return Err(Failure::not_running(reason));
    }
    let unusable_file = match bring_up::lacks_disk(found.as_ref()) {
        true => file_faults::attach_files(call, tools, name),
        false => None,
    };
    let incomplete = bring_up::advance(call, tools, name, &mut found).inspect_err(|failure| {
        channel.attribute("eligible", Eligibility::No(failure.reason.clone()));
    })?;
    history.observe_copy(found.as_ref());
    let next_attempt = incomplete.as_ref().map(bring_up::Incomplete::next_attempt_in);
    let refusal = incomplete.and_then(|it| it.refusal).map(|it| format!("{it}; it is tried again"));
    let refusal = unusable_file.clone().or(refusal);

    let Some(resource) = found else {
        let reason = refusal.unwrap_or_else(|| {
            format!("{name} is not up on this node; `drbdadm up {name}` brings it up")
        });
        channel.attribute("eligible", Eligibility::No(reason.clone()));
        recheck(call, [next_attempt]);
        return Err(Failure::not_running(reason));
    };
    await_peer::reconnect_if_due(call, tools, name, &resource);
    early_takeover::abandon_empty_generation(call, tools, &resource);
    let (config, of_config) = config_findings::check(tools, name);
    let settings = config.as_ref().map(|(file, era)| SafeSettings::of(file, *era, tools));
    let config = config.map(|(file, _)| file);
    let requests_hang = history.disk_hangs(&resource);
    let disk = history.disk_probe.check(call, &resource, config.as_ref(), requests_hang);
    if disk == DiskAnswer::Works {
        channel.attribute("disk_answers", "yes");
    }
    let doubt_ends = history.resync_end.check(call, tools, &resource, config.as_ref(), began);
    let files = file_faults::check_attached(call, tools, &resource, config.as_ref());
    let answer = unusable_file.or(files.damage).map(Eligibility::No);
    let answer = answer.unwrap_or_else(|| eligibility(call, &resource, history, disk));
    channel.attribute("eligible", answer);
    report_state(call, &resource);

    history.detach.detach_if_due(call, tools, &resource);
    history.suspension.report_if_stuck(call, &resource);
    let awaits_address =
        history.listening.reconnect_if_due(call, tools, &resource, config.as_ref());
    let mut copies = peers::copies(&resource, config.as_ref());
    let is_silent = peers::is_one_silent(tools, &resource);
    for copy in copies.values_mut().filter(|it| is_silent && **it == PeerCopy::Current) {
        *copy = PeerCopy::Unknown;
    }
    let is_in_grace = history.is_in_grace(copies.values().any(|it| *it == PeerCopy::JustLost));
    peers::report(call, &resource, &copies, is_in_grace);
    if history.is_unverified() && peers::is_whole(&resource) {
        channel.attribute("incomplete", "unverified");
    }
    let resync = history.resync(&resource).inspect(|resync| report_resync(call, resync));
    let mut all = running_conditions(call, &resource, config.as_ref(), history, requests_hang);
    if let Some(settings) = settings {
        // The kernel shows all settings only with a disk and a connection. And a check that has a
        // fault to report must not wait for another program.
        if all.iter().all(|it| it.effect > Effect::Degraded) {
            all.extend(history.settings.compare(tools, name, settings));
        }
        let writes_alone = history.settings.writes_alone(settings);
        channel.attribute("writes_alone", if writes_alone { "yes" } else { "no" });
    }
    recheck(
        call,
        [
            next_attempt,
            history.io.has_open_requests().then_some(HANGS_AFTER),
            (history.disk_probe.awaits_read() || disk == DiskAnswer::Hangs)
                .then_some(POLL_OPEN_READ),
            awaits_address,
            doubt_ends,
            is_in_grace.then_some(POLL_LOST_PEER),
            (is_silent || history.awaits_primary()).then_some(POLL_SILENT_PEER),
            resync.map(|_| POLL_RESYNC),
        ],
    );

    if disk == DiskAnswer::Hangs && all.iter().all(|it| it.effect != Effect::Frozen) {
        let effect = if resource.role == Role::Primary { Effect::Risk } else { Effect::Unfit };
        all.push(effect.because(silent_disk(name)));
    }
    all.extend(files.risks);
    all.extend(refusal.map(|text| Effect::Risk.because(text)));
    all.extend(new_volumes.iter().map(|number| {
        Effect::Risk.because(format!(
            "the new volume {number} has no data yet, so {name} could not be promoted again; \
             attach it on all nodes, and start its first synchronisation"
        ))
    }));
    let unfiltered = config.as_ref().and_then(|config| lvm::missing_filter(call, config));
    all.extend(unfiltered.map(|text| Effect::Risk.because(text)));
    all.extend(of_config);
    if !history.is_unverified() {
        all.extend(early_takeover::report(call, tools, &resource, config.as_ref()));
    }
    report_conditions(call, &all);
    if let Some(config) = &config {
        channel.attribute("same_settings", pairs(conf::same_settings(config)));
        let hosts = config.hosts.iter().filter(|host| !host.is_diskless());
        channel.attribute(
            "copy_hosts",
            Vec::from_iter(hosts.flat_map(|host| host.names.clone())).join(" "),
        );
    }
    outcome(&resource, all.first())
}

fn eligibility(
    call: &Call,
    resource: &Resource,
    history: &History,
    disk: DiskAnswer,
) -> Eligibility {
    // In an early takeover the copy stands alone, and the start compares its generation.
    let is_cut_off = early_takeover::deliberate_disconnect(call, resource).is_some();
    let record = if is_cut_off { RecordWord::Freshest } else { recorded_freshness(call) };
    let answer = history.eligibility(resource, record);
    // The usual advice would be to attach the disk again.
    if let Some(reason) = hung_disk::forced_detach(&call.context).filter(|_| !answer.is_yes()) {
        return Eligibility::No(format!("{reason}; reboot this node"));
    }
    match disk {
        DiskAnswer::Hangs if answer.is_yes() && resource.role == Role::Secondary => {
            Eligibility::No(silent_disk(&resource.name))
        }
        _ => answer,
    }
}

fn silent_disk(name: &str) -> String {
    format!("the disk of {name} completes no requests; `dmesg` there may show why")
}

/// The conditions of DRBD as it runs, worst first.
fn running_conditions(
    call: &Call,
    resource: &Resource,
    config: Option<&conf::Resource>,
    history: &mut History,
    disk_hangs: bool,
) -> Vec<Condition> {
    let name = &resource.name;
    // It comes first, because the usual advice would be to reconnect.
    let mut all = Vec::from_iter(early_takeover::deliberate_disconnect(call, resource));
    all.extend(conditions(resource, config.map_or(Quorum::Majority, conf::Resource::quorum)));
    if let Some(lasted) = history.io_hangs(resource).filter(|_| resource.role == Role::Primary) {
        match disk_hangs {
            // Report the hanging disk first, because it also keeps DRBD from ending a suspension.
            true => all.insert(0, Effect::Frozen.because(hung_disk::describe(call, resource))),
            false => all.push(Effect::Frozen.because(format!(
                "{name} completes no I/O; a disk or the replication link hangs, and `dmesg` on \
                 both nodes may show which"
            ))),
        }
        call.channel.attribute("frozen_ms", lasted.as_millis());
    }
    all.sort_by_key(|condition| condition.effect);
    all
}

fn outcome(resource: &Resource, worst: Option<&Condition>) -> Outcome {
    let name = &resource.name;
    match (&resource.role, worst.map(|it| (it.effect, it.text.clone()))) {
        (Role::Primary, Some((Effect::Failed, text))) => Err(Failure::generic(text)),
        (Role::Primary, Some((Effect::CutOff, text))) => Err(Failure::generic(text).outside()),
        (Role::Primary, _) => Ok(()),
        (Role::Secondary, _) => Err(Failure::not_running(format!("{name} is Secondary here"))),
        (role, _) => Err(Failure::generic(format!(
            "expected {name} to be Primary or Secondary here, found {role}"
        ))),
    }
}

/// Reports the state of the resource as attributes.
fn report_state(call: &Call, resource: &Resource) {
    let channel = &call.channel;
    channel.attribute("role", &resource.role);
    let joined = |words: Vec<String>| words.join(" ");
    let disks = resource.volumes.values().map(|volume| volume.disk.to_string()).collect();
    channel.attribute("disk", joined(disks));
    let peers = resource.data_peers().map(|(_, peer)| peer);
    channel
        .attribute("connection", joined(peers.map(|peer| peer.connection.to_string()).collect()));
    if resource.data_peers().any(|(_, peer)| peer.connection == Connection::Connecting) {
        channel.attribute("awaits_peer", "yes");
    }
    let seen: Vec<_> = resource.peer_copies().collect();
    channel.attribute("peer_disk", joined(seen.iter().map(|v| v.disk.to_string()).collect()));
    let tiebreakers = resource.peers.iter().filter(|(_, peer)| peer.is_diskless_by_design());
    let tiebreakers: Vec<String> =
        tiebreakers.map(|(name, peer)| format!("{name}:{}", peer.connection)).collect();
    if !tiebreakers.is_empty() {
        channel.attribute("tiebreaker", joined(tiebreakers));
    }
    let differing = Vec::from_iter(differing_peers(resource));
    if !differing.is_empty() {
        channel.attribute("differing", differing.join(" "));
    }
    if let Some(kib) = resource.out_of_sync_kib() {
        channel.attribute("out_of_sync_kib", kib);
    }
}

fn report_conditions(call: &Call, all: &[Condition]) {
    let texts =
        |effect: Effect| all.iter().filter(move |it| it.effect == effect).map(|it| &it.text);
    for (effect, name) in [(Effect::Frozen, "frozen"), (Effect::Degraded, "degraded")] {
        if let Some(text) = texts(effect).next() {
            call.channel.attribute(name, text);
        }
    }
    for (effect, name) in [(Effect::Unfit, "unfit"), (Effect::Risk, "risk"), (Effect::Note, "note")]
    {
        for (number, text) in (0..10).zip(texts(effect)) {
            call.channel.attribute(&format!("{name}_{number}"), text);
        }
    }
}

fn report_resync(call: &Call, resync: &Resync) {
    let values = [
        ("done_per_mille", resync.done.map(|done| u64::from(done.hundredths() / 10))),
        ("left_bytes", resync.left_kib.map(|kib| kib.saturating_mul(1024))),
        ("left_seconds", resync.finish.map(|finish| finish.as_secs())),
    ];
    let known = values.into_iter().filter_map(|(name, value)| Some((name, value?)));
    call.channel.attribute("resync", resync);
    call.channel.attribute("resync_progress", pairs(known));
}

/// Asks for the next check after the shortest of these times.
fn recheck(call: &Call, times: impl IntoIterator<Item = Option<Duration>>) {
    if let Some(time) = times.into_iter().flatten().min() {
        call.channel.attribute("recheck_ms", time.as_millis());
    }
}

fn pairs<T: std::fmt::Display>(all: impl IntoIterator<Item = (&'static str, T)>) -> String {
    all.into_iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}
