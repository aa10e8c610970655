//! `filesystem` with real mounts, in a private mount namespace.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::common::{Answer, Resource, isolated, tool, wait_for, wait_until_asleep};
use crate::mounts::{User, device, directory_in, filesystem, is_mounted};

#[test]
fn a_device_is_mounted_reported_and_unmounted() {
    isolated(|directory| {
        // Labels are global, and another test run may be in progress. Our pid is 2 in every run, so
        // it cannot make them unique.
        let label = directory.file_name().expect("a random name").display();
        let make = format!("mkfs.ext4 -q -L {label}");
        let Some(device) = device(directory, "image", &make) else { return };
        let at = directory.join("data");
        let data = filesystem(directory, &device, &at, "ext4").with("options", "noatime");
        data.run("validate").ok();
        let before = data.run("status").code(7);
        assert_eq!(before.stdout, "unmounted (stopped)\n");
        let started = data.run("start").ok();
        assert!(started.has_line(&format!("watch mount {}", at.display())), "{started:#?}");
        assert!(is_mounted(&at), "the mount point was created");
        let info = fs::read_to_string("/proc/self/mountinfo").expect("mountinfo");
        let line =
            info.lines().find(|line| line.contains(at.to_str().expect("text"))).expect("line");
        assert!(line.contains("noatime") && line.contains(" ext4 "), "{line}");
        fs::write(at.join("file"), "kept").expect("write");
        assert_eq!(data.run("status").ok().stdout, "mounted (running)\n");
        data.run("stop").ok();
        assert!(!is_mounted(&at));
        data.run("status").code(7);
        // Mount by label, and find the data that was written.
        let by_label = filesystem(directory, &format!("LABEL={label}"), &at, "ext4");
        by_label.run("start").ok();
        assert_eq!(fs::read_to_string(at.join("file")).expect("read"), "kept");
        data.run("status").ok();
        by_label.run("stop").ok();
        tool(&format!("losetup -d {device}"));
    });
}

#[test]
fn a_disk_that_cannot_be_checked_is_degraded_and_keeps_running() {
    isolated(|directory| {
        let Some(device) = device(directory, "image", "mkfs.ext4 -q") else { return };
        let state = directory_in(directory, "state");
        tool(&format!("mount -t tmpfs -o size=64k tmpfs {}", state.display()));
        let data = filesystem(directory, &device, &directory.join("data"), "ext4");
        let is_degraded = || {
            let lines = data.run("status").ok().lines;
            lines.iter().any(|line| line.starts_with("attribute degraded the disk"))
        };
        data.run("start").ok();
        assert!(!is_degraded());

        tool(&format!("mount -o remount,ro {}", state.display()));
        assert!(is_degraded());
        tool(&format!("mount -o remount,rw {}", state.display()));
        assert!(!is_degraded());
        data.run("stop").ok();
        tool(&format!("losetup -d {device}"));
    });
}

#[test]
fn a_missing_device_or_mount_point_is_named() {
    isolated(|directory| {
        let at = directory_in(directory, "data");
        let start = |device: &str, at: &Path, kind: &str| {
            filesystem(directory, device, at, kind).run("start")
        };
        start("/dev/null", &at, "ext4").code(6).because("/dev/null is not a block device");
        start("/dev/no-such", &at, "ext4").code(5).because("/dev/no-such");
        start("-Lnothing", &at, "ext4").code(5).because("nothing");
        start("UUID=0-0", &at, "ext4").code(5).because("0-0");
        let deep = directory.join("no/such/point");
        start("tmpfs", &deep, "tmpfs").code(6).because("its parent directory is missing");
        fs::write(directory.join("file"), "").expect("file");
        start("tmpfs", &directory.join("file"), "tmpfs").code(6).because("is not a directory");
        start("tmpfs", Path::new("/"), "tmpfs").code(6).because("cannot be used as a mount point");
        start("tmpfs", Path::new("data"), "tmpfs").code(6).because("an absolute path");
        Resource::new("filesystem", directory, &[("device", "/dev/null"), ("at", "/x")])
            .run("start")
            .code(6)
            .because("`type` is required");
        start("nas:/x", &at, "glusterfs").code(5).because("mount.glusterfs");
    });
}

