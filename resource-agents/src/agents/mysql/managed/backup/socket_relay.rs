//! Connects `mariadb-backup` to the server, and shows which locks it is about to take.
//!
//! The server sees the agent at its socket, so the agent's login works although the program runs
//! as the server's user.

use std::fs;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::Builder;

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};

use crate::agents::mysql::managed::side_directory::SideDirectory;
use crate::contract::Failure;
use crate::replicated::as_owner;
use crate::shared::syscall::Credentials;

const HEAD_BYTES: usize = 4;

/// The arguments of `BACKUP STAGE`, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Start,
    /// From here on, writes to tables without transactions wait.
    Flush,
    BlockDdl,
    BlockCommit,
    End,
}

/// The stage that the program asks for. It waits until the second part is dropped.
pub(super) type StageRequest = (Stage, Sender<()>);

pub(super) struct SocketRelay {
    listener: UnixListener,
    path: PathBuf,
    server: PathBuf,
    owner: Credentials,
}

impl SocketRelay {
    pub(super) fn listen(server: &Path, side: &SideDirectory) -> Result<SocketRelay, Failure> {
        let path = server.with_extension(std::process::id().to_string());
        let bound = as_owner(&side.owner, || {
            let _ = fs::remove_file(&path);
            UnixListener::bind(&path)
        });
        let listener = bound.map_err(|error| Failure::system(path.display(), &error))?;
        Ok(SocketRelay { listener, path, server: server.to_owned(), owner: side.owner.clone() })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Relays the connections of this one process, until the agent ends.
    pub(super) fn serve(&self, pid: u32) -> Result<Receiver<StageRequest>, Failure> {
        let (server, (stages, requests)) = (self.server.clone(), mpsc::channel());
        let is_allowed = move |client: &UnixStream| {
            getsockopt(client, PeerCredentials).is_ok_and(|it| it.pid().cast_unsigned() == pid)
        };
        let spawned = self.listener.try_clone().and_then(|listener| {
            Builder::new().spawn(move || {
                for client in listener.incoming().map_while(Result::ok).filter(is_allowed) {
                    let _ = relay(client, &server, stages.clone());
                }
            })
        });
        spawned.map(|_| requests).map_err(|error| Failure::system("cannot start a thread", &error))
    }
}

impl Drop for SocketRelay {
    fn drop(&mut self) {
        let _ = as_owner(&self.owner, || fs::remove_file(&self.path));
    }
}

fn relay(client: UnixStream, server: &Path, stages: Sender<StageRequest>) -> io::Result<()> {
    let server = UnixStream::connect(server)?;
    let (mut from_server, mut to_client) = (server.try_clone()?, client.try_clone()?);
    Builder::new().spawn(move || {
        let _ = read_packet(&from_server)
            .and_then(|greeting| to_client.write_all(&without_tls(greeting)))
            .and_then(|()| io::copy(&mut from_server, &mut to_client));
        to_client.shutdown(Shutdown::Both)
    })?;
    Builder::new().spawn(move || {
        while pass_packet(&client, &server, &stages).is_ok() {}
        server.shutdown(Shutdown::Both)
    })?;
    Ok(())
}

/// A packet begins with three bytes for its length, and one for its number.
fn read_packet(mut input: &UnixStream) -> io::Result<Vec<u8>> {
    let mut head = [0; HEAD_BYTES];
    input.read_exact(&mut head)?;
    let mut body = vec![0; (u32::from_le_bytes(head) & 0x00ff_ffff) as usize];
    input.read_exact(&mut body)?;
    Ok([&head[..], &body].concat())
}

/// In MariaDB 11 the program takes any offer of TLS, which would hide its statements.
fn without_tls(mut greeting: Vec<u8>) -> Vec<u8> {
    // The capabilities come 13 bytes after the version's text, and TLS is their bit 11.
    let text = greeting.iter().skip(HEAD_BYTES).position(|byte| *byte == 0);
    if let Some(byte) = text.and_then(|length| greeting.get_mut(HEAD_BYTES + length + 15)) {
        *byte &= !0x08;
    }
    greeting
}

fn pass_packet(
    client: &UnixStream,
    mut server: &UnixStream,
    stages: &Sender<StageRequest>,
) -> io::Result<()> {
    let packet = read_packet(client)?;
    if let Some(stage) = packet.get(HEAD_BYTES..).and_then(stage_in) {
        let (permit, waiting) = mpsc::channel();
        stages.send((stage, permit)).map_err(|_| io::ErrorKind::BrokenPipe)?;
        let _ = waiting.recv();
    }
    server.write_all(&packet)
}

fn stage_in(packet: &[u8]) -> Option<Stage> {
    // The first byte is COM_QUERY.
    Some(match packet.strip_prefix(b"\x03BACKUP STAGE ")? {
        b"START" => Stage::Start,
        b"FLUSH" => Stage::Flush,
        b"BLOCK_DDL" => Stage::BlockDdl,
        b"BLOCK_COMMIT" => Stage::BlockCommit,
        b"END" => Stage::End,
        _ => return None,
    })
}
