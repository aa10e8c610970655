//! `crm drbd status`: shows and interprets DRBD's state on this node.

use super::freshness::{Recorded, is_newest, recorded};
use crate::args::NodePaths;
use crate::output::{Failure, Output, Tone};
use crm_api::Exit;
use crm_drbd::generation::{Generation, Relation};
use crm_drbd::split_brain::{Verdict, View, recognise};
use crm_drbd::state::{Amount, Connection, Disk};
use crm_drbd::{Eligibility, Resource};
use std::fmt::Write;
use std::time::Duration;

/// Timeout for each DRBD tool.
const TIME: Duration = Duration::from_secs(10);

pub(super) fn run(
    place: &NodePaths,
    only: Option<&str>,
    other: Option<&str>,
    json: bool,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let mut drbd_state = crm_agents::agents::drbd::drbd_state(TIME).map_err(Failure::failed)?;
    if let Some(name) = only {
        drbd_state.retain(|known, _| known == name);
        if drbd_state.is_empty() {
            return Err(Failure::refused(
                format!("{name} is not up on this node"),
                format!("`drbdadm up {name}` brings it up"),
            ));
        }
    }
    let other = other.map(Generation::read).transpose().map_err(|error| {
        Failure::usage(
            error.to_string(),
            "pass the output of `drbdadm get-gi RESOURCE` from the other node",
        )
    })?;
    let recorded = recorded(place).unwrap_or_default();
    let all: Vec<ResourceReport> = drbd_state
        .values()
        .map(|resource| inspect(resource, recorded.get(&resource.name), other))
        .collect();
    if json {
        let all: Vec<serde_json::Value> = all.iter().map(ResourceReport::json).collect();
        output.json(&serde_json::json!({ "resources": all }))?;
    } else if all.is_empty() {
        output.line("DRBD has no resource up on this node")?;
    } else {
        for report in &all {
            let text = draw(report, output);
            output.text(&text)?;
        }
    }
    Ok(Exit::Done)
}

/// A resource with its generation identifiers and the split-brain diagnosis.
struct ResourceReport<'a> {
    resource: &'a Resource,
    is_newest: Eligibility,
    generations: Vec<(u32, Generation)>,
    relation: Option<Relation>,
    verdict: Verdict,
}

fn inspect<'a>(
    resource: &'a Resource,
    recorded: Option<&Recorded>,
    other: Option<Generation>,
) -> ResourceReport<'a> {
    let generations: Vec<(u32, Generation)> = resource
        .volumes
        .keys()
        .filter_map(|volume| {
            let which = format!("{}/{volume}", resource.name);
            let text = crm_agents::agents::drbd::ask(&["get-gi", &which], TIME).ok()?;
            Some((*volume, Generation::read(&text).ok()?))
        })
        .collect();
    let node = nix::unistd::gethostname()
        .map_or_else(|_| "this node".to_owned(), |name| name.to_string_lossy().into_owned());
    let here = View { node: &node, resource, generations: &generations, told: false };
    let first = resource.volumes.keys().next().copied().unwrap_or(0);
    let nothing = Resource::default();
    let theirs: Vec<(u32, Generation)> = other.map(|one| (first, one)).into_iter().collect();
    let there = View { node: "the other", resource: &nothing, generations: &theirs, told: false };
    let verdict = recognise(&here, other.is_some().then_some(&there));
    let relation = generations.first().zip(other).map(|((_, own), other)| own.relation(&other));
    ResourceReport {
        resource,
        is_newest: is_newest(resource, recorded),
        generations,
        relation,
        verdict,
    }
}

