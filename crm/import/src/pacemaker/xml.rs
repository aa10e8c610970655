//! Reads the CIB as XML.

use super::tree::Element;
use crate::{File, ImportError};
use roxmltree::{Document, Node, ParsingOptions, TextPos};
use std::fmt::Display;
use std::sync::Arc;

const SAVE_IT: &str = "save the configuration of the running cluster: `cibadmin --query >cib.xml`";
/// Attributes of the root that record the version and the last change, or open the CIB to remote tools.
const BOOKKEEPING: [&str; 20] = [
    "remote-tls-port",
    "remote-clear-port",
    "admin_epoch",
    "epoch",
    "num_updates",
    "validate-with",
    "crm_feature_set",
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
    "have-quorum",
    "dc-uuid",
    "execution-date",
    "no-quorum-panic",
    "generated",
    "ccm_transition",
    "num_peers",
    "cib_feature_revision",
    "crm-debug-origin",
];
const DEPTH_MAX: usize = 64;
const ATTRIBUTES_MAX: u32 = 100;

/// The `configuration` element. The `status` beside it is not configuration, and is not read.
pub(super) fn read(file: &File) -> Result<Element, ImportError> {
    let document = parse(&file.text).map_err(|(line, why)| file.refuse(line, &why, SAVE_IT))?;
    let root = document.root_element();
    let is_it = |node: &Node<'_, '_>| node.has_tag_name("configuration");
    let Some(configuration) = Some(root).filter(is_it).or_else(|| root.children().find(is_it))
    else {
        let found = format!("expected <cib>, found <{}>", root.tag_name().name());
        return Err(file.refuse(1, &found, SAVE_IT));
    };
    let ends: Vec<usize> = file.text.match_indices('\n').map(|(end, _)| end).collect();
    let line = |position: usize| 1 + ends.partition_point(|end| *end < position);
    let name = Arc::from(file.name.as_str());
    let mut element = convert(configuration, &name, &line);
    if root != configuration {
        // Whatever else the root has is reported with the unused parts of the configuration.
        let unknown = root.attributes().filter(|it| !BOOKKEEPING.contains(&it.name()));
        unknown.for_each(|it| element.set(it.name(), it.value()));
        let others = root.children().filter(|it| it.is_element() && *it != configuration);
        let others = others.filter(|it| !it.has_tag_name("status"));
        element.children.extend(others.map(|it| convert(it, &name, &line)));
    }
    Ok(element)
}

/// One element that crmsh has printed as XML on this line.
pub(super) fn fragment(text: &str, file: &Arc<str>, line: usize) -> Result<Element, String> {
    let document = parse(text).map_err(|(_, why)| why)?;
    Ok(convert(document.root_element(), file, &|_| line))
}

fn parse(text: &str) -> Result<Document<'_>, (usize, String)> {
    let options = ParsingOptions { attributes_limit: ATTRIBUTES_MAX, ..ParsingOptions::default() };
    let invalid = |at: TextPos, why: &dyn Display| {
        (usize::try_from(at.row).unwrap_or(1), format!("invalid XML: {why}"))
    };
    let document =
        Document::parse_with_options(text, options).map_err(|it| invalid(it.pos(), &it))?;

    // `convert` is recursive.
    if let Some(deep) = document.descendants().find(|it| it.ancestors().nth(DEPTH_MAX).is_some()) {
        let why = format!("an element is nested more than {DEPTH_MAX} deep");
        return Err(invalid(document.text_pos_at(deep.range().start), &why));
    }
    Ok(document)
}

fn convert(node: Node<'_, '_>, file: &Arc<str>, line: &dyn Fn(usize) -> usize) -> Element {
    let mut element = Element::new(node.tag_name().name(), file, line(node.range().start));
    for attribute in node.attributes() {
        element.set(attribute.name(), attribute.value());
    }
    for child in node.children() {
        let text = child.text().map(str::trim).filter(|text| child.is_text() && !text.is_empty());
        if let Some(text) = text {
            let stray = Element::new("text", file, line(child.range().start));
            element.children.push(stray.with("text", text));
        } else if child.is_element() {
            let mut child = convert(child, file, line);
            // Heartbeat 2 wrapped the pairs of a set once more.
            if child.name == "attributes" {
                element.children.append(&mut child.children);
            } else {
                element.children.push(child);
            }
        }
    }
    element
}
