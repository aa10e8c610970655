//! A laboratory of nodes that are namespaces of this machine: network, mount, UTS and PID.
//!
//! Real daemons, real UDP, real addresses, mounts and processes. A killed node keeps the host's
//! kernel: this level shows takeover, not durability. Needs root. Nothing is left behind: every
//! namespace is anonymous and ends with the process that keeps it.

mod address_watch;
mod cleanup;
mod cpu_load;
mod disk;
mod freezer;
mod host_stalls;
mod ipmi;
mod laboratory;
mod link_faults;
mod node;
mod outages;
mod packet_injector;
mod pager;
mod probe;
mod redfish;
mod waiting_clients;
mod watchdog;
mod witness;

pub use address_watch::Holding;
pub use cpu_load::Busy;
pub use crm_sandbox::{FenceMode, NamespaceHolder};
pub use disk::Disk;
pub use host_stalls::Metronome;
pub use ipmi::IpmiBoards;
pub use laboratory::{Laboratory, Options, crm_program};
pub use link_faults::Rule;
pub use node::{Finished, Node};
pub use outages::{Outage, Part, draw_outages, switch_restarts};
pub use packet_injector::Radio;
pub use pager::{Page, Pager};
pub use probe::{Answer, Probe};
pub use redfish::RedfishStandIn;
pub use waiting_clients::{WaitingClients, in_network_of};
