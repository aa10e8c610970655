//! A client that writes numbered rows through the cluster's address, and notes who served them. A
//! second session may keep reading the newest row, which may still wait for its acknowledgement.

use crate::support::WEB;
use crm_tests::campaign::Write;
use crm_tests::namespaces::{Laboratory, in_network_of};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(50);

/// A connection. It gets the number of a new row, and returns the row that the server has shown.
pub(super) type Session = Box<dyn FnMut(u64) -> io::Result<u64>>;
pub(super) type Connector = Box<dyn Fn() -> io::Result<Session> + Send>;

#[derive(Default)]
struct Shared {
    writes: Vec<Write>,
    /// The first process of each node that is on.
    processes: [Option<i32>; 2],
}

/// Works until it is dropped.
pub(super) struct Client(Arc<Mutex<Shared>>);

impl Client {
    pub(super) fn start(lab: &Laboratory, connect: Connector) -> Client {
        let client = Client(Arc::default());
        let (shared, process) = (Arc::downgrade(&client.0), lab.client_process());
        std::thread::spawn(move || in_network_of(process, move || ask(&shared, &connect)));
        client
    }

    pub(super) fn set_process(&self, node: usize, process: Option<i32>) {
        self.0.lock().expect("the client").processes[node] = process;
    }

    pub(super) fn take_writes(&self) -> Vec<Write> {
        std::mem::take(&mut self.0.lock().expect("the client").writes)
    }
}

fn ask(shared: &Weak<Mutex<Shared>>, connect: &Connector) {
    let (mut number, mut interruptions, mut kept) = (0, 0, None);
    while let Some(shared) = shared.upgrade() {
        number += 1;
        let open = || -> io::Result<_> {
            let session = connect()?;
            let processes = shared.lock().expect("the client").processes;
            let node = processes.iter().position(|process| process.is_some_and(has_address));
            Ok((session, node.ok_or(ErrorKind::TimedOut)?))
        };
        let answer = kept.take().map_or_else(open, Ok).and_then(|(mut session, node)| {
            let row = session(number)?;
            kept = Some((session, node));
            Ok((row, node))
        });

        match answer.map_err(|error| error.kind()) {
            Ok((row, node)) => {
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
