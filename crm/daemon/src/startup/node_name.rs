//! Finds this node's name by matching the host name, short or qualified, against the cluster.

use crm_core::model::Cluster;
use crm_core::types::id::{NodeId, is_valid_name};
use crm_text::called;

/// This machine's name before it is matched against a configuration.
#[derive(Clone, Debug)]
pub struct OwnName {
    host: String,
    /// The name came from `--node`.
    given: bool,
}

impl OwnName {
    /// Uses the given name, or else the host name.
    ///
    /// # Errors
    /// The host name cannot be read.
    pub fn new(given: Option<&str>) -> Result<OwnName, String> {
        if let Some(name) = given {
            return Ok(OwnName { host: name.to_owned(), given: true });
        }
        let host = nix::unistd::gethostname()
            .map_err(|error| format!("the host name cannot be read: {error}"))?;
        Ok(OwnName { host: host.to_string_lossy().into_owned(), given: false })
    }

    #[cfg(test)]
    pub(crate) fn of_host(host: &str) -> OwnName {
        OwnName { host: host.to_owned(), given: false }
    }

    pub(crate) fn is_given(&self) -> bool {
        self.given
    }

    /// The node of `cluster` that matches this name.
    #[must_use]
    pub fn in_cluster(&self, cluster: &Cluster) -> Option<NodeId> {
        called(cluster.nodes.iter().map(|node| node.id.as_str()), &self.host).map(NodeId::new)
    }

    /// The matching node of `cluster`. If there is none, the given name, or the host name up to its
    /// first dot.
    ///
    /// # Errors
    /// That name is not a valid node name.
    pub fn node(&self, cluster: Option<&Cluster>) -> Result<NodeId, String> {
        if let Some(node) = cluster.and_then(|cluster| self.in_cluster(cluster)) {
            return Ok(node);
        }
        let name = match self.given {
            true => &self.host,
            false => self.host.split('.').next().unwrap_or_default(),
        };
        if !is_valid_name(name) {
            return Err(format!(
                "{name:?} is not a valid node name: expected 1 to 63 of A-Z a-z 0-9 . _ - with a letter \
                 or digit first\nhint: set the name with --node"
            ));
        }
        Ok(NodeId::new(name))
    }
}

impl std::fmt::Display for OwnName {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_decides_how_the_name_is_spelled() {
        let cluster = |node: &str| {
            let text =
                format!("cluster: x\nnodes: {{{node}: {{links: [10.0.0.1]}}}}\nfencing: none\n");
            crm_config::parse_for_core(&text).expect("a configuration")
        };
        for (host, given, node, expected) in [
            ("alpha.example.com", false, "alpha", "alpha"),
            ("alpha.example.com", false, "alpha.example.com", "alpha.example.com"),
            ("alpha", false, "alpha.example.com", "alpha.example.com"),
            ("Alpha", false, "alpha", "alpha"),
            ("beta.example.com", false, "alpha", "beta"),
            ("beta.example.com", true, "alpha", "beta.example.com"),
            ("ALPHA", true, "alpha", "alpha"),
        ] {
            let own = OwnName { host: host.to_owned(), given };
            let found = own.node(Some(&cluster(node))).expect("a name");
            assert_eq!(found.as_str(), expected, "{host} in a cluster of {node}");
        }
        let own = OwnName { host: "alpha.example.com".to_owned(), given: false };
        assert_eq!(own.node(None).expect("a name").as_str(), "alpha");
    }

    #[test]
    fn an_invalid_node_name_is_refused_with_a_hint() {
        let own = OwnName::new(Some("a b")).expect("a name");
        let error = own.node(None).expect_err("refused");
        assert!(error.contains("--node"), "{error}");
    }
}
