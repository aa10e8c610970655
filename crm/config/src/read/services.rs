//! `services`: agents that hold a role on each of several nodes.

use super::Reader;
use super::checks::is_health_check;
use super::everywhere::is_everywhere;
use super::managed::POLICY_KEYS;
use super::section::Section;
use crate::agents::OBSERVE;
use crate::descriptions::default_times;
use crate::keys::timeouts::STATUS;
use crate::keys::{resource, service, top};
use crate::yaml_tree::{Entry, Value, shorten};
use crm_collections::SortedMap;
use crm_core::data::silence::SERVER_PATIENCE;
use crm_core::model::{AgentClass, RolePolicy, Service, ServiceKind, SyncMode};
use crm_core::types::id::ServiceId;
use crm_core::types::time::Span;
use crm_metadata::{EVENTS, MetaData, parse_boolean};
use std::sync::Arc;

const CHECKS_MAX: u32 = 100;

/// A role is lost after two checks without an answer, which together outlast the time that a
/// silent server gets. Each agent gives up a little before its timeout.
const OBSERVER_TIMEOUT: Span = Span::millis(SERVER_PATIENCE.as_millis() / 2 + 1000);

impl Reader<'_> {
    pub(super) fn services(&mut self, top: &Section<'_>) -> Vec<Service> {
        let Some(entry) = top.entry(top::SERVICES) else { return Vec::new() };
        let Some(section) = Section::open(&entry.value, "`services`".to_owned(), self) else {
            return Vec::new();
        };
        let with_roles = section.entries.iter().filter(|entry| !is_everywhere(entry));
        with_roles.filter_map(|entry| self.service(entry)).collect()
    }

    fn service(&mut self, entry: &Entry) -> Option<Service> {
        let path = format!("services/{}", entry.key);
        self.places.note(path.as_str(), &entry.key_at);
        self.valid_name(&entry.key, &entry.key_at, "a service");
        let section = Section::open(&entry.value, format!("service `{}`", entry.key), self)?;

        let observe = section.entry(service::OBSERVE);
        let agent_entry = match observe {
            Some(entry) => entry,
            None => section.required(service::AGENT, "agent: pgsql-role", self)?,
        };
        let agent_text = match observe {
            Some(_) => OBSERVE,
            None => self.text(&agent_entry.value, "`agent`", "the name of an agent")?,
        };
        let agent = self.agent(agent_text, &agent_entry.value.at)?;
        self.places.note(format!("{path}/agent"), &agent_entry.value.at);

        let description = self.description(&agent);
        let unknown = MetaData::default();
        let meta = description.as_ref().map_or(&unknown, |description| &description.meta);
        let (timeouts, interval) = default_times(meta);
        let has_roles = meta.roles || meta.reports_roles.is_some();
        if agent.class == AgentClass::Own && description.is_some() && !has_roles {
            let (released, at) = (self.is_released(&agent), agent_entry.value.at.clone());
            self.findings
                .error_if_released(released, at, format!("`{agent}` does not support roles"))
                .label("a service needs an agent with `promote` and `demote`")
                .help(
                    "put it into a group instead, or run it on every node with `kind: everywhere`",
                );
        }

        let mut service = Service {
            id: ServiceId::new(&entry.key),
            params: SortedMap::new(),
            nodes: Vec::new(),
            // An agent that can only report a role cannot be managed.
            kind: match meta.reports_roles.is_some() {
                true => ServiceKind::Observed,
                false => ServiceKind::Managed,
            },
            roles: SortedMap::new(),
            rise: service::RISE.default_value(),
            fall: service::FALL.default_value(),
            fixed_fall: section.entry(service::FALL.name).is_some(),
            short_status_timeout: false,
            ranks_by_score: meta.ranks_by_score || matches!(agent.class, AgentClass::Ocf { .. }),
            agent,
            on_stale: None,
            timeouts,
            interval,
            max_lag_bytes: None,
            max_lag_age: None,
            sync: service::SYNC.default_value(),
            policy: RolePolicy::default(),
            has_events: false,
            settings: Arc::default(),
            check: None,
            validate: None,
        };

        let mut policy_entries = Vec::new();
        for entry in section.entries {
            match entry.key.as_str() {
                // An agent that has a parameter of such a name keeps getting it.
                key if POLICY_KEYS.contains(&key) && meta.parameter(key).is_none() => {
                    policy_entries.push(entry.clone());
                }
                // With a single value, it is a parameter of the agent.
                service::SETTINGS | service::HBA
                    if service.is_managed() && !matches!(entry.value.value, Value::Scalar(_)) =>
                {
                    self.server_settings(entry, &path, Arc::make_mut(&mut service.settings));
                }
                service::AGENT => self.reject_agent_with_observe(observe, entry),
                service::OBSERVE => self.observe(entry, &path, &mut service.params),
                service::ROLES => service.roles = self.meanings(entry, &path),
                key if key == service::RISE.name => {
                    service.rise = self.value(&section, service::RISE)
                }
                key if key == service::FALL.name => {
                    service.fall = self.value(&section, service::FALL)
                }
                service::ON_STALE => service.on_stale = self.single_hook(entry, &path),
                key if key == service::NODES.name => {
                    service.nodes = self.list(&section, &path, service::NODES);
                }
                key if key == service::KIND.name => {
                    service.kind =
                        self.given(&section, service::KIND).flatten().unwrap_or(service.kind);
                    self.places.note(format!("{path}/kind"), &entry.value.at);
                }
                service::TIMEOUTS => self.timeouts(entry, &mut service.timeouts),
                key if key == service::INTERVAL.name => {
                    service.interval =
                        self.given(&section, service::INTERVAL).unwrap_or(service.interval);
                }
                key if key == service::MAX_LAG.name => {
                    service.max_lag_bytes = self.given(&section, service::MAX_LAG)
                }
                key if key == service::MAX_LAG_AGE.name => {
                    service.max_lag_age = self.given(&section, service::MAX_LAG_AGE)
                }
                service::PARAMS => {
                    if let Some(section) = Section::open(&entry.value, "`params`".to_owned(), self)
                    {
                        for entry in section.entries {
                            self.param(entry, &path, &mut service.params);
                        }
                    }
                }
                key if resource::ALL.contains(&key) => {
                    self.findings
                        .error(
                            entry.key_at.clone(),
                            format!("`{}` does not apply to a service", entry.key),
                        )
                        .label("only for resources in groups")
                        .help(format!(
                            "keys of a service: {}, and its agent's parameters",
                            service::ALL.join(", ")
                        ));
                }
                _ if self.is_validate_command(entry, &service.agent) => {
                    service.validate = self.validate_command(entry);
                }
                _ if is_health_check(entry) => service.check = self.health_check(entry, &path),
                _ => self.param(entry, &path, &mut service.params),
            }
        }

        let sync = section.entry(service::SYNC.name).and(service.params.get(service::SYNC.name));
        if service.is_ocf()
            && service.kind == ServiceKind::Managed
            && sync.is_some_and(|it| it == SyncMode::Off.as_str())
        {
            service.sync = SyncMode::Off;
        }
        if service.is_managed() {
            let policy = Section {
                what: section.what.clone(),
                at: section.at.clone(),
                entries: &policy_entries,
            };
            service.policy = self.role_policy(&policy, &path);
        } else {
            policy_entries.iter().for_each(|entry| self.param(entry, &path, &mut service.params));
        }

        // `observe` has events only if it is given a command for them.
        let wants_events = match service.params.get(EVENTS) {
            Some(value) => parse_boolean(value) != Some(false),
            None => service.agent.name != OBSERVE,
        };
        service.has_events =
            wants_events && service.agent.class == AgentClass::Own && meta.action(EVENTS).is_some();
        service.short_status_timeout = service.timeouts.status < timeouts.status;
        let written = section.entry(service::TIMEOUTS).map(|it| it.value.entries());
        let has_timeout = written.unwrap_or_default().iter().any(|it| it.key == STATUS.name);
        if !service.is_managed() && !has_timeout && !service.fixed_fall {
            service.timeouts.status = timeouts.status.max(OBSERVER_TIMEOUT);
        }
        if service.is_managed() {
            self.managed(&section, &mut service);
        }

        // Missing parameters of `observe` have been reported already.
        if observe.is_none() {
            let at = &agent_entry.value.at;
            self.required_parameters(&service.agent, &service.params, at, |name| {
                format!("add `{name}: …` to this service")
            });
        }
        Some(service)
    }

    pub(crate) fn check_count(&mut self, entry: &Entry) -> Option<u32> {
        let expected = "a number of checks from 1 to 100";
        let checks: u32 = self.number(entry, expected)?;
        if (1..=CHECKS_MAX).contains(&checks) {
            return Some(checks);
        }
        self.wrong(&entry.value, &format!("`{}`", entry.key), expected);
        None
    }

    /// A number of bytes: `4096`, `16KiB`, `16MiB`, `1GiB`, or `KB`, `MB`, `GB` by thousands.
    pub(crate) fn size(&mut self, entry: &Entry) -> Option<u64> {
        const EXPECTED: &str = "a size such as `16MiB` or `1GiB`";
        let what = format!("`{}`", entry.key);
        let text = self.text(&entry.value, &what, EXPECTED)?;
        let size = parse_size(text);
        if size.is_none() {
            self.findings
                .error(entry.value.at.clone(), format!("`{}` is not a size", shorten(text)))
                .label(format!("expected {EXPECTED}"))
                .help("for a lag in time, use `max_lag_age`");
        }
        size
    }
}

fn parse_size(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let scale: u64 = match unit {
        "" | "B" => 1,
        "KB" => 1_000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(scale)
}
