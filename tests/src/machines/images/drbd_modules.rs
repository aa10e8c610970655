//! DRBD's kernel modules from the folder `CRM_DRBD_MODULES`, in place of the kernel's own DRBD 8.4.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::machines::package::{TOOLS, edit_image, run};
use crate::machines::{LabError, Result};

/// The files in which `modprobe` looks modules up.
const INDEXES: [&str; 4] =
    ["modules.dep", "modules.dep.bin", "modules.alias.bin", "modules.symbols.bin"];
/// Otherwise `drbdadm up` loads the transport, and on a busy host exceeds its own limit of five seconds.
const LOAD_TRANSPORT: &str = "softdep drbd post: drbd_transport_tcp\n";

/// The folder with the modules that the user has built, if there is one.
pub fn folder() -> Option<PathBuf> {
    std::env::var_os("CRM_DRBD_MODULES").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Installs the modules of `folder` in a root filesystem that no machine has booted.
/// `depmod` runs on the host, in `directory`, because a guest would need seconds for it.
pub(crate) fn put_into(image: &Path, folder: &Path, directory: &Path) -> Result<()> {
    let root = directory.join("modules");
    let lib = root.join("lib");
    let failed = || LabError::io(format!("install CRM_DRBD_MODULES={}", folder.display()));
    fs::create_dir_all(&lib).map_err(failed())?;
    edit_image(image, &format!("rdump /usr/lib/modules {}\n", lib.display()), directory)?;
    let kernel = file_names(&lib.join("modules")).map_err(failed())?.concat();

    // `depmod` prefers a module in `updates` to the kernel's module of the same name.
    let tree = lib.join("modules").join(&kernel);
    let modules = copy_modules(folder, &tree.join("updates"), &kernel).map_err(failed())?;
    run(Command::new("depmod").env("PATH", TOOLS).arg("-b").arg(&root).arg(&kernel))?;

    let options = root.join("options");
    fs::write(&options, LOAD_TRANSPORT).map_err(failed())?;

    let tree = tree.display();
    let mut commands = format!("cd /usr/lib/modules/{kernel}\nmkdir updates\n");
    for module in modules {
        commands += &format!("write {tree}/updates/{module} updates/{module}\n");
    }
    for index in INDEXES {
        commands += &format!("rm {index}\nwrite {tree}/{index} {index}\n");
    }
    commands += &format!("write {} /etc/modprobe.d/drbd-transport.conf\n", options.display());
    edit_image(image, &commands, directory)?;
    fs::remove_dir_all(&root).map_err(failed())
}

/// Returns the names of the copied modules. Without the checks, a wrong folder would test DRBD 8.4 unnoticed.
fn copy_modules(from: &Path, to: &Path, kernel: &str) -> std::io::Result<Vec<String>> {
    let mut modules = file_names(from)?;
    modules.retain(|name| name.ends_with(".ko"));
    if !modules.iter().any(|name| name == "drbd.ko") {
        return Err(std::io::Error::other("the folder has no drbd.ko"));
    }

    fs::create_dir(to)?;
    for module in &modules {
        let bytes = fs::read(from.join(module))?;
        if !String::from_utf8_lossy(&bytes).contains(&format!("vermagic={kernel} ")) {
            let reason = format!("{module} was not built for the guests' kernel, {kernel}");
            return Err(std::io::Error::other(reason));
        }
        fs::write(to.join(module), bytes)?;
    }
    Ok(modules)
}

fn file_names(folder: &Path) -> std::io::Result<Vec<String>> {
    let entries = fs::read_dir(folder)?;
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}
