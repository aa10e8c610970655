//! Replaces this node's data with a copy of the primary's.
//!
//! The copy is made in `.crm/new`, while the old data stay as they are. The directory's name then
//! tells how far the exchange has come, so that the next start can finish it after a crash.

mod copy_backoff;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use super::backup::memory_tables;
use super::backup::receive::Source;
use super::binlog::gtids::Gtids;
use super::follow::{self, Primary};
use super::options::engine_files::EngineFiles;
use super::options::server_options::ServerOptions;
use super::side_directory::{self, SideDirectory};
use super::{Server, divergence, lost_writes};
use crate::agents::filesystem::check_on_mount;
use crate::agents::mysql::datadir;
use crate::contract::{Failure, Outcome};
use crate::replicated::{Database, actions, create_parent, unix_time};

const NEW: &str = "new";
/// The copy is complete, and the old files are being moved away.
const COMPLETE: &str = "complete";
/// The new files are being moved into the data directory.
const PLACING: &str = "placing";
/// An interrupted copy while it is deleted, so that nothing can complete a part of it.
const DISCARDED: &str = "discarded";
/// The old files, until it is decided what becomes of them.
const OLD: &str = "old";
/// In a copy on which no server has run yet: the GTIDs at which it ends.
const POSITION: &str = "crm-copied-at";
/// Marks such a copy too, if its tables already hold its position. It is only read.
const OLD_LOGS: &str = "old-logs";
/// A file that goes to another filesystem shows progress after so many bytes.
const STEP_BYTES: u64 = 64 << 20;

/// What becomes of the old data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OldData {
    /// They have nothing that is not elsewhere too.
    Discard,
    Keep,
}

pub(super) fn is_half_placed(side: &SideDirectory) -> bool {
    [COMPLETE, PLACING].into_iter().any(|name| side.join(name).exists())
}

/// For a stopped server: takes a copy if an operator has asked for it, or if there are no data.
pub(super) fn take_if_due(server: &Server<'_>, primary: &str) -> Outcome {
    let (context, instance, side) = (&server.call.context, &server.instance, server.side()?);
    instance.mount.iter().try_for_each(|mount| check_on_mount(mount, &instance.datadir))?;
    if is_half_placed(&side) {
        place(server, &side, OldData::Keep)?;
    }

    let request = context.roles.renew.as_ref().filter(|it| side.renewed().as_ref() != Some(it));
    let why = match request {
        Some(_) => "an operator has asked for it",
        None if datadir::holds_a_database(&instance.datadir) => return Ok(()),
        None if server.has_ocf_name => {
            return Err(Failure::installed(format!(
                "its data directory is empty, so {}",
                server.advice()
            )));
        }
        None => "its data directory is empty",
    };

    let primary = Primary::ask(server, primary)?;
    let (follows, checked) = side.followed();
    if follows.is_some() {
        // The old data are kept, so nothing is lost if its log cannot be read.
        let shared =
            primary.promotion.gtids().unwrap_or_default().merged(&checked.unwrap_or_default());
        let _ = lost_writes::keep(server, &side, &shared);
    }
    take(server, &primary, why, OldData::Keep)
}

/// Leaves the server running as a replica.
pub(super) fn take(
    server: &Server<'_>,
    primary: &Primary<'_>,
    why: &str,
    old_data: OldData,
) -> Outcome {
    let (call, side) = (server.call, server.side()?);
    copy_backoff::check(server)?;
    call.channel.progress(format!("takes a new copy from {}, because {why}", primary.node));
    create_parent(&side.datadir.join(side_directory::NAME), &side.owner)?;
    let new = side.join(NEW);
    side.work("remove an unfinished copy", || {
        let _ = fs::remove_file(side.join(OLD_LOGS));
        remove(&new)
    })?;

    let source = Source::examine(server, primary.node)?;
    if server.process()?.is_some() {
        server.shut_down()?;
    }
    super::binlog::kept_logs::keep(server, &side);
    let copy = || {
        side.work("prepare a new copy", || fs::create_dir_all(&new))?;
        let copied = source.copy_to(&side, &new)?;
        let of_copy = SideDirectory { datadir: new.clone(), owner: side.owner.clone() };
        of_copy.note_followed(&primary.promotion, Some(&Gtids::default()))?;
        call.context.roles.renew.iter().try_for_each(|request| of_copy.note_renewed(request))?;
        let gtids = primary.promotion.gtids().unwrap_or_default().merged(&copied.gtids);
        of_copy.store(POSITION, &format!("{gtids}\n"))?;
        if !copied.memory_rows.metadata().is_ok_and(|it| it.len() == 0) {
            divergence::note_unloaded(&of_copy)?;
        }

        side.work("finish the new copy", || {
            nix::unistd::syncfs(File::open(&new)?)?;
            fs::rename(&new, side.join(COMPLETE)).map(|()| copied.memory_rows)
        })
    };
    let call = &copy_backoff::count(server, || {
        let memory_rows = copy().inspect_err(|_| {
            let _ = side.work("remove the copy", || remove(&new));
        })?;
        // The copy may have outlasted this call's deadline, and the options must still be read.
        let placing = &call.advanced("puts the new copy in place");
        place(&Server { call: placing, ..server.clone() }, &side, old_data)?;

        let starting = call.advanced("starts the server on its new copy");
        let server = &Server { call: &starting, ..server.clone() };
        actions::launch(&starting, server)?;
        memory_tables::load(server, memory_rows)?;
        divergence::forget(&side);
        Ok(starting)
    })?;
    follow::follow_with_new_copy(&Server { call, ..server.clone() }, primary.node)
}

