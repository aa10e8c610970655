//! The external store that holds the witness's vote in place of a witness process (R31).

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WitnessStore {
    Etcd(EtcdStore),
    S3(S3Store),
}

/// One key in an etcd cluster. All files are given by absolute paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdStore {
    /// `http(s)://host[:port]`, without a trailing slash.
    pub endpoints: Vec<String>,
    pub key: String,
    pub ca_file: Option<String>,
    pub cert_file: Option<String>,
    pub key_file: Option<String>,
    /// Holds the name and password of an etcd user.
    pub credentials_file: Option<String>,
}

/// A place in an S3 bucket. All files are given by absolute paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3Store {
    /// `http(s)://host[:port]/path`, without a trailing slash.
    pub url: String,
    pub region: Option<String>,
    pub credentials_file: String,
    pub ca_file: Option<String>,
}

impl WitnessStore {
    /// Where the store is, for messages. It contains no secret.
    #[must_use]
    pub fn location(&self) -> String {
        match self {
            WitnessStore::Etcd(etcd) => format!("etcd {}", etcd.endpoints.join(",")),
            WitnessStore::S3(s3) => format!("s3 {}", s3.url),
        }
    }
}
