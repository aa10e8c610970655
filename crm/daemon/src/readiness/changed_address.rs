//! Finds an edit that takes an address out of this machine's networks. With an explicit interface
//! the resource would start, but most likely no client could reach the address.

use crm_agents::metadata::ClaimKind;
use crm_core::data::readiness::ResourceOrder;
use crm_core::model::Resource;
use crm_linux::interfaces;
use std::net::IpAddr;

pub(super) fn fault(order: &ResourceOrder) -> Option<String> {
    let before = order.replaces.as_ref()?;
    let (old, new) = (address_of(before)?, address_of(&order.spec)?);
    // Another interface or prefix shows that another network is meant.
    let mut values = before.params.iter();
    let is_only_change = values.all(|(name, value)| {
        order.spec.params.get(name) == Some(&value.replace(&old.to_string(), &new.to_string()))
    });

    let addresses = interfaces::addresses().ok()?;
    let networks = addresses.iter().filter_map(|own| Some((own.ip, own.netmask?)));
    let networks = Vec::from_iter(networks.filter(|(own, _)| *own != old));
    let is_near = |ip: IpAddr| {
        networks.iter().any(|(own, mask)| {
            own.is_ipv4() == ip.is_ipv4() && (bits(*own) ^ bits(ip)) & bits(*mask) == 0
        })
    };
    (is_only_change && is_near(old) && !is_near(new))
        .then(|| format!("{new} is in no network of this machine, unlike {old}, which it replaces"))
}

fn address_of(resource: &Resource) -> Option<IpAddr> {
    resource.claimed(ClaimKind::Address).next()?.parse().ok()
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}
