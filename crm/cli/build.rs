//! Links an optimised `crm` with `layout.ld`.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=layout.ld");
    let flags = var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    // The default linkers read such a script. Others, such as mold, do not.
    let other_linker =
        var("RUSTC_LINKER").is_ok() || flags.contains("fuse-ld") || flags.contains("linker");
    let optimised = var("PROFILE").is_ok_and(|profile| profile == "release");
    if optimised
        && !other_linker
        && flags.contains("symbol-mangling-version=v0")
        && let Ok(directory) = var("CARGO_MANIFEST_DIR")
    {
        println!("cargo::rustc-link-arg-bin=crm=-T{directory}/layout.ld");
    }
}
