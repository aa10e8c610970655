//! Measures how long a processor was withheld from real-time processes. Such a stall is not the
//! product's fault. A hypervisor causes it, and so does Linux, which gives ordinary processes 50 ms
//! in one piece when they have not run on a processor for most of a second.

use nix::sched::{CpuSet, sched_getaffinity};
use nix::unistd::Pid;
use std::cell::RefCell;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Beats every 2 ms. It answers each byte with its longest delay in microseconds, and ends with its input.
const PROGRAM: &str = "
import os, select, time
longest, last = 0, time.monotonic()
while True:
    asked = select.select([0], [], [], 0.002)[0]
    now = time.monotonic()
    longest, last = max(longest, now - last - 0.002), now
    if asked:
        if not os.read(0, 1):
            break
        print(int(longest * 1e6), flush=True)
        longest = 0
";
/// Above the daemons' own.
const PRIORITY: &str = "4";

/// Beats on each processor until it is dropped. It uses processes, because a thread would also wait
/// whenever the test forks.
#[derive(Debug)]
pub struct Metronome(RefCell<Vec<Child>>);

impl Metronome {
    /// # Panics
    /// Without the right to a real-time priority: it would measure its own place in the queue.
    #[must_use]
    pub fn start() -> Metronome {
        let allowed = sched_getaffinity(Pid::from_raw(0)).expect("this thread's processors");
        let processors = (0..CpuSet::count()).filter(|cpu| allowed.is_set(*cpu) == Ok(true));
        let metronome = Metronome(RefCell::new(processors.map(start_on).collect()));
        let _ = metronome.longest_stall();
        metronome
    }

    /// The longest stall of any processor since it was last asked.
    ///
    /// # Panics
    /// If it has ended.
    #[must_use]
    pub fn longest_stall(&self) -> Duration {
        self.0.borrow_mut().iter_mut().map(ask).max().unwrap_or_default()
    }
}

impl Drop for Metronome {
    fn drop(&mut self) {
        for child in self.0.get_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn start_on(processor: usize) -> Child {
    // The priority comes after the start, which would keep the daemons from a processor.
    let setup = format!(
        "import os; os.sched_setaffinity(0, [{processor}]); \
         os.sched_setscheduler(0, os.SCHED_RR, os.sched_param({PRIORITY}))"
    );
    let mut python = Command::new("python3");
    python.args(["-c", &(setup + PROGRAM)]).stdin(Stdio::piped()).stdout(Stdio::piped());
    python.spawn().expect("python3")
}

fn ask(child: &mut Child) -> Duration {
    let mut line = String::new();
    child.stdin.as_mut().expect("a pipe").write_all(b"?").expect("the metronome runs");
    BufReader::new(child.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("a line");
    Duration::from_micros(line.trim().parse().expect("the metronome has a real-time priority"))
}
