//! Reads and changes the export table.
//!
//! `exportfs` keeps the table in a file that survives reboots, so a node that crashed while
//! exporting has stale entries. Those below the group's mount point must go before a server starts.

use super::export_list::Directory;
use super::export_words::unescape;
use std::fs;

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Server, tool};
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::child;

/// One line of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Export {
    pub(super) directory: PathBuf,
    pub(super) client: String,
    options: String,
}

/// The exports below any of these directories.
pub(super) fn below(mounts: &[PathBuf]) -> Result<Vec<Export>, Failure> {
    let text = match fs::read_to_string(TABLE) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(Failure::system(format!("cannot read {TABLE}"), &error)),
    };
    let mut all = parse(&text);
    all.retain(|export| mounts.iter().any(|mount| export.directory.starts_with(mount)));
    Ok(all)
}

/// Parses lines such as `/data/share<TAB>10.0.0.0/24(rw,sync,...)` and skips all others.
fn parse(text: &str) -> Vec<Export> {
    let line = |line: &str| {
        let (directory, rest) = line.split_once('\t')?;
        let (client, options) = rest.trim_end().strip_suffix(')')?.split_once('(')?;
        Some(Export {
            directory: PathBuf::from(unescape(directory)),
            client: client.to_owned(),
            options: options.to_owned(),
        })
    };
    text.lines().filter_map(line).collect()
}

/// The configured exports that are not in the table.
pub(super) fn missing(directories: &[Directory], found: &[Export]) -> Vec<String> {
    let mut missing = Vec::new();
    for directory in directories {
        let fsid = fsid(&directory.configured);
        let theirs: Vec<&Export> = found
            .iter()
            .filter(|export| {
                (export.directory == directory.resolved || export.directory == directory.configured)
                    && export.options.split(',').any(|option| option == fsid)
            })
            .collect();
        for client in &directory.clients {
            // A host name is listed in the resolver's form, which may differ from ours.
            let there = match client.is_address() || client.name.contains(['*', '?', '@']) {
                true => theirs.iter().any(|export| is_same_client(&export.client, &client.name)),
                false => !theirs.is_empty(),
            };
            if !there {
                missing.push(format!("{}:{}", client.name, directory.configured.display()));
            }
        }
    }
    missing
}

fn is_same_client(one: &str, other: &str) -> bool {
    one == other || one.parse::<std::net::IpAddr>().is_ok_and(|ip| other.parse() == Ok(ip))
}

/// Adds every configured export.
pub(super) fn add(server: &Server, deadline: Deadline) -> Outcome {
    for directory in &server.directories {
        for client in &directory.clients {
            let options = format!("{},{}", client.options, fsid(&directory.configured));
            exportfs(&["-o", &options, &name(&client.name, &directory.resolved)], deadline)?;
        }
    }
    let missing = missing(&server.directories, &below(&server.mounts)?);
    match missing.is_empty() {
        true => Ok(()),
        false => Err(Failure::generic(format!(
            "exportfs succeeded, but {TABLE} does not list {}",
            missing.join(", ")
        ))),
    }
}

/// Removes all exports below these directories and flushes the kernel's export cache.
pub(super) fn remove_below(mounts: &[PathBuf], deadline: Deadline) -> Outcome {
    let found = below(mounts)?;
    let mut refusal = Ok(());
    for export in &found {
        // `exportfs` resolves symlinks in its table and then accepts only the resolved path.
        let resolved = fs::canonicalize(&export.directory).ok();
        for path in resolved.iter().chain([&export.directory]) {
            refusal = exportfs(&["-u", &name(&export.client, path)], deadline);
            if refusal.is_ok() {
                break;
            }
        }
    }
    if !found.is_empty() {
        exportfs(&["-f"], deadline)?;
    }
    let left: Vec<String> =
        below(mounts)?.iter().map(|export| name(&export.client, &export.directory)).collect();
    match (left.is_empty(), refusal) {
        (true, _) => Ok(()),
        (false, Err(failure)) => Err(failure),
        (false, Ok(())) => Err(Failure::generic(format!("still exported: {}", left.join(", ")))),
    }
}

/// Formats `client:directory` for exportfs, with brackets around an IPv6 address.
fn name(client: &str, directory: &Path) -> String {
    match client.split_once('/') {
        None if client.contains(':') => format!("[{client}]:{}", directory.display()),
        Some((address, prefix)) if address.contains(':') => {
            format!("[{address}]/{prefix}:{}", directory.display())
        }
        _ => format!("{client}:{}", directory.display()),
    }
}