impl ResourceReport<'_> {
    fn json(&self) -> serde_json::Value {
        let answer = &self.is_newest;
        serde_json::json!({
            "resource": self.resource,
            "eligible": answer.word(),
            "reason": answer.reason(),
            "generations": self.generations.iter()
                .map(|(volume, one)| (volume.to_string(), one.to_string()))
                .collect::<crm_collections::SortedMap<_, _>>(),
            "compared_with_other": self.relation.map(|relation| relation.to_string()),
            "split_brain": match &self.verdict {
                Verdict::None => "none",
                Verdict::Possible(_) => "possible",
                Verdict::Proved(_) => "proved",
            },
            "split_brain_reason": self.verdict.to_string(),
        })
    }
}

fn draw(report: &ResourceReport<'_>, output: &Output) -> String {
    let resource = report.resource;
    let mut text = String::new();
    let could = match &report.is_newest {
        Eligibility::Yes => output.tone(Tone::Good, "this node's copy is the newest"),
        _ if resource.is_diskless_by_design() => "this node is a diskless tiebreaker".to_owned(),
        Eligibility::No(why) => {
            output.tone(Tone::Warn, &format!("this node cannot be promoted: {why}"))
        }
        Eligibility::Unknown(why) => {
            output.tone(Tone::Warn, &format!("this node's copy may be out of date: {why}"))
        }
    };
    // Writing to a string cannot fail.
    let _ = writeln!(text, "{}: {}", output.tone(Tone::Strong, &resource.name), resource.role);
    let _ = writeln!(text, "  {could}");
    if !resource.suspended.is_empty() {
        let why: Vec<&str> = resource.suspended.iter().map(String::as_str).collect();
        let held = format!("I/O is suspended: {}", why.join(", "));
        let _ = writeln!(text, "  {}", output.tone(Tone::Bad, &held));
    }
    for (number, volume) in &resource.volumes {
        let device = volume.minor.map(|minor| format!(" /dev/drbd{minor}")).unwrap_or_default();
        let size = volume.statistics.size_kib.map(|kib| format!(", {}", Amount(kib)));
        let _ = writeln!(
            text,
            "  volume {number}{device}: {}{}",
            paint_disk(&volume.disk, volume.is_diskless_by_design(), output),
            size.unwrap_or_default()
        );
    }
    for (name, peer) in &resource.peers {
        let _ = writeln!(text, "  peer {name}: {}, {}", peer.connection, peer.role);
        if peer.is_diskless_by_design() && peer.connection != Connection::Connected {
            let away =
                "this tiebreaker is not connected: if another node fails, DRBD may lose its quorum";
            let _ = writeln!(text, "    {}", output.tone(Tone::Warn, away));
        }
        for (number, volume) in &peer.volumes {
            let lacks = match volume.statistics.out_of_sync_kib {
                None | Some(0) => String::new(),
                Some(kib) => format!(", {} differ", Amount(kib)),
            };
            let resync =
                volume.resync.map(|resync| format!(", resync {resync}")).unwrap_or_default();
            let _ = writeln!(
                text,
                "    volume {number}: {}, {}{lacks}{resync}",
                volume.replication,
                paint_disk(&volume.disk, volume.is_diskless_by_design(), output)
            );
        }
    }
    for (volume, generation) in &report.generations {
        let _ = writeln!(text, "  identifiers of volume {volume}: {generation}");
    }
    if let Some(relation) = report.relation {
        let _ = writeln!(text, "  compared with the other node's copy: {relation}");
    }
    let verdict = report.verdict.to_string();
    let _ = match report.verdict {
        Verdict::None => Ok(()),
        Verdict::Possible(_) => writeln!(text, "  {}", output.tone(Tone::Warn, &verdict)),
        Verdict::Proved(_) => writeln!(text, "  {}", output.tone(Tone::Bad, &verdict)),
    };
    text
}

fn paint_disk(disk: &Disk, by_design: bool, output: &Output) -> String {
    if by_design {
        return "diskless by design".to_owned();
    }
    let tone = match disk {
        Disk::UpToDate => Tone::Good,
        Disk::DUnknown | Disk::Consistent => Tone::Warn,
        _ => Tone::Bad,
    };
    output.tone(tone, disk.word())
}
