//! Filesystems on loop devices, and processes that use them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::common::{Resource, tool, wait_until_asleep};
use crm_test_support::may_run;

pub(crate) fn filesystem(directory: &Path, device: &str, at: &Path, kind: &str) -> Resource {
    let at = at.display().to_string();
    Resource::new("filesystem", directory, &[("device", device), ("at", &at), ("type", kind)])
}

/// A loop device with a fresh filesystem on it.
pub(crate) fn device(directory: &Path, name: &str, make: &str) -> Option<String> {
    if !may_run("a loop device", Path::new("/dev/loop-control").exists()) {
        return None;
    }
    let file = directory.join(name);
    let image = fs::File::create(&file).expect("image");
    image.set_len(16 << 20).expect("length");
    tool(&format!("{make} {}", file.display()));
    Some(tool(&format!("losetup --find --show {}", file.display())).trim().to_owned())
}

pub(crate) fn is_mounted(at: &Path) -> bool {
    let text = fs::read_to_string("/proc/self/mountinfo").expect("mountinfo");
    text.lines().any(|line| line.split(' ').nth(4) == at.to_str())
}

/// A process that uses a directory. It is killed when dropped.
pub(crate) struct User(pub Child);

impl User {
    pub(crate) fn new(shell: &str, directory: &Path) -> User {
        let process = Command::new("/bin/sh")
            .args(["-c", shell])
            .current_dir(directory)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("sh");
        User(process)
    }

    pub(crate) fn sleeping(directory: &Path) -> User {
        let user = User::new("exec sleep 600", directory);
        wait_until_asleep(user.0.id());
        user
    }

    pub(crate) fn lives(&mut self) -> bool {
        self.0.try_wait().expect("wait").is_none()
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn directory_in(base: &Path, name: &str) -> PathBuf {
    let path = base.join(name);
    fs::create_dir_all(&path).expect("directory");
    path
}
