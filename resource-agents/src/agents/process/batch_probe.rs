//! Finds out in one call which of many `process` resources are absent from this node. The daemon
//! uses this when their initial probes queue up, and calls `status` only for the others.

use crm_collections::SortedMap;

use crate::agents::Agent;
use crate::contract::{Action, Call, Context, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::supervised::record::Record;

/// The name of this internal agent, which cannot be used in `cluster.yaml`.
pub const NAME: &str = "crm-survey";
/// Its parameter: one `GROUP/RESOURCE` per line.
pub const RESOURCES: &str = "resources";
/// The result attribute, with one digit per line: 1 if `status` would report "not running".
pub const ABSENT: &str = "absent";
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
                Parameter::new(RESOURCES, Kind::String, "GROUP/RESOURCE lines").required(),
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
        let all: Vec<Context> = call.parameters.required(RESOURCES)?.lines().map(context).collect();
        let digits =
            Record::are_absent(&all)?.into_iter().map(|absent| if absent { '1' } else { '0' });
        call.channel.attribute(ABSENT, digits.collect::<String>());
        Ok(())
    }
}
