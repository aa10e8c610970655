//! What the files of Heartbeat say.

use crate::finding::Origin;

/// One line of `ha.cf`.
#[derive(Clone, Debug)]
pub(super) struct Directive {
    pub(super) name: String,
    pub(super) args: Vec<String>,
    pub(super) at: Origin,
}

/// One logical line of `haresources`: a group and the node that it prefers.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) node: String,
    pub(super) resources: Vec<Script>,
    pub(super) at: Origin,
}

/// `script::first::second`
#[derive(Clone, Debug)]
pub(super) struct Script {
    pub(super) name: String,
    pub(super) args: Vec<String>,
    pub(super) at: Origin,
}

impl Directive {
    pub(super) fn first(&self) -> &str {
        self.args.first().map(String::as_str).unwrap_or_default()
    }

    /// `on`, `yes`, `true`, `1` and the like.
    pub(super) fn is_on(&self) -> bool {
        ["on", "yes", "y", "true", "1", "respawn", "manual"]
            .contains(&self.first().to_lowercase().as_str())
    }
}

impl Line {
    pub(super) fn says_the_same(&self, other: &Line) -> bool {
        let words = |line: &Line| -> Vec<(String, Vec<String>)> {
            line.resources.iter().map(|script| (script.name.clone(), script.args.clone())).collect()
        };
        self.node == other.node && words(self) == words(other)
    }
}
