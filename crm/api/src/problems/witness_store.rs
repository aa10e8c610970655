//! The problems of a witness in etcd or S3, and what to do about each.

use super::ClusterProblem;
use crm_core::data::status::{Status, Warning};
use crm_core::data::witness_store::StoreFault;

/// Adds the advice to a warning about the store. `None` if another line gives the reason.
pub(super) fn advise(
    problem: ClusterProblem,
    warning: &Warning,
    status: &Status,
) -> Option<ClusterProblem> {
    match warning {
        Warning::WitnessStoreLost { node, fault, .. }
        | Warning::WitnessStoreRefused { node, fault, .. } => Some(
            problem
                .node(node)
                .next(format!("{}; `crm check` on {node} tests the store", remedy(*fault))),
        ),
        Warning::WitnessStoreNotReached { node, .. } => {
            let is_explained = status.warning_details.iter().any(|other| {
                matches!(other, Warning::WitnessStoreLost { node: of, .. }
                    | Warning::WitnessStoreRefused { node: of, .. } if of == node)
            });
            let next = format!("if this lasts, `crm status` on {node} shows why");
            (!is_explained).then(|| problem.node(node).next(next))
        }
        _ => Some(problem.next(
            "make sure that all nodes are online; the store then votes again by itself. Do not \
             restore it from a backup",
        )),
    }
}

fn remedy(fault: StoreFault) -> &'static str {
    match fault {
        StoreFault::Unreachable | StoreFault::TimedOut => "check the store and the network to it",
        StoreFault::Unavailable => "check the store's health and its free space",
        StoreFault::Throttled => {
            "free space in the store if it is full; otherwise reduce its load, or raise its limits"
        }
        StoreFault::Denied => "renew the credentials, or give them the right to read and write",
        StoreFault::Certificate => {
            "check `ca_file`, the names and expiry dates of the certificates, and the node's clock"
        }
        StoreFault::LocalFile => "repair that file; it is read again automatically",
        StoreFault::NotFound => "create the bucket, or correct `url`",
        StoreFault::NoCompareAndSwap => {
            "name a store with atomic conditional writes in `witness`. If this one has been repaired, apply the configuration once without `witness`, and then with it"
        }
        StoreFault::TwoCopies => {
            "make the store's name lead to the same servers on all nodes, and shut the other copy down"
        }
        StoreFault::ForeignValue => {
            "check that all nodes have the same keys. If another cluster uses this place, choose another one; otherwise delete the value"
        }
        StoreFault::Protocol => "check that the address is that of the store itself",
    }
}
