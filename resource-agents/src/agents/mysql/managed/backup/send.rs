//! The primary's side of a copy: describes the database, and streams `mariadb-backup`.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender, TrySendError};
use std::time::Duration;

use nix::fcntl::{FcntlArg, OFlag, fcntl};

use super::locks::Locks;
use super::socket_relay::SocketRelay;
use super::{BACKUP, Facts, Tool, disk_space, program, series_in, series_of};
use crate::agents::mysql::managed::Server;
use crate::agents::mysql::managed::side_directory::{self, SideDirectory};
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::copy_channel::{self, Frame, MAX_DATA_BYTES, Sender};
use crate::shared::{child, syscall};
use crate::supervised::untrusted_paths;

const QUERY_TIME: Duration = Duration::from_secs(10);
const ALIVE_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The number of chunks that wait for the network in memory.
const QUEUE: usize = 16;
/// The spool leaves this much of the disk to the server, or a twentieth of a small disk.
const RESERVE_BYTES: u64 = 1 << 30;
/// The directories that are no databases.
const NO_DATABASES: [&str; 2] = ["lost+found", side_directory::NAME];

/// The action `send-copy`.
pub(crate) fn send(server: &Server<'_>) -> Outcome {
    syscall::ordinary_priority();
    let _ = fs::write("/proc/self/oom_score_adj", "0");
    let mut out = copy_channel::accept()?;

    let sent = facts(server).and_then(|facts| {
        write(&mut out, &Frame::Facts(serde_json::json!(facts).to_string().into()))?;
        match Frame::read(&mut out) {
            Ok(Frame::Begin) => stream(server, &mut out),
            _ => Ok(()),
        }
    });
    sent.or_else(|failure| write(&mut out, &Frame::Failed(failure.reason)))
}

fn write(out: &mut Sender, frame: &Frame) -> Outcome {
    frame.write(out).map_err(|error| Failure::system("the replica takes no more data", &error))
}

fn facts(server: &Server<'_>) -> Result<Facts, Failure> {
    let (instance, deadline) = (&server.instance, Deadline::after(QUERY_TIME));
    let of_tool = series_of(&program(instance, BACKUP)?, deadline)?;
    let version = server.query("SELECT VERSION() AS version", deadline)?;
    let series = series_in(version.text("version")).unwrap_or_default();
    if series != of_tool {
        return Err(Failure::installed(format!(
            "MariaDB {series} runs, but mariadb-backup is for {of_tool}, so finish the upgrade"
        )));
    }
    let bytes = server.side()?.work("list the files", || size_of_copy(&instance.datadir))?;
    Ok(Facts { series, bytes })
}

/// The databases and InnoDB's own files, without the logs.
fn size_of_copy(datadir: &Path) -> io::Result<u64> {
    let size = |entry: fs::DirEntry| fs::metadata(entry.path()).map_or(0, |it| it.blocks() * 512);
    let size_below = |entry: fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        match fs::read_dir(entry.path()) {
            Ok(files) if !NO_DATABASES.contains(&&*name) => files.flatten().map(size).sum(),
            _ if name.starts_with("ibdata") || name.starts_with("undo") => size(entry),
            _ => 0,
        }
    };
    Ok(fs::read_dir(datadir)?.flatten().map(size_below).sum())
}

fn stream(server: &Server<'_>, out: &mut Sender) -> Outcome {
    let side = server.side()?;
    let relay = SocketRelay::listen(&server.instance.socket, &side)?;
    let mut backup = Tool::spawn(&side, BACKUP[0], &mut command(server, &side, relay.path())?)?;
    let stages = relay.serve(backup.child.id())?;

    let (queue, chunks) = mpsc::sync_channel(QUEUE);
    let spool = Spool { side, is_locked: Arc::default(), queue };
    let (is_locked, output) = (spool.is_locked.clone(), backup.child.stdout.take());
    let reader = spawn(move || output.map_or(Ok(()), |output| spool.read_all(output)))?;

    let mut locks = Locks::new(server, is_locked)?;
    std::thread::scope(|scope| {
        // The locks must not wait for the network, so another thread writes to it.
        let writer = scope.spawn(|| write_all(chunks, out));
        let followed = locks.follow(&stages, || writer.is_finished());
        if followed.is_err() {
            let _ = backup.child.kill();
        }
        followed.and(writer.join().unwrap_or(Ok(())))
    })?;
    reader.join().unwrap_or(Ok(()))?;
    backup.finish()?;

    let (mut rows, position) = locks.findings()?;
    while let Some(chunk) = next_chunk(&mut rows)? {
        write(out, &Frame::Statements(chunk))?;
    }
    write(out, &Frame::End(position))
}