#[test]
fn an_unknown_type_is_an_error() {
    isolated(|directory| {
        let at = directory_in(directory, "data");
        filesystem(directory, "nothing", &at, "nosuchfs")
            .run("start")
            .code(5)
            .because("does not know the filesystem type \"nosuchfs\"");
    });
}

#[test]
fn a_damaged_ext2_is_checked_and_a_hopeless_one_fails() {
    isolated(|directory| {
        let Some(device) = device(directory, "image", "mkfs.ext2 -q -b 1024") else { return };
        let at = directory.join("data");
        let data = filesystem(directory, &device, &at, "ext2");
        let answer = data.run("start").ok();
        assert!(answer.lines.iter().any(|line| line.contains("checking")), "{answer:#?}");
        fs::write(at.join("file"), "x").expect("write");
        data.run("stop").ok();
        let quiet = filesystem(directory, &device, &at, "ext2").with("fsck", "never");
        let answer = quiet.run("start").ok();
        assert!(!answer.lines.iter().any(|line| line.contains("checking")), "{answer:#?}");
        quiet.run("stop").ok();
        // Two names for one inode with a wrong link count, which fsck does not repair
        // automatically.
        for command in ["clri file", "sif <2> links_count 9", "sif <2> mode 0"] {
            let status = Command::new("debugfs")
                .args(["-w", "-R", command, &device])
                .output()
                .expect("debugfs");
            assert!(status.status.success());
        }
        tool(&format!("debugfs -w -R dirty {device}"));
        let answer = data.run("start").code(1);
        assert!(answer.reason().contains("fsck.ext2"), "{answer:#?}");
        assert!(!is_mounted(&at));
        tool(&format!("losetup -d {device}"));
    });
}

#[test]
fn a_failed_mount_names_device_and_directory() {
    isolated(|directory| {
        let Some(device) = device(directory, "image", "true") else { return };
        let at = directory_in(directory, "data");
        let answer = filesystem(directory, &device, &at, "ext4").run("start").code(1);
        let reason = answer.reason();
        assert!(
            reason.contains(&device) && reason.contains(at.to_str().expect("text")),
            "{reason}"
        );
        assert!(reason.contains("damaged superblock"), "{reason}");
        filesystem(directory, "tmpfs", &at, "tmpfs")
            .with("options", "no-such-option=1")
            .run("start")
            .code(1)
            .because("wrong option");
        tool(&format!("losetup -d {device}"));
    });
}

#[test]
fn already_mounted_is_success_for_the_same_and_an_error_for_another_device() {
    isolated(|directory| {
        let Some(one) = device(directory, "one", "mkfs.ext4 -q") else { return };
        let Some(two) = device(directory, "two", "mkfs.ext4 -q") else { return };
        let at = directory_in(directory, "data");
        tool(&format!("mount -t ext4 {one} {}", at.display()));
        filesystem(directory, &one, &at, "ext4").run("start").ok();
        let other = filesystem(directory, &two, &at, "ext4");
        let answer = other.run("start").code(1);
        let reason = answer.reason();
        assert!(reason.contains(&one) && reason.contains(&two), "both are named: {reason}");
        other.run("status").code(7);
        other.run("stop").ok();
        assert!(is_mounted(&at), "the stop of the one leaves the other alone");
        filesystem(directory, &one, &at, "ext4").run("stop").ok();
        assert!(!is_mounted(&at));
        tool(&format!("losetup -d {one}"));
        tool(&format!("losetup -d {two}"));
    });
}

/// A process that has only a Unix socket at this path.
fn listening_user(path: &Path) -> User {
    let program = "import os, socket, sys; s = socket.socket(socket.AF_UNIX); s.bind(sys.argv[1]); \
                   s.set_inheritable(True); os.execvp('sleep', ['sleep', '600'])";
    let command = format!("exec python3 -c \"{program}\" '{}'", path.display());
    let user = User::new(&command, Path::new("/"));
    wait_for("the socket", || path.exists());
    user
}

