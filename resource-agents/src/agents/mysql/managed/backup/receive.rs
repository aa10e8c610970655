//! The replica's side of a copy: checks that it can work, and unpacks and prepares the stream.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, fcntl};

use super::{BACKUP, EXTRACT, Facts, Tool, check_programs, disk_space, program, series_of};
use crate::agents::mysql::managed::Server;
use crate::agents::mysql::managed::binlog::gtids::Gtids;
use crate::agents::mysql::managed::options::engine_files::EngineFiles;
use crate::agents::mysql::managed::options::server_options::ServerOptions;
use crate::agents::mysql::managed::side_directory::SideDirectory;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::copy_channel::{self, Frame, MAX_DATA_BYTES, OpenError, Receiver};
use crate::shared::child::{self, ExitWatch};

const VERSION_TIME: Duration = Duration::from_secs(20);
const FLUSH_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The beginnings of the names of the backup's own files.
const BACKUP_FILES: [&str; 3] = ["xtrabackup_", "mariadb_backup_", "backup-my.cnf"];

/// A primary that is ready to send a copy, for which this node has room and programs.
pub(crate) struct Source<'a> {
    server: &'a Server<'a>,
    node: &'a str,
    input: Receiver,
    bytes: u64,
    /// The stopped server's buffer pool is free for the backup's recovery.
    memory: Option<String>,
}

/// What belongs to a copy besides its files.
pub(crate) struct Copied {
    /// The last transactions in the primary's own log that it includes.
    pub(crate) gtids: Gtids,
    pub(crate) memory_rows: File,
}

impl From<Failure> for OpenError {
    fn from(failure: Failure) -> OpenError {
        OpenError::Failed(failure.reason)
    }
}

impl From<OpenError> for Failure {
    fn from((OpenError::Unanswered(why) | OpenError::Failed(why)): OpenError) -> Failure {
        Failure::generic(format!("no copy can be taken: {why}"))
    }
}

