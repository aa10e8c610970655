//! Converts the text of `crm configure show` to the elements that it stands for.

use super::crmsh_constraints::{colocation, location, order, rules, ticket};
use super::crmsh_tokens::{Word, Words, statements};
use super::tree::Element;
use super::xml;
use crate::{File, ImportError};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Stands for a member of a group, clone or bundle, which crmsh prints as a statement of its own.
pub(super) const REFERENCE: &str = "crmsh-ref";
/// Holds words that are not understood.
pub(super) const UNREADABLE: &str = "statement";

/// The words that begin a set of pairs, and the elements that they stand for.
const SETS: [(&str, &str); 4] = [
    ("params", "instance_attributes"),
    ("attributes", "instance_attributes"),
    ("meta", "meta_attributes"),
    ("utilization", "utilization"),
];
const OPERATION_SETS: [(&str, &str); 2] =
    [("op_params", "instance_attributes"), ("op_meta", "meta_attributes")];

pub(super) fn read(file: &File) -> Result<Element, ImportError> {
    let name = Arc::from(file.name.as_str());
    let mut configuration = Element::new("configuration", &name, 1);
    let mut resources = Vec::new();
    for statement in statements(file)? {
        let mut words = Words { rest: &statement, file: &name, line: 1 };
        while words.keyword(&["crm", "configure"]).is_some() {}
        let Some(keyword) = words.word() else { continue };
        let line = words.line;
        let element = match keyword {
            "xml" => xml::fragment(words.word().unwrap_or_default(), &name, line)
                .map_err(|why| file.refuse(line, &why, "import the CIB as XML instead"))
                .map(Some)?,
            _ => element(keyword, &mut words),
        };
        let Some(mut element) = element else {
            if configuration.children.is_empty() && resources.is_empty() {
                let start = unreadable(&statement, &name).at().words;
                return Err(file.refuse(
                    line,
                    &format!("`{start}` is not output of `crm configure show`"),
                    "save the configuration of the running cluster: `cibadmin --query >cib.xml`",
                ));
            }
            configuration.children.push(unreadable(&statement, &name));
            continue;
        };
        if !words.rest.is_empty() {
            element.children.push(unreadable(words.rest, &name));
        }
        match section_of(&element) {
            Some("resources") => resources.push(element),
            Some(section) => {
                let mut section = element.sibling(section);
                section.children.push(element);
                configuration.children.push(section);
            }
            None => configuration.children.push(element),
        }
    }
    configuration.children.extend(take_repeated(&mut resources));
    let mut section = configuration.sibling("resources");
    section.children = nest(resources);
    configuration.children.push(section);
    Ok(configuration)
}

fn unreadable(words: &[Word], file: &Arc<str>) -> Element {
    let hidden = |word: &Word| match word.text.split_once('=') {
        Some((name, _)) if crate::finding::names_a_secret(name) => format!("{name}=***"),
        _ => word.text.clone(),
    };
    let text: Vec<String> = words.iter().map(hidden).collect();
    let line = words.first().map_or(1, |word| word.line);
    Element::new(UNREADABLE, file, line).with("text", &text.join(" "))
}

fn element(keyword: &str, words: &mut Words<'_>) -> Option<Element> {
    match keyword {
        "node" => node(words),
        "primitive" => primitive("primitive", words),
        "rsc_template" => primitive("template", words),
        "group" | "clone" => container(keyword, words),
        "ms" | "master" => container("master", words),
        "bundle" => bundle(words),
        "location" => location(words),
        "colocation" | "collocation" => colocation(words),
        "order" => order(words),
        "rsc_ticket" => ticket(words),
        "property" => Some(pairs("cluster_property_set", words)),
        "rsc_defaults" | "op_defaults" => {
            let mut section = words.element(keyword);
            section.children.push(pairs("meta_attributes", words));
            Some(section)
        }
        "fencing_topology" | "fencing-topology" => Some(topology(words)),
        "alert" => alert(words),
        "tag" => {
            let mut tag = words.element("tag").with("id", words.word()?.trim_end_matches(':'));
            while let Some(id) = words.word() {
                tag.children.push(words.element("obj_ref").with("id", id));
            }
            Some(tag)
        }
        "role" | "user" | "acl_target" | "acl_group" => {
            let mut acls = words.element("acls");
            acls.children.push(unreadable(std::mem::take(&mut words.rest), words.file));
            Some(acls)
        }
        _ => None,
    }
}

