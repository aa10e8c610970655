//! A private authority with a certificate for the servers and one for the nodes.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The directory has `NAME.pem` and `NAME.key` for `ca`, `server` and `client`.
#[derive(Debug)]
pub struct Certificates {
    pub directory: PathBuf,
}

const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";

impl Certificates {
    /// `names` are the servers' alternative names, such as `IP:10.0.0.1,DNS:etcd1`.
    #[must_use]
    pub fn new(directory: &Path, names: &str) -> Certificates {
        std::fs::create_dir_all(directory).expect("a directory for certificates");
        let certificates = Certificates { directory: directory.to_owned() };
        certificates
            .openssl(&format!("req -x509 {NEW_KEY} -subj /CN=ca -keyout ca.key -out ca.pem"));
        certificates.issue("server", &format!("-addext subjectAltName={names}"), 2);
        certificates.issue_client(2);
        certificates
    }

    /// Replaces the nodes' certificate. With 0 days it expires within a second.
    pub fn issue_client(&self, days: u32) {
        self.issue("client", "-addext extendedKeyUsage=clientAuth", days);
    }

    #[must_use]
    pub fn file(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    /// No certificate has a Common Name, which etcd's gateway refuses once authentication is enabled.
    fn issue(&self, name: &str, extension: &str, days: u32) {
        self.openssl(&format!(
            "req -new {NEW_KEY} -subj /O={name} {extension} -keyout {name}.key -out {name}.csr"
        ));
        self.openssl(&format!(
            "x509 -req -in {name}.csr -copy_extensions copy -CA ca.pem -CAkey ca.key -days {days} -out {name}.pem"
        ));
    }

    fn openssl(&self, words: &str) {
        let mut command = Command::new("openssl");
        let done = command.current_dir(&self.directory).args(words.split(' ')).output();
        let done = done.expect("openssl");
        assert!(done.status.success(), "{words}: {}", String::from_utf8_lossy(&done.stderr));
    }
}
