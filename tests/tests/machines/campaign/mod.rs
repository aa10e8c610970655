//! The sites of the campaign in virtual machines. A power cut here loses what a guest has not
//! flushed.

mod accounts;
mod alertmanager;
mod both_active;
mod drbd;
mod drbd_repair;
mod drbd_steps;
mod mariadb;
mod sql_client;
mod volume_file;

use crm_tests::campaign::Outcome::Serves;
use crm_tests::campaign::{NAMES, Side, Site, Step, Times, Write};
use crm_tests::machines::records::RecordClient;
use crm_tests::machines::{Laboratory, Machine};
use std::time::Duration;

/// `resources` is in seconds. The configurations have a `deadtime` of at most 6 s.
pub(crate) fn times(resources: u64) -> Times {
    Times {
        detection: Duration::from_secs(12),
        initdead: Duration::from_secs(20),
        resources: Duration::from_secs(resources),
        poll: Duration::from_secs(1),
        record_tolerance: Duration::from_secs(5),
    }
}

fn run(machine: &mut Machine, script: &str) -> Option<(i32, String)> {
    let output = machine.run_within(script, Duration::from_secs(40)).ok()?;
    Some((output.code, output.text))
}

/// The acknowledgements after the first `taken`.
pub(crate) fn new_records(client: &RecordClient, taken: &mut usize) -> Vec<Write> {
    let new = client.acknowledgements().split_off(*taken);
    *taken += new.len();
    Vec::from_iter(new.into_iter().map(|ack| Write {
        row: ack.number as u64,
        node: usize::from(ack.node == NAMES[1]),
        instance: ack.instance,
        at: ack.received,
    }))
}

/// The numbers in the record server's file, or on a disk that holds it.
pub(crate) fn records(bytes: &[u8]) -> crm_collections::SortedSet<u64> {
    let number = |line: &[u8]| {
        let end = line.iter().take(20).position(|byte| *byte == b';')?;
        std::str::from_utf8(&line[..end]).ok()?.parse().ok()
    };
    bytes.split(|byte| *byte == b'\n').filter_map(number).collect()
}

pub(crate) fn heal_links(lab: &Laboratory) {
    (0..2).for_each(|link| lab.link(link).heal());
}

/// The client still reaches both nodes, and one of them must be fenced.
fn cut_all_links<S: Site>(lab: fn(&S) -> &Laboratory) -> Step<S> {
    Step::<S>::new("cut of all links", Side::Owner, Serves, move |it, _| {
        (0..2).for_each(|link| lab(&it.site).link(link).cut_both(NAMES[0], NAMES[1]));
        if !it.is_calm() {
            return Ok(());
        }
        it.wait("one node is fenced", |it| it.site.is_on(0) != it.site.is_on(1))
    })
}