impl<'a> Source<'a> {
    pub(crate) fn examine(server: &'a Server<'a>, node: &'a str) -> Result<Source<'a>, OpenError> {
        let (instance, options) = (&server.instance, ServerOptions::read(server));
        let refused = |why: String| Err(OpenError::Failed(why));
        check_programs(instance)?;
        let outside = EngineFiles::new(&instance.datadir, &options);
        if let Some(missing) = outside.directories().find(|it| !it.is_dir()) {
            let (missing, user) = (missing.display(), &instance.user);
            return refused(format!("its options name {missing}, so create that for {user}"));
        }

        let mut input = copy_channel::open(&server.call.context, node)?;
        let Facts { series, bytes } = match next_frame(&mut input, node)? {
            Frame::Facts(json) => serde_json::from_slice(&json).map_err(|_| unexpected(node))?,
            _ => return Err(unexpected(node).into()),
        };
        for program in [instance.program()?, program(instance, BACKUP)?] {
            let own = series_of(&program, Deadline::after(VERSION_TIME))?;
            if own != series {
                let program = program.display();
                return refused(format!("{node} runs MariaDB {series}, but {program} is {own}"));
            }
        }

        let space = instance.datadir.ancestors().find_map(|it| disk_space(it).ok());
        if let Some((free, _)) = space.filter(|(free, _)| *free < bytes) {
            // Changing figures would make a new problem of each check.
            let (needed, has) = (rounded(bytes), rounded(free));
            let datadir = instance.datadir.display();
            return refused(format!(
                "it needs about {needed} MiB beside the old data, but {datadir} has {has} MiB free"
            ));
        }
        let memory = options.value("innodb_buffer_pool_size").map(str::to_owned);
        Ok(Source { server, node, input, bytes, memory })
    }

    /// Fills an empty directory with files on which the server can start.
    pub(crate) fn copy_to(
        mut self,
        side: &SideDirectory,
        directory: &Path,
    ) -> Result<Copied, Failure> {
        let disk = side.work("open the copy", || File::open(directory))?;
        let copied = while_flushing(&disk, || self.unpack(side, directory))?;
        self.prepare(side, directory)?;
        side.work("finish the copy", || remove_needless_files(directory))?;
        Ok(copied)
    }

    fn unpack(&mut self, side: &SideDirectory, directory: &Path) -> Result<Copied, Failure> {
        let (node, channel) = (self.node, &self.server.call.channel);
        let mut command = Command::new(program(&self.server.instance, EXTRACT)?);
        command.arg("--extract").current_dir(directory).stdin(Stdio::piped());
        let mut extract = Tool::spawn(side, EXTRACT[0], &mut command)?;
        let mut files = extract.child.stdin.take().ok_or_else(|| unexpected(node))?;
        let _ = fcntl(&files, FcntlArg::F_SETPIPE_SZ(MAX_DATA_BYTES as i32));

        let unwritten = |error| Failure::system("cannot store the copy", &error);
        let mut memory_rows = child::unnamed_file().map_err(unwritten)?;
        Frame::Begin.write(&mut self.input).map_err(|error| cut_off(node, &error))?;
        let (mut bytes, mut reported, mut reported_at) = (0, 0, Instant::now());
        let gtids = loop {
            match next_frame(&mut self.input, node)? {
                Frame::Data(data) => {
                    bytes += data.len() as u64;
                    if let Err(error) = files.write_all(&data) {
                        return Err(extract.finish().err().unwrap_or_else(|| unwritten(error)));
                    }
                }
                Frame::Statements(text) => memory_rows.write_all(&text).map_err(unwritten)?,
                Frame::End(position) => break Gtids::parse(&position),
                _ => {}
            }
            if reported_at.elapsed() >= PROGRESS_INTERVAL {
                let (done, all) = (bytes >> 20, bytes.max(self.bytes) >> 20);
                let copies = format!("copies the data from {node}: {done} of about {all} MiB");
                if bytes > reported {
                    channel.advance(copies);
                } else {
                    channel.status_line(format!("{copies}, and waits for mariadb-backup there"));
                }
                (reported, reported_at) = (bytes, Instant::now());
            }
        };
        drop(files);
        extract.finish().map(|()| Copied { gtids, memory_rows })
    }

    fn prepare(&self, side: &SideDirectory, directory: &Path) -> Outcome {
        let mut command = Command::new(program(&self.server.instance, BACKUP)?);
        // The backup's own file has the primary's page size, system tablespace and encryption.
        command.args(["--defaults-file=backup-my.cnf", "--prepare", "--target-dir=."]);
        command.arg("--innodb-undo-directory=.").current_dir(directory);
        command.args(self.memory.iter().map(|size| format!("--use-memory={size}")));
        let mut prepare = Tool::spawn(side, BACKUP[0], command.stdin(Stdio::null()))?;

        // A long recovery writes a line every 15 s.
        let (mut exit, mut logged) = (ExitWatch::new(prepare.child.id().cast_signed()), 0);
        while matches!(prepare.child.try_wait(), Ok(None)) {
            let length = prepare.log.metadata().map_or(0, |it| it.len());
            if std::mem::replace(&mut logged, length) != length {
                self.server.call.channel.advance("prepares the copy");
            }
            exit.sleep(Deadline::after(PROGRESS_INTERVAL));
        }
        prepare.finish()
    }
}

/// A single flush of the whole copy would hold up all other writers of that disk for seconds.
/// The kernel reports a failed write only once, so an error here must fail the copy.
fn while_flushing<T>(disk: &File, work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    std::thread::scope(|scope| {
        let (is_working, end) = mpsc::channel::<()>();
        let flusher = scope.spawn(move || -> io::Result<()> {
            while end.recv_timeout(FLUSH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                nix::unistd::syncfs(disk)?;
            }
            Ok(())
        });
        let done = work()?;
        drop(is_working);
        let flushed = flusher.join().unwrap_or(Ok(()));
        flushed.map(|()| done).map_err(|error| Failure::system("cannot store the copy", &error))
    })
}

fn next_frame(input: &mut Receiver, node: &str) -> Result<Frame, Failure> {
    match Frame::read(input).map_err(|error| cut_off(node, &error))? {
        Frame::Failed(why) => Err(Failure::generic(format!("on {node}, {why}"))),
        frame => Ok(frame),
    }
}

fn cut_off(node: &str, error: &io::Error) -> Failure {
    Failure::generic(match error.kind() {
        io::ErrorKind::WouldBlock => format!("{node} has stopped sending"),
        io::ErrorKind::UnexpectedEof => format!("{node} has closed the connection"),
        _ => format!("the connection to {node} is broken: {error}"),
    })
}

fn unexpected(node: &str) -> Failure {
    Failure::generic(format!("the answer of {node} is not understood"))
}

/// In MiB, with two significant digits.
fn rounded(bytes: u64) -> u64 {
    let step = 10_u64.pow((bytes >> 20).checked_ilog10().unwrap_or(0).saturating_sub(1));
    (bytes >> 20) / step * step
}

/// A table with a `DATA DIRECTORY` has its file in the copy, so the link to that place goes too.
fn remove_needless_files(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            let files = fs::read_dir(entry.path())?.flatten().map(|it| it.path());
            let mut links = files.filter(|file| file.extension().is_some_and(|it| it == "isl"));
            links.try_for_each(fs::remove_file)?;
        } else if BACKUP_FILES.iter().any(|it| entry.file_name().to_string_lossy().starts_with(it))
        {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
