//! Finds out whether SELinux lets the kernel run DRBD's handlers.
//!
//! Policies differ too much for a query to tell. But DRBD runs `drbdadm` on both nodes at every
//! resync, by the same way as for `fence-peer`, and logs the result. The kernel's log is therefore
//! the evidence, and nothing is provoked.

use std::fmt;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;

use nix::libc;

/// The exit code of `crm-unfence-peer` if it may not connect to the daemon.
pub const DAEMON_FORBIDDEN: u8 = 77;
/// The exit codes of drbdadm and of the shell if they may not run the next program.
const PROGRAM_FORBIDDEN: [u8; 2] = [20, 126];
const SIGNAL_BITS: u8 = 0x7f;
/// DRBD's names for the handler `crm-unfence-peer`, in versions 8.4 and 9.
const UNFENCE_HANDLERS: [&str; 2] = ["after-resync-target", "unfence-peer"];

const SELINUX: &str = "/sys/fs/selinux";
/// This context is valid only while `dist/selinux/crm.cil` is loaded.
const MODULE_MARKER: &str = "system_u:object_r:crm_module_t:s0";
const LOAD_MODULE: &str = "run `semodule -i /usr/share/selinux/packages/crm.cil` on every node";

/// Why DRBD's handlers cannot be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandlerFault {
    /// DRBD's last call has failed.
    Blocked {
        /// Whether crm's policy module is loaded.
        has_module: bool,
    },
    /// crm's policy module is not loaded, and no call has shown that the handlers work without it.
    Unproved,
}

impl HandlerFault {
    /// `None` unless SELinux is enforcing.
    #[must_use]
    pub fn find() -> Option<HandlerFault> {
        fs::read_to_string(format!("{SELINUX}/enforce")).ok().filter(|it| it.trim() == "1")?;
        HandlerFault::judge(kernel_messages()?, has_module()?)
    }

    fn judge(messages: impl Iterator<Item = String>, has_module: bool) -> Option<HandlerFault> {
        let (mut is_drbdadm_blocked, mut is_handler_blocked, mut is_proved) = (false, false, false);
        for entry in messages.filter_map(|message| Entry::read(&message)) {
            match entry {
                Entry::DrbdadmBlocked => is_drbdadm_blocked = true,
                Entry::DrbdadmRan => is_drbdadm_blocked = false,
                Entry::HandlerBlocked => is_handler_blocked = true,
                Entry::HandlerWorked => {
                    (is_drbdadm_blocked, is_handler_blocked, is_proved) = (false, false, true);
                }
                // Any other change of the policy must prove itself by a call.
                Entry::PolicyLoaded if has_module => {
                    (is_drbdadm_blocked, is_handler_blocked) = (false, false);
                }
                Entry::PolicyLoaded => is_proved = false,
            }
        }

        if is_drbdadm_blocked || is_handler_blocked {
            return Some(HandlerFault::Blocked { has_module });
        }
        (!has_module && !is_proved).then_some(HandlerFault::Unproved)
    }

    /// What was found.
    #[must_use]
    pub fn cause(self) -> &'static str {
        match self {
            HandlerFault::Blocked { .. } => {
                "DRBD could not run its handler at the last attempt, so writes would freeze when \
                 the peer is lost, and a takeover would be refused"
            }
            HandlerFault::Unproved => {
                "SELinux is enforcing without crm's policy module, and may block DRBD's handlers"
            }
        }
    }

    /// What to do.
    #[must_use]
    pub fn remedy(self) -> &'static str {
        match self {
            HandlerFault::Blocked { has_module: true } => {
                "`ausearch -m avc` shows what SELinux has denied; the next resync tests it again"
            }
            HandlerFault::Blocked { has_module: false } | HandlerFault::Unproved => LOAD_MODULE,
        }
    }
}

impl fmt::Display for HandlerFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}; {}", self.cause(), self.remedy())
    }
}

/// A message of the kernel that says something about the handlers.
enum Entry {
    DrbdadmBlocked,
    DrbdadmRan,
    HandlerBlocked,
    HandlerWorked,
    PolicyLoaded,
}

