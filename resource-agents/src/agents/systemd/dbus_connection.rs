//! A D-Bus connection to systemd: through its private socket, or else through the system bus.
//!
//! The `zbus` crate would do, but adds over 1 MiB to the daemon's memory.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::dbus_message::{self, Message, Value};
use crate::contract::Failure;
use crate::contract::deadline::Deadline;

pub(super) struct Bus {
    stream: UnixStream,
    serial: u32,
    bytes: Vec<u8>,
    signals: Vec<Message>,
    /// systemd has closed the connection, as it does for `daemon-reexec`.
    pub(super) is_lost: bool,
}

/// Why a D-Bus call failed.
#[derive(Debug)]
pub(super) enum CallError {
    /// An error reply from systemd: its name and message.
    ErrorReply(String, String),
    Failed(Failure),
}

impl Bus {
    pub(super) fn connect(deadline: Deadline) -> Result<Bus, Failure> {
        let mut tried = Vec::new();
        for (socket, is_bus) in super::SOCKETS {
            match Bus::connect_to(socket, is_bus, deadline) {
                Ok(bus) => return Ok(bus),
                Err(error) => tried.push(format!("{socket}: {error}")),
            }
        }
        Err(Failure::installed(format!(
            "cannot connect to systemd: {}; check that systemd runs this machine and that you are root",
            tried.join("; ")
        )))
    }

    /// Only on the system bus does systemd know its clients by name.
    pub(super) fn connect_named(deadline: Deadline) -> Option<Bus> {
        let (socket, _) = super::SOCKETS.into_iter().find(|(_, is_bus)| *is_bus)?;
        Bus::connect_to(socket, true, deadline).ok()
    }

    fn connect_to(socket: &str, is_bus: bool, deadline: Deadline) -> Result<Bus, String> {
        let explain = |error: io::Error| error.to_string();
        let stream = UnixStream::connect(socket).map_err(explain)?;
        // Our messages are short, so a write blocks only if the peer hangs.
        let timeout = deadline.remaining().clamp(MIN_WRITE_TIMEOUT, MAX_WRITE_TIMEOUT);
        stream.set_write_timeout(Some(timeout)).map_err(explain)?;
        let mut bus =
            Bus { stream, serial: 0, bytes: Vec::new(), signals: Vec::new(), is_lost: false };
        bus.stream.write_all(&super::greeting()).map_err(explain)?;
        while !bus.bytes.contains(&b'\n') {
            if bus.bytes.len() > super::GREETING_MAX {
                return Err("its authentication reply is too long".to_owned());
            }
            bus.receive(deadline).map_err(explain)?;
        }
        if !bus.bytes.starts_with(b"OK ") {
            return Err("it rejects this user".to_owned());
        }
        bus.bytes.clear();
        for words in super::opening(is_bus) {
            bus.call(
                words.path,
                words.interface,
                words.member,
                words.destination,
                words.arguments,
                deadline,
            )
            .map_err(|refused| match refused {
                CallError::ErrorReply(name, text) => format!("{name}: {text}"),
                CallError::Failed(failure) => failure.reason,
            })?;
        }
        Ok(bus)
    }

    /// Sends a call and waits for the reply. Signals that arrive meanwhile are queued.
    pub(super) fn call(
        &mut self,
        path: &str,
        interface: &str,
        member: &str,
        destination: &str,
        arguments: &[&str],
        deadline: Deadline,
    ) -> Result<Vec<Value>, CallError> {
        let failed = |error: io::Error| {
            CallError::Failed(Failure::generic(format!(
                "systemd did not answer `{member}`: {error}"
            )))
        };
        self.serial += 1;
        let serial = self.serial;
        let bytes = dbus_message::call(serial, path, interface, member, destination, arguments);
        self.stream.write_all(&bytes).inspect_err(|_| self.is_lost = true).map_err(failed)?;
        loop {
            let message = self.next(deadline).map_err(failed)?;
            match message.kind {
                2 if message.reply_to == serial => return Ok(message.arguments),
                3 if message.reply_to == serial => {
                    let words = match message.arguments.into_iter().next() {
                        Some(Value::Text(text)) => text,
                        _ => String::new(),
                    };
                    return Err(CallError::ErrorReply(message.error, words));
                }
                4 if self.signals.len() < MAX_SIGNALS => self.signals.push(message),
                _ => {}
            }
        }
    }

    /// The next signal, starting with the queued ones.
    pub(super) fn signal(&mut self, deadline: Deadline) -> io::Result<Message> {
        if !self.signals.is_empty() {
            return Ok(self.signals.remove(0));
        }
        loop {
            let message = self.next(deadline)?;
            if message.kind == 4 {
                return Ok(message);
            }
        }
    }

    fn next(&mut self, deadline: Deadline) -> io::Result<Message> {
        loop {
            let size = dbus_message::size(&self.bytes).map_err(io::Error::other)?;
            if let Some(size) = size.filter(|size| self.bytes.len() >= *size) {
                let whole: Vec<u8> = self.bytes.drain(..size).collect();
                match dbus_message::parse(&whole) {
                    Some(message) => return Ok(message),
                    None => return Err(io::Error::other("systemd sent a damaged message")),
                }
            }
            self.receive(deadline)
                .inspect_err(|it| self.is_lost = it.kind() != io::ErrorKind::TimedOut)?;
        }
    }

    fn receive(&mut self, deadline: Deadline) -> io::Result<()> {
        let left = deadline.remaining();
        if left.is_zero() {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "timed out"));
        }
        self.stream.set_read_timeout(Some(left))?;
        let mut buffer = [0; 4096];
        match self.stream.read(&mut buffer) {
            Ok(0) => Err(io::Error::other("systemd closed the connection")),
            Ok(count) => {
                self.bytes.extend(&buffer[..count]);
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "timed out"))
            }
            Err(error) => Err(error),
        }
    }
}

const MIN_WRITE_TIMEOUT: Duration = Duration::from_millis(1);
const MAX_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The most signals that are queued during one call.
const MAX_SIGNALS: usize = 10_000;
