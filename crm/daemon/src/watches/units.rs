//! `watch unit UNIT`, through one D-Bus connection to systemd for all units of this node.
//!
//! It is open while something is watched. After a reconnect every watched unit is checked.

use super::{Owner, WatchFired, changed};
use crate::event_sender::EventSender;
use crm_agents::agents::systemd::dbus_message::{self, Message};
use crm_agents::agents::systemd::{
    GREETING_MAX, SOCKETS, full_name, greeting, object_path, opening,
};
use crm_collections::{SortedMap, SortedSet};
use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::task::AbortHandle;

/// Back-off between connection attempts. It grows while systemd does not answer.
const RETRY_FIRST: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// How long authentication and the first calls may take.
const OPEN_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct UnitWatches {
    to_loop: EventSender<WatchFired>,
    watched: Rc<RefCell<WatchedUnits>>,
    listening: Option<AbortHandle>,
    sockets: Vec<(PathBuf, bool)>,
    timeout: Duration,
}

/// The name and the watchers of each unit, by its D-Bus object path.
type WatchedUnits = SortedMap<String, (String, SortedSet<Owner>)>;

impl UnitWatches {
    pub(super) fn new(to_loop: EventSender<WatchFired>) -> UnitWatches {
        let sockets = SOCKETS.map(|(path, is_bus)| (PathBuf::from(path), is_bus)).to_vec();
        UnitWatches {
            to_loop,
            watched: Rc::default(),
            listening: None,
            sockets,
            timeout: OPEN_WITHIN,
        }
    }

    pub(super) fn add(&mut self, owner: &Owner, unit: &str) {
        let mut watched = self.watched.borrow_mut();
        let entry = watched.entry(object_path(unit));
        entry.or_insert_with(|| (full_name(unit), SortedSet::new())).1.insert(owner.clone());
        drop(watched);
        if self.listening.is_none() {
            let (to_loop, watched) = (self.to_loop.clone(), self.watched.clone());
            let (sockets, timeout) = (self.sockets.clone(), self.timeout);
            let task = tokio::task::spawn_local(async move {
                follow(&to_loop, &watched, &sockets, timeout).await;
            });
            self.listening = Some(task.abort_handle());
        }
    }

    pub(super) fn remove(&mut self, owner: &Owner, unit: &str) {
        let path = object_path(unit);
        let mut watched = self.watched.borrow_mut();
        if let Some((_, owners)) = watched.get_mut(&path) {
            owners.remove(owner);
            if owners.is_empty() {
                watched.remove(&path);
            }
        }
        if watched.is_empty()
            && let Some(task) = self.listening.take()
        {
            task.abort();
        }
    }
}

