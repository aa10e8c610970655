//! A daemon whose processor stalls continues on another one.

use super::support::{A_WHILE, HEARTBEAT, TWO, say, wait_whole, without_device};
use crm_tests::namespaces::{Laboratory, Options};
use nix::sched::{CpuSet, sched_getaffinity};
use nix::unistd::Pid;
use std::time::Duration;

const SHORT: &str =
    "heartbeat: {keepalive: 50ms, warntime: 400ms, deadtime: 500ms, initdead: 5s}\n";

/// A stand-in for a host that withholds a processor. The event loop is bound to one, which this program then keeps for itself.
/// It ends when the loop may use all processors again, and fails after two seconds.
const WITHHOLD: &str = "
import os, sys, time
loop, processor = int(sys.argv[1]), int(sys.argv[2])
allowed = os.sched_getaffinity(loop)
os.sched_setaffinity(0, {processor})
os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(4))
os.sched_setaffinity(loop, {processor})
begun = time.monotonic()
while os.sched_getaffinity(loop) != allowed:
    if time.monotonic() > begun + 2:
        sys.exit('the event loop stays on its processor')
print(round((time.monotonic() - begun) * 1000))
";

fn stall_monitors(lab: &Laboratory, daemon: &str) -> usize {
    let names = lab.node("alpha").run("sh", &["-c", &format!("cat /proc/{daemon}/task/*/comm")]);
    names.stdout.lines().filter(|name| *name == "crmd-stall-mon").count()
}

fn apply(lab: &Laboratory, config: &str) {
    std::fs::write(lab.node("alpha").etc("cluster.yaml"), config).expect("a file");
    lab.node("alpha").crm(&["apply", "--yes"]);
}

#[test]
fn with_a_short_dead_time_the_event_loop_leaves_a_stalled_processor() {
    let allowed = sched_getaffinity(Pid::from_raw(0)).expect("the own processors");
    let mut processors = (0..CpuSet::count()).filter(|number| allowed.is_set(*number) == Ok(true));
    let ends = [processors.next(), processors.next_back()].map(|it| it.expect("two processors"));
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let usual = without_device(&lab, "").replace("groups:\n", "");
    lab.found(&usual);
    wait_whole(&lab);
    let daemon = lab.node("alpha").daemon_pid().expect("a daemon").to_string();
    assert_eq!(stall_monitors(&lab, &daemon), 0);

    apply(&lab, &usual.replace(HEARTBEAT, SHORT));
    lab.wait("two stall monitors", Duration::from_secs(10), |lab| {
        stall_monitors(lab, &daemon) == 2
    });
    for processor in ends {
        let arguments = ["-c", WITHHOLD, &daemon, &processor.to_string()];
        let done = lab.node("alpha").run("python3", &arguments);
        assert_eq!(done.stderr, "");
        say(format!("the loop left processor {processor} after {} ms", done.stdout.trim()));
        lab.beats("beta", A_WHILE);
    }
    assert!(!lab.logs().contains("peer-lost"), "{}", lab.logs());

    apply(&lab, &usual);
    lab.wait("no stall monitors", Duration::from_secs(10), |lab| stall_monitors(lab, &daemon) == 0);
}
