//! `crm drbd check`: prints the unsafe settings in DRBD's configuration.

use crate::args;
use crate::output::{Failure, Output, Tone, counted};
use crate::steps::drbd_review::{Review, review};
use crm_api::Exit;
use crm_drbd::conf::Severity;
use std::path::Path;

pub(super) fn run(
    place: &args::NodePaths,
    file: &Path,
    json: bool,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let bytes = crm_text::read_bounded(file)
        .map_err(|error| Failure::failed(format!("{} cannot be read: {error}", file.display())))?;
    let cluster = crate::config_file::read_quietly(place)
        .and_then(|text| crate::agent_catalog::read_cluster(&text));
    let Review { configuration, findings, missing } = review(file, &bytes, cluster.as_ref());
    let mut lines: Vec<(Severity, String)> =
        findings.iter().map(|finding| (finding.severity, finding.to_string())).collect();
    lines.extend(missing.into_iter().map(|line| (Severity::Error, format!("error: {line}"))));
    let errors = lines.iter().filter(|(severity, _)| *severity == Severity::Error).count();
    let warnings = lines.len() - errors;
    if json {
        output.json(&serde_json::json!({
            "file": file.display().to_string(),
            "resources": configuration.resources.iter().map(|one| &one.name).collect::<Vec<_>>(),
            "errors": errors,
            "warnings": warnings,
            "findings": lines.iter().map(|(_, line)| line).collect::<Vec<_>>(),
        }))?;
    } else {
        for (severity, line) in &lines {
            let tone = if *severity == Severity::Error { Tone::Bad } else { Tone::Warn };
            let line = output.tone(tone, line);
            output.line(line)?;
        }
        output.line(format!(
            "{}: {}, {}, {}",
            file.display(),
            counted(configuration.resources.len(), "resource"),
            counted(errors, "error"),
            counted(warnings, "warning")
        ))?;
    }
    Ok(if errors == 0 { Exit::Done } else { Exit::Failed })
}
