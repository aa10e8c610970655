use super::*;
use crate::testing::{waits_for_a_descriptor, without_descriptors};
use crm_test_support::TempDir;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

fn own_pid() -> i32 {
    std::process::id().cast_signed()
}

#[test]
fn brackets_and_spaces_in_a_program_name_shift_no_field() {
    let line = "42 (evil) R 1 1 1 (x) S 7 8 9 0 -1 4194308 1 0 0 0 0 0 0 0 20 0 1 0 12345 1 1";
    let stat = Stat::parse(line).expect("parses");
    assert_eq!((stat.pid, stat.state, stat.parent, stat.exiting), (42, 'S', 7, true));
    assert_eq!((stat.group, stat.session, stat.started), (8, 9, 12345));
    for line in ["", "1", "1 (a", ") (", "1 (a) S 1 1", "x (a) S 1 1 1"] {
        assert_eq!(Stat::parse(line), None, "{line}");
    }
}

#[test]
fn i1_a_zombie_with_threads_is_not_dead() {
    let line = |threads: u32| format!("4 (x) Z 7 8 9 0 0 0 0 0 0 0 0 0 0 0 0 0 {threads} 0 5 0");
    let of = |threads| Stat::parse(&line(threads)).expect("parses");
    assert!(of(0).is_dead() && of(1).is_dead());
    assert!(!of(2).is_dead() && of(2).main_thread_exited() && !of(2).exiting);
}

/// The name may be in another encoding, or cut by the kernel after 15 bytes in the middle of a character.
#[test]
fn i1_a_name_that_is_not_utf8_hides_no_process() {
    let directory = TempDir::new();
    for name in [&b"w\xe4chter"[..], "datenbankwächter-ä".as_bytes(), b"\xc3) Z 1 (\xff"] {
        let program = directory.join(std::ffi::OsStr::from_bytes(name));
        std::os::unix::fs::symlink("/bin/sleep", &program).expect("link");
        let mut child = Command::new(program).arg("300").spawn().expect("child");
        let pid = child.id().cast_signed();
        let (found, user, text) = (Stat::of(pid), effective_uid(pid), describe(pid));
        let _ = (child.kill(), child.wait());
        assert!(found.is_some_and(|stat| stat.pid == pid && !stat.is_dead()), "{name:?}");
        assert_eq!(user, Some(nix::unistd::geteuid().as_raw()), "{name:?}");
        assert!(text.contains('('), "{text}");
    }
}

#[test]
fn a_child_is_listed_until_it_is_killed_by_its_own_identity() {
    let mut child = Command::new("sleep").arg("300").spawn().expect("child");
    let process = Process::from(Stat::of(child.id().cast_signed()).expect("it runs"));
    Process { started: process.started + 1, ..process }.kill();
    let listed = nonblocking::children(own_pid()).expect("readable").contains(&process.pid)
        && living().expect("readable").into_iter().any(|stat| process == stat.into())
        && nonblocking::all().expect("readable").into_iter().any(|stat| process == stat.into());
    let survived = process.is_alive();
    process.kill();
    child.wait().expect("it ended");
    assert!(listed && survived && !process.is_alive());
    assert_eq!(nonblocking::stat(process.pid).expect("no error"), None);
    assert!(nonblocking::children(process.pid).expect("no error").is_empty());
    assert!(nonblocking::is_or_was(process.pid, 1).expect("no error"));
}

#[test]
fn i1_without_a_free_descriptor_no_process_counts_as_gone() {
    without_descriptors(|| {
        let full = |error: io::Error| crate::is_shortage(&error);
        assert!(nonblocking::stat(own_pid()).is_err_and(full));
        assert!(nonblocking::is_or_was(own_pid(), 1).is_err_and(full));
        assert!(nonblocking::children(own_pid()).is_err_and(full));
        assert!(nonblocking::all().is_err_and(full));
    });
    assert!(waits_for_a_descriptor(|| pids().is_ok_and(|pids| pids.contains(&own_pid()))));
    assert!(waits_for_a_descriptor(|| Stat::of(own_pid()).is_some()));
}

#[test]
fn i1_without_proc_no_process_counts_as_gone() {
    use nix::mount::{MsFlags, mount};
    use nix::sched::{CloneFlags, unshare};
    let this = Process::from(Stat::of(own_pid()).expect("it runs"));
    // A forked child has one thread, so it may enter a user namespace. That needs no root.
    let result = crate::child::call(crate::deadline::Deadline::after(RETRY_AFTER * 1000), || {
        unshare(CloneFlags::CLONE_NEWNS)
            .or_else(|_| unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS))?;
        let none = None::<&str>;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
        mount(Some("none"), "/proc", Some("tmpfs"), MsFlags::empty(), none)?;
        let unknown = nonblocking::stat(this.pid).is_err() && nonblocking::all().is_err();
        let unknown = unknown && this.is_alive() && living().is_err();
        if unknown { Ok(()) } else { Err(io::Error::other("counts as gone")) }
    });
    assert!(matches!(result, Ok(Some(Ok(())))), "{result:?}");
}
