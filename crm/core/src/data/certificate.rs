//! Certificates that expire soon. The shell and the agents decide what is soon, because the core
//! has no calendar. No decision depends on these reports.

use serde::{Deserialize, Serialize};

/// A certificate that expires within two weeks, or has expired.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct ExpiringCertificate {
    /// In seconds since 1970.
    pub expires_at: u64,
    /// Names it for the operator: `the certificate /etc/ssl/db.crt`.
    pub description: String,
}
