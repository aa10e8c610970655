//! `--json` and `--exit-code` of `crm plan`, `crm apply` and the other commands with a preview.

use super::precheck::Prechecks;
use crate::args::ForScripts;
use crate::output::{Failure, Output};
use crm_api::Exit;
use crm_config::Effect;
use crm_core::data::preview::{GroupChange, ServiceChange};
use crm_core::types::id::{GroupId, NodeId};
use serde::Serialize;

/// The findings and changes of a command, as far as the command got.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ScriptResult {
    /// Something changes, or would change.
    pub(crate) changed: bool,
    /// The change was committed.
    pub(crate) applied: bool,
    pub(crate) changes: Vec<ChangeLine>,
    /// For `--standby` and `--without`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) moves: Option<Vec<Move>>,
    /// `None`: no preview was made.
    pub(crate) preview: Option<PreviewResult>,
    #[serde(flatten)]
    pub(crate) prechecks: Prechecks,
    /// The old and new values of an edit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) values: Vec<serde_json::Value>,
    /// The cluster has undone the edit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) reverted: bool,
    error: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct PreviewResult {
    pub(crate) groups: Vec<GroupChange>,
    pub(crate) services: Vec<ServiceChange>,
    /// The groups because of which `--safe` refuses.
    pub(crate) side_effects: Vec<GroupId>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ChangeLine {
    effect: &'static str,
    group: Option<GroupId>,
    text: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct Move {
    pub(crate) group: GroupId,
    /// `None` if no other node can run the group.
    pub(crate) to: Option<NodeId>,
    /// The group moves only after `crm confirm-dead`.
    pub(crate) needs_confirmation: bool,
}

impl From<&crm_config::Change> for ChangeLine {
    fn from(change: &crm_config::Change) -> ChangeLine {
        let effect = match change.effect {
            Effect::Quiet => "none",
            Effect::Behaviour => "behaviour",
            Effect::Starts => "starts",
            Effect::Interrupts => "interrupts",
        };
        ChangeLine { effect, group: change.group.clone(), text: change.text.clone() }
    }
}

/// Runs a command. With `--json` its text goes to the standard error, and the result is printed even if the command fails.
pub(crate) fn run(
    options: ForScripts,
    output: &mut Output,
    command: impl FnOnce(&mut ScriptResult, &mut Output) -> Result<(), Failure>,
) -> Result<Exit, Failure> {
    let mut result = ScriptResult::default();
    if options.json {
        let ended = command(&mut result, &mut Output::to_standard_error());
        result.error = ended.as_ref().err().map(|failure| failure.reason.clone());
        let printed = output.json(&result);
        ended.and(printed)?;
    } else {
        command(&mut result, output)?;
    }
    Ok(if options.exit_code && result.changed { Exit::Changed } else { Exit::Done })
}
