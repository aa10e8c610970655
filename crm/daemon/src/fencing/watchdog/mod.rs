//! The kernel watchdog. It is opened and fed only when the core says so (H16).
//!
//! A marker file in the run directory names the armed device for the next daemon. A daemon that
//! exits without [`WatchdogDuty::Disarm`] leaves it running, and the kernel resets the machine
//! unless a new daemon earns the right to feed it (AS4). A driver that does not reset, or that
//! stops when its device is closed, is refused ([`driver`]).

mod driver;

pub use driver::unfit;

use crate::event_sender::{EventSender, Notice};
use crm_core::data::readiness::ReadinessInput;
use crm_core::data::status::event::EventData;
use crm_core::types::time::Span;
use crm_core::{Input, WatchdogDuty};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// This node's watchdog, if the configuration names one.
#[derive(Debug)]
pub(crate) struct Watchdog {
    to_loop: EventSender<Notice>,
    device: Option<PathBuf>,
    /// A device that an earlier daemon left armed. It is fed or disarmed before any other, even if
    /// the configuration no longer names it.
    left: Option<PathBuf>,
    open: Option<File>,
    /// Exists while the watchdog may be armed; a reboot removes it.
    marker: PathBuf,
    /// A failure is reported once, not at every feed.
    failure_reported: bool,
}

impl Watchdog {
    pub(crate) fn new(to_loop: EventSender<Notice>, marker: PathBuf) -> Watchdog {
        let left = left_armed_device(&marker);
        Watchdog { to_loop, device: None, left, open: None, marker, failure_reported: false }
    }

    /// Whether a daemon has armed the watchdog since boot and not disarmed it.
    pub(crate) fn was_left_armed(marker: &Path) -> bool {
        marker.exists()
    }

    /// Sets the device. One that is already armed stays armed until the core disarms it.
    pub(crate) fn configure(&mut self, device: Option<&str>) {
        let device = device.map(PathBuf::from);
        if device != self.device {
            self.forget_failure();
        }
        if self.open.is_none() || device.is_some() {
            self.device = device;
        }
    }

    pub(crate) fn apply(&mut self, duty: WatchdogDuty) {
        match duty {
            WatchdogDuty::Feed { margin } => self.feed(margin),
            WatchdogDuty::Disarm => self.disarm(),
        }
    }

    fn feed(&mut self, margin: Span) {
        let Some(path) = self.left.as_ref().or(self.device.as_ref()).cloned() else { return };
        let result = match &mut self.open {
            Some(device) => device.write_all(b"\0"),
            None => arm(&path, margin, &self.marker).map(|device| {
                self.open = Some(device);
                self.to_loop.input(Input::WatchdogArmed { armed: true });
                let device = path.display().to_string();
                self.to_loop
                    .event(EventData::WatchdogArmed { device: device.clone(), timeout: margin });
                if driver::cannot_be_disarmed(&path) {
                    self.to_loop.event(EventData::WatchdogNowayout { device });
                }
            }),
        };
        match result {
            Ok(()) => self.forget_failure(),
            Err(error) => {
                if !self.failure_reported {
                    self.failure_reported = true;
                    if self.open.is_none() {
                        self.to_loop.input(Input::WatchdogArmed { armed: false });
                    }
                    let (device, error) = (path.display().to_string(), error.to_string());
                    let fault = ReadinessInput::Watchdog(Some(format!("{device}: {error}")));
                    self.to_loop.input(Input::Readiness(fault));
                    self.to_loop.event(EventData::WatchdogFeedFailed { device, error });
                }
            }
        }
    }

    fn forget_failure(&mut self) {
        if std::mem::take(&mut self.failure_reported) {
            self.to_loop.input(Input::Readiness(ReadinessInput::Watchdog(None)));
        }
    }

    fn disarm(&mut self) {
        let open = self.open.take();
        if open.is_none() && !Watchdog::was_left_armed(&self.marker) {
            return;
        }
        let device = match (open, self.left.as_ref().or(self.device.as_ref())) {
            (Some(device), _) => Ok(device),
            // An earlier daemon left the watchdog armed. Open the device only in order to disarm
            // it.
            (None, Some(path)) => OpenOptions::new().write(true).open(path),
            (None, None) => return,
        };
        self.left = None;
        // The magic character, without which closing leaves it armed.
        let result = device.and_then(|mut device| device.write_all(b"V"));
        let result = result.and_then(|()| std::fs::remove_file(&self.marker));
        self.to_loop.input(Input::WatchdogArmed { armed: false });
        if let Err(error) = result {
            self.to_loop.event(EventData::WatchdogDisarmFailed { error: error.to_string() });
        }
    }
}

/// The device that the marker names, unless it no longer exists and so cannot be running.
fn left_armed_device(marker: &Path) -> Option<PathBuf> {
    let text = std::fs::read_to_string(marker).ok()?;
    let device = PathBuf::from(text.trim_end_matches('\n'));
    device.exists().then_some(device)
}