async fn follow(
    to_loop: &EventSender<WatchFired>,
    watched: &RefCell<WatchedUnits>,
    sockets: &[(PathBuf, bool)],
    timeout: Duration,
) {
    let mut pause = RETRY_FIRST;
    let mut lost = false;
    loop {
        for (socket, is_bus) in sockets {
            let opened = tokio::time::timeout(timeout, Connection::open(socket, *is_bus)).await;
            let Ok(Ok(mut connection)) = opened else { continue };
            pause = RETRY_FIRST;
            if lost {
                notify_all(to_loop, watched);
            }
            lost = true;
            // Ignore errors: `status` also talks to systemd and reports them.
            while let Ok(message) = connection.next().await {
                if message.kind == 4 && message.member == "PropertiesChanged" {
                    notify_unit(to_loop, watched, &message.path);
                }
            }
            break;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(RETRY_MAX);
    }
}

fn notify_unit(to_loop: &EventSender<WatchFired>, watched: &RefCell<WatchedUnits>, path: &str) {
    if let Some((unit, owners)) = watched.borrow().get(path) {
        for owner in owners {
            changed(to_loop, owner, format!("systemd says that {unit} changed"));
        }
    }
}

fn notify_all(to_loop: &EventSender<WatchFired>, watched: &RefCell<WatchedUnits>) {
    for (unit, owners) in watched.borrow().values() {
        for owner in owners {
            changed(to_loop, owner, format!("systemd answers again; {unit} may have changed"));
        }
    }
}

struct Connection {
    stream: UnixStream,
    bytes: Vec<u8>,
}

impl Connection {
    async fn open(socket: &Path, is_bus: bool) -> io::Result<Connection> {
        let stream = UnixStream::connect(socket).await?;
        let mut connection = Connection { stream, bytes: Vec::new() };
        connection.stream.write_all(&greeting()).await?;
        while !connection.bytes.contains(&b'\n') {
            if connection.bytes.len() > GREETING_MAX {
                return Err(io::Error::other("systemd's greeting is too long"));
            }
            connection.receive().await?;
        }
        if !connection.bytes.starts_with(b"OK ") {
            return Err(io::Error::other("systemd refused this user"));
        }
        connection.bytes.clear();
        for (number, call) in (1u32..).zip(opening(is_bus)) {
            let bytes = dbus_message::call(
                number,
                call.path,
                call.interface,
                call.member,
                call.destination,
                call.arguments,
            );
            connection.stream.write_all(&bytes).await?;
            loop {
                let answer = connection.next().await?;
                match answer.kind {
                    2 if answer.reply_to == number => break,
                    3 if answer.reply_to == number => return Err(io::Error::other(answer.error)),
                    _ => {}
                }
            }
        }
        Ok(connection)
    }

    async fn next(&mut self) -> io::Result<Message> {
        loop {
            let size = dbus_message::size(&self.bytes).map_err(io::Error::other)?;
            if let Some(size) = size.filter(|size| self.bytes.len() >= *size) {
                let whole: Vec<u8> = self.bytes.drain(..size).collect();
                return dbus_message::parse(&whole)
                    .ok_or_else(|| io::Error::other("systemd sent a damaged message"));
            }
            self.receive().await?;
        }
    }

    async fn receive(&mut self) -> io::Result<()> {
        match self.stream.read_buf(&mut self.bytes).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::id::{GroupId, ResourceId};
    use crm_test_support::TempDir;
    use tokio::net::UnixListener;
    use tokio::sync::mpsc::UnboundedReceiver;

    /// A stand-in for systemd: it accepts any client, answers one call and signals changed units.
    async fn stand_in(listener: &UnixListener, units: &[&str]) {
        let (mut stream, _) = listener.accept().await.expect("a client");
        let mut bytes = Vec::new();
        while !bytes.ends_with(b"BEGIN\r\n") {
            assert_ne!(stream.read_buf(&mut bytes).await.expect("greeting"), 0);
        }
        stream.write_all(b"OK 0123\r\n").await.expect("welcome");
        bytes.clear();
        while dbus_message::size(&bytes).expect("a call") != Some(bytes.len()) {
            assert_ne!(stream.read_buf(&mut bytes).await.expect("call"), 0);
        }
        assert_eq!(dbus_message::parse(&bytes).expect("whole").member, "Subscribe");
        let answer = [b'l', 2, 0, 1, 0, 0, 0, 0, 9, 0, 0, 0, 8, 0, 0, 0, 5, 1, b'u', 0, 1, 0, 0, 0];
        stream.write_all(&answer).await.expect("answer");
        for unit in units {
            let mut signal =
                dbus_message::call(1, &object_path(unit), "x", "PropertiesChanged", "", &[]);
            signal[1] = 4;
            stream.write_all(&signal).await.expect("signal");
        }
    }

    /// A watch on the unit `nginx`, and the socket on which systemd would listen.
    struct Fixture {
        units: UnitWatches,
        inbox: UnboundedReceiver<WatchFired>,
        listener: UnixListener,
        owner: Owner,
        _dir: TempDir,
    }

    fn watching(timeout: Duration) -> Fixture {
        let dir = TempDir::new();
        let socket = dir.path().join("private");
        let listener = UnixListener::bind(&socket).expect("bind");
        let (to_loop, inbox) = EventSender::channel();
        let mut units = UnitWatches::new(to_loop);
        (units.sockets, units.timeout) = (vec![(socket, false)], timeout);
        let owner = (GroupId::new("g"), ResourceId::new("r"));
        units.add(&owner, "nginx");
        Fixture { units, inbox, listener, owner, _dir: dir }
    }

    /// The test waits for the next connection, which shows that the previous one was given up.
    #[tokio::test(flavor = "current_thread")]
    async fn a_silent_or_endless_greeting_is_given_up() {
        let local = tokio::task::LocalSet::new();
        local
            .run_until(tokio::time::timeout(Duration::from_secs(30), async {
                let mut fixture = watching(Duration::from_millis(300));
                let (silent, _) = fixture.listener.accept().await.expect("a client");
                let (mut endless, _) = fixture.listener.accept().await.expect("a second try");
                let flood = async {
                    let mut sent = 0;
                    while let Ok(count) = endless.write(&[b'x'; 1024]).await {
                        sent += count;
                        assert!(sent < 4 << 20, "it reads on and on");
                    }
                };
                flood.await;
                stand_in(&fixture.listener, &["nginx"]).await;
                let Some(WatchFired { what, .. }) = fixture.inbox.recv().await else { panic!() };
                assert_eq!(what, "systemd says that nginx.service changed");
                drop(silent);
            }))
            .await
            .expect("nobody waits for it");
    }

    #[tokio::test(flavor = "current_thread")]
    async fn unit_changes_are_reported_also_after_a_reconnect() {
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let mut fixture = watching(OPEN_WITHIN);
                let mut seen = async || {
                    let seen =
                        tokio::time::timeout(Duration::from_secs(5), fixture.inbox.recv()).await;
                    match seen {
                        Ok(Some(WatchFired { what, .. })) => what,
                        other => panic!("no event: {other:?}"),
                    }
                };
                stand_in(&fixture.listener, &["other", "nginx"]).await;
                assert_eq!(seen().await, "systemd says that nginx.service changed");
                // The stand-in closed the connection when it returned.
                stand_in(&fixture.listener, &[]).await;
                assert!(seen().await.contains("answers again"));
                fixture.units.remove(&fixture.owner, "nginx");
                assert!(fixture.units.listening.is_none());
            })
            .await;
    }
}
