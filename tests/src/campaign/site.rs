//! What the campaign needs of a pair of machines and its client.

use super::step::Step;
use crm_collections::SortedSet;
use serde_json::Value;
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
    /// Between two checks of the machines. The client's pauses count as outages from two of them
    /// on.
    pub poll: Duration,
    /// How far the recorded outage of a fault may be from the client's.
    pub record_tolerance: Duration,
}

/// What may happen to a row that the server has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// The service keeps no rows.
    Stateless,
    Synchronous,
    /// The death of the primary loses the rows that its replica lacks. The primary itself may lack
    /// those of the last `unlogged`.
    Asynchronous {
        unlogged: Duration,
    },
}

/// The keys of the alerts that a recipient has got.
#[derive(Debug, Default)]
pub struct Alerts {
    /// Of each one that reported a problem, oldest first.
    pub fired: Vec<String>,
    /// Of those without a resolution.
    pub open: Vec<String>,
}

/// A pair that serves a client.
pub trait Site: Sized + 'static {
    /// The groups that the client needs. The first one has the data.
    const GROUPS: &[&str];
    /// The most steps that follow a fault before it is repaired.
    const OVERLAPS: usize;
    /// Whether [`Site::rows`] shows exactly the rows of a standby that works.
    const HAS_READABLE_STANDBY: bool;

    fn steps(&self) -> Vec<Step<Self>>;

    fn times(&self) -> Times;

    fn replication(&self) -> Replication;

    fn is_on(&self, node: usize) -> bool;

    /// Boots a machine, and starts its daemon.
    fn power_on(&mut self, node: usize);

    fn power_off(&mut self, node: usize);

    /// Runs a shell script, and returns its exit code and output, unless the machine is off.
    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)>;

    /// The acknowledgements since the last call.
    fn take_writes(&mut self) -> Vec<Write>;

    /// Further rows that must be kept, such as those that another session has read.
    fn take_other_rows(&mut self) -> Vec<Write> {
        Vec::new()
    }

    /// The rows of a node's copy, also if its server is stopped or its machine is off. Returns
    /// nothing if the copy is unusable, as in the middle of a resync.
    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>>;

    /// Ends the faults of the site's own steps.
    fn heal(&mut self) {}

    /// Does what only this site needs of the operator. `status` is that of the owner.
    ///
    /// # Errors
    /// What still keeps the pair from being whole.
    fn repair(&mut self, _owner: usize, _status: &Value) -> Result<(), String> {
        Ok(())
    }

    /// Whether this RISK of the status belongs to the site.
    fn expects(&self, _problem: &Value) -> bool {
        false
    }

    /// Empty for a site without a recipient.
    fn alerts(&mut self) -> Alerts {
        Alerts::default()
    }

    /// What the daemon and the server have logged, over all boots.
    fn log(&self, node: usize) -> String;
}