fn spawn(
    work: impl FnOnce() -> Outcome + Send + 'static,
) -> Result<std::thread::JoinHandle<Outcome>, Failure> {
    let spawned = std::thread::Builder::new().spawn(work);
    spawned.map_err(|error| Failure::system("cannot start a thread", &error))
}

/// The program asks the server for its options, so it needs only the agent's login.
fn command(server: &Server<'_>, side: &SideDirectory, socket: &Path) -> Result<Command, Failure> {
    let instance = &server.instance;
    let mut command = Command::new(program(instance, BACKUP)?);
    match &instance.client_options {
        Some(file) => {
            let readable = || {
                let text = untrusted_paths::read(file, MAX_DATA_BYTES as u64, None)?;
                let copy = child::input_file(&String::from_utf8_lossy(&text))?;
                copy.set_permissions(fs::Permissions::from_mode(0o400))?;
                fchown(&copy, Some(side.owner.uid.as_raw()), None).map(|()| copy)
            };
            let copy = readable().map_err(|it| Failure::system(file.display(), &it))?;
            command.arg("--defaults-file=/proc/self/fd/0").stdin(copy)
        }
        None => command.args(["--no-defaults", "--user=root"]).stdin(Stdio::null()),
    };
    instance.account.iter().for_each(|account| account.log_in(&mut command));
    command
        .args(["--backup", "--stream=xbstream", "--protocol=socket"])
        // Commits wait for the last read of the redo log, by default for up to a second.
        .arg("--log-copy-interval=100")
        // The relay offers no TLS.
        .arg("--disable-ssl-verify-server-cert")
        .arg(format!("--socket={}", socket.display()))
        .arg(format!("--databases-exclude={}", NO_DATABASES.join(" ")))
        .arg(format!("--target-dir={}", side.datadir.display()))
        .current_dir(&side.datadir)
        .stdout(Stdio::piped());
    Ok(command)
}

fn write_all(chunks: Receiver<Vec<u8>>, out: &mut Sender) -> Outcome {
    loop {
        match chunks.recv_timeout(ALIVE_INTERVAL) {
            Ok(chunk) => write(out, &Frame::Data(chunk))?,
            Err(RecvTimeoutError::Timeout) => write(out, &Frame::Alive)?,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

/// `None` at the end.
fn next_chunk(input: &mut impl Read) -> Result<Option<Vec<u8>>, Failure> {
    let mut chunk = Vec::with_capacity(MAX_DATA_BYTES);
    let read = input.take(MAX_DATA_BYTES as u64).read_to_end(&mut chunk);
    let count = read.map_err(|error| Failure::system("cannot read the backup", &error))?;
    Ok((count > 0).then_some(chunk))
}

/// Reads the backup. While it holds locks, what the network does not take goes into a file.
struct Spool {
    side: SideDirectory,
    is_locked: Arc<AtomicBool>,
    queue: SyncSender<Vec<u8>>,
}

impl Spool {
    fn read_all(self, mut backup: ChildStdout) -> Outcome {
        let _ = fcntl(&backup, FcntlArg::F_SETPIPE_SZ(MAX_DATA_BYTES as i32));
        while let Some(mut chunk) = next_chunk(&mut backup)? {
            while let Err(refused) = self.queue.try_send(chunk) {
                let TrySendError::Full(refused) = refused else { return Ok(()) };
                if self.is_locked.load(Ordering::Relaxed) {
                    return self.send_through_file(io::Cursor::new(refused).chain(backup));
                }
                chunk = refused;
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    fn send_through_file(self, mut rest: impl Read) -> Outcome {
        let datadir = &self.side.datadir;
        let mut options = File::options();
        options.read(true).write(true).mode(0o600).custom_flags(OFlag::O_TMPFILE.bits());
        let mut file = self.side.work("create a spool", || options.open(datadir))?;
        while let Some(chunk) = next_chunk(&mut rest)? {
            self.side.work("spool the tables outside InnoDB", || match disk_space(datadir)? {
                (free, all) if free < RESERVE_BYTES.min(all / 20) => {
                    Err(io::ErrorKind::StorageFull.into())
                }
                _ => file.write_all(&chunk),
            })?;
        }

        self.side.work("read the spool", || file.rewind())?;
        while next_chunk(&mut file)?.is_some_and(|chunk| self.queue.send(chunk).is_ok()) {}
        Ok(())
    }
}
