//! Certificates of health checks and managed services that expire soon, or have expired.

use super::{ClusterProblem, ProblemInput, ProblemKind};
use crm_collections::SortedMap;
use crm_core::data::certificate::ExpiringCertificate;
use crm_core::types::id::{NodeId, ServiceId};
use jiff::Timestamp;

/// Nodes that have the same certificate share a line.
pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let mut holders: SortedMap<_, Vec<NodeId>> = SortedMap::new();
    for (node, findings) in &seen.status.readiness {
        for certificate in &findings.certificates {
            holders.entry((certificate, None)).or_default().push(node.clone());
        }
    }
    for service in &seen.status.services {
        for (node, copy) in service.managed.iter().flat_map(|managed| &managed.copies) {
            let Some(certificate) = &copy.certificate else { continue };
            holders.entry((certificate, Some(&service.id))).or_default().push(node.clone());
        }
    }

    let line = |((certificate, service), nodes)| problem(certificate, service, nodes, seen);
    holders.into_iter().map(line).collect()
}

fn problem(
    certificate: &ExpiringCertificate,
    service: Option<&ServiceId>,
    nodes: Vec<NodeId>,
    seen: ProblemInput<'_>,
) -> ClusterProblem {
    let seconds = i64::try_from(certificate.expires_at).ok();
    let date = seconds.and_then(|seconds| Timestamp::from_second(seconds).ok());
    let kind = ProblemKind::CertificateExpiry {
        finding: match service {
            Some(service) => format!("{} of service {service}", certificate.description),
            None => certificate.description.clone(),
        },
        nodes,
        expires: date.unwrap_or(Timestamp::MAX).to_string(),
        has_expired: certificate.expires_at < seen.now.as_secs(),
    };
    let why = match service {
        Some(_) => "standbys and clients that verify an expired certificate cannot connect",
        None => "clients and checks that verify an expired certificate cannot connect",
    };
    ClusterProblem::new(kind)
        .why(why)
        .next("renew the certificate on every node, and reload the server that uses it")
}
