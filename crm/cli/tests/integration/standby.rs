//! `crm standby` and `crm online`, where a node is missing.

use crate::support::{Machine, said};
use std::io::Write;

const WEB: &str = "  web: {prefer: alpha, resources: [ocf:test:switch]}\n";

/// `crm standby alpha` on a terminal, on which the operator types `answer`.
fn standby_on_terminal(machine: &Machine, answer: &str) -> std::process::Output {
    let terminal = nix::pty::openpty(None, None).expect("a terminal");
    let mut keys = std::fs::File::from(terminal.master);
    writeln!(keys, "{answer}").expect("typed");
    let screen = terminal.slave.try_clone().expect("a descriptor");
    let mut command = machine.command();
    command.args(["standby", "alpha"]).stdin(terminal.slave).stdout(screen).output().expect("crm")
}

#[test]
fn standby_of_the_last_node_prompts_on_a_terminal_and_warns_a_script() {
    let (alpha, mut beta) = Machine::pair(WEB, true);
    alpha.wait_for("web", "running  alpha");
    beta.kill();
    alpha.wait("beta is off", |alpha| said(&alpha.crm(&["status"])).contains("node beta is off"));
    assert!(alpha.crm(&["standby", "beta"]).status.success());
    let online = alpha.crm(&["online", "beta"]);
    assert!(online.status.success() && said(&online).contains("not back yet"), "{}", said(&online));

    let refused = standby_on_terminal(&alpha, "n");
    assert_eq!(refused.status.code(), Some(3), "{}", said(&refused));
    assert!(said(&refused).contains("web will be DOWN. Continue anyway?"), "{}", said(&refused));
    assert!(!said(&alpha.crm(&["status"])).contains("standby"));

    let script = alpha.crm(&["standby", "alpha"]);
    assert!(script.status.success(), "{}", said(&script));
    assert!(said(&script).contains("web will be DOWN"), "{}", said(&script));
}

#[test]
fn standby_does_not_prompt_if_another_node_can_take_the_groups() {
    let (alpha, _beta) = Machine::pair(WEB, true);
    alpha.wait_for("web", "running  alpha");
    let moved = standby_on_terminal(&alpha, "n");
    assert!(moved.status.success() && !said(&moved).contains("DOWN"), "{}", said(&moved));
    alpha.wait_for("web", "running  beta");
}
