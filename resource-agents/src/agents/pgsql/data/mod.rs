//! The files of a database: the data directory, the WAL, linked tablespaces and the side
//! directory. Nothing here needs a running server.

pub(super) mod control_file;
pub(super) mod datadir;
pub(super) mod disk_space;
pub(super) mod files;
pub(super) mod linked_data;
pub(super) mod own_files;
pub(super) mod segments;
pub(super) mod side_directory;
pub(super) mod wal_end;
