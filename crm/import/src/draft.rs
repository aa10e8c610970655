//! The configuration being built, in which each part remembers its source line.

use crate::File;
use crate::finding::{Finding, Origin};
use crate::ledger::Ledger;
use crate::yaml::Value;

/// A `cluster.yaml` that is being written.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    /// The input's description, for the first comment line.
    pub(crate) source: String,
    pub(crate) cluster: String,
    /// About the cluster as a whole.
    pub(crate) notes: Vec<Finding>,
    pub(crate) nodes: Vec<Node>,
    /// About the links.
    pub(crate) node_notes: Vec<Finding>,
    pub(crate) heartbeat: Vec<Setting>,
    pub(crate) heartbeat_notes: Vec<Finding>,
    pub(crate) devices: Vec<Device>,
    pub(crate) fencing_notes: Vec<Finding>,
    /// The recipients of alerts.
    pub(crate) alerts: Vec<Alert>,
    /// Other top-level keys, such as `tiebreak`.
    pub(crate) settings: Vec<Setting>,
    pub(crate) checks: Vec<Named>,
    pub(crate) services: Vec<Named>,
    pub(crate) groups: Vec<Group>,
    /// Written beside `cluster.yaml`.
    pub(crate) files: Vec<File>,
    /// The tokens of the input. Those that the translation has not used are reported.
    pub(crate) ledger: Ledger,
}

#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) links: Vec<String>,
    pub(crate) watchdog: Option<String>,
    pub(crate) notes: Vec<Finding>,
}

/// `key: value`.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) key: &'static str,
    pub(crate) value: Value,
    pub(crate) at: Origin,
    /// Why it is commented out.
    pub(crate) gone: Option<Finding>,
}

/// One way to switch a node off.
#[derive(Clone, Debug)]
pub(crate) struct Device {
    pub(crate) node: String,
    pub(crate) params: Vec<(String, Value)>,
    /// The device needs a password file.
    pub(crate) secret: bool,
    /// Devices of one node with the same number must all succeed. If one of them is left out, all are.
    pub(crate) level: Option<usize>,
    pub(crate) at: Origin,
    pub(crate) notes: Vec<Finding>,
    pub(crate) gone: Option<Finding>,
}

/// One recipient of alerts.
#[derive(Clone, Debug)]
pub(crate) struct Alert {
    pub(crate) params: Vec<(String, Value)>,
    pub(crate) at: Origin,
    pub(crate) gone: Option<Finding>,
}

/// An entry of `checks` or of `services`.
#[derive(Clone, Debug)]
pub(crate) struct Named {
    pub(crate) name: String,
    pub(crate) params: Vec<(String, Value)>,
    /// Groups, services and checks without which it is left out.
    pub(crate) depends_on: Vec<String>,
    pub(crate) at: Origin,
    pub(crate) notes: Vec<Finding>,
    pub(crate) gone: Option<Finding>,
}

#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) settings: Vec<Setting>,
    pub(crate) resources: Vec<Resource>,
    /// The group is left out if any resource is missing. If false, the resources before the missing
    /// one stay.
    pub(crate) indivisible: bool,
    /// The group is left out without these groups, services and checks, or without those that the
    /// settings name.
    pub(crate) depends_on: Vec<String>,
    pub(crate) at: Origin,
    pub(crate) notes: Vec<Finding>,
    pub(crate) gone: Option<Finding>,
}

#[derive(Clone, Debug)]
pub(crate) struct Resource {
    pub(crate) agent: String,
    pub(crate) params: Vec<(String, Value)>,
    /// Nothing depends on it: it only sends a mail, for example.
    pub(crate) dispensable: bool,
    pub(crate) at: Origin,
    pub(crate) notes: Vec<Finding>,
    pub(crate) gone: Option<Finding>,
}

impl Setting {
    pub(crate) fn new(key: &'static str, value: impl Into<Value>, at: &Origin) -> Setting {
        Setting { key, value: value.into(), at: at.clone(), gone: None }
    }
}

impl Alert {
    pub(crate) fn new(key: &str, value: &str, at: &Origin) -> Alert {
        Alert { params: vec![(key.to_owned(), value.into())], at: at.clone(), gone: None }
    }
}

impl Group {
    pub(crate) fn new(name: String, at: &Origin) -> Group {
        let (settings, resources, notes) = (Vec::new(), Vec::new(), Vec::new());
        Group {
            name,
            settings,
            resources,
            indivisible: false,
            depends_on: Vec::new(),
            at: at.clone(),
            notes,
            gone: None,
        }
    }
}

impl Resource {
    pub(crate) fn new(agent: impl Into<String>, at: &Origin) -> Resource {
        let (params, notes) = (Vec::new(), Vec::new());
        Resource {
            agent: agent.into(),
            params,
            dispensable: false,
            at: at.clone(),
            notes,
            gone: None,
        }
    }

    pub(crate) fn with(mut self, name: impl Into<String>, value: impl Into<Value>) -> Resource {
        self.params.push((name.into(), value.into()));
        self
    }
}

impl Named {
    pub(crate) fn new(name: String, at: &Origin) -> Named {
        let (params, depends_on, notes) = (Vec::new(), Vec::new(), Vec::new());
        Named { name, params, depends_on, at: at.clone(), notes, gone: None }
    }

    pub(crate) fn with(mut self, key: impl Into<String>, value: impl Into<Value>) -> Named {
        self.params.push((key.into(), value.into()));
        self
    }

    /// The value of `key`, if it is a list.
    pub(crate) fn lists(&self, key: &str) -> Option<&[String]> {
        match self.params.iter().find(|(known, _)| known == key)? {
            (_, Value::List(names)) => Some(names),
            _ => None,
        }
    }

    /// A service of this `kind` with the agent, the parameters and the findings of `resource`.
    pub(crate) fn service(name: String, kind: &str, resource: Resource) -> Named {
        let mut service =
            Named::new(name, &resource.at).with("agent", resource.agent).with("kind", kind);
        let of_resources = |key: &str| matches!(key, "name" | "stateless");
        service.params.extend(resource.params.into_iter().filter(|(key, _)| !of_resources(key)));
        Named { notes: resource.notes, gone: resource.gone, ..service }
    }
}
