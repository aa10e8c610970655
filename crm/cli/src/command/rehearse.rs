//! `crm verify`, `crm replay` and `crm simulate`: test a configuration under faults by running the real cluster logic on virtual time. The local
//! daemon is only asked how long the fencing devices take.

use crate::agent_catalog::Installed;
use crate::args::{NodePaths, Replay, Simulate, Verify};
use crate::fence_timings;
use crate::output::{Failure, Output, read_file, say};
use crm_api::Exit;
use crm_config::Severity;
use crm_core::types::time::Span;
use crm_sim::rehearse::{self, Moment, Order, Progress, Subject, Token};
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

pub(crate) fn verify(
    place: &NodePaths,
    args: &Verify,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let subject = timed(place, subject(place, args.file.as_deref())?, args.device_time)?;
    if let Some(name) = rehearse::unknown_fault(&subject, &args.accept) {
        let hint =
            "use the name in brackets after a fault that exceeds `max_outage`, or its beginning";
        return Err(Failure::usage(format!("--accept: there is no fault {name}"), hint));
    }
    let workers = args.workers.map_or_else(processors, usize::from);
    let order = Order {
        tries: args.seeds,
        from: args.from,
        pairs: args.pairs,
        time: args.pairs.is_none().then_some(args.time),
        workers,
    };
    let bar = ProgressBar::new();
    let report = rehearse::verify(&subject, &order, &|progress| bar.show(progress));
    bar.clear();
    let report = report.map_err(Failure::failed)?;
    let max_outage = rehearse::outage_limits(&subject, &report, &args.accept);
    if args.json {
        output.json(&Verified { report: &report, max_outage: &max_outage })?;
    } else {
        output.text(&rehearse::draw(&report))?;
        max_outage.iter().try_for_each(|limit| output.line(limit))?;
    }
    let passed = report.kept && max_outage.iter().all(|limit| limit.met);
    Ok(if passed { Exit::Done } else { Exit::Failed })
}

/// The output of `crm verify --json`.
#[derive(serde::Serialize)]
struct Verified<'a> {
    #[serde(flatten)]
    report: &'a rehearse::Report,
    max_outage: &'a [rehearse::OutageLimit],
}

pub(crate) fn replay(
    place: &NodePaths,
    args: &Replay,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let token = Token::parse(&args.token).map_err(|error| Failure::usage(error, ""))?;
    let subject = subject(place, args.file.as_deref())?.with_devices_act(token.devices_act);
    if token.digest != subject.digest {
        say("note: the run was found with a different file, so the replay may differ");
    }
    let case = token.case(&subject).map_err(|error| Failure::refused(error, ""))?;
    let (moments, trial) =
        rehearse::replay(&subject, &case, args.packets).map_err(Failure::failed)?;
    output.line(format!("{}, seed {}", case.words(&subject), case.seed))?;
    let steps = !args.all && output.is_terminal() && io::stdin().is_terminal();
    print_timeline(&moments, steps, output)?;
    for broken in &trial.broken {
        let promise = broken.invariant.replace('_', " ");
        output.line(format!("a guarantee was violated: {promise}: {}", broken.detail))?;
    }
    Ok(Exit::Done)
}

pub(crate) fn simulate(
    place: &NodePaths,
    args: &Simulate,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let events = match args.events.strip_prefix('@') {
        Some(path) => read_file(Path::new(path))?,
        None => args.events.clone(),
    };
    let subject = timed(place, subject(place, args.file.as_deref())?, args.device_time)?;
    let lasts = args.lasts.map(|lasts| u64::try_from(lasts.as_micros()).unwrap_or(u64::MAX));
    let told = rehearse::simulate(&subject, &events, args.seed, lasts, args.packets);
    let moments = told.map_err(|error| Failure::of(Exit::Usage, error))?;
    print_timeline(&moments, false, output)?;
    Ok(Exit::Done)
}

