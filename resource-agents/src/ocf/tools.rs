//! Emulates the Pacemaker tools that promotable agents call. The tools store the attributes of one
//! resource on this node, in one file each, until the next boot. About other nodes, only the
//! primary's name and `ID_REPL_INFO` are available.

use std::io::Write;
use std::path::{Path, PathBuf};

use crate::shared::state_files;

/// The names under which this program is one of the tools.
pub const TOOLS: [&str; 6] =
    ["attrd_updater", "crm_attribute", "crm_master", "crm_mon", "crm_node", "crm_resource"];
/// The variable that names the directory of the attributes.
pub(super) const DIRECTORY: &str = "CRM_OCF_ATTRIBUTES";
/// The variable that names the primary, on a standby of a managed service.
pub(crate) const PRIMARY: &str = "CRM_OCF_PRIMARY";
/// The attribute that `crm_master` sets.
pub(crate) const SCORE: &str = "promotion-score";

/// Pacemaker's exit codes.
const FAILED: i32 = 1;
const USAGE: i32 = 64;
const NOT_FOUND: i32 = 105;

/// The line to print, or the exit code and its reason.
type Answer = Result<Option<String>, (i32, String)>;

/// Runs one tool and returns its exit code.
pub(crate) fn main(tool: &str, args: &[String]) -> i32 {
    let answer = match std::env::var_os(DIRECTORY) {
        Some(directory) => answer(tool, args, Path::new(&directory), &host()),
        None => Err((
            USAGE,
            "only the agent of a `promotable` resource or of a service can call this tool"
                .to_owned(),
        )),
    };
    match answer {
        Ok(line) => {
            line.map_or(0, |line| writeln!(std::io::stdout(), "{line}").map_or(FAILED, |()| 0))
        }
        Err((code, reason)) => {
            let _ = writeln!(std::io::stderr(), "{tool}: {reason}");
            code
        }
    }
}

/// Agents compare the names of nodes with `uname -n`.
pub(crate) fn host() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

fn answer(tool: &str, args: &[String], directory: &Path, host: &str) -> Answer {
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    match (tool, &words[..]) {
        ("crm_node", ["-n" | "--name" | "-p" | "--partition"]) => Ok(Some(host.to_owned())),
        ("crm_node", ["-l" | "--list"]) => Ok(Some(format!("1 {host} member"))),
        ("crm_node", ["-i" | "--cluster-id"]) => Ok(Some("1".to_owned())),
        (
            "crm_resource",
            ["-r" | "--resource", _, "-m" | "--meta", "-g" | "--get-parameter", name],
        ) => {
            let value = std::env::var(format!("OCF_RESKEY_CRM_meta_{}", name.replace('-', "_")));
            value.map(Some).map_err(|_| (NOT_FOUND, format!("{name} is not set")))
        }
        ("crm_mon", [.., "-X" | "--as-xml" | "--output-as=xml"]) => {
            promoted_instance().map(Some).ok_or_else(|| unsupported(&words.join(" ")))
        }
        ("crm_mon" | "crm_node" | "crm_resource", _) => Err(unsupported(&words.join(" "))),
        _ => Request::read(tool, &words)?.answer(tool, directory, host),
    }
}

/// Agents match this line by line, and rely on the order of the attributes.
fn promoted_instance() -> Option<String> {
    let (id, node) = (std::env::var("OCF_RESOURCE_INSTANCE").ok()?, std::env::var(PRIMARY).ok()?);
    Some(format!(
        r#"<crm_mon><resources>
<resource id="{id}" role="Master" active="true" orphaned="false" managed="true" failed="false">
<node name="{node}"/>
</resource>
</resources></crm_mon>"#
    ))
}

fn unsupported(what: &str) -> (i32, String) {
    (USAGE, format!("`{what}` needs Pacemaker; crm does not support it"))
}

/// One call of a tool that reads or writes an attribute.
#[derive(Default)]
struct Request<'a> {
    name: Option<&'a str>,
    node: Option<&'a str>,
    update: Option<&'a str>,
    default: Option<&'a str>,
    delete: bool,
    quiet: bool,
}

