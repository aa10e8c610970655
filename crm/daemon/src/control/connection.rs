//! Serves one control connection, one request at a time.

use super::ClientRequest;
use super::client_rights::Peer;
use super::listener::{ControlState, FOLLOWERS_MAX};
use super::reader::Reader;
use crate::masking::Masking;
use crm_api::{
    ApiError, LINE_BYTES_MAX, Problem, REPLY_BYTES_MAX, Refusal, Reply, ReplyLine, Request,
    RequestLine, Right, StampedEvent, decode, encode,
};
use crm_collections::SortedMap;
use crm_core::types::id::NodeId;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::timeout;

/// A connection without a request for this long is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A client that does not read its reply within this time is dropped.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How many history entries are read ahead of the client.
const HISTORY_AHEAD: usize = 64;
/// How long a history request waits for recent events to be written.
const HISTORY_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Longer than the event loop's own timeouts in `event_loop/requests/mod.rs`.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(40);

/// Serves requests until the client disconnects or hits a limit.
pub(super) async fn serve(stream: UnixStream, shared: &ControlState) {
    let Ok(peer) = Peer::of(&stream).await else { return };
    let (reader, writer) = stream.into_split();
    let mut reader = BufReader::new(reader);
    let masking = shared.masking.clone();
    let mut writer = ReplyWriter { socket: writer, reader: Reader::Restricted, masking };
    loop {
        let mut line = Vec::new();
        let limited = (&mut reader).take(LINE_BYTES_MAX as u64 + 1);
        match timeout(IDLE_TIMEOUT, read_line(limited, &mut line)).await {
            Ok(Ok(())) if line.last() == Some(&b'\n') => {}
            Ok(Ok(())) if line.len() > LINE_BYTES_MAX => {
                let reason = format!("a request of more than {LINE_BYTES_MAX} bytes");
                let _ = writer.problem(Refusal::Limit, reason, "").await;
                return;
            }
            // The client disconnected, was idle for too long, or sent half a line.
            _ => return,
        }
        if answer(&line, &peer, shared, &mut reader, &mut writer).await.is_err() {
            return;
        }
    }
}

async fn read_line(
    mut limited: tokio::io::Take<&mut BufReader<OwnedReadHalf>>,
    line: &mut Vec<u8>,
) -> io::Result<()> {
    limited.read_until(b'\n', line).await.map(drop)
}

async fn answer(
    line: &[u8],
    peer: &Peer,
    shared: &ControlState,
    reader: &mut BufReader<OwnedReadHalf>,
    writer: &mut ReplyWriter,
) -> io::Result<()> {
    let RequestLine { request, masked, .. } = match decode::<RequestLine>(line) {
        Ok(line) => line,
        Err(error) => {
            let hint = match error {
                ApiError::Version { .. } => "restart the daemon after an upgrade of the package",
                _ => "send one JSON object per line: {\"v\":1,\"request\":\"status\"}",
            };
            return writer.problem(Refusal::BadRequest, error.to_string(), hint).await;
        }
    };
    if let Some(name) = request.impossible_name() {
        let reason =
            format!("expected a name without blanks and control characters, found {name:?}");
        return writer.problem(Refusal::BadRequest, reason, "").await;
    }
    let users = shared.users.borrow().clone();
    writer.reader = match peer.has(Right::Configure, shared.own_uid, &users) {
        false => Reader::Restricted,
        true if masked => Reader::Relay,
        true => Reader::Administrator,
    };
    if !peer.has(request.right(), shared.own_uid, &users) {
        let operates = peer.has(Right::Operate, shared.own_uid, &users);
        let may = if operates { "start, stop and move, not configure" } else { "read, not change" };
        let reason = format!("{peer} may {may}");
        let hint = match request.right() {
            Right::Operate => {
                "root may, and the users under `operate_only:` or `operators:` in cluster.yaml"
            }
            _ => "root may, and the users under `operators:` in cluster.yaml",
        };
        return writer.problem(Refusal::NotPermitted, reason, hint).await;
    }
    if let Request::Events { since, follow } = request {
        return events(since, follow, shared, reader, writer).await;
    }
    if let Request::History { since, follow } = request {
        return history(since, follow, shared, reader, writer).await;
    }
    let _unanswered = Unanswered::count(shared);
    let (sender, receiver) = oneshot::channel();
    let client_request = ClientRequest { request, who: peer.to_string(), answer: sender };
    shared.to_loop.send(client_request);
    match timeout(ANSWER_TIMEOUT, receiver).await {
        Ok(Ok(reply)) => writer.reply(reply).await,
        Ok(Err(_)) => {
            let reason = "the daemon is shutting down".to_owned();
            writer.problem(Refusal::NotReady, reason, "").await
        }
        Err(_) => {
            let reason = format!("no answer within {} s", ANSWER_TIMEOUT.as_secs());
            writer.problem(Refusal::TimedOut, reason, "check `crm status`").await
        }
    }
}

/// Counts a request as unanswered until dropped. An exiting daemon waits for these replies.
struct Unanswered<'a>(&'a ControlState);

impl<'a> Unanswered<'a> {
    fn count(shared: &'a ControlState) -> Unanswered<'a> {
        shared.unanswered.set(shared.unanswered.get() + 1);
        Unanswered(shared)
    }
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        self.0.unanswered.set(self.0.unanswered.get().saturating_sub(1));
    }
}

