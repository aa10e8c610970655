//! A client that writes numbered rows through the cluster's address, and notes who served them.

use super::Database;
use crate::support::WEB;
use crm_tests::namespaces::in_network_of;
use crm_tests::ordinary_days::Write;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(100);

/// A connection, which writes the row with a given number.
pub(crate) type Session = Box<dyn FnMut(u64) -> io::Result<()>>;

#[derive(Default)]
struct Shared {
    writes: Vec<Write>,
    /// The first process of each node that is on.
    processes: [Option<i32>; 2],
}

/// Writes until it is dropped.
pub(super) struct Client(Arc<Mutex<Shared>>);

impl Client {
    pub(super) fn start(database: &impl Database) -> Client {
        let client = Client(Arc::default());
        let (shared, connect) = (Arc::downgrade(&client.0), database.connector());
        let process = database.lab().client_process();
        std::thread::spawn(move || in_network_of(process, move || write_rows(&shared, connect)));
        client
    }

    pub(super) fn set_process(&self, node: usize, process: Option<i32>) {
        self.0.lock().expect("the client").processes[node] = process;
    }

    pub(super) fn take_writes(&self) -> Vec<Write> {
        std::mem::take(&mut self.0.lock().expect("the client").writes)
    }
}

fn write_rows(shared: &Weak<Mutex<Shared>>, connect: impl Fn() -> io::Result<Session>) {
    let (mut row, mut interruptions, mut kept) = (0, 0, None);
    while let Some(shared) = shared.upgrade() {
        row += 1;
        let open = || -> io::Result<_> {
            let session = connect()?;
            let processes = shared.lock().expect("the client").processes;
            let node = processes.iter().position(|process| process.is_some_and(has_address));
            Ok((session, node.ok_or(ErrorKind::TimedOut)?))
        };
        let written = kept.take().map_or_else(open, Ok).and_then(|(mut session, node)| {
            session(row)?;
            kept = Some((session, node));
            Ok(node)
        });

        match written.map_err(|error| error.kind()) {
            Ok(node) => {
                let (instance, at) = (format!("{interruptions}"), Instant::now());
                shared.lock().expect("the client").writes.push(Write { row, node, instance, at });
            }
            // A server that is slow, or waits for its standby, has not been stopped.
            Err(ErrorKind::TimedOut | ErrorKind::WouldBlock) => {}
            Err(_) => interruptions += 1,
        }
        std::thread::sleep(PAUSE);
    }
}

fn has_address(process: i32) -> bool {
    let routes = std::fs::read_to_string(format!("/proc/{process}/net/fib_trie"));
    routes.is_ok_and(|routes| routes.contains(&format!(" {WEB}\n")))
}