/// Loads the configuration, with the same errors as `crm check`.
fn subject(place: &NodePaths, file: Option<&Path>) -> Result<Subject, Failure> {
    let path: PathBuf = file.map_or_else(|| place.cluster_file(), Path::to_path_buf);
    let text = crate::config_file::read(place, file)?;
    let in_force = crate::config_file::in_force(place);
    let described = crm_config::with_meta_data(&text, &in_force, &Installed);
    Subject::new(&described).map_err(|_| {
        let checked = crm_config::check(&path.display().to_string(), &text, &Installed);
        let errors = checked.diagnostics.iter().filter(|d| d.severity == Severity::Error);
        let lines: Vec<String> = errors.map(|diagnostic| diagnostic.one_line()).collect();
        let reason = if lines.is_empty() { path.display().to_string() } else { lines.join("\n") };
        Failure::new(
            Exit::Failed,
            reason,
            format!("crm check {} shows where each error is", path.display()),
        )
    })
}

/// Sets the fencing devices' power-off time: the given one, or else the one that this node's cluster has measured.
fn timed(place: &NodePaths, subject: Subject, given: Option<Duration>) -> Result<Subject, Failure> {
    let Some(given) = given else {
        let snapshot = fence_timings::snapshot(place, &subject.cluster);
        return Ok(subject.with_devices_act(snapshot.as_ref().and_then(fence_timings::devices_act)));
    };
    let given = Span::micros(u64::try_from(given.as_micros()).unwrap_or(u64::MAX));
    let timeouts = subject.cluster.fencing.all_devices().map(|device| device.timeout);
    let Some(timeout) = timeouts.min() else {
        return Err(Failure::usage("--device-time needs a file with fencing devices", ""));
    };
    if given < Span::millis(1) || given >= timeout {
        return Err(Failure::usage(
            format!("expected a --device-time of at least 1ms and below {timeout}, found {given}"),
            if given >= timeout {
                "a device that takes as long as its `timeout` has failed; raise the `timeout` in the file"
            } else {
                "write the unit too, as in 300ms"
            },
        ));
    }
    Ok(subject.with_devices_act(Some(given)))
}

/// Prints a timeline. With `steps`, waits for Enter before each important moment.
fn print_timeline(moments: &[Moment], steps: bool, output: &mut Output) -> Result<(), Failure> {
    for moment in moments {
        if steps && moment.weighty {
            let _ = write!(io::stderr().lock(), "-- Enter to continue, q to quit --");
            let mut line = String::new();
            let read = io::stdin().lock().read_line(&mut line)?;
            if read == 0 || line.trim() == "q" {
                return Ok(());
            }
        }
        output.line(moment)?;
    }
    Ok(())
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// A progress bar on standard error, shown only on a terminal.
struct ProgressBar {
    terminal: bool,
    shown: Mutex<Option<Instant>>,
    began: Instant,
}

impl ProgressBar {
    fn new() -> ProgressBar {
        let terminal = io::stderr().is_terminal();
        ProgressBar { terminal, shown: Mutex::new(None), began: Instant::now() }
    }

    fn show(&self, progress: Progress) {
        let Ok(mut shown) = self.shown.lock() else { return };
        if !self.terminal || shown.is_some_and(|at| at.elapsed() < BAR_REFRESH) {
            return;
        }
        *shown = Some(Instant::now());
        let Progress { pairs, done, all } = progress;
        let filled = done.min(all) * BAR_WIDTH / all.max(1);
        let bar = format!("{}{}", "#".repeat(filled), ".".repeat(BAR_WIDTH - filled));
        let what = if pairs { "pairs of faults" } else { "single faults" };
        let seconds = self.began.elapsed().as_secs();
        let _ = write!(io::stderr().lock(), "\r[{bar}] {what}: {done} of {all}, {seconds}s\x1b[K");
    }

    fn clear(&self) {
        if self.terminal {
            let _ = write!(io::stderr().lock(), "\r\x1b[K");
        }
    }
}

const BAR_WIDTH: usize = 30;
const BAR_REFRESH: Duration = Duration::from_millis(100);
