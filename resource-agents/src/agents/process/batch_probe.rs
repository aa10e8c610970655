//! Finds out in one call which of many `process` resources are absent from this node, or which are
//! valid. The daemon uses this when such calls queue up, and calls only the others one by one.

use crm_collections::SortedMap;

use super::Process;
use super::validate::{OtherProcesses, validate};
use crate::agents::Agent;
use crate::contract::fd3_writer::Channel;
use crate::contract::{Action, Call, Context, Outcome, Parameters};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::supervised::record::Record;

/// The name of this internal agent, which cannot be used in `cluster.yaml`.
pub const NAME: &str = "crm-survey";
/// Its parameter has a line for each question: `GROUP/RESOURCE` for a probe, or the environment of
/// a `validate` as a JSON object.
pub const RESOURCES: &str = "resources";
/// The result attribute, with one digit per line: 1 if `status` would report "not running", or if
/// `validate` would pass without a remark. It has the name that earlier daemons read.
pub const CLEAR: &str = "absent";
/// The reason that `status` would give.
pub const NOT_STARTED: &str = crate::supervised::status::NOT_STARTED;

/// Whether this probe can cover a resource. With a `pid_file`, a process that we did not start
/// counts too.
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
        let context = |line: &str| {
            let (group, resource) = line.split_once('/').unwrap_or(("", line));
            call.context.of_resource(group, resource)
        };
        let lines = call.parameters.required(RESOURCES)?;
        let answers = if lines.starts_with('{') {
            let processes = OtherProcesses::default();
            lines.lines().map(|line| is_valid(line, &processes) == Some(true)).collect()
        } else {
            Record::are_absent(&Vec::<Context>::from_iter(lines.lines().map(context)))?
        };
        let digits = answers.into_iter().map(|is_clear| if is_clear { '1' } else { '0' });
        call.channel.attribute(CLEAR, digits.collect::<String>());
        Ok(())
    }
}

fn is_valid(line: &str, processes: &OtherProcesses) -> Option<bool> {
    let environment: SortedMap<String, String> = serde_json::from_str(line).ok()?;
    let variable = |name: &str| environment.get(name).cloned();
    let meta = Process::meta_data();
    let given = Parameters::read(&meta, variable);
    let call = Call {
        action: Action::Validate,
        context: Context::read(Process::NAME, variable, &given).ok()?,
        parameters: Parameters::checked(&meta, given).ok()?,
        channel: Channel::new(None),
    };
    Some(validate(&call, processes).is_ok() && !call.channel.has_sent())
}