#[test]
fn every_kind_of_user_is_found_and_ended() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs");
        data.run("start").ok();
        fs::write(at.join("file"), "x").expect("file");
        fs::copy("/bin/sleep", at.join("sleep")).expect("program");
        let file = at.join("file").display().to_string();
        // A library that is mapped, with no descriptor left open.
        let own = fs::read_to_string("/proc/self/maps").expect("maps");
        let library =
            own.lines().find_map(|line| line.get(line.find('/')?..)?.strip_suffix("/libc.so.6"));
        let library = format!("{}/libc.so.6", library.expect("the C library is mapped"));
        let file_mapped = at.join("libc.so.6").display().to_string();
        fs::copy(library, &file_mapped).expect("library");
        let mut users = [
            ("cwd", User::sleeping(&at)),
            ("fd", User::new(&format!("exec sleep 600 3< {file}"), Path::new("/"))),
            ("exe", User::new(&format!("exec {}/sleep 600", at.display()), Path::new("/"))),
            ("map", User::new(&format!("LD_PRELOAD={file_mapped} exec sleep 600"), Path::new("/"))),
            ("socket", listening_user(&at.join("a socket"))),
        ];
        let maps = |user: &User| {
            fs::read_to_string(format!("/proc/{}/maps", user.0.id()))
                .is_ok_and(|text| text.contains(&file_mapped))
        };
        wait_for("the mapping", || maps(&users[3].1));
        for (_, user) in &users {
            wait_until_asleep(user.0.id());
        }
        let answer = data.run("stop").ok();
        assert!(!is_mounted(&at));
        for (kind, user) in &mut users {
            let line = answer.lines.iter().find(|line| line.contains(&user.0.id().to_string()));
            assert!(line.is_some_and(|line| line.contains("SIGTERM")), "{kind}: {answer:#?}");
            wait_for(kind, || !user.lives());
        }
    });
}

#[test]
fn stop_of_unmounted_is_success() {
    isolated(|directory| {
        let at = directory_in(directory, "data");
        let answer = filesystem(directory, "tmpfs", &at, "tmpfs").run("stop").ok();
        assert!(answer.lines.iter().any(|line| line.contains("is not mounted")), "{answer:#?}");
        // Also if the device has disappeared.
        filesystem(directory, "/dev/no-such", &at, "ext4").run("stop").ok();
    });
}

#[test]
fn only_users_of_this_mount_are_ended() {
    isolated(|directory| {
        let parent = directory_in(directory, "parent");
        tool(&format!("mount -t tmpfs tmpfs {}", parent.display()));
        let at = parent.join("data");
        let source = directory_in(&parent, "source");
        let data = filesystem(directory, source.to_str().expect("text"), &at, "none")
            .with("options", "bind");
        data.run("start").ok();
        fs::write(source.join("file"), "x").expect("file");
        let mut inside = User::sleeping(&at);
        // The same filesystem, the same files, but not through this mount.
        let mut beside = User::sleeping(&source);
        let reader = format!("exec sleep 600 3< {}/file", source.display());
        let mut reader = User::new(&reader, Path::new("/"));
        wait_until_asleep(reader.0.id());
        let mut listener = listening_user(&source.join("socket"));
        let mut above = User::sleeping(&parent);
        let mut root = User::sleeping(Path::new("/"));
        data.run("status").ok();
        data.run("stop").ok();
        wait_for("the user", || !inside.lives());
        for (name, user) in [
            ("beside", &mut beside),
            ("reader", &mut reader),
            ("listener", &mut listener),
            ("above", &mut above),
            ("root", &mut root),
        ] {
            assert!(user.lives(), "{name} was hit");
        }
        drop((beside, reader, listener, above));
        tool(&format!("umount {}", parent.display()));
    });
}

