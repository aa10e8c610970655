//! The parsed content of Heartbeat's files.

use crate::finding::{Finding, Origin};
use crate::ledger::Token;

/// One line of `ha.cf`.
#[derive(Clone, Debug)]
pub(super) struct Directive {
    /// The origin of this token is the whole line.
    pub(super) name: Token,
    pub(super) args: Vec<Token>,
}

/// One logical line of `haresources`: a group and the node that it prefers.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) node: Token,
    pub(super) resources: Vec<Script>,
    pub(super) at: Origin,
    pub(super) notes: Vec<Finding>,
}

/// `script::first::second`
#[derive(Clone, Debug)]
pub(super) struct Script {
    /// The origin of this token is the whole word.
    pub(super) name: Token,
    pub(super) args: Vec<Token>,
}

/// The directives of one `ha.cf`.
#[derive(Clone, Debug)]
pub(super) struct Configuration {
    /// Whose file it is, if that is known.
    pub(super) owner: Option<String>,
    pub(super) directives: Vec<Directive>,
}

impl Configuration {
    /// The directives with one of these names.
    pub(super) fn all(&self, names: &'static [&str]) -> impl Iterator<Item = &Directive> {
        self.directives.iter().filter(|directive| names.contains(&directive.name.peek()))
    }

    /// The value of a directive that has one. The last line counts, and the others get a finding.
    pub(super) fn last(
        &self,
        names: &'static [&str],
        notes: &mut Vec<Finding>,
    ) -> Option<&Directive> {
        let mut all: Vec<&Directive> = self.all(names).filter(|it| !it.args.is_empty()).collect();
        let last = all.pop()?;
        let why = format!("line {} overrides it", last.name.at().line);
        notes.extend(all.iter().map(|directive| directive.whole().not_needed(&why)));
        Some(last)
    }
}

impl Directive {
    /// The first argument. Marks it and the name as used.
    pub(super) fn first(&self) -> &str {
        self.name.mark();
        self.args.first().map(Token::take).unwrap_or_default()
    }

    /// Marks the whole line as used, and returns its position for a finding.
    pub(super) fn whole(&self) -> &Origin {
        mark_all(&self.name, &self.args)
    }

    pub(super) fn words(&self) -> Vec<&str> {
        words(&self.name, &self.args)
    }
}

impl Script {
    /// Marks the whole word as used, and returns its position for a finding.
    pub(super) fn whole(&self) -> &Origin {
        mark_all(&self.name, &self.args)
    }
}

impl Line {
    /// Marks the whole line as used, and returns its position for a finding.
    pub(super) fn whole(&self) -> &Origin {
        self.node.mark();
        for script in &self.resources {
            script.whole();
        }
        &self.at
    }

    /// Equal for lines that say the same.
    pub(super) fn words(&self) -> (String, Vec<Vec<&str>>) {
        let scripts = self.resources.iter().map(|script| words(&script.name, &script.args));
        (self.node.peek().to_lowercase(), scripts.collect())
    }
}

fn mark_all<'t>(name: &'t Token, args: &[Token]) -> &'t Origin {
    for arg in args {
        arg.mark();
    }
    name.mark()
}

fn words<'t>(name: &'t Token, args: &'t [Token]) -> Vec<&'t str> {
    std::iter::once(name).chain(args).map(Token::peek).collect()
}
