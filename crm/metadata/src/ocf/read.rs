//! The meta-data of an OCF agent, read into the same type as our own.

use crate::{ActionSpec, Kind, MetaData, Parameter};
use roxmltree::{Document, Node, ParsingOptions};

/// Parses an OCF agent's `meta-data`, or a fence agent's `metadata`, which is nearly the same.
///
/// Unknown tags are skipped, order does not matter, and the first
/// description wins (agents put English first). `monitor` becomes `status`, and `validate-all`
/// becomes `validate`.
///
/// # Errors
/// The text is not XML, or has no `<resource-agent name=...>`.
pub fn parse_meta_data(text: &str) -> Result<MetaData, String> {
    if text.len() > LONGEST {
        return Err(format!("{} bytes of meta-data are more than {LONGEST}", text.len()));
    }
    let options = ParsingOptions { allow_dtd: true, ..ParsingOptions::default() };
    let document = Document::parse_with_options(text.trim_start(), options)
        .map_err(|error| format!("invalid XML: {error}"))?;
    let agent = document.root_element();
    let name = agent.attribute("name").filter(|_| agent.has_tag_name("resource-agent"));
    let name = name.ok_or("the XML has no <resource-agent name=\"...\">")?;

    // Fence agents put it in an attribute.
    let short = nonempty(agent, "shortdesc").or_else(|| description(agent, "shortdesc"));
    let mut meta = MetaData {
        name: name.to_owned(),
        version: agent.attribute("version").unwrap_or_default().to_owned(),
        short_description: short.unwrap_or_default(),
        long_description: description(agent, "longdesc").unwrap_or_default(),
        ..MetaData::default()
    };
    for node in agent.descendants() {
        match (node.tag_name().name(), node.attribute("name")) {
            ("parameter", Some(name)) if meta.parameter(name).is_none() => {
                meta.parameters.push(parameter(node, name));
                if flag(node, "primary") {
                    meta.primary = Some(name.to_owned());
                }
            }
            ("action", Some(name)) => add_action(&mut meta, node, name),
            _ => {}
        }
    }
    Ok(meta)
}

fn parameter(node: Node<'_, '_>, name: &str) -> Parameter {
    let text = description(node, "longdesc").or_else(|| description(node, "shortdesc"));
    let mut parameter = Parameter::new(name, Kind::String, &text.unwrap_or_default());
    parameter.required = flag(node, "required");
    // Agents use OCF 1.0's `unique` for parameters that identify a resource together, such as
    // `sid` and `listener`.
    parameter.unique_group =
        nonempty(node, "unique-group").or(flag(node, "unique").then(|| "unique".to_owned()));
    parameter.unique = parameter.unique_group.is_some();
    parameter.replaces = nonempty(node, "obsoletes");
    parameter.deprecated = flag(node, "deprecated");
    for part in node.descendants() {
        if part.has_tag_name("content") {
            parameter.kind = kind(part.attribute("type").unwrap_or_default());
            parameter.default = nonempty(part, "default");
        } else if part.has_tag_name("option") {
            parameter.values.extend(part.attribute("value").map(str::to_owned));
        }
    }
    parameter
}

fn add_action(meta: &mut MetaData, node: Node<'_, '_>, name: &str) {
    // A fence agent's `monitor` checks the device, and its `status` a machine's power.
    let fences = meta.name.starts_with("fence_");
    let name = match name {
        "monitor" if !fences => "status",
        "validate-all" if !fences => "validate",
        other => other,
    };
    let timeout_ms = node.attribute("timeout").and_then(milliseconds);
    let interval_ms = node.attribute("interval").and_then(milliseconds).filter(|ms| *ms > 0);
    meta.roles |= name == "promote";
    // Agents often list one `monitor` per role, and `status` too. Merge them.
    match meta.actions.iter_mut().find(|known| known.name == name) {
        None => meta.actions.push(ActionSpec { name: name.to_owned(), timeout_ms, interval_ms }),
        Some(known) => {
            known.timeout_ms = known.timeout_ms.max(timeout_ms);
            known.interval_ms = known.interval_ms.or(interval_ms);
        }
    }
}

/// The first text with this tag.
fn description(node: Node<'_, '_>, tag: &str) -> Option<String> {
    node.children().filter(|it| it.has_tag_name(tag)).find_map(|found| {
        let parts = found.descendants().filter(Node::is_text).filter_map(|it| it.text());
        Some(String::from_iter(parts).trim().to_owned()).filter(|it| !it.is_empty())
    })
}

fn nonempty(node: Node<'_, '_>, attribute: &str) -> Option<String> {
    node.attribute(attribute).filter(|it| !it.is_empty()).map(str::to_owned)
}

