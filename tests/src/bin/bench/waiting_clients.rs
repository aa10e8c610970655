//! How soon 1,000 clients that wait for a reply get a reset, and that they hang without `reset_connections`.

use crate::setup::{self, ADDRESS, PORT, SLOW, TWO};
use crate::table::Table;
use crate::udp_client::Echo;
use crm_tests::namespaces::{Laboratory, Options, WaitingClients};
use std::time::{Duration, Instant};

const CLIENTS: usize = 1000;
const PATIENCE: Duration = Duration::from_secs(30);
const LISTED_AFTER_MS: u64 = 6_000;

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let hanging = [("never", false), ("on_stop", true)]
        .map(|(mode, dies)| std::thread::spawn(move || still_waiting(mode, dies)));
    let lab = found("on_stop");
    let moves: Vec<Duration> = (0..rounds).map(|_| planned_move(&lab)).collect();
    drop(lab);
    let mut lab = found("always");
    let (takeovers, resets): (Vec<_>, Vec<_>) = (0..rounds).map(|_| death(&mut lab)).unzip();
    table.times(
        "1,000 waiting clients: all reset after `crm migrate` began",
        &moves,
        Some(Duration::from_millis(200)),
    );
    table.times("  their node dies: the address answers after", &takeovers, None);
    table.times("  all are reset this much later", &resets, Some(Duration::from_millis(500)));
    let [moved, died] = hanging.map(|thread| thread.join().expect("a count") as f64);
    table.values("  still waiting 30 s after a move, with `never`", &[moved], "clients", None);
    table.values("  still waiting 30 s after a death, with `on_stop`", &[died], "clients", None);
}

fn found(mode: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let group = format!("{}    reset_connections: {mode}\n", setup::address_group("web"));
    lab.found(&setup::configuration(&lab, SLOW, "300ms", &group));
    lab
}

/// Returns the owner and its clients.
fn connect(lab: &Laboratory) -> (String, WaitingClients) {
    setup::wait_until_well(lab, "web");
    lab.beats("alpha", 3);
    let owner = setup::wait_until_well(lab, "web");
    let clients = WaitingClients::connect(lab, &owner, "0.0.0.0", ADDRESS, CLIENTS);
    lab.beats("alpha", 2);
    (owner, clients)
}

/// Carries out the fault. Returns when it began, and when the last client was reset.
fn time_resets(clients: &WaitingClients, fault: impl FnOnce()) -> (Instant, Instant) {
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| clients.resets(PATIENCE));
        let begun = Instant::now();
        fault();
        let resets = waiting.join().expect("the clients");
        assert_eq!(resets.len(), CLIENTS, "not every client was reset");
        (begun, resets[CLIENTS - 1])
    })
}

fn planned_move(lab: &Laboratory) -> Duration {
    let (owner, clients) = connect(lab);
    let (begun, reset) = time_resets(&clients, || migrate(lab, &owner));
    reset - begun
}

/// The time of the takeover, and from then to the last reset.
fn death(lab: &mut Laboratory) -> (Duration, Duration) {
    let (owner, clients) = connect(lab);
    // A burst overflows the queue of arrivals, so only the next listing has all connections.
    lab.beats(&owner, LISTED_AFTER_MS / SLOW.keepalive);
    let _server = setup::serve(lab, setup::other(&owner));
    let echo = Echo::start(lab.client_process(), setup::asked(PORT));
    let (begun, reset) = time_resets(&clients, || kill(lab, &owner));
    let back = echo.wait(ADDRESS, |answer| answer.from != owner).at;
    lab.power_on(&owner);
    lab.node_mut(&owner).start_daemon(&[]);
    (back - begun, reset.saturating_duration_since(back))
}

fn still_waiting(mode: &str, dies: bool) -> usize {
    let lab = found(mode);
    let (owner, clients) = connect(&lab);
    (if dies { kill } else { migrate })(&lab, &owner);
    lab.wait_running("web", setup::other(&owner));
    CLIENTS - clients.resets(PATIENCE).len()
}

fn migrate(lab: &Laboratory, owner: &str) {
    lab.node(owner).crm(&["migrate", "web", setup::other(owner)]);
}

fn kill(lab: &Laboratory, owner: &str) {
    lab.isolate(owner, 0, true);
    lab.power_off(owner);
}
