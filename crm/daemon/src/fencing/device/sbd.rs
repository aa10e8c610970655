//! `agent: fence_sbd`: fencing by a message on a shared disk. The target's `sbd` daemon reads it
//! and stops its machine; a target that cannot read the disk is reset by its watchdog. The proof is
//! having waited `msgwait` after the message was written. That holds only if the target's `sbd`
//! runs, which [`check`] finds out in advance.
//!
//! The `sbd` program is run directly, with the agent's parameters. The agent itself reports success
//! without that wait if an earlier message is still in the slot, and ignores whether `sbd` reached
//! a majority of the disks.

use super::{CheckError, DeviceRequest, Program, ProgramResult};
use crate::system::clock;
use crm_collections::SortedMap;
use crm_config::{Sbd, SbdTimes, agent_delay};
use crm_core::model::FenceDevice;
use crm_core::types::time::Span;

/// How often a ping is sent if the pings of other nodes hide its answer.
const PINGS_MAX: usize = 4;
/// A watchdog counts in whole seconds, and the last heartbeat takes a moment to arrive.
const RESET_MARGIN: Span = Span::secs(1);

/// Writes the message, whatever the slot holds, and waits. This may outlast this node's turn in a
/// tie: by then the message is on the disk, and the rest is only waiting.
pub(super) async fn power_off(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
    sbd: &Sbd<'_>,
) -> Result<(), String> {
    let headers = headers(request, device, sbd).await?;
    request.sleep(agent_delay(device)).await?;
    request.may_begin_order()?;
    let sent = run(request, sbd, &sbd.disks, &["message", sbd.slot, "off"]).await?;
    if sent.code != Some(0) {
        return Err(format!("sbd message: {}", sent.summary()));
    }
    // `sbd` returns once a majority of the disks is done, and their headers may differ.
    let waited = headers.iter().map(|times| times.msgwait).min().unwrap_or_default();
    let needed = headers.iter().map(|times| times.wait()).max().unwrap_or_default();
    request.sleep(needed.saturating_sub(waited)).await?;
    // `sbd` also succeeds when the disk refused the write.
    match majority(request, sbd).await?.as_str() {
        "off" => Ok(()),
        other => Err(format!("the slot of {} holds `{other}` after the message `off`", sbd.slot)),
    }
}

/// Whether the target would act on a message. `false`: its slot already holds one that powers it
/// off or resets it.
pub(super) async fn check(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
    sbd: &Sbd<'_>,
) -> Result<bool, CheckError> {
    let is_fatal = |message: &str| matches!(message, "off" | "reset" | "crashdump");
    let headers = headers(request, device, sbd).await?;
    if is_fatal(&majority(request, sbd).await?) {
        return Ok(false);
    }

    // Within this time a running sbd answers, or its watchdog resets the machine.
    let patience = headers.iter().map(|times| times.watchdog.min(times.msgwait)).max();
    let patience = patience.unwrap_or_default() + RESET_MARGIN;
    let mut reason = format!(
        "no sbd daemon answers in the slot of {}, so a message would not stop that machine; start sbd there",
        sbd.slot
    );

    // A slot outlives its daemon, and `sbd ping` succeeds anyway. Only a live daemon clears it.
    // Another node's ping may fill the slot again before it is read.
    let mut overdue_at = None;
    for _ in 0..PINGS_MAX {
        let due = clock::now() + patience;
        let pinged = run(request, sbd, &sbd.disks, &["ping", sbd.slot]).await;
        overdue_at = Some(due).filter(|due| *due <= clock::now());
        let slot = match pinged {
            Ok(_) => majority(request, sbd).await,
            Err(error) => Err(error),
        };
        match slot.as_deref() {
            Ok("clear") => return Ok(true),
            Ok(message) if is_fatal(message) => return Ok(false),
            Ok(_) if overdue_at.is_none() => continue,
            Ok(_) => {}
            Err(error) => reason = format!("{reason} ({error})"),
        }
        break;
    }
    Err(CheckError { reason, overdue_at })
}

/// The timeouts in each readable disk header. Fails if a power-off could not complete with them.
async fn headers(
    request: &mut DeviceRequest<'_>,
    device: &FenceDevice,
    sbd: &Sbd<'_>,
) -> Result<Vec<SbdTimes>, String> {
    if sbd.disks.is_empty() {
        return Err("fence_sbd has no `devices`; name the shared disks there".to_owned());
    }
    let (mut headers, mut unreadable) = (Vec::new(), Vec::new());
    for disk in &sbd.disks {
        let dump = run(request, sbd, &[disk], &["dump"]).await?;
        match SbdTimes::parse(&dump.output) {
            Some(times) => headers.push(times),
            None => {
                unreadable.push(format!("{disk} has no readable sbd header ({})", dump.summary()))
            }
        }
    }
    if headers.len() <= unreadable.len() {
        return Err(unreadable.join("; "));
    }
    let needed = headers.iter().map(|times| times.needed_timeout(device)).max();
    match needed.unwrap_or(Span::ZERO) {
        needed if needed > device.timeout => Err(format!(
            "the `msgwait` on the disk does not fit the device's timeout of {}; write `timeout: {needed}`",
            device.timeout
        )),
        _ => Ok(headers),
    }
}

/// The message that the target's slot holds on more than half of the disks.
async fn majority(request: &mut DeviceRequest<'_>, sbd: &Sbd<'_>) -> Result<String, String> {
    let mut counts: SortedMap<String, usize> = SortedMap::new();
    for disk in &sbd.disks {
        let list = run(request, sbd, &[disk], &["list"]).await?;
        // Each line is: slot number, name, message, sender.
        let mut slots = list.output.lines().map(|line| line.split_whitespace().skip(1));
        let message = slots.find_map(|mut words| {
            words.next().filter(|name| name.eq_ignore_ascii_case(sbd.slot)).and(words.next())
        });
        if let Some(message) = message {
            *counts.entry(message.to_owned()).or_default() += 1;
        }
    }
    let most = counts.into_iter().find(|(_, count)| count * 2 > sbd.disks.len());
    most.map(|(message, _)| message).ok_or_else(|| {
        format!("most disks have no slot for {}, or they disagree; compare `sbd -d DISK list` with `plug`", sbd.slot)
    })
}

async fn run(
    request: &mut DeviceRequest<'_>,
    sbd: &Sbd<'_>,
    disks: &[&str],
    command: &[&str],
) -> Result<ProgramResult, String> {
    let words = disks.iter().flat_map(|disk| ["-d", disk]).chain(command.iter().copied());
    let arguments = words.map(str::to_owned).collect();
    let program =
        Program { file: sbd.program.into(), arguments, variables: SortedMap::new(), input: None };
    request.run(program).await
}