/// Sends the recent events, then with `follow` new ones until the client disconnects.
async fn events(
    since: Option<u64>,
    follow: bool,
    shared: &ControlState,
    reader: &mut BufReader<OwnedReadHalf>,
    writer: &mut ReplyWriter,
) -> io::Result<()> {
    // Take a follower slot before the first await; the guard frees it however this ends.
    let _follower = match follow.then(|| Follower::count(shared)) {
        Some(None) => return writer.too_many_followers().await,
        counted => counted.flatten(),
    };
    let (listener, (kept, gone)) = {
        let log = shared.events.borrow();
        (log.listen(), log.after(since))
    };
    if gone > 0 {
        writer.reply(Reply::Missed(gone)).await?;
    }
    for event in kept {
        writer.reply(Reply::Event(event)).await?;
    }
    if follow {
        return follow_on(listener, &SortedMap::new(), reader, writer).await;
    }
    writer.reply(Reply::End).await
}

/// Sends the stored cluster history, then with `follow` new entries until the client disconnects.
async fn history(
    since: Option<u64>,
    follow: bool,
    shared: &ControlState,
    reader: &mut BufReader<OwnedReadHalf>,
    writer: &mut ReplyWriter,
) -> io::Result<()> {
    let _follower = match follow.then(|| Follower::count(shared)) {
        Some(None) => return writer.too_many_followers().await,
        counted => counted.flatten(),
    };
    let flushed = shared.events.borrow().flushed();
    if let Some(flushed) = flushed {
        // If the disk hangs, send what has been written so far.
        let _ = timeout(HISTORY_FLUSH_TIMEOUT, flushed).await;
    }
    let listener = shared.history.listen();
    let directory = shared.history.directory().to_owned();
    let (sender, mut entries) = mpsc::channel(HISTORY_AHEAD);
    // Read in a thread, since the disk may be slow. It ends when the receiver is dropped.
    tokio::task::spawn_blocking(move || {
        let all = crate::history::entries(&directory, since.unwrap_or(0));
        for entry in all {
            if sender.blocking_send(entry).is_err() {
                return;
            }
        }
    });
    // An entry written meanwhile arrives both from the files and from the listener.
    let mut sent: SortedMap<Option<NodeId>, u64> = SortedMap::new();
    while let Some(entry) = entries.recv().await {
        sent.insert(entry.on.clone(), entry.number);
        writer.reply(Reply::Event(entry)).await?;
    }
    if follow {
        return follow_on(listener, &sent, reader, writer).await;
    }
    writer.reply(Reply::End).await
}

/// Counts a client that follows events, until dropped.
struct Follower<'a>(&'a ControlState);

impl<'a> Follower<'a> {
    /// `None` if the limit is reached.
    fn count(shared: &'a ControlState) -> Option<Follower<'a>> {
        let followers = shared.followers.get();
        (followers < FOLLOWERS_MAX).then(|| {
            shared.followers.set(followers + 1);
            Follower(shared)
        })
    }
}

impl Drop for Follower<'_> {
    fn drop(&mut self) {
        self.0.followers.set(self.0.followers.get().saturating_sub(1));
    }
}

async fn follow_on(
    mut listener: broadcast::Receiver<StampedEvent>,
    sent: &SortedMap<Option<NodeId>, u64>,
    reader: &mut BufReader<OwnedReadHalf>,
    writer: &mut ReplyWriter,
) -> io::Result<()> {
    loop {
        let mut byte = [0u8; 1];
        tokio::select! {
            event = listener.recv() => match event {
                Ok(event) if sent.get(&event.on).is_some_and(|last| event.number <= *last) => {}
                Ok(event) => writer.reply(Reply::Event(event)).await?,
                Err(broadcast::error::RecvError::Lagged(missed)) => {
                    writer.reply(Reply::Missed(missed)).await?;
                }
                Err(broadcast::error::RecvError::Closed) => return writer.reply(Reply::End).await,
            },
            // A follower sends nothing more, so any input or end of file closes the stream.
            _ = reader.read(&mut byte) => return Err(io::ErrorKind::ConnectionAborted.into()),
        }
    }
}

/// Writes replies, with a size limit and a timeout.
struct ReplyWriter {
    socket: OwnedWriteHalf,
    reader: Reader,
    masking: Masking,
}

impl ReplyWriter {
    async fn reply(&mut self, reply: Reply) -> io::Result<()> {
        let mut line = self.reader.encode(reply, &self.masking).map_err(io::Error::other)?;
        if line.len() > REPLY_BYTES_MAX {
            let reply = Reply::Problem(Problem {
                kind: Refusal::Limit,
                reason: format!("the answer has {} bytes", line.len()),
                hint: String::new(),
            });
            line = encode(&ReplyLine::new(reply)).map_err(io::Error::other)?;
        }
        match timeout(WRITE_TIMEOUT, self.socket.write_all(&line)).await {
            Ok(result) => result,
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    async fn too_many_followers(&mut self) -> io::Result<()> {
        let reason = format!("too many followers: {FOLLOWERS_MAX} follow the events already");
        let hint = "stop one `crm events --follow`, or run `crm events` without --follow";
        self.problem(Refusal::Limit, reason, hint).await
    }

    async fn problem(&mut self, kind: Refusal, reason: String, hint: &str) -> io::Result<()> {
        self.reply(Reply::Problem(Problem { kind, reason, hint: hint.to_owned() })).await
    }
}