fn exportfs(arguments: &[&str], deadline: Deadline) -> Outcome {
    let mut command = Command::new(tool("exportfs")?);
    command.args(arguments);
    let finished = child::run(&mut command, deadline)
        .map_err(|error| Failure::system("cannot run exportfs", &error))?;
    match finished.succeeded() {
        true => Ok(()),
        false => Err(Failure::generic(format!(
            "exportfs {}: {}",
            arguments.join(" "),
            finished.summary()
        ))),
    }
}

/// The `fsid` option, which identifies the directory in file handles. It is a hash of the path (two
/// FNV-1a runs), so it is the same on every node and after every boot.
pub(super) fn fsid(directory: &Path) -> String {
    let hash =
        |start: u64| {
            directory.as_os_str().as_encoded_bytes().iter().fold(start, |hash, byte| {
                (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
            })
        };
    let (one, two) = (hash(0xcbf2_9ce4_8422_2325), hash(0x6c62_272e_07bb_0142));
    let text = format!("{one:016x}{two:016x}");
    let part = |range: std::ops::Range<usize>| text.get(range).unwrap_or_default();
    format!(
        "fsid={}-{}-{}-{}-{}",
        part(0..8),
        part(8..12),
        part(12..16),
        part(16..20),
        part(20..32)
    )
}

const TABLE: &str = "/var/lib/nfs/etab";

#[cfg(test)]
mod tests {
    use super::super::export_list::Client;
    use super::*;

    fn directories() -> [Directory; 2] {
        let client = |name: &str| Client { name: name.to_owned(), options: "rw".to_owned() };
        ["a", "b"].map(|name| Directory {
            configured: Path::new("/data").join(name),
            resolved: Path::new("/volume").join(name),
            mount: "/data".into(),
            clients: ["10.0.0.0/24", "shop.example"].map(client).into(),
        })
    }

    #[test]
    fn the_table_is_parsed_and_malformed_lines_are_skipped() {
        let text = "/data/a\t10.0.0.0/24(rw,sync,fsid=1)\n/data/with\\040space\t*(ro)\n\nnonsense\n/x y(\n\
                    /data/c\\9\thost(\n";
        let found = parse(text);
        assert_eq!(found.len(), 2, "{found:?}");
        assert_eq!(found[0].client, "10.0.0.0/24");
        assert_eq!(found[1].directory, PathBuf::from("/data/with space"));
        assert_eq!(
            (unescape("a\\"), unescape("a\\04"), unescape("a\\999b")),
            ("a\\".into(), "a\\04".into(), "a\\999b".into())
        );
    }

    #[test]
    fn an_export_must_match_directory_client_and_fsid() {
        let line = |directory: &str, client: &str| {
            format!("{directory}\t{client}(rw,{})\n", fsid(Path::new(directory)))
        };
        let all = line("/data/a", "10.0.0.0/24")
            + &line("/data/b", "10.0.0.0/24")
            + &line("/data/a", "shop.inside.example")
            + &line("/data/b", "shop.inside.example");
        assert_eq!(missing(&directories(), &parse(&all)), Vec::<String>::new());
        let resolved = all.replace("/data/a\t", "/volume/a\t");
        assert_eq!(missing(&directories(), &parse(&resolved)), Vec::<String>::new());
        let fewer = all.replace("/data/b\t10.0.0.0/24", "/data/b\t10.0.1.0/24");
        assert_eq!(missing(&directories(), &parse(&fewer)), ["10.0.0.0/24:/data/b"]);
        let other = all.replace("fsid=", "fsid=1");
        assert_eq!(missing(&directories(), &parse(&other)).len(), 4);
    }

    #[test]
    fn file_handles_are_the_same_on_every_node_and_differ_between_directories() {
        // A fixed value: changing the hash would make every client's file handles stale.
        assert_eq!(fsid(Path::new("/data/share")), "fsid=e76c4923-d138-e25a-b932-ca93408e355b");
        assert_ne!(fsid(Path::new("/data/a")), fsid(Path::new("/data/b")));
    }

    #[test]
    fn ipv6_clients_stand_in_brackets() {
        let name = |client| name(client, Path::new("/d"));
        assert_eq!(name("10.0.0.1"), "10.0.0.1:/d");
        assert_eq!(name("2001:db8::1"), "[2001:db8::1]:/d");
        assert_eq!(name("2001:db8::/32"), "[2001:db8::]/32:/d");
    }
}
