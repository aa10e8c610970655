//! Binds the control socket and accepts connections, up to a limit.

use super::{ClientRequest, Operators, connection};
use crate::event_log::EventLog;
use crate::event_sender::EventSender;
use crate::history::History;
use crate::masking::Masking;
use crm_api::{Problem, Refusal, Reply, ReplyLine, encode};
use nix::unistd::{Group, Uid};
use std::cell::{Cell, RefCell};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{UnixListener, UnixStream};

/// The most connections that may be open at once.
pub(crate) const CONNECTIONS_MAX: usize = 64;
/// How many of them are reserved for root and the daemon's user. DRBD blocks all writes until its
/// handler gets an answer, so read-only users must not be able to lock the handler out.
const RESERVED_FOR_ROOT: usize = 8;
/// How many of them may follow events. Followers stay indefinitely and must leave room for others.
pub(crate) const FOLLOWERS_MAX: usize = 48;
/// How long an exiting daemon waits for clients to read their replies.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The Unix group that may connect and read.
const GROUP: &str = "crm";

/// The state that all connections share with the event loop.
#[derive(Debug)]
pub(crate) struct ControlState {
    pub(crate) to_loop: EventSender<ClientRequest>,
    pub(crate) events: Rc<RefCell<EventLog>>,
    pub(crate) history: History,
    pub(crate) masking: Masking,
    pub(crate) users: RefCell<Rc<Operators>>,
    /// The daemon's own user may make changes too, because a sandbox runs without root.
    pub(crate) own_uid: Uid,
    pub(crate) connections: Cell<usize>,
    /// The connections that follow events.
    pub(crate) followers: Cell<usize>,
    /// Requests whose reply has not been written yet.
    pub(crate) unanswered: Cell<usize>,
}

impl ControlState {
    pub(crate) fn new(
        to_loop: EventSender<ClientRequest>,
        events: Rc<RefCell<EventLog>>,
        history: History,
        masking: Masking,
    ) -> Rc<ControlState> {
        Rc::new(ControlState {
            to_loop,
            events,
            history,
            masking,
            users: RefCell::default(),
            own_uid: Uid::effective(),
            connections: Cell::new(0),
            followers: Cell::new(0),
            unanswered: Cell::new(0),
        })
    }

    fn has_room(&self, stream: &UnixStream) -> bool {
        let trusted = stream.peer_cred().is_ok_and(|peer| {
            let uid = Uid::from_raw(peer.uid());
            uid.is_root() || uid == self.own_uid
        });
        has_room(self.connections.get(), trusted)
    }
}

impl ControlState {
    /// Waits briefly for pending replies to reach their clients before the daemon exits.
    pub(crate) async fn answered(&self) {
        let until = tokio::time::Instant::now() + DRAIN_TIMEOUT;
        while self.unanswered.get() > 0 && tokio::time::Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

fn has_room(open: usize, trusted: bool) -> bool {
    open < if trusted { CONNECTIONS_MAX } else { CONNECTIONS_MAX - RESERVED_FOR_ROOT }
}

/// The listening socket. Its file is removed on drop.
#[derive(Debug)]
pub(crate) struct ControlSocket {
    path: PathBuf,
}

impl ControlSocket {
    /// Binds the socket with mode 0660 and group `crm`, if that exists, and starts serving.
    ///
    /// # Errors
    /// The socket cannot be created.
    pub(crate) fn serve(path: &Path, shared: Rc<ControlState>) -> Result<ControlSocket, String> {
        let listener = bind(path).map_err(|error| {
            format!("the control socket {} cannot be created: {error}", path.display())
        })?;
        tokio::task::spawn_local(accept(listener, shared));
        Ok(ControlSocket { path: path.to_owned() })
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    // Safe to remove: the lock on the state directory shows that no other daemon uses it.
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    // The run directory is world-readable, so create the socket private and widen its mode later.
    let before = nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o177));
    let listener = UnixListener::bind(path);
    nix::sys::stat::umask(before);
    let listener = listener?;
    if let Ok(Some(group)) = Group::from_name(GROUP) {
        // Fails without root; the socket then keeps the user's own group.
        let _ = nix::unistd::chown(path, None, Some(group.gid));
    }
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o660))?;
    Ok(listener)
}

async fn accept(listener: UnixListener, shared: Rc<ControlState>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) if !shared.has_room(&stream) => {
                refuse(stream, shared.connections.get()).await;
            }
            Ok((stream, _)) => {
                shared.connections.set(shared.connections.get() + 1);
                let shared = shared.clone();
                tokio::task::spawn_local(async move {
                    connection::serve(stream, &shared).await;
                    shared.connections.set(shared.connections.get().saturating_sub(1));
                });
            }
            // Probably out of descriptors. Wait for some to be closed.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn refuse(mut stream: UnixStream, open: usize) {
    let reply = Reply::Problem(Problem {
        kind: Refusal::Limit,
        reason: format!("{open} connections are open already"),
        hint: "try again when one is closed; `crm events --follow` keeps one open".to_owned(),
    });
    if let Ok(line) = encode(&ReplyLine::new(reply)) {
        // A short write into an empty buffer, so it does not block for long.
        let _ = tokio::time::timeout(Duration::from_millis(100), stream.write_all(&line)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_only_users_leave_room_for_root() {
        let most = |trusted| (0..100).take_while(|open| has_room(*open, trusted)).count();
        assert_eq!((most(false), most(true)), (56, 64));
    }
}