/// The next status check repeats what fails.
pub(super) fn remove_interrupted(side: &SideDirectory) {
    let _ = side.work("remove an unfinished copy", || {
        if side.join(NEW).exists() {
            let _ = fs::remove_file(side.join(OLD_LOGS));
            remove(&side.join(DISCARDED))?;
            fs::rename(side.join(NEW), side.join(DISCARDED))?;
        }
        remove(&side.join(DISCARDED))
    });
}

fn place(server: &Server<'_>, side: &SideDirectory, old_data: OldData) -> Outcome {
    let options = ServerOptions::try_read(server, server.call.context.deadline)?;
    let outside = EngineFiles::new(&side.datadir, &options);
    let [complete, placing, old] = [COMPLETE, PLACING, OLD].map(|name| side.join(name));
    side.work("replace the data", || {
        let flush = || File::open(&side.datadir).and_then(|it| Ok(nix::unistd::syncfs(it)?));
        if complete.exists() {
            fs::create_dir_all(&old)?;
            for name in names(&side.datadir)? {
                if complete.join(&name).exists() || belongs_to_server(&side.datadir.join(&name)) {
                    fs::rename(side.datadir.join(&name), old.join(&name))?;
                }
            }
            for file in outside.list() {
                move_file(server, &file, &old.join(file.file_name().unwrap_or_default()))?;
            }
            flush()?;
            fs::rename(&complete, &placing)?;
        }

        for name in names(&placing)? {
            let file = placing.join(&name);
            match outside.place_of(&name).filter(|_| file.is_file()) {
                Some(place) => move_file(server, &file, &place)?,
                None => fs::rename(file, side.datadir.join(&name))?,
            }
        }
        let has_data = datadir::holds_a_database(&old)
            || names(&old).is_ok_and(|all| all.iter().any(|it| outside.place_of(it).is_some()));
        if old_data == OldData::Keep && has_data {
            fs::rename(&old, side.join(&format!("{OLD}-{}", unix_time().as_secs())))?;
        }
        flush()?;
        remove(&old).and_then(|()| remove(&placing)).and_then(|()| flush())
    })
}

/// After a crash, the file is whole in at least one of the two places, and the move is repeated.
fn move_file(server: &Server<'_>, from: &Path, to: &Path) -> io::Result<()> {
    let flush_directory = |file: &Path| File::open(file.with_file_name("."))?.sync_all();
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let (source, mut target) = (File::open(from)?, File::create(to)?);
            target.set_permissions(source.metadata()?.permissions())?;
            while io::copy(&mut (&source).take(STEP_BYTES), &mut target)? > 0 {
                target.sync_data()?;
                server.call.channel.advance(format!("moves {}", from.display()));
            }
            flush_directory(to)?;
            fs::remove_file(from)?;
        }
        renamed => renamed.and_then(|()| flush_directory(to))?,
    }
    flush_directory(from)
}

/// For a running server: gives a new copy its position.
pub(super) fn finish(server: &Server<'_>, side: &SideDirectory) -> Outcome {
    let (note, old_note) = (side.datadir.join(POSITION), side.join(OLD_LOGS));
    // Binary logs and relay logs of the old data may lie outside the data directory.
    let reset = "RESET MASTER; RESET SLAVE ALL";
    let statements = match side.load(&note).map(|it| Gtids::parse(&it)) {
        Some(gtids) => Some(format!("{reset}; SET GLOBAL gtid_slave_pos = '{gtids}'")),
        None => (old_note.exists() && !side.join(NEW).exists()).then(|| reset.to_owned()),
    };
    if let Some(statements) = statements {
        server.query(&statements, server.call.context.deadline)?;
    }

    for note in [note, old_note].iter().filter(|it| it.exists()) {
        side.work("remove a note", || {
            fs::remove_file(note)?;
            File::open(note.parent().unwrap_or(&side.datadir))?.sync_all()
        })?;
    }
    Ok(())
}

/// Option files, keys and other things that an administrator keeps there stay.
fn belongs_to_server(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    let describes_tables = |name: &OsString| {
        name == "db.opt" || Path::new(name).extension().is_some_and(|it| it == "frm")
    };

    let is_numbered = extension.len() >= 6 && extension.bytes().all(|it| it.is_ascii_digit());
    let prefixes =
        ["ibdata", "ib_", "ibtmp", "undo0", "aria_log", "ddl_recovery", "tc.log", "crm-"];
    is_numbered
        || ["index", "state", "info"].contains(&&*extension)
        || prefixes.iter().any(|it| name.starts_with(it))
        || names(path).is_ok_and(|all| all.iter().any(describes_tables))
}

/// The entries of a directory, without the agent's own.
fn names(directory: &Path) -> io::Result<Vec<OsString>> {
    let all = fs::read_dir(directory)?.map(|entry| entry.map(|it| it.file_name()));
    all.filter(|name| !name.as_ref().is_ok_and(|it| it == side_directory::NAME)).collect()
}

fn remove(directory: &Path) -> io::Result<()> {
    if directory.exists() { fs::remove_dir_all(directory) } else { Ok(()) }
}
