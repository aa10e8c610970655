//! The export table, with the real `exportfs`. These tests do not need the kernel's NFS server.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::common::{Resource, isolated, tool};
use crm_test_support::may_run;

const TABLE: &str = "/var/lib/nfs/etab";

/// A volume with a symlink named `data`, and a private export table.
fn volume(directory: &Path) -> Option<Resource> {
    if !may_run("exportfs", Path::new("/usr/sbin/exportfs").exists()) {
        return None;
    }
    tool("mount -t tmpfs tmpfs /var/lib/nfs");
    for file in [TABLE, "/var/lib/nfs/rmtab"] {
        fs::write(file, "").expect("table");
    }
    fs::create_dir_all(directory.join("volume/share")).expect("volume");
    symlink("volume", directory.join("data")).expect("link");
    let mount = directory.join("data").display().to_string();
    let share = format!("{mount}/share");
    let parameters =
        [("mount", mount.as_str()), ("directories", &share), ("clients", "192.0.2.0/24")];
    Some(Resource::new("nfs", directory, &parameters))
}

fn export(directory: &Path) {
    let options = "rw,sync,no_subtree_check,fsid=5";
    tool(&format!("exportfs -o {options} 192.0.2.0/24:{}", directory.display()));
}

/// `exportfs` resolves links as soon as it reads its table again.
#[test]
fn i1_what_is_exported_by_a_link_is_not_exported_after_the_stop() {
    isolated(|directory| {
        let Some(nfs) = volume(directory) else { return };
        let other = directory.join("other");
        fs::create_dir(&other).expect("directory");
        for name in ["data/share", "volume/share"] {
            export(&directory.join(name));
            nfs.run("stop").ok();
            assert_eq!(fs::read_to_string(TABLE).expect("table"), "", "{name}");
        }
        export(&directory.join("data/share"));
        // This one reads the table.
        export(&other);
        nfs.run("status").code(7);
        nfs.run("stop").ok();
        let left = fs::read_to_string(TABLE).expect("table");
        assert!(left.contains("/other") && !left.contains("/share"), "{left}");
        nfs.run("stop").ok();
    });
}
