//! The constraints and rules of crmsh's text.

use super::crmsh_tokens::Words;
use super::pairs::score;
use super::tree::Element;

/// `ID RESOURCE SCORE: NODE` or `ID RESOURCE rule …`. The resource may also be `/PATTERN/` or `{ SET }`.
pub(super) fn location(words: &mut Words<'_>) -> Option<Element> {
    let mut location = words.element("rsc_location").with("id", words.word()?);
    let resource = words.word()?;
    if resource == "{" {
        let members: Vec<&str> =
            std::iter::from_fn(|| words.word().filter(|word| *word != "}")).collect();
        location.children = sets(&members, "role", &location);
    } else if let Some(pattern) = resource.strip_circumfix('/', '/') {
        location.set("rsc-pattern", pattern);
    } else {
        location.set("rsc", resource);
    }
    words.attributes(&mut location, |_| true);
    if let Some(score) = words.label() {
        location = location.with("score", score).with("node", words.word()?);
        words.attributes(&mut location, |_| true);
    }
    rules(words, &mut location);
    Some(location)
}

/// Reads each `rule [$role=ROLE] [SCORE:] EXPRESSION` into `parent`.
pub(super) fn rules(words: &mut Words<'_>, parent: &mut Element) {
    while words.keyword(&["rule"]).is_some() {
        let mut rule = words.element("rule");
        words.attributes(&mut rule, |name| name.starts_with('$') || name == "role");
        if rule.peek("id-ref").is_none() {
            let label = words.label().unwrap_or("INFINITY");
            rule.set(if score(label).is_some() { "score" } else { "score-attribute" }, label);
            loop {
                // An incomplete expression stays in the rule, which then cannot be evaluated.
                let expression = expression(words).unwrap_or_else(|| words.element("expression"));
                rule.children.push(expression);
                let Some(operator) = words.keyword(&["and", "or"]) else { break };
                match rule.peek("boolean-op") {
                    None => rule.set("boolean-op", operator),
                    Some(known) if known != operator => rule.children.push(words.element(operator)),
                    Some(_) => {}
                }
            }
        }
        parent.children.push(rule);
    }
}

fn expression(words: &mut Words<'_>) -> Option<Element> {
    let expression = words.element("expression");
    match words.word()? {
        operation @ ("defined" | "not_defined") => {
            Some(expression.with("operation", operation).with("attribute", words.word()?))
        }
        "date" => {
            let mut date = words.element("date_expression").with("operation", words.word()?);
            match date.peek("operation") {
                Some("lt" | "gt") => date.set("value", words.word()?),
                _ => words.attributes(&mut date, |name| DATE_FIELDS.contains(&name)),
            }
            Some(date)
        }
        attribute => {
            let mut expression = expression.with("attribute", attribute);
            let word = words.word()?;
            let (kind, operation) = word.split_once(':').unzip();
            kind.into_iter().for_each(|kind| expression.set("type", kind));
            expression.set("operation", operation.unwrap_or(word));
            let value = words.word()?;
            Some(match value.strip_suffix('}').and_then(|it| it.split_once('{')) {
                Some((source, name)) => expression.with("value", name).with("value-source", source),
                None => expression.with("value", value),
            })
        }
    }
}

const DATE_FIELDS: [&str; 14] = [
    "start",
    "end",
    "seconds",
    "minutes",
    "hours",
    "days",
    "monthdays",
    "weekdays",
    "yeardays",
    "months",
    "weeks",
    "years",
    "weekyears",
    "moon",
];

pub(super) fn colocation(words: &mut Words<'_>) -> Option<Element> {
    let colocation = words.element("rsc_colocation").with("id", words.word()?);
    let colocation = colocation.with("score", words.label()?);
    members(colocation, ["rsc", "with-rsc"], "role", words)
}

pub(super) fn order(words: &mut Words<'_>) -> Option<Element> {
    let mut order = words.element("rsc_order").with("id", words.word()?);
    if let Some(label) = words.label() {
        order.set(if score(label).is_some() { "score" } else { "kind" }, label);
    }
    members(order, ["first", "then"], "action", words)
}

pub(super) fn ticket(words: &mut Words<'_>) -> Option<Element> {
    let ticket = words.element("rsc_ticket").with("id", words.word()?);
    members(ticket.with("ticket", words.label()?), ["rsc"], "role", words)
}

/// Reads the rest of a constraint. Exactly `N` plain members become the attributes `names`; anything else is a list of sets.
fn members<const N: usize>(
    mut constraint: Element,
    names: [&str; N],
    qualifier: &str,
    words: &mut Words<'_>,
) -> Option<Element> {
    let mut members = Vec::new();
    while let Some(word) = words.word() {
        match word.split_once('=') {
            Some((name, value)) if !matches!(name, "sequential" | "require-all") => {
                constraint.set(name, value);
            }
            _ => members.push(word),
        }
    }
    let is_plain = |word: &&str| !word.contains(['(', ')', '[', ']', '=']) && *word != SET_MARK;
    if members.len() < N {
        return None;
    } else if members.len() == N && members.iter().all(is_plain) {
        for (name, word) in names.into_iter().zip(members) {
            let (id, value) = word.split_once(':').unzip();
            constraint.set(name, id.unwrap_or(word));
            value
                .into_iter()
                .for_each(|value| constraint.set(&format!("{name}-{qualifier}"), value));
        }
    } else {
        constraint.children = sets(&members, qualifier, &constraint);
    }
    Some(constraint)
}

/// crmsh prints this before a set that would look like a plain constraint.
const SET_MARK: &str = "_rsc_set_";

/// `a b ( c d ) [ e f ]`. A bracket, or a change of the role or action, begins a new set.
fn sets(words: &[&str], qualifier: &str, constraint: &Element) -> Vec<Element> {
    let mut sets: Vec<Element> = Vec::new();
    // The options of the present brackets, and the first set within them.
    let (mut sequential, mut require_all, mut first) = ("true", "true", 0);
    let pieces = words.iter().flat_map(|word| {
        let (open, rest) = word.split_at(word.len() - word.trim_start_matches(['(', '[']).len());
        let (middle, close) = rest.split_at(rest.trim_end_matches([')', ']']).len());
        [open, middle, close]
    });
    for piece in pieces.filter(|piece| !matches!(*piece, "" | SET_MARK)).chain([")"]) {
        if let Some(value) = piece.strip_prefix("sequential=") {
            sequential = value;
        } else if let Some(value) = piece.strip_prefix("require-all=") {
            require_all = value;
        } else if matches!(piece, "(" | "[" | ")" | "]") {
            for set in sets.iter_mut().skip(first) {
                set.set("sequential", sequential);
                set.set("require-all", require_all);
            }
            first = sets.len();
            sequential = if matches!(piece, "(" | "[") { "false" } else { "true" };
            require_all = if piece == "[" { "false" } else { "true" };
        } else {
            let (id, value) = piece.split_once(':').unzip();
            if sets.len() == first || sets.last().is_some_and(|set| set.peek(qualifier) != value) {
                let mut set = constraint.sibling("resource_set");
                value.into_iter().for_each(|value| set.set(qualifier, value));
                sets.push(set);
            }
            let member = constraint.sibling("resource_ref").with("id", id.unwrap_or(piece));
            if let Some(set) = sets.last_mut() {
                set.children.push(member);
            }
        }
    }
    sets
}
