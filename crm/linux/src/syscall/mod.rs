//! Safe wrappers for the system calls that neither the standard library nor `nix` offers safely.

mod command;
mod credentials;
mod devices;
mod files;
mod fork;
mod memory;
mod scheduling;

pub(crate) use command::{close_others_on_exec, reset_signals};
pub use command::{enter_cgroup, give_channel, inherited_channel, rename_host, set_apart};
pub use credentials::{Credentials, become_user, with_rights_of};
pub use devices::{
    WatchdogInfo, bind_packet_socket, flush_block_device, watchdog_info, watchdog_margin,
};
pub use files::{Location, StableFd, attribute, locate, register, set_attribute};
pub use fork::{detach, fork};
pub use memory::{heap_in_use, keep_memory_private, keep_one_heap};
pub use scheduling::{
    highest_ordinary_priority, ordinary_priority, passing_on_priority, round_robin,
};

/// The descriptor on which an agent reports to the daemon.
const CHANNEL: i32 = 3;
