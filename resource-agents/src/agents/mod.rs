//! The built-in agents, one folder or file each. To add one, implement `Agent` and name it in
//! `builtin.rs`.

pub(crate) mod apache;
pub mod drbd;
pub(crate) mod filesystem;
mod group_processes;
pub mod hook;
pub(crate) mod mysql;
pub(crate) mod nfs;
pub(crate) mod observe;
pub mod ocf;
pub(crate) mod oracle;
pub(crate) mod pgsql;
pub(crate) mod process;
pub(crate) mod redis;
pub(crate) mod samba;
pub mod systemd;
pub(crate) mod tomcat;
pub(crate) mod validate_command;
pub(crate) mod vip;

pub use crate::supervised::environment::read_configured_file;
