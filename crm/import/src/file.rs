//! An input file, and the reasons for rejecting it.

use crate::limits::FILE_BYTES_MAX;
use std::fmt;

/// An input file: its name for messages, and its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    pub name: String,
    pub text: String,
}

/// Why the import failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportError {
    /// The cause, with file and line if the error has a position.
    pub reason: String,
    /// What to do.
    pub hint: String,
}

impl fmt::Display for ImportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.reason, self.hint)
    }
}

impl std::error::Error for ImportError {}

impl File {
    #[must_use]
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> File {
        File { name: name.into(), text: text.into() }
    }

    /// A refusal because of this line.
    pub(crate) fn refuse(&self, line: usize, reason: &str, hint: &str) -> ImportError {
        ImportError { reason: format!("{}:{line}: {reason}", self.name), hint: hint.to_owned() }
    }

    /// Refuses what is no configuration at all: too large, empty, binary, or a template that another program fills in.
    /// `comments` are the characters that begin a comment.
    pub(crate) fn usable(&self, comments: &[char]) -> Result<(), ImportError> {
        let name = &self.name;
        let refused =
            |reason: String, hint: &str| Err(ImportError { reason, hint: hint.to_owned() });
        if self.text.len() > FILE_BYTES_MAX {
            return refused(
                format!("{name} has more than {FILE_BYTES_MAX} bytes"),
                "is it the right file?",
            );
        }
        if self.text.contains('\0') {
            return refused(format!("{name} is not a text file"), "is it the right file?");
        }
        let said =
            |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with(comments);
        if !self.text.lines().any(|line| said(&line)) {
            return refused(
                format!("{name} has no settings: every line is empty or a comment"),
                "name the file that the running cluster uses",
            );
        }
        for (line, text) in (1..).zip(self.text.lines()).filter(|(_, text)| said(text)) {
            if let Some(mark) = template_mark(text) {
                return Err(self.refuse(
                    line,
                    &format!("this is a template: `{mark}` is still to be filled in"),
                    "import the rendered file from a node",
                ));
            }
        }
        Ok(())
    }
}

/// Finds a placeholder of Ansible, Puppet or a similar tool. Docker's `{{.Name}}` is not one.
fn template_mark(line: &str) -> Option<&'static str> {
    if line.contains("{%") && line.contains("%}") {
        return Some("{% … %}");
    }
    if line.contains("<%") && line.contains("%>") {
        return Some("<% … %>");
    }
    let (_, inside) = line.split_once("{{")?;
    let inside = inside.split_once("}}")?.0.trim_start();
    inside.starts_with(|letter: char| letter.is_alphabetic() || letter == '_').then_some("{{ … }}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_files_are_refused_with_the_cause() {
        let refused = |text: &str| File::new("x", text).usable(&['#']).unwrap_err().reason;
        assert_eq!(
            refused("\n# node a\n  #b\n"),
            "x has no settings: every line is empty or a comment"
        );
        assert!(refused("a\nnode {{ name }}\n").starts_with("x:2: this is a template: `{{ … }}`"));
        assert!(refused("<% if x %>\n").contains("template"));
        assert!(refused("a\0b").contains("not a text"));
        for text in ["# {{ x }}\na\n", "format={{.Name}}\n", "a {{ \n"] {
            assert_eq!(File::new("x", text).usable(&['#']), Ok(()), "{text}");
        }
    }
}
