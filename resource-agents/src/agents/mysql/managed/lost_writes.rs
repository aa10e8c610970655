//! Finds the writes that only this copy has, and keeps them when a new copy replaces it.
//!
//! Each time, they go into a binary log of their own in `.crm/lost`, with a list beside it.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use super::Server;
use super::binlog::gtids::Gtids;
use super::binlog::{FileHeader, Log, Transaction};
use super::history::History;
use super::side_directory::SideDirectory;
use crate::agents::mysql::client;
use crate::contract::{Failure, Outcome};
use crate::replicated::markers::Marker;

const DIRECTORY: &str = "lost";
/// The own GTIDs of a copy in which writes were found. It saves reading the log in each check.
const FOUND: Marker = Marker("own-writes");

/// Whether the copy has own transactions after `shared` that may change data.
pub(super) fn exist(
    server: &Server<'_>,
    side: &SideDirectory,
    history: &History,
    shared: &Gtids,
) -> bool {
    if !history.own.is_ahead_of(shared) {
        return false;
    }
    let span = format!("{shared} {}", history.own);
    let is_harmless = || {
        let found = Log::remembered(server.call).map(|log| find(side, &log, shared));
        found.is_some_and(|it| it.is_ok_and(|writes| writes.is_empty()))
    };
    let exist = FOUND.get(server.call).as_ref() == Some(&span) || !is_harmless();
    if exist {
        let _ = FOUND.set(server.call, &span);
    }
    exist
}

fn find(side: &SideDirectory, log: &Log, shared: &Gtids) -> Result<Vec<Transaction>, Failure> {
    side.work("read this node's own transactions", || log.own_writes(&side.datadir, shared))
}

/// Copies the own writes after `shared` out of the binary log.
pub(super) fn keep(server: &Server<'_>, side: &SideDirectory, shared: &Gtids) -> Outcome {
    let log =
        Log::remembered(server.call).ok_or_else(|| Failure::generic("it has no binary log"))?;
    keep_from(side, &log, shared)?;
    FOUND.clear(server.call);
    Ok(())
}

/// Returns the new file, if there are such writes.
pub(super) fn keep_from(
    side: &SideDirectory,
    log: &Log,
    shared: &Gtids,
) -> Result<Option<PathBuf>, Failure> {
    let writes = find(side, log, shared)?;
    let (Some(first), Some(last)) = (writes.first(), writes.last()) else { return Ok(None) };
    let path = side.join(DIRECTORY).join(format!("{}-{}.binlog", first.time, first.gtid));

    // A second try replaces the files of the first, unless a recovery has cut writes off since.
    let earlier = kept(side).into_iter().find(|(file, ..)| *file == path);
    if earlier.is_some_and(|(_, count, _)| count > writes.len() as u64) {
        return Ok(Some(path));
    }

    side.work("keep this node's own transactions", || {
        fs::create_dir_all(side.join(DIRECTORY))?;
        let mut kept = io::BufWriter::new(File::create(&path)?);
        kept.write_all(&FileHeader::copy(&last.file)?)?;
        for Transaction { file, bytes, .. } in &writes {
            let mut source = File::open(file)?;
            source.seek(SeekFrom::Start(bytes.start))?;
            io::copy(&mut source.take(bytes.end - bytes.start), &mut kept)?;
        }
        kept.into_inner()?.sync_all()
    })?;
    let list = format!("{} {} {}", writes.len(), first.gtid, last.gtid);
    side.store(path.with_extension("txt"), &list)?;
    Ok(Some(path))
}

/// Moves a kept log to a place where it does not count as lost.
pub(super) fn unlist(kept: &Path, to: &Path) -> io::Result<()> {
    fs::rename(kept, to).and_then(|()| fs::remove_file(kept.with_extension("txt")))
}

/// Each log that was kept, with the number of its transactions, and its first and last GTID.
fn kept(side: &SideDirectory) -> Vec<(PathBuf, u64, String)> {
    let list =
        || Ok(Vec::from_iter(fs::read_dir(side.join(DIRECTORY))?.flatten().map(|it| it.path())));
    let mut files = side.work("list the lost transactions", list).unwrap_or_default();
    files.sort();
    let read = |file: PathBuf| {
        file.extension().filter(|it| *it == "binlog")?;
        let text = side.load(file.with_extension("txt"))?;
        let (count, gtids) = text.split_once(' ')?;
        Some((file, count.parse().ok()?, gtids.replace(' ', " to ")))
    };
    files.into_iter().filter_map(read).collect()
}

pub(super) fn count(side: &SideDirectory) -> u64 {
    kept(side).iter().fold(0, |sum, (_, count, _)| sum.saturating_add(*count))
}

/// The action `lost`.
pub(super) fn list(server: &Server<'_>) -> Outcome {
    for (file, count, gtids) in kept(&server.side()?) {
        let (file, noun) =
            (file.display(), if count == 1 { "transaction" } else { "transactions" });
        // Ignore a closed pipe.
        let _ = writeln!(
            io::stdout(),
            "{count} {noun}, GTID {gtids}, in {file}; delete it when it is dealt with"
        );
    }
    Ok(())
}

/// The action `export`.
pub(super) fn export(server: &Server<'_>) -> Outcome {
    let side = server.side()?;
    let program = client::tool(&server.instance, ["mariadb-binlog", "mysqlbinlog"])?;
    for (file, ..) in kept(&side) {
        let input = side.work("read the lost transactions", || File::open(&file))?;
        let mut command = std::process::Command::new(&program);
        command
            .args(["--no-defaults", "--verbose", "--base64-output=decode-rows", "-"])
            .stdin(input);
        if !command.status().is_ok_and(|status| status.success()) {
            return Err(Failure::generic(format!(
                "{} cannot read {}",
                program.display(),
                file.display()
            )));
        }
    }
    Ok(())
}