#[test]
fn a_user_that_ignores_sigterm_is_killed_in_time() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs").timeout(Duration::from_secs(3));
        data.run("start").ok();
        let ready = at.join("ready");
        let mut user = User::new("trap '' TERM; : > ready; while :; do sleep 1; done", &at);
        wait_for("the trap", || ready.exists());
        let answer = data.run("stop").ok();
        assert!(answer.took < Duration::from_secs(3), "{answer:#?}");
        assert!(answer.lines.iter().any(|line| line.contains("SIGKILL")), "{answer:#?}");
        wait_for("its end", || !user.lives());
    });
}

#[test]
fn users_that_must_not_be_killed_are_named() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs").with("force_unmount", "never");
        data.run("start").ok();
        let mut user = User::sleeping(&at);
        let answer = data.run("stop").code(1).because("is still in use");
        assert!(answer.reason().contains(&format!("{} (sleep)", user.0.id())), "{answer:#?}");
        assert!(user.lives() && is_mounted(&at), "never lazily");
        drop(user);
        data.run("stop").ok();
    });
}

#[test]
fn an_image_blocks_a_stop_only_if_the_stop_cannot_detach_it() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs");
        data.run("start").ok();
        let Some(image) = device(&at, "image", "mkfs.ext4 -q") else { return };
        data.run("can-stop").ok();

        let reader = User::new(&format!("exec sleep 600 <{image}"), Path::new("/"));
        wait_until_asleep(reader.0.id());
        data.run("can-stop").code(1).because("(sleep)");
        drop(reader);

        let other = filesystem(directory, &image, &directory.join("other"), "ext4");
        let other = other.named("image");
        other.run("start").ok();
        data.run("can-stop").ok();
        other.run("stop").ok();

        let (outside, inside) = (directory_in(directory, "outside"), directory_in(&at, "inside"));
        tool(&format!("mount {image} {}", outside.display()));
        let mounted = format!("mounted at {}", outside.display());
        data.run("can-stop").code(1).because(&mounted);
        fs::remove_file(at.join("image")).expect("the image");
        data.run("can-stop").code(1).because(&mounted);
        tool(&format!("umount {}", outside.display()));

        tool(&format!("mount {image} {}", inside.display()));
        data.run("can-stop").ok();
        data.run("stop").ok();
    });
}

#[test]
fn a_user_of_another_mount_blocks_a_stop_that_must_not_end_it() {
    isolated(|directory| {
        let Some(disk) = device(directory, "image", "mkfs.ext4 -q") else { return };
        let (at, other) = (directory.join("data"), directory_in(directory, "other"));
        let data = filesystem(directory, &disk, &at, "ext4");
        let gentle = filesystem(directory, &disk, &at, "ext4").with("force_unmount", "never");
        data.run("start").ok();
        tool(&format!("mount --bind {} {}", at.display(), other.display()));
        gentle.run("can-stop").ok();

        let _user = User::sleeping(&other);
        gentle.run("can-stop").code(1).because("through another mount");
        data.run("can-stop").ok();
        data.run("stop").ok();
        tool(&format!("losetup -d {disk}"));
    });
}

#[test]
fn users_that_would_block_a_stop_are_reported_in_advance() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs").with("force_unmount", "never");
        data.run("can-stop").ok();
        data.run("start").ok();
        data.run("can-stop").ok();
        // The group's own processes are stopped before its mounts, so they do not count.
        let server = format!("CRM_PROCESS=group.server.1 exec sleep 600 3>{}/log", at.display());
        let server = User::new(&server, Path::new("/"));
        wait_until_asleep(server.0.id());
        data.run("can-stop").ok();
        let user = User::sleeping(&at);
        let answer = data.run("can-stop").code(1).because("is in use");
        assert!(answer.reason().contains(&format!("{} (", user.0.id())), "{answer:#?}");
        assert!(!answer.reason().contains(&format!("{} (", server.0.id())), "{answer:#?}");
        let told =
            |answer: &Answer| answer.lines.iter().any(|line| line.starts_with("attribute in_use "));
        assert!(told(&data.run("status").ok()));
        let forced = filesystem(directory, "tmpfs", &at, "tmpfs").run("can-stop").ok();
        assert!(forced.lines.iter().any(|line| line.contains("would terminate")), "{forced:#?}");
        drop((server, user));
        assert!(is_mounted(&at) && !told(&data.run("status").ok()));
        data.run("stop").ok();
        Resource::new("vip", directory, &[]).run("can-stop").code(3);
    });
}

