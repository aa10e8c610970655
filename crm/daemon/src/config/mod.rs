//! The files in `/etc/crm`: reading `cluster.yaml`, noticing edits and keeping it current.

pub(crate) mod config_watch;
pub(crate) mod parse_cache;
pub(crate) mod revision_texts;
pub(crate) mod revisions;
pub(crate) mod unapplied_config;
