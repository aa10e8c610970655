//! DRBD as the fence of a group with `early_takeover` (R46).
//!
//! Each status check reports the copy's generation. After a takeover, the first start cuts the
//! former owner off from all of the group's volumes, before any of them is promoted.

use std::fs;
use std::os::unix::fs::MetadataExt;

use crm_collections::SortedMap;
use crm_drbd::conf::early_takeover::{missing_in_file, missing_in_kernel};
use crm_drbd::health::{Condition, Effect};
use crm_drbd::state::Role;
use crm_drbd::{Resource, conf};

use super::dead_peer;
use super::tools::Tools;
use crate::contract::{Call, EarlyTakeover, Failure, Outcome, fingerprint};

/// The generation that this node's copies must have, while the former owner is not cut off yet.
pub(super) fn awaited_generation(call: &Call) -> Option<&str> {
    match &call.context.early_takeover {
        EarlyTakeover::FormerOwner { generation } => generation.as_deref(),
        EarlyTakeover::Off | EarlyTakeover::On => None,
    }
}

/// Describes a connection that this agent has ended for the takeover, and will restore itself.
pub(super) fn deliberate_disconnect(call: &Call, resource: &Resource) -> Option<Condition> {
    let text = "it is disconnected until the early takeover has ended, and then reconnects";
    (awaited_generation(call).is_some() && resource.stands_alone())
        .then(|| Effect::Degraded.because(text))
}

/// Reports the attribute `generation` if the copy is up to date and its settings are safe. Returns
/// what the operator has to change for that.
pub(super) fn report(
    call: &Call,
    tools: &Tools,
    resource: &Resource,
    config: Option<&conf::Resource>,
) -> Option<Condition> {
    let name = &resource.name;
    let refusal = |why: String| Some(Effect::Note.because(format!("no early takeover: {why}")));
    if call.context.early_takeover == EarlyTakeover::Off {
        return None;
    }
    if !tools.is_8_4() {
        return refusal("it needs DRBD 8.4".to_owned());
    }
    if let Some(line) = missing_in_file(config?) {
        return refusal(format!("the file of {name} needs {line}"));
    }

    // Without a disk, the kernel does not show the fencing policy.
    let copy = LocalCopy::read(tools, resource)?;
    if let Some(line) = missing_in_kernel(&tools.show(name).ok()?, resource.volumes.len()) {
        return refusal(format!("the running DRBD lacks {line}; run `drbdadm adjust {name}`"));
    }
    let word = format!("{}/{name}/{}", call.context.resource, copy.generation);
    call.channel.attribute("generation", word);
    None
}

/// Ends the former owner's writes to every copy in `generation`, which has one word for each
/// `drbd` resource of the group. It may be repeated after an interruption.
pub(super) fn cut_off_former_owner(call: &Call, tools: &Tools, generation: &str) -> Outcome {
    for word in generation.split_whitespace() {
        let [id, name, expected] = word.splitn(3, '/').collect::<Vec<_>>()[..] else {
            return Err(Failure::generic(format!("cannot read the generation {word:?}")));
        };
        let changed = || {
            let what = format!("the copy of {name} has changed since its owner confirmed it");
            Failure::generic(format!("{what}, so it may lack writes")).outside()
        };
        let resource = tools.resource(name)?.ok_or_else(changed)?;
        if resource.role == Role::Primary {
            continue;
        }

        if !resource.stands_alone() {
            let context = call.context.of_resource(&call.context.group, id);
            dead_peer::disconnect_pair(&context, tools, name).map_err(Failure::outside)?;
        }
        let copy = LocalCopy::read(tools, &resource);
        let copy = copy.filter(|copy| copy.generation == expected).ok_or_else(changed)?;

        // A suspended Primary completes its pending writes when it connects to a rebooted peer of
        // the same generation. It refuses a peer of a newer generation.
        for minor in copy.undiverged {
            let what = format!("cannot begin a new generation of {name}");
            tools.new_generation(minor).map_err(|error| error.into_failure(&what))?;
        }
    }
    call.channel.progress("the former owner is cut off, and completes no more writes");
    Ok(())
}

/// A takeover that ended before its promotion leaves a generation without writes. If the former
/// owner has gone on alone since, DRBD takes that for a split brain, and this copy gives way.
pub(super) fn abandon_empty_generation(call: &Call, tools: &Tools, resource: &Resource) {
    let is_standby = call.context.early_takeover == EarlyTakeover::On
        && !call.context.freshest
        && resource.role == Role::Secondary;
    if !is_standby || !resource.stands_alone() || !has_empty_generation(tools, resource) {
        return;
    }

    // The status reports a copy that stays disconnected.
    let name = &resource.name;
    if tools.connect_as_target(name).is_ok() {
        call.channel.progress(format!("reconnecting {name} after a takeover that was given up"));
    }
}

fn has_empty_generation(tools: &Tools, resource: &Resource) -> bool {
    let mut has_own_generation = false;
    for volume in resource.volumes.values() {
        let Some(minor) = volume.minor else { return false };
        let Some(identifiers) = tools.generation(minor) else { return false };

        // A promotion without the peer would have recorded that peer as outdated.
        let was_promoted = identifiers.peer_outdated || identifiers.crashed_primary;
        if was_promoted || tools.out_of_sync_kib(minor) != Some(0) {
            return false;
        }
        has_own_generation |= identifiers.bitmap != 0;
    }
    has_own_generation
}

/// This node's copy of one resource.
struct LocalCopy {
    /// It changes with each boot, attach and resync, but not when this node writes alone.
    generation: String,
    /// The minors of the volumes that have not begun a generation of their own.
    undiverged: Vec<u32>,
}

impl LocalCopy {
    /// `None` unless every volume is attached and up to date.
    fn read(tools: &Tools, resource: &Resource) -> Option<LocalCopy> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let mut parts = SortedMap::from([("boot".to_owned(), boot)]);
        let mut undiverged = Vec::new();
        for volume in resource.volumes.values() {
            let minor = volume.minor?;
            let identifiers = tools.generation(minor)?;
            let shared = identifiers.up_to_date.then(|| identifiers.shared_with_peer())?;
            parts.insert(minor.to_string(), format!("{} {shared:?}", attachment(minor)?));
            undiverged.extend((identifiers.bitmap == 0).then_some(minor));
        }
        Some(LocalCopy { generation: format!("{:016x}", fingerprint(&parts)), undiverged })
    }
}

/// DRBD links its backing device in sysfs at each attach, and sysfs does not reuse inode numbers.
fn attachment(minor: u32) -> Option<u64> {
    let links = fs::read_dir(format!("/sys/block/drbd{minor}/slaves")).ok()?;
    links.filter_map(|link| Some(link.ok()?.metadata().ok()?.ino())).max()
}