#[test]
fn mounts_below_are_unmounted_first() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs");
        data.run("start").ok();
        let below = directory_in(&at, "a/b");
        tool(&format!("mount -t tmpfs tmpfs {}", below.display()));
        let deeper = directory_in(&below, "c");
        tool(&format!("mount -t tmpfs tmpfs {}", deeper.display()));
        let mut user = User::sleeping(&deeper);
        data.run("stop").ok();
        assert!(!is_mounted(&at) && !is_mounted(&below) && !is_mounted(&deeper));
        wait_for("the user of the deepest", || !user.lives());
    });
}

#[test]
fn a_covering_mount_is_reported_and_unmounted() {
    isolated(|directory| {
        let at = directory.join("data");
        let source = directory_in(directory, "source");
        let data = filesystem(directory, source.to_str().expect("text"), &at, "none")
            .with("options", "bind,ro");
        data.run("start").ok();
        assert!(fs::write(at.join("file"), "x").is_err(), "read-only");
        assert!(fs::write(source.join("file"), "x").is_ok(), "the original is not");
        data.run("start").ok();
        tool(&format!("mount -t tmpfs cover {}", at.display()));
        data.run("status").code(1).because("cover is mounted over");
        data.run("stop").ok();
        assert!(!is_mounted(&at));
    });
}

#[test]
fn a_bind_mount_notices_when_it_would_show_other_data() {
    isolated(|directory| {
        let bind = |source: &Path, at: &Path| {
            filesystem(directory, source.to_str().expect("text"), at, "none")
                .with("options", "bind")
        };
        let (source, at) = (directory_in(directory, "source"), directory_in(directory, "data"));
        let link = directory.join("link");
        std::os::unix::fs::symlink(&at, &link).expect("a link");
        bind(&link, &at).run("validate").because("only a link");
        tool(&format!("mount -t tmpfs own {}", at.display()));
        bind(&source, &at).run("validate").because("own is mounted at");
        tool(&format!("umount {}", at.display()));

        let data = bind(&source, &at);
        let is_degraded = || data.run("status").ok().lines.iter().any(|it| it.contains("replaced"));
        data.run("start").ok();
        // An edit may give it another source.
        bind(directory, &at).run("validate").ok();
        assert!(!is_degraded());
        fs::rename(&source, directory.join("former")).expect("renamed");
        assert!(is_degraded());
        fs::create_dir(&source).expect("a new one");
        assert!(is_degraded());
        data.run("stop").ok();

        let (file, at) = (source.join("site.db"), directory.join("site.db"));
        fs::write(&file, "rows").expect("a file");
        bind(&file, &at).run("start").ok();
        assert_eq!(fs::read_to_string(&at).expect("read"), "rows");
        bind(&file, &at).run("stop").ok();
    });
}

#[test]
fn works_in_a_user_namespace() {
    isolated(|directory| {
        let source = directory_in(directory, "source");
        let (one, two) = (directory_in(directory, "one"), directory_in(directory, "two"));
        let agent = env!("CARGO_BIN_EXE_crm-agent");
        let state = directory.join("state");
        let script = format!(
            "set -e; export CRM_STATE_DIR={}\n\
             t() {{ CRM_DEVICE=tmpfs CRM_AT={} CRM_OPTIONS=size=1m {agent} filesystem $1; }}\n\
             b() {{ CRM_DEVICE={} CRM_AT={} CRM_OPTIONS=bind,ro {agent} filesystem $1; }}\n\
             for r in t b; do $r start; $r start; $r status; $r stop; ! $r status; done",
            state.display(),
            one.display(),
            source.display(),
            two.display(),
        );
        let output = Command::new("unshare")
            .args(["--user", "--map-root-user", "--mount", "sh", "-c", &script])
            .output()
            .expect("unshare");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    });
}

