//! `crm report`: one archive with the configuration, status, history, logs and versions of all nodes, without secrets.

use crate::addresses::Addresses;
use crate::args::{NodePaths, Report};
use crate::output::{Failure, Output, say};
use crate::steps::this_machine::own_name;
use crate::{local_time, node_parts, render};
use crm_api::{ApiError, Client, Exit, Request, Snapshot};
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;
use crm_daemon::{ReportFiles, ReportRedactor};
use flate2::{Compression, write::GzEncoder};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const CONTENTS: &str = "
status.txt                  `crm status --all`, if the daemon answered
events.txt, events.jsonl    the history of all nodes, also of those that were not reached
nodes/NODE/                 in-force.yaml and the files on its disk; status, problems, devices and links as it sees them;
                            the end of its daemon's log and of its journal; its versions

Key files are not included. Values of the configuration that may be secret are replaced by ***.
Names and addresses are not removed.
";

pub(crate) fn run(place: &NodePaths, args: &Report, output: &mut Output) -> Result<Exit, Failure> {
    let name = jiff::Timestamp::now().strftime("crm-report-%Y%m%d-%H%M%S").to_string();
    let path = args.file.clone().unwrap_or_else(|| PathBuf::from(format!("{name}.tar.gz")));
    let to_output = path == Path::new("-");
    if to_output && output.is_terminal() {
        return Err(Failure::usage("an archive is not written to a terminal", "name a file"));
    }
    if !to_output && path.exists() {
        return Err(Failure::refused(format!("{} exists", path.display()), "name a new file"));
    }
    let (files, summary) = collect(place, args.timeout)?;
    if to_output {
        pack(&name, &files, io::stdout().lock())?;
        say(summary.trim_end());
        return Ok(Exit::Done);
    }
    let mut options = std::fs::File::options();
    let file = options.write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|file| pack(&name, &files, file)).map_err(|error| {
        Failure::failed(format!("{} cannot be written: {error}", path.display()))
    })?;
    output.text(&summary)?;
    output.line(format!("wrote {}; look through it before you pass it on", path.display()))?;
    Ok(Exit::Done)
}

/// The files of the archive, and one line for each node.
fn collect(place: &NodePaths, patience: Duration) -> Result<(ReportFiles, String), Failure> {
    if let Err(error @ ApiError::NotAllowed { .. }) = Client::connect(place.socket()) {
        return Err(error.into());
    }
    let source = place.report_source();
    let (_, redactor) = source.configurations();
    let snapshot = snapshot(place);
    let on_disk = || std::fs::read_to_string(place.cluster_file()).ok();
    let config = source.config_in_force().ok().flatten().or_else(on_disk);
    let cluster = config.and_then(|text| crm_config::parse(&text).ok());
    let me = match snapshot.as_ref().and_then(|snapshot| snapshot.status.node.clone()) {
        Some(node) => node,
        None => own_name(place, std::env::var("CRM_NODE").ok().as_deref())?,
    };
    let mut nodes = cluster.as_ref().map(node_names).unwrap_or_default();
    nodes.extend(Some(me.clone()).filter(|me| !nodes.contains(me)));
    let parts = match snapshot {
        Some(_) => fetch_all(place, &nodes, patience),
        None => vec![Err(format!("the daemon on {me} does not answer")); nodes.len()],
    };

    let (mut files, mut summary) = (history(place, &redactor), String::new());
    for (node, part) in nodes.iter().zip(parts) {
        let (part, line) = match part {
            Ok(part) => (part, "collected".to_owned()),
            Err(why) if *node == me => (source.collect(None), format!("collected in part: {why}")),
            Err(why) => (ReportFiles::new(), format!("NOT REACHED: {why}; run `crm report` there")),
        };
        summary.push_str(&format!("{node}: {line}\n"));
        for (name, text) in part {
            // That node may not know every secret that this one knows.
            let text = match name.rsplit('.').next() {
                Some("json") => redactor.json(&text),
                Some("log") => redactor.text(&text),
                _ => text,
            };
            files.insert(format!("nodes/{node}/{name}"), text);
        }
    }
    if cluster.is_some_and(|cluster| cluster.witness.is_some()) {
        summary.push_str("witness: not asked; run `crm witness status` there\n");
    }
    if let Some(snapshot) = &snapshot {
        let text = render::status::draw(
            snapshot,
            &snapshot.problems(),
            &Addresses::new(),
            true,
            true,
            &Output::plain(),
        );
        files.insert("status.txt".to_owned(), redactor.text(&text));
    }
    let at = crm_api::rfc3339(local_time::now());
    let readme = format!("crm report, made on {me} at {at}\n\n{summary}{CONTENTS}");
    files.insert("README.txt".to_owned(), readme);
    Ok((files, summary))
}

fn snapshot(place: &NodePaths) -> Option<Snapshot> {
    let mut client = Client::connect_masked(place.socket()).ok()?;
    client.set_timeout(Duration::from_secs(10)).ok()?;
    Snapshot::ask(&mut client).ok()
}

fn node_names(cluster: &Cluster) -> Vec<NodeId> {
    cluster.nodes.iter().map(|node| node.id.clone()).collect()
}

fn fetch_all(
    place: &NodePaths,
    nodes: &[NodeId],
    patience: Duration,
) -> Vec<Result<ReportFiles, String>> {
    let request = |node, report, offset| Request::ReportChunk { node, report, offset };
    let mut parts = node_parts::fetch_all::<ReportFiles>(place, nodes, request, patience);

    // The names become paths on the machine of whoever unpacks the archive.
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || ".-_".contains(letter);
    for files in parts.iter_mut().flatten() {
        files.retain(|name, _| {
            name.starts_with(char::is_alphanumeric) && name.chars().all(is_plain)
        });
    }
    parts
}

/// From the daemon if it answers, or else from its files.
fn history(place: &NodePaths, redactor: &ReportRedactor) -> ReportFiles {
    let asked = Client::connect_masked(place.socket()).and_then(|it| it.history(None, false)).ok();
    let asked = asked.and_then(|events| events.collect::<Result<Vec<_>, _>>().ok());
    let events = asked.unwrap_or_else(|| place.report_source().history().collect());
    let (mut text, mut json, plain) = (String::new(), String::new(), Output::plain());
    for event in &events {
        text.push_str(&(render::event::line(event, &plain) + "\n"));
        json.push_str(&(serde_json::to_string(event).unwrap_or_default() + "\n"));
    }
    let (text, json) = (redactor.text(&text), redactor.json(&json));
    [("events.txt".to_owned(), text), ("events.jsonl".to_owned(), json)].into()
}

fn pack(directory: &str, files: &ReportFiles, to: impl Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(to, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(local_time::now().as_secs());
        archive.append_data(&mut header, format!("{directory}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()?.flush()
}
