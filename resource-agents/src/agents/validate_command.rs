//! Runs the `validate` command of a resource, whatever the action.

use std::io::Write;
use std::process::Command;

use crate::contract::{Agent, Call, Failure, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::child;

const OUTPUT_BYTES_MAX: u64 = 8192;

pub(crate) struct ValidateCommand;

impl Agent for ValidateCommand {
    const NAME: &str = "validate-command";
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "The test of a server's configuration".to_owned(),
            long_description: "Implements `validate` of a resource.".to_owned(),
            parameters: vec![Parameter::new("command", Kind::String, "A shell command").required()],
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        let script = format!("exec 2>&1; {}", call.parameters.required("command")?);
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script]).current_dir("/");
        let (finished, output) =
            child::run_for_output(&mut shell, call.context.deadline, OUTPUT_BYTES_MAX)
                .map_err(|error| Failure::system("cannot run its `validate` command", &error))?;
        if finished.succeeded() {
            return Ok(());
        }

        // On a standby, the daemon looks in it for paths that exist only where the group runs.
        let _ = writeln!(std::io::stderr(), "{output}");
        let why = crm_linux::error_line::first_error(&output).unwrap_or_else(|| finished.summary());
        Err(Failure::configured(format!("its `validate` command failed: {why}")))
    }
}