/// The section in which the XML has such an element. `None` for a section.
fn section_of(element: &Element) -> Option<&'static str> {
    let is_of_operations = |pair: &Element| {
        matches!(pair.peek("name"), Some("timeout" | "interval" | "on-fail" | "record-pending"))
    };
    Some(match element.name.as_str() {
        "node" => "nodes",
        "primitive" | "template" | "group" | "clone" | "master" | "bundle" => "resources",
        "rsc_location" | "rsc_colocation" | "rsc_order" | "rsc_ticket" => "constraints",
        "cluster_property_set" => "crm_config",
        "alert" => "alerts",
        "tag" => "tags",
        // An `xml` statement does not name the kind of its defaults.
        "meta_attributes" if element.children.iter().any(is_of_operations) => "op_defaults",
        "meta_attributes" => "rsc_defaults",
        _ => return None,
    })
}

/// A container that is printed as XML has its members already, and crmsh prints them once more. Returns those repetitions.
fn take_repeated(resources: &mut Vec<Element>) -> Vec<Element> {
    let members = resources.iter().flat_map(|resource| resource.descendants().skip(1));
    let members = members.filter(|member| matches!(member.name.as_str(), "primitive" | "group"));
    let members: HashSet<String> = members.map(|member| member.id().to_owned()).collect();
    let repeated = resources.extract_if(.., |resource| members.contains(resource.id()));
    repeated.inspect(Element::mark_overridden).collect()
}

/// Moves primitives into their groups, and then primitives and groups into their clones and bundles.
fn nest(resources: Vec<Element>) -> Vec<Element> {
    let positions: HashMap<String, usize> =
        resources.iter().enumerate().map(|(at, it)| (it.id().to_owned(), at)).collect();
    let mut resources: Vec<Option<Element>> = resources.into_iter().map(Some).collect();
    for (outer, inner) in [
        (&["group"][..], &["primitive"][..]),
        (&["clone", "master", "bundle"], &["primitive", "group"]),
    ] {
        for index in 0..resources.len() {
            let is_outer = |it: &mut Element| outer.contains(&it.name.as_str());
            let Some(mut container) = resources[index].take_if(is_outer) else { continue };
            for child in container.children.iter_mut().filter(|child| child.name == REFERENCE) {
                let is_inner = |it: &mut Element| inner.contains(&it.name.as_str());
                let position = positions.get(child.id());
                if let Some(member) = position.and_then(|at| resources[*at].take_if(is_inner)) {
                    *child = member;
                }
            }
            resources[index] = Some(container);
        }
    }
    resources.into_iter().flatten().collect()
}

fn begins_a_part(word: &str) -> bool {
    SETS.iter().chain(&OPERATION_SETS).any(|(keyword, _)| *keyword == word)
        || matches!(word, "op" | "operations" | "rule" | "to" | "select" | "}")
}

/// `[ID:] [SCORE:] [rule …] NAME=VALUE …`
fn pairs(name: &str, words: &mut Words<'_>) -> Element {
    let mut set = words.element(name);
    words.attributes(&mut set, |name| matches!(name, "$id" | "$id-ref"));
    while let Some(label) = words.label() {
        set.set(if super::pairs::score(label).is_some() { "score" } else { "id" }, label);
    }
    rules(words, &mut set);
    while let Some(word) = words.next_if(|word| (!begins_a_part(word)).then_some(word)) {
        let mut pair = words.element("nvpair");
        if let Some(reference) = word.strip_prefix('@') {
            let (id, name) = reference.split_once(':').unzip();
            pair.set("id-ref", id.unwrap_or(reference));
            name.into_iter().for_each(|name| pair.set("name", name));
        } else if let Some((name, value)) = word.split_once('=') {
            let (id, own) = name.strip_prefix('$').and_then(|it| it.split_once(':')).unzip();
            id.into_iter().for_each(|id| pair.set("id", id));
            pair = pair.with("name", own.unwrap_or(name)).with("value", value);
        } else {
            pair.set("name", word);
        }
        set.children.push(pair);
    }
    set
}

/// Reads one set of pairs if one of these keywords follows.
fn set(keywords: &[(&str, &str)], words: &mut Words<'_>) -> Option<Element> {
    let (_, name) = words.next_if(|word| keywords.iter().find(|(keyword, _)| *keyword == word))?;
    Some(pairs(name, words))
}

/// Reads the sets of `element`. Parameters may come first without the word `params`.
fn sets(element: &mut Element, words: &mut Words<'_>) {
    words.attributes(element, |name| name == "description");
    element.children.extend(std::iter::from_fn(|| match words.peek() {
        Some(word) if word.contains('=') || word == "rule" => {
            Some(pairs("instance_attributes", words))
        }
        _ => set(&SETS, words),
    }));
}

