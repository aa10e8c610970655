//! Runs the update and the reboot command of `crm reboot`.
//!
//! An update may replace this daemon, so the command is detached, and writes its exit code to a
//! file. That file is locked for as long as the command runs.

use crate::event_sender::EventSender;
use crate::executor::environment;
use crm_core::Input;
use crm_core::data::reboot::{RebootOrder, RebootStep};
use crm_core::types::id::NodeId;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(200);

/// Standard output is the file for the exit code, which the command itself does not inherit.
const WRAPPER: &str = r#"umask 022; echo 0 >/proc/self/oom_score_adj; date >&2
    (exec /bin/sh -c 'eval "$CRM_COMMAND"' >&2); echo $?"#;

#[derive(Clone, Debug)]
pub(crate) struct RebootCommands {
    pub(crate) node: NodeId,
    pub(crate) run_dir: PathBuf,
    pub(crate) state_dir: PathBuf,
}

impl RebootCommands {
    pub(crate) async fn run(self, order: Box<RebootOrder>, to_loop: EventSender<Input>) {
        let name = if order.step == RebootStep::Updating { "update" } else { "reboot" };
        let result = self.run_dir.join(format!("{name}-{}", order.since));
        let log = self.state_dir.join(format!("{name}.log"));

        let ended = match self.start(&order.command, &result, &log) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => exit_code(&result).await,
        };
        let error = match ended {
            Ok(Some(0)) => None,
            // A reboot command may be killed by the shutdown that it has begun, which is no
            // failure.
            Ok(None | Some(129..160)) if order.step == RebootStep::Rebooting => None,
            Ok(Some(code)) => {
                Some(format!("the {name} command exited with {code}; see {}", log.display()))
            }
            Ok(None) => Some(format!("the {name} command was killed; see {}", log.display())),
            Err(error) => Some(format!("the {name} command cannot be run: {error}")),
        };
        to_loop.input(Input::RebootCommandEnded { since: order.since, error });
        self.watch_updates(to_loop);
    }

    /// Reports an update that an earlier run or daemon instance has begun, and later its end.
    pub(crate) fn watch_updates(&self, to_loop: EventSender<Input>) {
        let Some(result) = self.running_update() else { return };
        to_loop.input(Input::Updating(true));
        tokio::task::spawn_local(async move {
            let _ = exit_code(&result).await;
            to_loop.input(Input::Updating(false));
        });
    }

    /// The file for the exit code of an update that has not ended.
    fn running_update(&self) -> Option<PathBuf> {
        let files = self.run_dir.read_dir().ok()?.flatten();
        let updates = files.filter(|it| it.file_name().as_encoded_bytes().starts_with(b"update-"));
        let mut paths = updates.map(|file| file.path());
        paths.find(|path| File::open(path).is_ok_and(|file| file.try_lock_shared().is_err()))
    }

    /// The reaper collects the process.
    fn start(&self, text: &str, result: &Path, log: &Path) -> io::Result<()> {
        if self.running_update().is_some_and(|running| running != result) {
            return Err(io::Error::other("an earlier update is still running"));
        }

        let result = File::create_new(result)?;
        result.lock()?;
        let log = File::options().write(true).create(true).truncate(true).mode(0o600).open(log)?;

        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", WRAPPER])
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(result)
            .stderr(log);
        command.env_clear().envs(environment::clean("")).env_remove(environment::TOKEN);
        command.envs([("CRM_COMMAND", text), ("CRM_NODE", self.node.as_str()), ("HOME", "/root")]);
        crm_linux::syscall::set_apart(&mut command, None);
        command.spawn().map(drop)
    }
}

async fn exit_code(result: &Path) -> io::Result<Option<u8>> {
    let file = File::open(result)?;
    while file.try_lock_shared().is_err() {
        tokio::time::sleep(POLL).await;
    }
    Ok(io::read_to_string(file)?.trim().parse().ok())
}
