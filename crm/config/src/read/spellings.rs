//! Spellings of resources that people bring from other tools, and that have only one meaning.

use super::Reader;
use crate::yaml_tree::{Tree, Value};
use crm_collections::SortedMap;
use crm_core::model::{AgentClass, AgentRef};
use crm_metadata::{Kind, MetaData};
use std::net::Ipv4Addr;

impl Reader<'_> {
    /// Returns `systemd:nginx` for `systemd: nginx`, unless the user has an agent that is called like the class.
    pub(super) fn join_class_and_name(&mut self, key: &str, body: &Tree) -> Option<String> {
        let Value::Scalar(name) = &body.value else { return None };
        if !matches!(key, "systemd" | "lsb" | "heartbeat" | "ocf") {
            return None;
        }
        let own = AgentRef { class: AgentClass::Own, name: key.to_owned() };
        if self.description(&own).is_some() {
            return None;
        }
        Some(format!("{key}:{name}"))
    }

    /// Replaces a dotted netmask with its prefix length, after an IPv4 address and in the parameter `prefix`.
    pub(super) fn replace_netmasks(
        &mut self,
        meta: &MetaData,
        params: &mut SortedMap<String, String>,
    ) {
        let has_address = meta.parameters.iter().any(|parameter| parameter.kind == Kind::Address);
        for (name, value) in params {
            let replaced = match meta.parameter(name).map(|parameter| &parameter.kind) {
                Some(Kind::Address) => value.split_once('/').and_then(|(address, netmask)| {
                    let address: Ipv4Addr = address.parse().ok()?;
                    Some(format!("{address}/{}", prefix_length(netmask)?))
                }),
                _ if has_address && name == "prefix" => {
                    prefix_length(value).map(|length| length.to_string())
                }
                _ => None,
            };
            if let Some(replaced) = replaced {
                *value = replaced;
            }
        }
    }
}

/// 24 for `255.255.255.0`. A mask with gaps has no prefix length.
fn prefix_length(netmask: &str) -> Option<u32> {
    let bits = netmask.parse::<Ipv4Addr>().ok()?.to_bits();
    (bits != 0 && bits.leading_ones() == bits.count_ones()).then(|| bits.count_ones())
}