/// `[$id=ID | ID:] NAME[:TYPE]`
fn node(words: &mut Words<'_>) -> Option<Element> {
    let mut node = words.element("node");
    words.attributes(&mut node, |name| name == "$id");
    if let Some(id) = words.label() {
        node.set("id", id);
    }
    let word = words.word()?;
    let (name, kind) = word.split_once(':').unzip();
    node.set("uname", name.unwrap_or(word));
    kind.into_iter().for_each(|kind| node.set("type", kind));
    sets(&mut node, words);
    Some(node)
}

fn primitive(name: &str, words: &mut Words<'_>) -> Option<Element> {
    let primitive = words.element(name).with("id", words.word()?);
    let agent = words.word()?;
    let parts: Vec<&str> = agent.splitn(3, ':').collect();
    let mut primitive = match (agent.strip_prefix('@'), parts.as_slice()) {
        (Some(template), _) => primitive.with("template", template),
        (_, ["ocf", provider, kind]) => {
            primitive.with("class", "ocf").with("provider", provider).with("type", kind)
        }
        _ => match agent.split_once(':') {
            Some((class, kind)) => primitive.with("class", class).with("type", kind),
            None => {
                primitive.with("class", "ocf").with("provider", "heartbeat").with("type", agent)
            }
        },
    };
    let mut operations = words.element("operations");
    loop {
        sets(&mut primitive, words);
        match words.keyword(&["op", "operations"]) {
            Some("op") => {
                let mut operation = words.element("op").with("name", words.word()?);
                words.attributes(&mut operation, |_| true);
                operation.children.extend(std::iter::from_fn(|| set(&OPERATION_SETS, words)));
                operations.children.push(operation);
            }
            Some(_) => words.attributes(&mut operations, |name| name.starts_with('$')),
            None => break,
        }
    }
    primitive.children.push(operations);
    Some(primitive)
}

fn container(name: &str, words: &mut Words<'_>) -> Option<Element> {
    let mut container = words.element(name).with("id", words.word()?);
    let member = |word: &&str| !begins_a_part(word) && !word.contains('=');
    while let Some(id) = words.next_if(|word| Some(word).filter(member)) {
        container.children.push(words.element(REFERENCE).with("id", id));
    }
    sets(&mut container, words);
    Some(container)
}

/// `ID KIND NAME=VALUE … primitive ID`
fn bundle(words: &mut Words<'_>) -> Option<Element> {
    let mut bundle = words.element("bundle").with("id", words.word()?);
    loop {
        sets(&mut bundle, words);
        let part = match words.word() {
            None => return Some(bundle),
            Some("primitive") => words.element(REFERENCE).with("id", words.word()?),
            // crmsh prints the mappings after their parent, which is left out as a whole.
            Some(name) => {
                let mut part = words.element(name);
                words.attributes(&mut part, |_| true);
                if let Some(parent) =
                    bundle.children.last_mut().filter(|_| name.ends_with("-mapping"))
                {
                    parent.children.push(part);
                    continue;
                }
                part
            }
        };
        bundle.children.push(part);
    }
}

/// `alpha: first second beta: third`. A comma joins the devices of one level. Without a target, the levels are those of every node.
fn topology(words: &mut Words<'_>) -> Element {
    let mut topology = words.element("fencing-topology");
    let (mut target, mut index) = (vec![("target-pattern", ".*")], 0);
    while let Some(word) = words.word() {
        let attribute = word.strip_prefix("attr:").and_then(|it| it.split_once('='));
        if let Some((name, value)) = attribute {
            target = vec![("target-attribute", name), ("target-value", value)];
        } else if let Some(pattern) = word.strip_prefix("pattern:") {
            target = vec![("target-pattern", pattern)];
        } else if let Some(node) = word.strip_suffix(':') {
            target = vec![("target", node)];
        } else {
            index += 1;
            let mut level = words.element("fencing-level");
            target.iter().for_each(|(name, value)| level.set(name, value));
            topology.children.push(level.with("index", &index.to_string()).with("devices", word));
            continue;
        }
        index = 0;
    }
    topology
}

/// `ID PATH … to RECIPIENT`, or `to { RECIPIENT … }`.
fn alert(words: &mut Words<'_>) -> Option<Element> {
    let mut alert = words.element("alert").with("id", words.word()?).with("path", words.word()?);
    loop {
        sets(&mut alert, words);
        match words.keyword(&["to", "select"]) {
            Some("to") => {
                let braced = words.keyword(&["{"]).is_some();
                let mut recipient = words.element("recipient").with("value", words.word()?);
                sets(&mut recipient, words);
                if braced {
                    words.keyword(&["}"])?;
                }
                alert.children.push(recipient);
            }
            Some(_) => {
                let mut select = words.element("select");
                while let Some(word) =
                    words.next_if(|it| (!matches!(it, "to" | "meta")).then_some(it))
                {
                    select.set("text", word);
                }
                alert.children.push(select);
            }
            None => return Some(alert),
        }
    }
}
