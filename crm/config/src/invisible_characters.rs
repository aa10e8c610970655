//! Detects invisible and look-alike characters inserted by editors, web pages and word processors.

use crate::diagnostic::Findings;
use crate::yaml_tree::{TextRange, Tree, Value, shorten};
use crm_text::{LOST, Lookalike, find_lookalike, lookalike};

/// Why a text is not YAML, where a single character is to blame.
pub(crate) struct Cause {
    pub(crate) at: TextRange,
    pub(crate) what: String,
    pub(crate) help: String,
}

/// Refuses a text in which the parser and the line-based readers would see different things.
/// Returns whether reading can continue.
pub(crate) fn check_encoding(text: &str, findings: &mut Findings) -> bool {
    let (at, what) = match (text.find('\0'), text.find('\r')) {
        (Some(at), _) => (at, "the file has a zero byte, as UTF-16 without a byte-order mark has"),
        (_, Some(at)) if !text.contains('\n') => (at, "the lines end in carriage returns"),
        _ => return true,
    };
    findings.new_error(at..at + 1, what).help("save the file as UTF-8, with Unix line endings");
    !findings.has_errors()
}

/// Searches the error's line and the one before it: the parser reports a missing space after a colon only on the next line.
pub(crate) fn cause(text: &str, error: usize) -> Option<Cause> {
    let end = text.get(error..)?.find('\n').map_or(text.len(), |end| error + end);
    let mut start = end;
    let mut lines = text.get(..end)?.rsplit('\n').map(|line| {
        let at = start - line.len();
        start = at.saturating_sub(1);
        (at, line)
    });
    let faulty = lines.next()?;
    let before = lines.find(|(_, line)| !without_comment(line).trim().is_empty());
    [Some(faulty), before].into_iter().flatten().find_map(|(at, line)| in_line(at, line))
}

fn in_line(start: usize, line: &str) -> Option<Cause> {
    let line = without_comment(line);
    let indentation = line.len() - line.trim_start().len();
    if let Some(tab) = line.get(..indentation)?.find('\t') {
        let help = "YAML allows only spaces there: replace the tab".to_owned();
        return Some(Cause {
            at: start + tab..start + tab + 1,
            what: "a tab in the indentation".to_owned(),
            help,
        });
    }
    if line.starts_with("```") {
        let help = "it belongs to the page that the text was copied from: remove it".to_owned();
        return Some(Cause { at: start..start + 3, what: "a code fence".to_owned(), help });
    }
    let (at, found) = find_lookalike(line)?;
    let at = start + at..start + at + found.character.len_utf8();
    Some(Cause { at, what: found.to_string(), help: found.instead.to_owned() })
}

/// Cuts at a `#` after a space. If that is inside quotes, the only harm is a missed hint.
fn without_comment(line: &str) -> &str {
    if line.starts_with('#') {
        return "";
    }
    line.find(" #").and_then(|end| line.get(..end)).unwrap_or(line)
}

/// Reports undecodable characters as errors and invisible ones as warnings (errors in keys). Returns whether reading can continue.
pub(crate) fn check(text: &str, tree: &Tree, findings: &mut Findings) -> bool {
    // Most texts have none.
    if find_lookalike(text).is_none() {
        return true;
    }
    walk(tree, findings);
    if let Some(at) = text.find(LOST).filter(|_| !findings.has_errors()) {
        findings
            .warning(at..at + LOST.len_utf8(), "a comment has a character that is not UTF-8")
            .label("it will be missing from the nodes' copies")
            .help("save the file as UTF-8");
    }
    !findings.has_errors()
}

fn walk(tree: &Tree, findings: &mut Findings) {
    match &tree.value {
        Value::Empty => {}
        Value::Scalar(scalar) => value(scalar, &tree.at, findings),
        Value::List(items) => items.iter().for_each(|item| walk(item, findings)),
        Value::Map(entries) => {
            for entry in entries {
                if let Some(found) = unmeant(&entry.key) {
                    findings
                        .error(
                            entry.key_at.clone(),
                            format!("{found} in the key `{}`", shorten(&entry.key)),
                        )
                        .help(found.instead);
                }
                walk(&entry.value, findings);
            }
        }
    }
}

fn value(scalar: &str, at: &TextRange, findings: &mut Findings) {
    if let Some(found) = unmeant(scalar) {
        let message = format!("{found} in `{}`", shorten(scalar));
        let finding = match found.character {
            LOST => findings.error(at.clone(), message),
            _ => findings.warning(at.clone(), message),
        };
        finding.help(found.instead);
    } else if let Some(quote) =
        scalar.chars().next().and_then(lookalike).filter(|_| is_quoted(scalar))
    {
        findings
            .warning(at.clone(), format!("{quote} is part of the value here"))
            .help(quote.instead);
    }
}

fn is_quoted(scalar: &str) -> bool {
    let is_quote = |character: Option<char>| {
        character.and_then(lookalike).is_some_and(|found| found.is_quote())
    };
    is_quote(scalar.chars().next()) && is_quote(scalar.chars().last())
}

/// The first undecodable or invisible character.
fn unmeant(text: &str) -> Option<Lookalike> {
    text.chars().filter_map(lookalike).find(|found| found.character == LOST || found.is_unseen())
}