fn flag(node: Node<'_, '_>, attribute: &str) -> bool {
    matches!(node.attribute(attribute), Some("1" | "true" | "yes"))
}

fn kind(word: &str) -> Kind {
    match word {
        "boolean" => Kind::Boolean,
        // OCF agents accept more in an "integer" than whole numbers ("20s", ""): see `check`.
        "integer" => Kind::Integer,
        "time" | "duration" => Kind::Duration,
        _ => Kind::String,
    }
}

fn milliseconds(text: &str) -> Option<u64> {
    crate::parse_duration(text).ok().and_then(|span| u64::try_from(span.as_millis()).ok())
}

const LONGEST: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    const DUMMY: &str = r#"<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="Dummy" version="1.0">
<longdesc lang="en">A &lt;test&gt;</longdesc>
<shortdesc lang="en">Example</shortdesc>
<parameters>
<parameter name="state" unique-group="state" required="1" primary="1">
<longdesc lang="en">Location</longdesc><shortdesc lang="en">File</shortdesc>
<content type="string" default="/run/x.state" />
</parameter>
<parameter name="fake"><content type="select"><option value="a"/><option value="b"/></content></parameter>
</parameters>
<actions>
<action name="start" timeout="20s" />
<action name="monitor" timeout="20s" interval="10s" depth="0" />
<action name="monitor" timeout="30s" interval="11s" role="Promoted" />
<action name="promote" timeout="10" />
<action name="meta-data" timeout="5s" />
</actions>
</resource-agent>"#;

    #[test]
    fn reads_what_ocf_agents_print() {
        let meta = parse_meta_data(DUMMY).expect("reads");
        assert_eq!((meta.name.as_str(), meta.version.as_str()), ("Dummy", "1.0"));
        assert_eq!(meta.long_description, "A <test>");
        assert_eq!(meta.primary.as_deref(), Some("state"));
        let state = meta.parameter("state").expect("state");
        assert!(state.required && state.unique);
        assert_eq!(state.default.as_deref(), Some("/run/x.state"));
        assert_eq!(state.description, "Location");
        assert_eq!(meta.parameter("fake").expect("fake").values, ["a", "b"]);
        let status = meta.action("status").expect("status");
        assert_eq!((status.timeout_ms, status.interval_ms), (Some(30_000), Some(10_000)));
        assert!(meta.roles && !meta.stateless);
    }

    /// As `fence_apc` and `fence_kdump` of Debian 12 write it.
    const FENCE: &str = r#"<?xml version="1.0" ?>
<resource-agent name="fence_apc" shortdesc="Fence agent for APC over telnet/ssh" >
<symlink name="fence_x" shortdesc="Another"/>
<longdesc>Logs into the switch.</longdesc>
<vendor-url>http://www.apc.com</vendor-url>
<parameters>
	<parameter name="action" unique="0" required="1">
		<getopt mixed="-o, --action=[action]" />
		<content type="string" default="reboot"  />
		<shortdesc lang="en">Fencing action</shortdesc>
	</parameter>
	<parameter name="plug" unique="0" required="1" obsoletes="port">
		<getopt mixed="-n, --plug=[id]" />
		<content type="string"  />
		<shortdesc lang="en">Physical plug number</shortdesc>
	</parameter>
	<parameter name="port" unique="0" required="1" deprecated="1">
		<content type="string"  />
	</parameter>
</parameters>
<actions>
	<action name="on" automatic="0"/>
	<action name="off" />
	<action name="monitor" />
</actions>
</resource-agent>"#;

    #[test]
    fn reads_what_fence_agents_print() {
        let meta = parse_meta_data(FENCE).expect("reads");
        assert_eq!(meta.name, "fence_apc");
        assert_eq!(meta.short_description, "Fence agent for APC over telnet/ssh");
        let plug = meta.parameter("plug").expect("plug");
        assert_eq!((plug.required, plug.replaces.as_deref()), (true, Some("port")));
        assert!(meta.parameter("port").expect("port").deprecated && !plug.deprecated);
        // A fence agent's `monitor` must not be read as `status`.
        assert!(meta.action("off").is_some() && meta.action("status").is_none());
    }

    #[test]
    fn text_without_an_agent_is_an_error() {
        assert!(parse_meta_data("<html></html>").unwrap_err().contains("resource-agent"));
        assert!(parse_meta_data("not xml").is_err());
        assert!(parse_meta_data(&"<a>".repeat(300_000)).is_err());
        assert!(parse_meta_data("<a>this & that</a>").unwrap_err().contains("1:9"));
    }
}
