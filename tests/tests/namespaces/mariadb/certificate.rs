//! A server certificate that expires soon.

use super::{Agent, Pair};
use crate::certificates::{is_reported_until_renewed, issue_certificate};
use crm_core::model::SyncMode;
use crm_test_support::TempDir;

#[test]
fn the_certificate_of_the_server_is_named_before_it_expires() {
    let directory = TempDir::new();
    let (expires, at) = (issue_certificate(&directory, "13 days"), directory.path().display());
    let settings = format!("ssl_cert={at}/server.pem\nssl_key={at}/key.pem\nssl_ca={at}/ca.pem\n");
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Off), &settings);
    is_reported_until_renewed(&pair.lab, &directory, &expires);
}
