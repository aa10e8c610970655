//! Converts a primitive to a resource.

use super::cib::{Cib, Primitive};
use super::crmsh::UNREADABLE;
use super::operations::{self, Form};
use super::pairs::boolean;
use crate::agents::{external, ocf};
use crate::draft::Resource;
use crate::finding::Finding;
use crate::yaml::Value;
use crm_config::ocf_agents::{INSTANCE, replacement};

/// The text that crmsh prints in place of a password.
const HIDDEN: &str = "******";

/// Agents that only publish observations. The rest of the group can run without such an agent.
const OBSERVERS: [&str; 5] = ["ethmonitor", "ping", "pingd", "ClusterMon", "SysInfo"];

pub(super) fn translate(cib: &Cib<'_>, primitive: &Primitive<'_>, form: Form) -> Resource {
    let mut notes = Vec::new();
    let mut params = Vec::new();
    for pair in primitive.params.effective() {
        let at = pair.mark();
        match (pair.name, pair.value.to_lowercase().as_str()) {
            ("target_role" | "target-role", "started") | ("is_managed" | "is-managed", "true") => {
                notes.push(at.not_needed("this is Pacemaker's default"));
            }
            ("target_role" | "target-role" | "is_managed" | "is-managed", _) => notes.push(at.guess(
                "only old versions of Pacemaker read this among the parameters; assumed that yours ignores it",
            )),
            (name, value) => {
                if value == HIDDEN {
                    notes.push(at.to_fill_in(format!("the value of `{name}`, which crmsh has hidden")));
                }
                params.push((name.to_owned(), pair.value.to_owned()));
            }
        }
    }
    let mut resource = agent(primitive, &params);
    if resource.agent.starts_with("ocf:") {
        resource.params.insert(0, (INSTANCE.to_owned(), primitive.id().into()));
    }
    resource.dispensable = primitive.is_standard(&OBSERVERS);
    resource.notes.append(&mut notes);
    operations::translate(cib, primitive, form, &mut resource);
    let by_rule = primitive.params.skipped.map(|set| {
        set.at().left("the resource would start without these parameters, which depend on a rule or are missing: write one group for each node, or make them equal on all")
    });
    let unmanaged = cib.properties.peek("is-managed-default").filter(|pair| {
        boolean(pair.value) == Some(false) && primitive.meta.peek("is-managed").is_none()
    });
    let unmanaged = unmanaged.map(|pair| pair.mark().left(UNMANAGED));
    let unreadable = primitive
        .element
        .named(UNREADABLE)
        .next()
        .map(|words| words.mark_all().left("the import cannot read this part of the resource"));
    resource.gone = unreadable.or(disabled(primitive)).or(unmanaged).or(by_rule).or(resource.gone);
    resource
}

const UNMANAGED: &str =
    "Pacemaker does not start or stop this resource, and crm would; remove the `#` to let it";

/// Why Pacemaker would not start the primitive.
pub(super) fn disabled(primitive: &Primitive<'_>) -> Option<Finding> {
    let meta = &primitive.meta;
    let is_running =
        |role: &str| ["started", "master", "promoted"].contains(&&*role.to_lowercase());
    let role = meta.take("target-role").filter(|pair| !is_running(pair.value));
    let role = role.map(|pair| {
        pair.at().left(format!(
            "`{}` is disabled in Pacemaker; remove the `#` to use it",
            primitive.id()
        ))
    });
    let unmanaged = meta.is("is-managed", false).or(meta.is("maintenance", true));
    role.or(unmanaged.map(|at| at.left(UNMANAGED)))
}

fn agent(primitive: &Primitive<'_>, params: &[(String, String)]) -> Resource {
    let (Primitive { class, provider, kind, .. }, at) = (primitive, primitive.element.at());
    let lost = |resource: Resource, why: String| Resource { gone: Some(at.left(why)), ..resource };
    match *class {
        "ocf" => match needs_pacemaker(primitive) {
            Some(instead) => lost(
                external(&format!("ocf:{provider}:{kind}"), params, &at),
                format!("the agent works only with Pacemaker or Corosync; {instead}"),
            ),
            None => ocf(provider, kind, params, &at),
        },
        "systemd" | "lsb" => {
            let mut resource = external(&format!("{class}:{kind}"), &[], &at);
            for (name, value) in params {
                let at = primitive.element.at_attribute(name, value);
                resource
                    .notes
                    .push(at.not_needed("Pacemaker passes no parameters to such an agent"));
            }
            resource
        }
        "service" | "upstart" => {
            let mut unit = external(&format!("systemd:{kind}"), params, &at);
            let why = "assumed to be a systemd unit; for a script in /etc/init.d, write `lsb:`";
            unit.notes.push(at.guess(why));
            unit
        }
        "heartbeat" => {
            // The parameters of such an agent are named 1, 2, …
            let mut params = params.to_vec();
            params.sort_by_key(|(name, _)| name.parse::<u32>().unwrap_or(u32::MAX));
            let args: Vec<String> = params.into_iter().map(|(_, value)| value).collect();
            let script = Resource::new(format!("heartbeat:{kind}"), &at);
            if args.is_empty() { script } else { script.with("args", Value::List(args)) }
        }
        "" => lost(
            external(primitive.id(), params, &at),
            "the file does not define this resource, or its template".to_owned(),
        ),
        _ => lost(
            external(&format!("{class}:{kind}"), params, &at),
            format!("there are no agents of the class `{class}`"),
        ),
    }
}

/// What to do instead, if the resource uses Pacemaker's attribute daemon or Corosync's locks.
fn needs_pacemaker(primitive: &Primitive<'_>) -> Option<&'static str> {
    let value = |name| primitive.params.peek(name).map_or("", |pair| pair.value);
    let locks =
        matches!(value("fstype"), "gfs2" | "ocfs2") || value("vg_access_mode").ends_with("lockd");
    replacement(primitive.provider, if locks { "controld" } else { primitive.kind })
}