/// Writes the marker first, because the kernel starts counting as soon as the device is opened.
fn arm(path: &Path, margin: Span, marker: &Path) -> io::Result<File> {
    let existed = marker.exists();
    std::fs::write(marker, format!("{}\n", path.display()))?;
    open(path, margin).inspect_err(|_| {
        if !existed {
            let _ = std::fs::remove_file(marker);
        }
    })
}

fn open(path: &Path, margin: Span) -> io::Result<File> {
    let device = OpenOptions::new().write(true).open(path)?;
    let problem = match refusal(&device, margin) {
        None => return Ok(device),
        Some(problem) => problem,
    };
    // Opening the device armed it, so disarm it again.
    let mut device = device;
    let _ = device.write_all(b"V");
    Err(io::Error::other(problem))
}

/// Why the other nodes could not rely on this device.
fn refusal(device: &File, margin: Span) -> Option<String> {
    match crm_linux::syscall::watchdog_info(device) {
        Ok(info) => {
            if let Some(reason) = driver::unsuitable_reason(info.options) {
                return Some(format!("its driver ({}) {reason}", info.identity()));
            }
        }
        Err(error) => return Some(format!("its capabilities cannot be read: {error}")),
    }
    let seconds = i32::try_from(margin.as_micros().div_ceil(1_000_000)).unwrap_or(i32::MAX);
    match crm_linux::syscall::watchdog_margin(device, seconds) {
        // A longer timeout than the other nodes wait for would let two nodes run one group (H17).
        Ok(chosen) if chosen > seconds => Some(format!(
            "expected a margin of {seconds} s, but the driver's minimum is {chosen} s"
        )),
        Ok(_) => None,
        Err(error) => Some(format!("its margin cannot be set: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn h16_configuring_a_watchdog_does_not_touch_it() {
        let dir = TempDir::new();
        let device = dir.path().join("watchdog");
        let (to_loop, mut inbox) = EventSender::channel();
        let mut watchdog = Watchdog::new(to_loop, dir.path().join("armed"));
        watchdog.configure(device.to_str());
        watchdog.apply(WatchdogDuty::Disarm);
        assert!(inbox.try_recv().is_err() && !device.exists());
    }

    /// The configuration dropped or changed the device while no daemon ran; it is still armed.
    #[test]
    fn h16_a_device_left_armed_is_fed_and_disarmed_whatever_is_configured() {
        let dir = TempDir::new();
        let (old, new) = (dir.path().join("old"), dir.path().join("new"));
        let marker = dir.path().join("armed");
        for configured in [None, new.to_str()] {
            for file in [&old, &new] {
                std::fs::write(file, "").expect("write");
            }
            std::fs::write(&marker, format!("{}\n", old.display())).expect("write");
            let (to_loop, mut inbox) = EventSender::channel();
            let mut watchdog = Watchdog::new(to_loop, marker.clone());
            watchdog.configure(configured);
            // An ordinary file rejects the timeout, and the error names the device that was tried.
            watchdog.apply(WatchdogDuty::Feed { margin: Span::secs(10) });
            let mut told = String::new();
            while let Ok(loop_event) = inbox.try_recv() {
                told.push_str(&format!("{loop_event:?}"));
            }
            assert!(told.contains(&format!("{} cannot be fed", old.display())), "{told}");
            std::fs::write(&old, "").expect("write");
            watchdog.apply(WatchdogDuty::Disarm);
            let written = |file: &Path| std::fs::read_to_string(file).expect("read");
            assert_eq!((written(&old).as_str(), written(&new).as_str()), ("V", ""));
            assert!(!marker.exists());
            assert!(matches!(
                inbox.try_recv(),
                Ok(Notice::Input(Input::WatchdogArmed { armed: false }))
            ));
        }
    }

    #[test]
    fn a_device_that_cannot_be_armed_is_reported_once_and_never_counts_as_armed() {
        let dir = TempDir::new();
        // An ordinary file accepts writes but no timeout, and would never reset anything.
        let device = dir.path().join("watchdog");
        std::fs::write(&device, "").expect("write");
        let (to_loop, mut inbox) = EventSender::channel();
        let mut watchdog = Watchdog::new(to_loop, dir.path().join("armed"));
        watchdog.configure(device.to_str());
        for _ in 0..100 {
            watchdog.apply(WatchdogDuty::Feed { margin: Span::secs(10) });
        }
        let mut told = Vec::new();
        while let Ok(loop_event) = inbox.try_recv() {
            told.push(loop_event);
        }
        assert!(
            matches!(
                told.as_slice(),
                [
                    Notice::Input(Input::WatchdogArmed { armed: false }),
                    Notice::Input(Input::Readiness(ReadinessInput::Watchdog(Some(_)))),
                    Notice::Event(_)
                ]
            ),
            "{told:?}"
        );
    }
}
