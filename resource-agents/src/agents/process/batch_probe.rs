//! An internal agent that checks many `process` resources in one call.
//!
//! Starting an agent for each resource is slow when many probes or validations are queued. The
//! daemon then sends them here as one batch, with a line for each resource, and gets a digit for
//! each line:
//!
//! | batch | line | `1` means |
//! | --- | --- | --- |
//! | probes | `GROUP/RESOURCE` | `status` would report "not running" |
//! | validations | the call's environment, as JSON | `validate` would pass and report nothing |
//!
//! A `0` is not a failure. The daemon makes the ordinary call for that resource to get the details.

use crm_collections::SortedMap;

use super::Process;
use super::validate::{OtherProcesses, validate};
use crate::contract::fd3_writer::Channel;
use crate::contract::{Action, Agent, Call, Context, Failure, Outcome, Parameters};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::supervised::record::Record;

/// The name of this internal agent, which cannot be used in `cluster.yaml`.
pub const NAME: &str = "crm-survey";
/// The parameter that holds the lines of the batch.
pub const RESOURCES: &str = "resources";
/// The result attribute that holds the digits. Earlier daemons read it under this name.
pub const RESULTS: &str = "absent";
/// The reason that `status` would give for a resource that is not running.
pub const NOT_STARTED: &str = crate::supervised::status::NOT_STARTED;

/// Whether a batch can probe this resource. A batch only reads the records of our own starts, but
/// with a `pid_file`, a process that we did not start also counts as running.
pub fn covers(agent: &str, parameters: &SortedMap<String, String>) -> bool {
    agent == "process" && !parameters.contains_key("pid_file")
}

pub(crate) struct BatchProbe;

impl Agent for BatchProbe {
    const NAME: &str = NAME;
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        MetaData {
            name: NAME.to_owned(),
            short_description: "Reports which processes were not started here".to_owned(),
            parameters: vec![
                Parameter::new(RESOURCES, Kind::String, "One question per line").required(),
            ],
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        if call.action != Action::Status {
            return Ok(());
        }

        let lines = call.parameters.required(RESOURCES)?;
        let results = match BatchKind::of(lines) {
            BatchKind::Probes => probe_all(call, lines)?,
            BatchKind::Validations => validate_all(lines),
        };

        let digits: String = results.into_iter().map(|yes| if yes { '1' } else { '0' }).collect();
        call.channel.attribute(RESULTS, digits);
        Ok(())
    }
}

/// All lines of a batch are of the same kind.
enum BatchKind {
    Probes,
    Validations,
}

impl BatchKind {
    fn of(lines: &str) -> BatchKind {
        let is_json = lines.starts_with('{');
        if is_json { BatchKind::Validations } else { BatchKind::Probes }
    }
}

/// Returns for each line whether the resource is absent from this node.
fn probe_all(call: &Call, lines: &str) -> Result<Vec<bool>, Failure> {
    let context_of = |line: &str| {
        let (group, resource) = line.split_once('/').unwrap_or(("", line));
        call.context.of_resource(group, resource)
    };
    let contexts: Vec<Context> = lines.lines().map(context_of).collect();
    Record::are_absent(&contexts)
}

/// Returns for each line whether the validation passes and reports nothing. A warning would be
/// lost here, so only the ordinary call can deliver it.
fn validate_all(lines: &str) -> Vec<bool> {
    // The validations share one list of the machine's processes.
    let processes = OtherProcesses::default();
    let passes = |call: Call| validate(&call, &processes).is_ok() && !call.channel.has_sent();
    lines.lines().map(|line| parse_validation(line).is_some_and(passes)).collect()
}

/// Builds the `validate` call from its environment. `None` if the line or a parameter is invalid.
fn parse_validation(line: &str) -> Option<Call> {
    let environment: SortedMap<String, String> = serde_json::from_str(line).ok()?;
    let variable = |name: &str| environment.get(name).cloned();

    let meta = Process::meta_data();
    let given = Parameters::read(&meta, variable);
    Some(Call {
        action: Action::Validate,
        context: Context::read(Process::NAME, variable, &given).ok()?,
        parameters: Parameters::checked(&meta, given).ok()?,
        channel: Channel::new(None),
    })
}
