//! Reads a resource: `- vip: 192.0.2.7/24`, `- filesystem: {device: …}`, `- systemd:nginx`.

use super::Reader;
use super::checks::is_health_check;
use super::section::Section;
use crate::agents::HOOK;
use crate::descriptions::default_times;
use crate::keys::{resource, timeouts};
use crate::ocf_agents::INSTANCE;
use crate::rules::suggest_agent;
use crate::yaml_tree::{Entry, TextRange, Tree, Value, shorten};
use crm_collections::SortedMap;
use crm_core::model::{AgentClass, AgentRef, Resource, Timeouts};
use crm_core::types::id::{ResourceId, is_valid_name};
use crm_metadata::{MetaData, Observe};

/// The names used in a group so far, each with the last numeric suffix that was tried.
#[derive(Default)]
pub(super) struct Names(SortedMap<String, u32>);

impl Names {
    /// `base`, or the first of `base-2`, `base-3`, … that is free.
    fn free(&mut self, base: String) -> String {
        let Some(mut number) = self.0.get(&base).copied() else { return base };
        loop {
            number = number.saturating_add(1);
            let id = format!("{base}-{number}");
            if !self.0.contains_key(&id) {
                self.0.insert(base, number);
                return id;
            }
        }
    }
}

impl Reader<'_> {
    /// Reads the resource at `path`; `taken` are the names used before it in its group.
    pub(super) fn resource(
        &mut self,
        tree: &Tree,
        path: &str,
        taken: &mut Names,
    ) -> Option<Resource> {
        let nothing = Tree { at: tree.at.end..tree.at.end, value: Value::Empty };
        let (agent_text, agent_at, body) = match &tree.value {
            Value::Map(entries) => match entries.as_slice() {
                [only] => (only.key.as_str(), only.key_at.clone(), &only.value),
                _ => {
                    self.findings
                        .error(tree.at.clone(), "a resource has exactly one key, its agent")
                        .label(format!("expected one key, found {}", entries.len()))
                        .help("write `- agent: {parameter: value}`; check the indentation of the parameters");
                    return None;
                }
            },
            Value::Scalar(text) => (text.as_str(), tree.at.clone(), &nothing),
            _ => {
                self.wrong(tree, "a resource", "`agent: value` or `agent: {parameter: value}`");
                return None;
            }
        };
        let joined = self.join_class_and_name(agent_text, body);
        let (agent_text, agent_at, body) = match &joined {
            Some(agent) => (agent.as_str(), agent_at.start..body.at.end, &nothing),
            None => (agent_text, agent_at, body),
        };

        self.places.note(path, &agent_at);
        let agent = self.agent(agent_text, &agent_at)?;
        let description = self.description(&agent);
        let unknown = MetaData::default();
        let meta = description.as_ref().map_or(&unknown, |description| &description.meta);
        self.refuse_unless_runnable(&agent, meta, &agent_at);

        let (timeouts, interval) = default_times(meta);
        let mut resource = Resource {
            id: ResourceId::new(""),
            params: SortedMap::new(),
            args: Vec::new(),
            timeouts,
            interval,
            may_rest: true,
            options: Default::default(),
            check: None,
            on_fail: resource::ON_FAIL.default_value(),
            stateless: meta.stateless,
            observe_everywhere: meta.observe == Observe::Everywhere,
            described_claims: Vec::new(),
            agent,
        };
        let mut name = None;
        match &body.value {
            Value::Empty => {}
            Value::Map(_) => {
                let section =
                    Section::open(body, format!("resource `{}`", shorten(agent_text)), self)?;
                name = self.resource_keys(&section, path, &mut resource);
            }
            Value::Scalar(text) => self.primary(&mut resource, text, body, path),
            Value::List(_) => {
                let found = self
                    .findings
                    .error(body.at.clone(), "the parameters of a resource are not a list")
                    .label("expected a value or `{parameter: value}`, found a list");
                if takes_args(&resource.agent.class) {
                    found.help("write positional arguments as `{args: [first, second]}`");
                }
            }
        }

        if self.is_released(&resource.agent) {
            self.replace_netmasks(meta, &mut resource.params);
        }
        self.required_parameters(&resource.agent, &resource.params, &agent_at, |name| {
            match meta.primary.as_deref() == Some(name) {
                true => format!("write `- {agent_text}: {}`", name.to_uppercase()),
                false => format!("write `- {agent_text}: {{{name}: …}}`"),
            }
        });
        let instance = resource.params.get(INSTANCE).filter(|it| is_valid_name(it));
        let name = name.or_else(|| Some((instance?.clone(), agent_at.clone())));
        resource.id = self.resource_id(name, &resource.agent, &agent_at, taken);
        Some(resource)
    }

    pub(super) fn required_parameters(
        &mut self,
        agent: &AgentRef,
        params: &SortedMap<String, String>,
        at: &TextRange,
        help: impl Fn(&str) -> String,
    ) {
        let Some(description) = self.description(agent) else { return };
        let required = description.meta.parameters.iter().filter(|it| it.required);
        for name in required.map(|it| &it.name).filter(|name| !params.contains_key(*name)) {
            let released = self.is_released(agent);
            self.findings
                .error_if_released(released, at.clone(), format!("`{agent}` needs `{name}`"))
                .label(format!("`{name}` is missing"))
                .help(help(name));
        }
    }

    fn refuse_unless_runnable(&mut self, agent: &AgentRef, meta: &MetaData, at: &TextRange) {
        let help = if agent.class == AgentClass::Own && agent.name == HOOK {
            "write `after_start` or `before_stop` in the group"
        } else if meta.reports_roles.is_some() {
            "name it in `services`, and let the group `follow` a role of that service"
        } else {
            return;
        };
        self.findings
            .error(at.clone(), format!("`{agent}` cannot be a resource of a group"))
            .label("it starts and stops nothing")
            .help(help);
    }

    /// Reads `vip`, `ocf:PROVIDER:NAME`, `systemd:UNIT`, `lsb:SCRIPT` or `heartbeat:SCRIPT`.
    pub(super) fn agent(&mut self, text: &str, at: &TextRange) -> Option<AgentRef> {
        let parsed = match text.split_once(':') {
            None => Some((AgentClass::Own, text)),
            Some(("systemd", unit)) => Some((AgentClass::Systemd, unit)),
            Some(("lsb", script)) => Some((AgentClass::Lsb, script)),
            Some(("heartbeat", script)) => Some((AgentClass::Heartbeat, script)),
            // Pacemaker's tools print `ocf::heartbeat:IPaddr2`.
            Some(("ocf", rest)) => (rest.strip_prefix(':').unwrap_or(rest))
                .split_once(':')
                .filter(|(provider, _)| is_valid_name(provider))
                .map(|(provider, name)| (AgentClass::Ocf { provider: provider.to_owned() }, name)),
            Some(_) => None,
        };
        match parsed {
            Some((class, name)) if is_agent_name(&class, name) => {
                Some(AgentRef { class, name: name.to_owned() })
            }
            _ => {
                let found = self
                    .findings
                    .error(at.clone(), format!("`{}` is not an agent", shorten(text)))
                    .label("expected the name of an agent");
                // Pages about Heartbeat show its line continuation in a Korean font.
                if matches!(text, "W" | "₩" | "\\") {
                    found.help(
                        "a lone `W` or `₩` is often a backslash copied from a page in a Korean font: remove it",
                    );
                } else {
                    found.help(
                        "agents are written `vip`, `ocf:PROVIDER:NAME`, `systemd:UNIT`, `lsb:SCRIPT` \
                         or `heartbeat:SCRIPT`",
                    );
                }
                None
            }
        }
    }

    fn primary(&mut self, resource: &mut Resource, text: &str, body: &Tree, path: &str) {
        let description = self.description(&resource.agent);
        if let Some(primary) = description.as_ref().and_then(|it| it.meta.primary.as_ref()) {
            self.places.note(format!("{path}/{primary}"), &body.at);
            resource.params.insert(primary.clone(), text.to_owned());
            return;
        }
        if resource.agent.class == AgentClass::Own && description.is_none() {
            let name = &resource.agent.name;
            let message = format!("there is no agent `{}` with meta-data", shorten(name));
            self.findings.error(self.places.find(path), message).help(
                suggest_agent(name, Vec::new()).unwrap_or_else(|| {
                    "a single value needs `primary` in the agent's meta-data: install the agent on this \
                     machine, or write `{parameter: value}`"
                        .to_owned()
                }),
            );
            return;
        }
        let help = if takes_args(&resource.agent.class) {
            format!("write `- {}: {{args: [{}]}}`", resource.agent, shorten(text))
        } else if resource.agent.class == AgentClass::Systemd {
            format!("write `- {}` alone", resource.agent)
        } else {
            format!("write `- {}: {{parameter: {}}}`", resource.agent, shorten(text))
        };
        self.findings
            .error(body.at.clone(), format!("`{}` does not accept a single value", resource.agent))
            .label("expected `{parameter: value}`")
            .help(help);
    }

    /// Reads all keys of a resource and returns its name and the name's place.
    fn resource_keys(
        &mut self,
        section: &Section<'_>,
        path: &str,
        resource: &mut Resource,
    ) -> Option<(String, TextRange)> {
        let mut name = None;
        for entry in section.entries {
            match entry.key.as_str() {
                resource::NAME => {
                    name = self
                        .text(&entry.value, "`name`", "a name")
                        .map(|text| (text.to_owned(), entry.value.at.clone()));
                }
                resource::TIMEOUTS => {
                    let usual = resource.timeouts.status;
                    self.timeouts(entry, &mut resource.timeouts);
                    resource.options.short_status_timeout = resource.timeouts.status < usual;
                    if resource.may_be_unit() {
                        let has = |key| entry.value.entries().iter().any(|it| it.key == key);
                        resource.options.fixed_start_timeout = has(timeouts::START.name);
                        resource.options.fixed_stop_timeout = has(timeouts::STOP.name);
                    }
                }
                _ if self.is_validate_command(entry, &resource.agent) => {
                    resource.options.validate = self.validate_command(entry);
                }
                key if key == resource::ON_FAIL.name => {
                    resource.on_fail = self.value(section, resource::ON_FAIL);
                }
                "interval" => {
                    if let Some(span) = self.given(section, resource::INTERVAL) {
                        (resource.interval, resource.may_rest) = (span, false);
                    }
                }
                resource::ARGS => self.args(entry, resource),
                resource::STATELESS => self.stateless(entry, resource),
                resource::PARAMS => self.external_params(entry, path, resource),
                _ if is_health_check(entry) => resource.check = self.health_check(entry, path),
                _ => self.param(entry, path, &mut resource.params),
            }
        }
        name
    }

    /// An agent that has a parameter called `validate` keeps getting it.
    pub(super) fn is_validate_command(&self, entry: &Entry, agent: &AgentRef) -> bool {
        entry.key == "validate"
            && self.description(agent).is_none_or(|it| it.meta.parameter(&entry.key).is_none())
    }

    pub(super) fn validate_command(&mut self, entry: &Entry) -> Option<String> {
        self.text(&entry.value, "`validate`", "a command, such as `nginx -t`").map(str::to_owned)
    }

    /// Reads `timeouts: {start: 20s, stop: 30s, status: 5s}` over the defaults in `timeouts`.
    pub(super) fn timeouts(&mut self, entry: &Entry, timeouts: &mut Timeouts) {
        let Some(section) = Section::open(&entry.value, "`timeouts`".to_owned(), self) else {
            return;
        };
        let section = section.allow(timeouts::ALL, self);
        timeouts.start = self.given(&section, timeouts::START).unwrap_or(timeouts.start);
        timeouts.stop = self.given(&section, timeouts::STOP).unwrap_or(timeouts.stop);
        timeouts.status = self.given(&section, timeouts::STATUS).unwrap_or(timeouts.status);
    }

    fn args(&mut self, entry: &Entry, resource: &mut Resource) {
        if !takes_args(&resource.agent.class) {
            self.findings
                .error(
                    entry.key_at.clone(),
                    format!("`{}` takes no positional arguments", resource.agent),
                )
                .label("`args` is for `heartbeat:` and `lsb:` only")
                .help("give each parameter its name");
            return;
        }
        let items = match &entry.value.value {
            Value::List(items) => items.as_slice(),
            Value::Scalar(_) => std::slice::from_ref(&entry.value),
            _ => return self.wrong(&entry.value, "`args`", "a list of arguments"),
        };
        for item in items {
            if let Some(text) = self.text(item, "an argument", "a value") {
                resource.args.push(text.to_owned());
            }
        }
    }

    fn stateless(&mut self, entry: &Entry, resource: &mut Resource) {
        let Some(said) = self.boolean(entry) else { return };
        let description = self.description(&resource.agent);
        if said && description.is_some_and(|it| it.meta.never_stateless) {
            let released = self.is_released(&resource.agent);
            let message = format!("`{}` is never stateless", resource.agent);
            self.findings
                .error_if_released(released, entry.key_at.clone(), message)
                .label("two copies of it destroy data")
                .help("remove this; to let the group move without fencing anyway, set `unsafe_failover: true`");
        }
        resource.stateless = said;
    }

    /// `params: {name: x}`: for external agents with a parameter that has a reserved name.
    fn external_params(&mut self, entry: &Entry, path: &str, resource: &mut Resource) {
        if resource.agent.class == AgentClass::Own {
            self.findings
                .error(entry.key_at.clone(), "`params` is a reserved word")
                .label("built-in agents take their parameters directly")
                .help("move what is in it one level up");
            return;
        }
        let Some(section) = Section::open(&entry.value, "`params`".to_owned(), self) else {
            return;
        };
        for entry in section.entries {
            self.param(entry, path, &mut resource.params);
        }
    }

    /// Reads one agent parameter. Its name becomes an environment variable.
    pub(super) fn param(
        &mut self,
        entry: &Entry,
        path: &str,
        params: &mut SortedMap<String, String>,
    ) {
        if !is_parameter_name(&entry.key) {
            self.findings
                .error(
                    entry.key_at.clone(),
                    format!("`{}` is not a valid parameter name", shorten(&entry.key)),
                )
                .label("expected letters, digits and `_`")
                .help("agents receive their parameters as environment variables");
            return;
        }
        let what = format!("`{}`", entry.key);
        let Some(text) = self.text(&entry.value, &what, "a value; quote it if it is `~` or `null`")
        else {
            return;
        };
        if text.contains('\0') {
            return self.wrong(&entry.value, &what, "a value without NUL bytes");
        }
        self.places.note(format!("{path}/{}", entry.key), &entry.value.at);
        if params.insert(entry.key.clone(), text.to_owned()).is_some() {
            self.findings
                .error(entry.key_at.clone(), format!("`{}` is given twice", entry.key))
                .label("once directly and once in `params`")
                .help("keep one of the two");
        }
    }

    /// The name that was given, or one made from the agent's: `vip`, `vip-2`.
    pub(super) fn resource_id(
        &mut self,
        name: Option<(String, TextRange)>,
        agent: &AgentRef,
        at: &TextRange,
        taken: &mut Names,
    ) -> ResourceId {
        let id = match name {
            Some((name, at)) => {
                self.valid_name(&name, &at, "a resource");
                if taken.0.contains_key(&name) {
                    self.findings
                        .error(
                            at,
                            format!("a second resource called `{}` in this group", shorten(&name)),
                        )
                        .label("this name is taken")
                        .help("choose another `name`");
                }
                name
            }
            None => {
                let id = taken.free(plain_name(agent));
                if !is_valid_name(&id) {
                    self.valid_name(&id, at, "a resource");
                }
                id
            }
        };
        taken.0.insert(id.clone(), 1);
        ResourceId::new(&id)
    }
}

fn takes_args(class: &AgentClass) -> bool {
    matches!(class, AgentClass::Heartbeat | AgentClass::Lsb)
}

/// Whether `name` may name an agent: it becomes a file name or a unit, never a path.
fn is_agent_name(class: &AgentClass, name: &str) -> bool {
    match class {
        AgentClass::Own => {
            name.len() > 1
                && is_valid_name(name)
                && name.starts_with(|c: char| c.is_ascii_lowercase())
        }
        AgentClass::Systemd => {
            (1..=255).contains(&name.len())
                && !name.starts_with(['-', '.'])
                && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-@:\\".contains(&b))
        }
        _ => is_valid_name(name),
    }
}

fn is_parameter_name(name: &str) -> bool {
    name.len() <= 128
        && name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
}

/// The agent's name, reduced to the characters that a resource name may have.
fn plain_name(agent: &AgentRef) -> String {
    const CHARS_MAX: usize = 48;
    let name: String = agent
        .name
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-') { c } else { '-' })
        .take(CHARS_MAX)
        .collect();
    let name = name.trim_start_matches(['.', '_', '-']);
    name.strip_suffix(".service").unwrap_or(name).to_owned()
}
