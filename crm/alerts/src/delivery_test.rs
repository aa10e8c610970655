//! `crm alerts test`. The alert services send the test, because a shell has another environment and
//! other rights. The request and the results travel in the history.

use crate::{Undelivered, marks, redelivery};
use crm_api::alert_note;
use crm_api::{ApiError, Client, Reply, Request};
use crm_collections::SortedMap;
use crm_config::AlertSpec;
use crm_core::data::status::event::EventData;
use crm_core::types::id::NodeId;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Longer than one delivery may take.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(40);
/// A service that has just been started gets this long to report.
const SERVICE_START: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(300);

/// By the node and the index of the recipient.
type Results = SortedMap<(NodeId, usize), Result<(), Undelivered>>;

/// Has each of `nodes` send a test alert to each recipient. `own` is this node.
///
/// # Errors
/// The daemon does not answer.
pub fn test_delivery(
    control: &Path,
    own: Option<&NodeId>,
    nodes: &[NodeId],
    recipients: &[AlertSpec],
) -> Result<Results, ApiError> {
    let mut client = Client::connect(control)?;
    let ids = match client.request(Request::Config)? {
        Reply::Config(config) if config.recipient_ids.len() == recipients.len() => {
            config.recipient_ids
        }
        _ => recipients.iter().map(AlertSpec::id).collect(),
    };
    let (since, began) = (client.background()?.clock, Instant::now());
    let text = alert_note("a test is requested from every node", &[marks::TEST.to_owned()]);
    client.request(Request::Alerted { text, failed: false })?;

    let mut results = Results::new();
    while results.len() < nodes.len() * recipients.len() {
        std::thread::sleep(POLL);
        let noted = noted_results(control, since)?;
        let stopped = client.background()?.without_alert_service;
        for node in nodes {
            for (index, recipient) in ids.iter().copied().enumerate() {
                let result = match noted.get(&redelivery::test_id(recipient, node)) {
                    Some(result) => result.clone().map_err(|reason| {
                        let output = std::fs::read_to_string(output_file(control, index)).ok();
                        Undelivered { reason, output: output.filter(|_| Some(node) == own).unwrap_or_default() }
                    }),
                    None if began.elapsed() > if stopped.contains(node) { SERVICE_START } else { TIMEOUT } => {
                        Err(format!("the alert service does not answer; run `systemctl restart crm-alerts` on {node}").into())
                    }
                    None => continue,
                };
                results.insert((node.clone(), index), result);
            }
        }
    }
    Ok(results)
}

fn noted_results(
    control: &Path,
    since: Option<u64>,
) -> Result<SortedMap<String, Result<(), String>>, ApiError> {
    let mut results = SortedMap::new();
    for entry in Client::connect(control)?.history(since, false)? {
        results.extend(match entry?.event.data {
            EventData::AlertSettled { id, .. } => Some((id, Ok(()))),
            EventData::AlertUndelivered { id, reason, .. } => Some((id, Err(reason))),
            _ => None,
        });
    }
    Ok(results)
}

/// The file for a command's output. The output may contain a token, so it stays on this node and
/// only root can read it.
pub(crate) fn output_file(control: &Path, recipient: usize) -> PathBuf {
    control.with_file_name(format!("alert-test-{}", recipient + 1))
}

pub(crate) fn keep_output(file: &Path, output: &str) -> std::io::Result<()> {
    let mut options = std::fs::File::options();
    options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(file)?
        .write_all(output.as_bytes())
}
