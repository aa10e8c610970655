//! Collects the certificates that expire soon from the `https` checks of this node.

use crm_agents::health_checks::http::SeenCertificate;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::certificate::ExpiringCertificate;
use crm_core::data::checks::{CheckOrder, CheckRun, CheckSubject};
use crm_core::data::readiness::ReadinessInput;
use std::cell::RefCell;

/// Each method returns the input for the core, if the collection has changed.
#[derive(Debug, Default)]
pub(super) struct ExpiringCertificates(RefCell<SortedMap<CheckRun, ExpiringCertificate>>);

impl ExpiringCertificates {
    pub(super) fn note(&self, order: &CheckOrder, seen: SeenCertificate) -> Option<Input> {
        let SeenCertificate::Expiring { at, is_of_issuer } = seen else {
            return self.forget(order.run);
        };
        let check = match &order.subject {
            CheckSubject::Named(check) => format!("check {check}"),
            CheckSubject::Service(service) => format!("the check of service {service}"),
            CheckSubject::Resource { group, .. } => format!("the check of {group}"),
        };
        let (issuer, probe) = (if is_of_issuer { "the CA of " } else { "" }, &order.check.probe);
        let description = format!("{issuer}the certificate seen by {check} ({probe})");

        let certificate = ExpiringCertificate { expires_at: at, description };
        let before = self.0.borrow_mut().insert(order.run, certificate.clone());
        (before != Some(certificate)).then(|| self.input())
    }

    pub(super) fn forget(&self, run: CheckRun) -> Option<Input> {
        let before = self.0.borrow_mut().remove(&run);
        before.map(|_| self.input())
    }

    fn input(&self) -> Input {
        Input::Readiness(ReadinessInput::Certificates(self.0.borrow().values().cloned().collect()))
    }
}