impl Entry {
    fn read(message: &str) -> Option<Entry> {
        if message.starts_with("SELinux:") && message.contains("policy capability") {
            return Some(Entry::PolicyLoaded);
        }

        let (_, call) = message.split_once(": helper command: ")?;
        let (command, result) = call.split_once(" exit code ")?;
        let (_, status) = result.split_once("(0x")?;
        let status = u32::from_str_radix(status.split_once(')')?.0, 16).ok()?;
        let is_ours = command.split(' ').nth(1).is_some_and(|it| UNFENCE_HANDLERS.contains(&it));

        // The status is that of `wait`, or a negative error number.
        Some(match status.to_be_bytes() {
            _ if status.cast_signed() == -libc::EACCES => Entry::DrbdadmBlocked,
            // The kernel sends this signal if it is too late for `exec` to fail.
            [0, 0, 0, signal] if i32::from(signal & SIGNAL_BITS) == libc::SIGSEGV => {
                Entry::DrbdadmBlocked
            }
            [0, 0, 0, 0] if is_ours => Entry::HandlerWorked,
            [0, 0, code, 0]
                if is_ours && (code == DAEMON_FORBIDDEN || PROGRAM_FORBIDDEN.contains(&code)) =>
            {
                Entry::HandlerBlocked
            }
            [0, 0, _, 0] => Entry::DrbdadmRan,
            _ => return None,
        })
    }
}

/// `None` if this process may not ask.
fn has_module() -> Option<bool> {
    let mut file = File::options().write(true).open(format!("{SELINUX}/context")).ok()?;
    match file.write_all(MODULE_MARKER.as_bytes()) {
        Ok(()) => Some(true),
        Err(error) => (error.kind() == ErrorKind::InvalidInput).then_some(false),
    }
}

/// The messages that the kernel still has, oldest first. Each read returns one of them.
fn kernel_messages() -> Option<impl Iterator<Item = String>> {
    let mut log =
        File::options().read(true).custom_flags(libc::O_NONBLOCK).open("/dev/kmsg").ok()?;
    let mut buffer = vec![0; 8192];
    Some(std::iter::from_fn(move || {
        loop {
            match log.read(&mut buffer) {
                Ok(length @ 1..) => {
                    let record = String::from_utf8_lossy(buffer.get(..length)?);
                    return Some(record.split_once(';')?.1.to_owned());
                }
                // The next message has been overwritten meanwhile.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
                _ => return None,
            }
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOADED: &str = "SELinux:  policy capability open_perms=1";
    const DENIED: &str = "block drbd0: helper command: /sbin/drbdadm before-resync-source minor-0 \
                          exit code 255 (0xfffffff3)";
    const KILLED: &str = "drbd r0: helper command: /sbin/drbdadm fence-peer r0 exit code 0 (0xb)";
    const RAN: &str = "block drbd0: helper command: /sbin/drbdadm before-resync-target minor-0 \
                       exit code 0 (0x0)";
    const WORKED: &str = "block drbd0: helper command: /sbin/drbdadm after-resync-target minor-0 \
                          exit code 0 (0x0)";
    const NO_DAEMON: &str =
        "drbd r0 beta: helper command: /sbin/drbdadm unfence-peer exit code 77 (0x4d00)";
    const REFUSED: &str =
        "drbd r0: helper command: /sbin/drbdadm fence-peer r0 exit code 1 (0x100)";

    fn judge(messages: &[&str], has_module: bool) -> Option<HandlerFault> {
        HandlerFault::judge(messages.iter().map(|&it| it.to_owned()), has_module)
    }

    #[test]
    fn a_handler_that_works_or_refuses_is_no_fault() {
        assert_eq!(judge(&[LOADED], true), None);
        assert_eq!(judge(&[LOADED, REFUSED], true), None);
        assert_eq!(judge(&[LOADED, RAN, WORKED], false), None);
    }

    #[test]
    fn without_the_module_only_a_call_under_this_policy_is_proof() {
        for messages in [&[LOADED][..], &[RAN], &[WORKED, LOADED], &[DENIED, RAN]] {
            assert_eq!(judge(messages, false), Some(HandlerFault::Unproved), "{messages:?}");
        }
    }

    #[test]
    fn a_failed_call_counts_until_one_works_or_the_module_is_loaded() {
        for failure in [DENIED, KILLED, NO_DAEMON] {
            let blocked = |has_module| Some(HandlerFault::Blocked { has_module });
            assert_eq!(judge(&[WORKED, failure, LOADED], false), blocked(false));
            assert_eq!(judge(&[LOADED, failure], true), blocked(true));
            assert_eq!(judge(&[failure, LOADED], true), None);
            assert_eq!(judge(&[failure, WORKED], false), None);
        }
        assert!(judge(&[NO_DAEMON, RAN], true).is_some(), "drbdadm alone does not reach crmd");
    }
}