impl<'a> Request<'a> {
    fn read(tool: &str, words: &[&'a str]) -> Result<Request<'a>, (i32, String)> {
        let attrd = tool == "attrd_updater";
        let mut request =
            Request { name: (tool == "crm_master").then_some(SCORE), ..Request::default() };
        let mut words = words.iter().copied();
        while let Some(word) = words.next() {
            let (option, joined) = word.split_once('=').map_or((word, None), |(a, b)| (a, Some(b)));
            let mut value = || {
                joined
                    .or_else(|| words.next())
                    .ok_or_else(|| (USAGE, format!("`{option}` needs a value")))
            };
            match option {
                // Four short options have another meaning for `attrd_updater`.
                "-U" if attrd => request.update = Some(value()?),
                "-d" | "--delay" if attrd => _ = value()?,
                "-p" | "--private" | "-Q" if attrd => {}
                "-n" | "--name" | "--attr-name" => request.name = Some(value()?),
                "-N" | "--node" | "-U" => request.node = Some(value()?),
                "-v" | "--update" | "--attr-value" => request.update = Some(value()?),
                "-d" | "--default" => request.default = Some(value()?),
                "-p" | "--promotion" => request.name = Some(SCORE),
                "-D" | "--delete" | "--delete-attr" => request.delete = true,
                "-q" | "-Q" | "--quiet" => request.quiet = true,
                "-G" | "--query" | "--get-value" => {}
                "-l" | "--lifetime" | "-t" | "--type" | "-s" | "--set-name" | "-r"
                | "--resource" => _ = value()?,
                _ => return Err(unsupported(word)),
            }
        }
        Ok(request)
    }

    fn answer(&self, tool: &str, directory: &Path, host: &str) -> Answer {
        let name = self.name.ok_or((USAGE, "expected --name, found none".to_owned()))?;
        let file = file(directory, name);
        let failed = |error| (FAILED, format!("{}: {error}", file.display()));
        let other = self.node.filter(|node| !node.eq_ignore_ascii_case(host));
        let found = match (other, self.update) {
            (Some(node), _) if self.delete || self.update.is_some() => {
                return Err(unsupported(&format!("--node {node}")));
            }
            (Some(_), _) => None,
            (None, _) if self.delete => {
                return state_files::remove(&file).map(|()| None).map_err(failed);
            }
            (None, Some(value)) => {
                return state_files::store(&file, value).map(|()| None).map_err(failed);
            }
            (None, None) => state_files::load(&file).map_err(failed)?,
        };
        let value =
            found.as_deref().or(self.default).ok_or((NOT_FOUND, format!("{name} is not set")))?;
        Ok(Some(match tool {
            "attrd_updater" => format!("name=\"{name}\" host=\"{host}\" value=\"{value}\""),
            _ if self.quiet => value.to_owned(),
            _ => format!("scope=status  name={name} value={value}"),
        }))
    }
}

/// The file of an attribute. The name is escaped, so it cannot leave the directory.
pub(crate) fn file(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("attribute.{}", name.replace('%', "%25").replace('/', "%2f")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn the_tools_share_attributes_and_refuse_what_needs_a_cluster() {
        let directory = TempDir::new();
        let calls = [
            ("crm_master -G", Err(NOT_FOUND)),
            ("crm_master -Q -l reboot -v -5", Ok("")),
            ("crm_attribute -p --query --quiet --node=alpha", Ok("-5")),
            ("crm_master -G -N beta", Err(NOT_FOUND)),
            ("crm_master -v 9 -N beta", Err(USAGE)),
            ("crm_master -D", Ok("")),
            ("crm_master -G -q -d 0", Ok("0")),
            ("attrd_updater -p -n a/b -U x=1 -d 5s", Ok("")),
            ("attrd_updater -n a/b -Q", Ok("name=\"a/b\" host=\"alpha\" value=\"x=1\"")),
            ("crm_attribute -n", Err(USAGE)),
            ("crm_node --partition", Ok("alpha")),
            ("crm_node --remove beta", Err(USAGE)),
        ];
        let found = calls.map(|(line, _)| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            answer(&words[0], &words[1..], &directory, "alpha").map_err(|(code, _)| code)
        });
        for ((line, wanted), found) in calls.into_iter().zip(found) {
            assert_eq!(found.map(Option::unwrap_or_default), wanted.map(str::to_owned), "{line}");
        }
    }
}