#[test]
fn a_filesystem_that_became_read_only_is_unhealthy() {
    isolated(|directory| {
        let Some(device) = device(directory, "image", "mkfs.ext4 -q") else { return };
        let at = directory_in(directory, "data");
        let data = filesystem(directory, &device, &at, "ext4");
        data.run("start").ok();
        tool(&format!("mount -o remount,ro {}", at.display()));
        data.run("status").code(1).because("has become read-only");
        data.run("stop").ok();
        let data = data.with("options", "ro");
        data.run("start").ok();
        data.run("status").ok();
        data.run("stop").ok();
        tool(&format!("losetup -d {device}"));
    });
}

/// The disk fails. This must be detected even on kernels that leave the mount "rw".
#[test]
fn a_filesystem_that_rejects_writes_is_unhealthy() {
    isolated(|directory| {
        let small = directory_in(directory, "small");
        tool(&format!("mount -t tmpfs -o size=8m tmpfs {}", small.display()));
        let Some(device) = device(&small, "image", "mkfs.ext4 -q") else { return };
        let at = directory_in(directory, "data");
        let data = filesystem(directory, &device, &at, "ext4");
        data.run("start").ok();
        data.run("status").ok();
        // The backing filesystem is full.
        let fill = format!("cat /dev/zero >{} 2>/dev/null", small.join("fill").display());
        let _ = Command::new("sh").args(["-c", &fill]).status().expect("sh");
        let write = format!("head -c 4m /dev/urandom >{}; sync", at.join("file").display());
        wait_for("the filesystem gives up", || {
            let _ = Command::new("sh").args(["-c", &write]).stderr(Stdio::null()).status();
            fs::write(at.join("more"), "text").is_err()
        });
        data.run("status").code(1).because("look for errors of");
        data.run("stop").ok();
        tool(&format!("losetup -d {device}"));
    });
}

#[test]
fn the_caller_is_named_and_not_ended() {
    isolated(|directory| {
        let at = directory.join("data");
        let data = filesystem(directory, "tmpfs", &at, "tmpfs");
        data.run("start").ok();
        let data = data.timeout(Duration::from_secs(1));
        std::env::set_current_dir(&at).expect("enter");
        let answer = data.run("stop").code(1).because("is still in use");
        let own = format!("{} (", std::process::id());
        assert!(answer.reason().contains(&own), "{answer:#?}");
        std::env::set_current_dir("/").expect("leave");
        // The agent's own working directory must not block the unmount.
        data.timeout(Duration::from_secs(20)).within(&at).run("stop").ok();
    });
}

#[test]
fn a_disk_that_writes_for_longer_than_a_step_is_waited_for() {
    isolated(|directory| {
        let Some(outer) = device(directory, "outer", "mke2fs -q -t ext4") else { return };
        let below = directory_in(directory, "below");
        tool(&format!("mount {outer} {}", below.display()));
        let inner = device(&below, "inner", "mke2fs -q -t ext4").expect("a loop device");
        let at = directory.join("data");
        let data = filesystem(directory, &inner, &at, "ext4").with("force_unmount", "term=100ms");
        data.run("start").ok();
        // On SIGTERM, the user stalls the disk for two seconds and leaves the directory.
        let leave = format!(
            "trap \"\" TERM; : > last; fsfreeze -f {0}; cd /; sleep 2; fsfreeze -u {0}; exit",
            below.display()
        );
        let mut user =
            User::new(&format!("trap '{leave}' TERM; : > ready; while :; do sleep 1; done"), &at);
        wait_for("the trap", || at.join("ready").exists());
        let answer = data.run("stop");
        wait_for("the disk", || !user.lives());
        tool(&format!("losetup -d {outer} {inner}"));
        answer.ok();
        assert!(!is_mounted(&at));
    });
}
