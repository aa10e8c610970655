//! `crm drbd resolve`: resolves a split brain on the node whose changes are discarded.
//!
//! The command decides nothing itself. The operator chooses the node by running it there, proves the split brain with the other node's generation
//! identifiers, and confirms. A backup is made unless the operator declines it.

use crate::output::{Failure, Output, say};
use crm_api::Exit;
use crm_drbd::Resource;
use crm_drbd::generation::{Generation, Relation};
use crm_drbd::state::{Amount, Role};
use std::fs::File;
use std::io::{BufRead, IsTerminal, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Timeout for each DRBD tool.
const TIME: Duration = Duration::from_secs(20);
/// Block size of the backup. A block of zeros becomes a hole in the file.
const BLOCK: usize = 1 << 20;

pub(super) fn run(
    name: &str,
    other: &str,
    keep: Option<&Path>,
    certain: Option<&str>,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let other = Generation::read(other).map_err(|error| {
        Failure::usage(
            error.to_string(),
            "pass the output of `drbdadm get-gi RESOURCE` from the other node",
        )
    })?;
    let drbd_state = crm_agents::agents::drbd::drbd_state(TIME).map_err(Failure::failed)?;
    let resource = drbd_state.get(name).ok_or_else(|| {
        Failure::refused(format!("{name} is not up on this node"), format!("`drbdadm up {name}`"))
    })?;
    check_may_discard(resource, &generations(resource)?, &other)?;
    let changed = resource.out_of_sync_kib().map(|kib| Amount(kib).to_string());
    let changed = changed.unwrap_or_else(|| "an unknown amount".to_owned());
    say(format!(
        "{name}: {changed} changed on this node since the split brain, and will be discarded"
    ));
    let kept = match keep {
        Some(file) => copies(name, resource, file)?,
        None => Vec::new(),
    };
    confirm(name, certain, kept.is_empty())?;
    for (device, file) in &kept {
        say(format!("backing up {} to {}", device.display(), file.display()));
        copy(device, file)?;
    }
    // `--discard-my-data` needs a standalone resource, so disconnect one that is waiting for its peer.
    for connection in resource.data_connections() {
        if !resource.stands_alone() {
            ask(&["disconnect", &connection])?;
        }
        ask(&["connect", "--discard-my-data", &connection])?;
    }
    output.line(format!(
        "{name}: this node will resync from the other node; if that node is StandAlone, run `drbdadm connect {name}` there; `crm drbd status {name}` \
         shows the resync"
    ))?;
    Ok(Exit::Done)
}

fn ask(arguments: &[&str]) -> Result<String, Failure> {
    crm_agents::agents::drbd::ask(arguments, TIME).map_err(Failure::failed)
}

fn generations(resource: &Resource) -> Result<Vec<Generation>, Failure> {
    let one = |volume: &u32| {
        let text = ask(&["get-gi", &format!("{}/{volume}", resource.name)])?;
        Generation::read(&text).map_err(|error| Failure::failed(error.to_string()))
    };
    resource.volumes.keys().map(one).collect()
}

/// Allows discarding only if the identifiers prove a split brain and the data is not in use.
fn check_may_discard(
    resource: &Resource,
    own: &[Generation],
    other: &Generation,
) -> Result<(), Failure> {
    let name = &resource.name;
    if !own.iter().any(|own| own.relation(other) == Relation::Parted) {
        let relation = own.first().map_or(Relation::Unrelated, |own| own.relation(other));
        return Err(Failure::refused(
            format!(
                "{name} has no split brain: compared with the other node, this copy is {relation}"
            ),
            "there is nothing to discard; `drbdadm connect` reconnects the two",
        ));
    }
    if resource.role != Role::Secondary {
        return Err(Failure::refused(
            format!("this node is {} of {name}: its data is in use", resource.role),
            "stop the group here first, or run this command on the other node to discard its changes instead",
        ));
    }
    if resource.is_connected() {
        return Err(Failure::refused(
            format!("{name} is connected"),
            "there is no split brain now",
        ));
    }
    Ok(())
}

/// Each backing device with the file for its backup.
fn copies(
    name: &str,
    resource: &Resource,
    file: &Path,
) -> Result<Vec<(PathBuf, PathBuf)>, Failure> {
    let text = ask(&["sh-ll-dev", name])?;
    let devices: Vec<PathBuf> = text.lines().map(|line| PathBuf::from(line.trim())).collect();
    if devices.len() != resource.volumes.len() || devices.iter().any(|one| !one.is_absolute()) {
        return Err(Failure::failed(format!(
            "expected {} devices from `drbdadm sh-ll-dev {name}`, found {text:?}",
            resource.volumes.len()
        )));
    }
    let numbered = |volume: &u32| match devices.len() {
        1 => file.to_owned(),
        _ => PathBuf::from(format!("{}.{volume}", file.display())),
    };
    let files: Vec<PathBuf> = resource.volumes.keys().map(numbered).collect();
    if let Some(there) = files.iter().find(|file| file.exists()) {
        return Err(Failure::refused(
            format!("{} already exists", there.display()),
            "name a new file",
        ));
    }
    let directory = file.parent().filter(|one| !one.as_os_str().is_empty());
    let directory = directory.unwrap_or(Path::new("."));
    let room = nix::sys::statvfs::statvfs(directory)
        .map_err(|error| Failure::failed(format!("{}: {error}", directory.display())))?;
    let room = room.blocks_available() as u64 * room.fragment_size() as u64;
    let mut need = 0_u64;
    for device in &devices {
        need = need.saturating_add(length(device)?);
    }
    if need > room {
        return Err(Failure::refused(
            format!(
                "the copy may need {}, and {} has {}",
                Amount(need / 1024),
                directory.display(),
                Amount(room / 1024)
            ),
            "choose a filesystem with enough free space, or pass --keep-nothing",
        ));
    }
    Ok(devices.into_iter().zip(files).collect())
}

fn length(device: &Path) -> Result<u64, Failure> {
    let broken = |error| Failure::failed(format!("{} cannot be read: {error}", device.display()));
    File::open(device).and_then(|mut file| file.seek(SeekFrom::End(0))).map_err(broken)
}

/// Copies the device to a file that only root can read, and syncs it. Removes the file on failure.
fn copy(device: &Path, file: &Path) -> Result<(), Failure> {
    let to = File::options().write(true).create_new(true).mode(0o600).open(file);
    let copied = to.and_then(|to| {
        let copied = fill(device, to);
        if copied.is_err() {
            let _ = std::fs::remove_file(file);
        }
        copied
    });
    copied.map_err(|error| {
        let (device, file) = (device.display(), file.display());
        Failure::failed(format!("cannot copy {device} to {file}: {error}; nothing was discarded"))
    })
}

fn fill(device: &Path, mut to: File) -> std::io::Result<()> {
    let mut from = File::open(device)?;
    // DRBD's writes bypass the page cache of the backing device, so cached pages may be stale.
    let forget = nix::fcntl::PosixFadviseAdvice::POSIX_FADV_DONTNEED;
    nix::fcntl::posix_fadvise(&from, 0, 0, forget)?;
    let mut block = vec![0; BLOCK];
    let mut total = 0_u64;
    loop {
        let part = match from.read(&mut block)? {
            0 => break,
            read => &block[..read],
        };
        total += part.len() as u64;
        if part.iter().all(|byte| *byte == 0) {
            to.seek(SeekFrom::Start(total))?;
        } else {
            to.write_all(part)?;
        }
    }
    to.set_len(total)?;
    to.sync_all()
}

/// Has the operator repeat the resource's name, as an argument or at a prompt.
fn confirm(name: &str, given: Option<&str>, nothing_kept: bool) -> Result<(), Failure> {
    if given == Some(name) {
        return Ok(());
    }
    if let Some(other) = given {
        return Err(Failure::usage(format!("--i-am-certain says {other}, not {name}"), ""));
    }
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(
            "this command needs a confirmation, but there is no terminal to ask on",
            format!("to confirm, pass --i-am-certain {name}"),
        ));
    }
    let kept = if nothing_kept { "No backup will be made. " } else { "" };
    say(format!("{kept}Type {name} to discard this node's changes:"));
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    match line.trim() == name {
        true => Ok(()),
        false => Err(Failure::refused("nothing was discarded", "")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn backup_is_complete_and_sparse() {
        use std::os::unix::fs::MetadataExt;
        let directory = TempDir::new();
        let (from, to) = (directory.join("device"), directory.join("copy"));
        let mut bytes = vec![0; 5 * BLOCK + 4096];
        bytes[2 * BLOCK + 17] = 7;
        std::fs::write(&from, &bytes).expect("device");
        copy(&from, &to).expect("copied");
        let same = std::fs::read(&to).expect("read") == bytes;
        let blocks = std::fs::metadata(&to).expect("meta").blocks();
        let again = copy(&from, &to).expect_err("a file that is there is not touched");
        assert!(same && blocks * 512 <= 2 * BLOCK as u64, "{blocks}");
        assert!(again.reason.contains("nothing was discarded"), "{}", again.reason);
    }
}
