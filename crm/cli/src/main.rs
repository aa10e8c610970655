//! One executable for `crm`, `crmd` and the built-in agents. The name under which it is called
//! selects the program.

use std::process::ExitCode;

fn main() -> ExitCode {
    crm_cli::main()
}
