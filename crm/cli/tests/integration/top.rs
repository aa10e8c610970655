//! `crm top` in a real terminal: tmux, with a server of its own.

use crate::support::{Machine, PATIENCE, said};
use std::process::Command;

struct Terminal<'a>(&'a std::path::Path);

impl Terminal<'_> {
    fn tmux(&self) -> Command {
        let mut tmux = Command::new("tmux");
        tmux.args(["-u", "-f", "/dev/null", "-S"]).arg(self.0.join("tmux")).env_remove("TMUX");
        tmux
    }

    fn run(&self, arguments: &[&str]) -> String {
        let output = self.tmux().args(arguments).output().expect("the package tmux");
        assert!(output.status.success(), "{arguments:?}: {}", said(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn shows(&self, what: &str, met: impl Fn(&[&str]) -> bool) {
        let until = std::time::Instant::now() + PATIENCE;
        loop {
            let screen = self.run(&["capture-pane", "-p"]);
            if met(&screen.lines().collect::<Vec<_>>()) {
                return;
            }
            assert!(std::time::Instant::now() < until, "waited for {what}\n{screen}");
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }
}

impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        let _ = self.tmux().arg("kill-server").output();
    }
}

fn has(rows: &[&str], text: &str) -> bool {
    rows.iter().any(|row| row.contains(text))
}

#[test]
fn top_fits_scrolls_keeps_problems_on_top_outlives_the_daemon_and_quits() {
    let group = |n: u32| format!("  g{n:02}: {{resources: [ocf:test:switch: {{id: g{n}}}]}}\n");
    let mut machine = Machine::start(&(0..20).map(group).collect::<String>());
    assert!(machine.crm(&["start", "--all"]).status.success());
    let home = machine.home.to_path_buf();
    let terminal = Terminal(&home);
    let script = "before=$(stty -g); \"$0\" top; echo \"exit $?\"; [ $before = $(stty -g) ] && echo restored; read line";
    let mut tmux = terminal.tmux();
    tmux.args(["new", "-d", "-x", "80", "-y", "24", "sh", "-c", script, env!("CARGO_BIN_EXE_crm")]);
    assert!(tmux.env("CRM_RUN", home.join("run")).status().expect("the package tmux").success());

    let fills = |rows: &[&str], width: usize, height: usize| {
        let is_rule = |row: &&str| row.contains('─') && row.chars().count() + 1 >= width;
        rows.len() == height && rows[height - 1].contains("q quit") && rows.iter().any(is_rule)
    };
    terminal.shows("a quiet cluster", |rows| {
        fills(rows, 80, 24) && has(rows, "  g00 ") && !has(rows, "  g19 ")
    });
    terminal.run(&["send-keys", "End"]);
    terminal.shows("the last group", |rows| has(rows, "  g19 ") && !has(rows, "  g00 "));

    machine.write("broken", "");
    machine.crm(&["restart", "g03", "--no-wait"]);
    let problem_on_top = |rows: &[&str]| rows[0].contains("DOWN") && has(&rows[1..4], "g03");
    terminal.shows("the problem", problem_on_top);
    for (width, height) in [(130, 50), (3, 2), (50, 12), (80, 24)] {
        terminal.run(&["resize-window", "-x", &width.to_string(), "-y", &height.to_string()]);
        terminal.shows("the new size", |rows| {
            height == 2 || fills(rows, width, height) && problem_on_top(rows)
        });
    }

    assert!(machine.crm(&["keep"]).status.success());
    terminal.shows("that the state is unknown", |rows| rows[0].contains("UNKNOWN"));
    machine.start_again();
    machine.crm(&["maintenance", "on"]);
    terminal.shows("the next daemon's events", |rows| {
        let events = rows.iter().position(|row| row.contains("Events")).unwrap_or(rows.len());
        !rows[0].contains("UNKNOWN") && has(&rows[events..], "maintenance")
    });

    terminal.run(&["send-keys", "q"]);
    terminal.shows("the shell", |rows| {
        has(rows, "exit 0") && has(rows, "restored") && !has(rows, "q quit")
    });
}
