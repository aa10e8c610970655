//! The loop device of a volume in a file: with direct I/O, and without discards.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::contract::deadline::Deadline;
use crate::shared::child;

/// The same on every node, whatever its disk has, so that each can take the other's writes.
pub(super) const SECTOR: u64 = 4096;
const OUTPUT_BYTES_MAX: u64 = 4096;

/// It holds the device's name, such as `loop3`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LoopDevice(String);

impl LoopDevice {
    pub(super) fn named(path: &Path) -> Option<LoopDevice> {
        let name = path.strip_prefix("/dev").ok()?.to_str()?;
        name.starts_with("loop").then(|| LoopDevice(name.to_owned()))
    }

    /// Takes the file's device, or else any free one.
    pub(super) fn attach(file: &Path, deadline: Deadline) -> io::Result<LoopDevice> {
        // Without systemd, nothing loads the module on demand.
        if !Path::new("/dev/loop-control").exists() {
            run("modprobe", &["loop"], deadline)?;
        }
        let sector = format!("--sector-size={SECTOR}");
        let options =
            ["--find", "--show", "--nooverlap", "--direct-io=on", &sector].map(OsStr::new);
        let said = run("losetup", &[&options[..], &[file.as_os_str()]].concat(), deadline)?;
        let device = said.lines().find_map(|line| LoopDevice::named(Path::new(line)));
        let device = device.ok_or_else(|| io::Error::other("losetup has named no device"))?;

        // Through the page cache, a write could wait for memory that only this write would free.
        if device.attribute("loop/dio") != "1" {
            return Err(io::Error::other(format!(
                "{0} has it without direct I/O; run `losetup -d {0}` if that is your device, or \
                 else use another filesystem",
                device.path().display()
            )));
        }
        // A discard or a write of zeros would give blocks back to the filesystem.
        fs::write(device.sys().join("queue/discard_max_bytes"), "0")?;
        Ok(device)
    }

    pub(super) fn fit_to_file(&self, deadline: Deadline) -> io::Result<()> {
        run("losetup", &[OsStr::new("--set-capacity"), self.path().as_os_str()], deadline).map(drop)
    }

    pub(super) fn detach(&self, deadline: Deadline) -> io::Result<()> {
        run("losetup", &[OsStr::new("--detach"), self.path().as_os_str()], deadline).map(drop)
    }

    pub(super) fn path(&self) -> PathBuf {
        Path::new("/dev").join(&self.0)
    }

    /// The present name of its file, or the last one if that was deleted.
    pub(super) fn file(&self) -> PathBuf {
        self.attribute("loop/backing_file").trim_end_matches(" (deleted)").into()
    }

    /// Whether DRBD has it as a disk.
    pub(super) fn is_held(&self) -> bool {
        let mut holders = fs::read_dir(self.sys().join("holders")).into_iter().flatten().flatten();
        holders.any(|it| it.file_name().to_string_lossy().starts_with("drbd"))
    }

    fn sys(&self) -> PathBuf {
        Path::new("/sys/block").join(&self.0)
    }

    fn attribute(&self, name: &str) -> String {
        fs::read_to_string(self.sys().join(name)).unwrap_or_default().trim().to_owned()
    }
}

fn run(tool: &str, arguments: &[impl AsRef<OsStr>], deadline: Deadline) -> io::Result<String> {
    let program = child::find_tool(tool);
    let program = program.ok_or_else(|| io::Error::other(format!("{tool} is not installed")))?;
    let (finished, output) =
        child::run_for_output(Command::new(program).args(arguments), deadline, OUTPUT_BYTES_MAX)?;
    match finished.succeeded() {
        true => Ok(output),
        false => Err(io::Error::other(format!("{tool} {}", finished.summary()))),
    }
}
