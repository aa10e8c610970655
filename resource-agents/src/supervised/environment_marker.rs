//! An environment variable that marks every process of a start, so that they can be found without
//! any state file.
//!
//! A process loses the marker by changing user or by overwriting its environment with a title. Any
//! user can also forge the marker, so a marker identifies only the marked process and that
//! process's children.

use crate::contract::Context;
use crate::shared::procfs::{self, Stat};

/// The name of the variable.
pub(crate) const VARIABLE: &str = "CRM_PROCESS";
const NODE: &str = "CRM_NODE";

/// A new marker: `GROUP.RESOURCE.PID.TIME.STATE_DIR_HASH`.
pub(crate) fn new(context: &Context) -> String {
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .map(|since| since.as_nanos())
        .unwrap_or(0);
    format!("{}.{}.{now}.{}", context.instance, std::process::id(), place(context))
}

/// Identifies the resource, node and cluster, because several daemons may run on one machine.
pub(crate) fn owner(context: &Context) -> String {
    format!("{}.{} {}", context.instance, place(context), context.node)
}

/// A hash of the state directory.
fn place(context: &Context) -> String {
    format!("{:016x}", hash(context.state_dir.as_os_str().as_encoded_bytes()))
}

/// FNV-1a.
pub(super) fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// The environment of a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Environ {
    Read(Vec<u8>),
    /// The environment is empty, was overwritten, or cannot be read.
    Lost,
}

impl Environ {
    pub(crate) fn of(stat: &Stat) -> Environ {
        Environ::in_directory(&stat.directory())
    }

    pub(super) fn in_directory(process: &std::path::Path) -> Environ {
        match procfs::read_bytes(process.join("environ")) {
            Ok(bytes) if is_environment(&bytes) => Environ::Read(bytes),
            _ => Environ::Lost,
        }
    }

    fn value(&self, name: &str) -> Option<&str> {
        let Environ::Read(bytes) = self else { return None };
        let mut words = bytes.split(|byte| *byte == 0);
        words.find_map(|word| {
            std::str::from_utf8(word.strip_prefix(name.as_bytes())?.strip_prefix(b"=")?).ok()
        })
    }

    /// The marker, whichever resource and node it names.
    pub(crate) fn any_mark(&self) -> Option<String> {
        self.value(VARIABLE).map(str::to_owned)
    }

    /// Whether the process has exactly this marker.
    pub(crate) fn carries(&self, mark: &str) -> bool {
        self.value(VARIABLE) == Some(mark)
    }

    /// The marker, if it comes from any start of this resource on this node.
    pub(crate) fn mark_of(&self, context: &Context) -> Option<&str> {
        let found = self.value(VARIABLE)?;
        let rest = found.strip_prefix(&context.instance)?.strip_prefix('.')?;
        let mut fields = rest.split('.');
        let is_number =
            |field: Option<&str>| field.is_some_and(|field| field.parse::<u128>().is_ok());
        // In the marker of a part of the resource, the part's name comes here instead.
        let fits = is_number(fields.next())
            && is_number(fields.next())
            // A marker may lack the hash.
            && fields.next().is_none_or(|found| found == place(context))
            && self.value(NODE) == Some(&context.node);
        fits.then_some(found)
    }
}

/// False if the process has overwritten its variables with a title.
fn is_environment(bytes: &[u8]) -> bool {
    let first = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    let name = first.split(|byte| *byte == b'=').next().unwrap_or_default();
    name.len() < first.len()
        && !name.is_empty()
        && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_collections::SortedMap;

    fn context(state: &str, node: &str) -> Context {
        let variable = |name: &str| match name {
            "CRM_GROUP" => Some("shop".to_owned()),
            "CRM_RESOURCE" => Some("web".to_owned()),
            "CRM_STATE_DIR" => Some(state.to_owned()),
            "CRM_NODE" => Some(node.to_owned()),
            _ => None,
        };
        Context::read("process", variable, &SortedMap::new()).expect("a context")
    }

    fn environ(mark: &str, node: &str) -> Environ {
        Environ::Read(format!("A=1\0{NODE}={node}\0{VARIABLE}={mark}\0").into_bytes())
    }

    #[test]
    fn a_marker_matches_only_its_own_resource_and_node() {
        let here = context("/run/crm", "alpha");
        let mark = new(&here);
        let found = environ(&mark, "alpha");
        assert!(found.carries(&mark) && !found.carries(&format!("{mark}0")));
        assert_eq!(found.mark_of(&here), Some(mark.as_str()));
        // Another daemon, another node, a part of the resource, another resource.
        assert_eq!(found.mark_of(&context("/run/other", "alpha")), None);
        assert_eq!(found.mark_of(&context("/run/crm", "beta")), None);
        assert_eq!(environ("shop.web.mountd.1.2", "alpha").mark_of(&here), None);
        assert_eq!(environ("shop.webs.1.2", "alpha").mark_of(&here), None);
        // A marker without the hash.
        assert_eq!(environ("shop.web.1.2", "alpha").mark_of(&here), Some("shop.web.1.2"));
    }

    #[test]
    fn a_process_title_is_not_an_environment() {
        assert!(is_environment(b"PATH=/bin\0A=1\0"));
        for title in [&b""[..], b"worker process   ", b"\0\0", b"listening on port=80", b"=x"] {
            assert!(!is_environment(title), "{title:?}");
        }
    }
}
