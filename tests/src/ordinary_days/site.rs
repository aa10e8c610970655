//! What the operator and the judge need of a pair of machines and its client.

use crm_collections::SortedSet;
use std::time::{Duration, Instant};

/// A node is an index into these names.
pub const NAMES: [&str; 2] = ["alpha", "beta"];

/// A numbered row that the server has acknowledged to the client.
#[derive(Clone, Debug)]
pub struct Write {
    pub row: u64,
    pub node: usize,
    /// Changes whenever the service has been stopped, but not when it has only been slow.
    pub instance: String,
    pub at: Instant,
}

/// The times of the site's configuration, and the speed of its machines.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// `deadtime`, the wait in a tie, and the fencing.
    pub detection: Duration,
    pub initdead: Duration,
    /// For the stop and the start of the resources, which the documented times leave out.
    pub resources: Duration,
    /// Between two checks of the machines.
    pub poll: Duration,
}

/// A pair that serves a client. Its configuration includes [`super::REBOOT_YAML`], and its daemons
/// were started by [`super::start_daemon`].
pub trait Site {
    fn times(&self) -> Times;

    /// Whether the death of the primary may lose the rows that it has acknowledged last.
    fn is_asynchronous(&self) -> bool;

    fn is_on(&self, node: usize) -> bool;

    /// Boots a machine, and starts its daemon.
    fn power_on(&mut self, node: usize);

    fn power_off(&mut self, node: usize);

    /// Runs a shell script, and returns its exit code and output, unless the machine is off.
    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)>;

    /// What a shutdown does after the daemon has ended.
    fn shutdown_script(&self) -> String {
        String::new()
    }

    fn backup_script(&self) -> String;

    /// Writes enough on the serving node to leave a replica seconds behind.
    fn bulk_load_script(&self) -> String;

    /// The acknowledgements since the last call.
    fn take_writes(&mut self) -> Vec<Write>;

    /// The rows of a node's copy, also if its server is stopped or its machine is off. Returns
    /// nothing if the copy is unusable, as in the middle of a resync.
    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>>;

    /// What the daemon and the server have logged, over all boots.
    fn log(&self, node: usize) -> String;
}
