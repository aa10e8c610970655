//! Asks the kernel whether AppArmor or SELinux would forbid something that a group needs.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;

const APPARMOR: &str = "/sys/kernel/security/apparmor";
/// In a query, this byte says that a path follows.
const FILE_CLASS: char = '\x02';
const MAY_WRITE: u32 = 2;

const SELINUX: &str = "/sys/fs/selinux";
/// The contexts of DRBD's handlers and of `crmd`.
const HANDLER_AND_DAEMON: &str =
    "system_u:system_r:drbd_t:s0 system_u:system_r:unconfined_service_t:s0";
const PERMISSIVE_DOMAIN: u32 = 1;

/// The cause and the remedy, if AppArmor forbids the program to write into the directory. The
/// directory need not exist.
#[must_use]
pub fn apparmor_denial(program: &Path, directory: &Path) -> Option<String> {
    let program = fs::canonicalize(program).ok()?;
    let profiles = fs::read_to_string(format!("{APPARMOR}/profiles")).ok()?;
    let mut enforced = profiles.lines().filter_map(|line| line.strip_suffix(" (enforce)"));
    let profile = enforced.find(|name| program.ends_with(name))?;

    let directory = fs::canonicalize(directory).unwrap_or(directory.components().collect());
    let directory = directory.display();
    let question = format!("label\0{profile}\0{FILE_CLASS}{directory}/table/file");
    let answer = query(&format!("{APPARMOR}/.access"), &question)?;
    let allowed = answer.lines().find_map(|line| line.strip_prefix("allow 0x"))?;

    let file = profile.trim_start_matches('/').replace('/', ".");
    (u32::from_str_radix(allowed, 16).ok()? & MAY_WRITE == 0).then(|| {
        format!(
            "AppArmor forbids {directory}; add `{directory}/{{,**}} rwk,` to \
             /etc/apparmor.d/local/{file}, and run `systemctl reload apparmor`"
        )
    })
}

/// The cause and the remedy, if SELinux keeps DRBD's handlers from reaching the daemon.
#[must_use]
pub fn selinux_denial() -> Option<&'static str> {
    let number = |name: &str| -> Option<u32> {
        fs::read_to_string(format!("{SELINUX}/{name}")).ok()?.trim().parse().ok()
    };
    number("enforce").filter(|enforces| *enforces == 1)?;
    let class = number("class/unix_stream_socket/index")?;
    let permission = number("class/unix_stream_socket/perms/connectto")?;

    // The query fails if the policy has no such domain.
    let answer = query(&format!("{SELINUX}/access"), &format!("{HANDLER_AND_DAEMON} {class}"))?;
    is_denied(&answer, permission)?.then_some(
        "SELinux keeps DRBD's handler from reaching crmd, so writes would freeze when the peer \
         is lost; run `semanage permissive -a drbd_t`",
    )
}

/// The answer begins with the allowed permissions, which are counted from 1. Its sixth word has
/// the flags.
fn is_denied(answer: &str, permission: u32) -> Option<bool> {
    let word = |at| u32::from_str_radix(answer.split_whitespace().nth(at)?, 16).ok();
    let bit = 1u32.checked_shl(permission.checked_sub(1)?)?;
    Some(word(0)? & bit == 0 && word(5)? & PERMISSIVE_DOMAIN == 0)
}

/// Both modules answer on the descriptor to which the question was written.
fn query(path: &str, question: &str) -> Option<String> {
    let mut file = File::options().read(true).write(true).open(path).ok()?;
    file.write_all(question.as_bytes()).ok()?;
    let mut answer = String::new();
    file.read_to_string(&mut answer).ok()?;
    Some(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answers are made up, in the kernel's format.
    #[test]
    fn selinux_denies_unless_a_rule_allows_it_or_the_domain_is_permissive() {
        assert_eq!(is_denied("1fffff ffffffff 0 ffffffff 1 0", 22), Some(true));
        assert_eq!(is_denied("200000 ffffffff 0 ffffffff 1 0", 22), Some(false));
        assert_eq!(is_denied("0 ffffffff 0 ffffffff 2 1", 22), Some(false));
        assert_eq!(is_denied("", 22), None);
    }
}
