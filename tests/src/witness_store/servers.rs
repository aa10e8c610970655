//! A store of three members with TLS, each on a machine of the namespace laboratory.

use super::Certificates;
use crate::namespaces::{Finished, Laboratory};
use std::time::Duration;

/// The machines that the laboratory must have beside the nodes.
pub const MEMBERS: [&str; 3] = ["store1", "store2", "store3"];
const LIMIT: Duration = Duration::from_secs(120);
const S3_USER: &str = "laboratory";
const S3_SECRET: &str = "secret-of-the-laboratory";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// Debian's etcd. It demands a client certificate.
    Etcd,
    /// The MinIO that `CRM_MINIO` names. The nodes use its first member.
    Minio,
    /// The MinIO that `CRM_OLD_MINIO` names, from before it supported `If-None-Match: *`.
    OldMinio,
}

#[derive(Debug)]
pub struct Store {
    pub server: Server,
    pub certificates: Certificates,
}

impl Store {
    /// Starts all members, and waits until they serve.
    #[must_use]
    pub fn start(lab: &Laboratory, server: Server) -> Store {
        let names = MEMBERS.map(|member| format!("IP:{}", lab.address(member, 0))).join(",");
        let certificates = Certificates::new(&lab.directory.join("certificates"), &names);
        let store = Store { server, certificates };
        store.write_s3_credentials(S3_SECRET);
        for member in MEMBERS {
            store.start_member(lab, member);
        }
        store.wait_serving(lab);
        store
    }

    /// The line `witness` of a configuration.
    #[must_use]
    pub fn yaml(&self, lab: &Laboratory) -> String {
        let [ca, cert, key, credentials] =
            ["ca.pem", "client.pem", "client.key", "s3"].map(|name| self.certificates.file(name));
        let store = match self.server {
            Server::Etcd => format!(
                "etcd: {{endpoints: [{}], ca_file: {ca}, cert_file: {cert}, key_file: {key}}}",
                urls(lab, "https", 2379).join(", ")
            ),
            Server::Minio | Server::OldMinio => format!(
                "s3: {{url: {}/lab, ca_file: {ca}, credentials_file: {credentials}}}",
                bucket(lab)
            ),
        };
        format!("witness: {{{store}}}\n")
    }

    /// Starts the server on a machine that has power.
    pub fn start_member(&self, lab: &Laboratory, member: &str) {
        let [ca, cert, key] =
            ["ca.pem", "server.pem", "server.key"].map(|name| self.certificates.file(name));
        let own = lab.address(member, 0);
        let program = |variable: &str| {
            std::env::var(variable)
                .unwrap_or_else(|_| panic!("{variable} must name a MinIO server"))
        };
        let command = match self.server {
            Server::Etcd => {
                let peers = MEMBERS.iter().zip(urls(lab, "http", 2380));
                let peers: Vec<String> = peers.map(|(name, url)| format!("{name}={url}")).collect();
                format!(
                    "etcd --name {member} --data-dir data --bcrypt-cost 4 --initial-cluster {} \
                     --listen-peer-urls http://{own}:2380 --initial-advertise-peer-urls http://{own}:2380 \
                     --listen-client-urls https://{own}:2379 --advertise-client-urls https://{own}:2379 \
                     --client-cert-auth --trusted-ca-file {ca} --cert-file {cert} --key-file {key}",
                    peers.join(",")
                )
            }
            server => format!(
                "MINIO_ROOT_USER={S3_USER} MINIO_ROOT_PASSWORD={S3_SECRET} MINIO_REGION=eu-lab-1 MINIO_CI_CD=1 \
                 MINIO_UPDATE=off MINIO_BROWSER=off {} server --certs-dir certs --address {own}:9000 {}",
                program(if server == Server::Minio { "CRM_MINIO" } else { "CRM_OLD_MINIO" }),
                MEMBERS
                    .map(|name| {
                        let disk = lab.node(name).disk.display();
                        format!("https://{}:9000{disk}/data", lab.address(name, 0))
                    })
                    .join(" ")
            ),
        };
        let machine = lab.node(member);
        machine.script(&format!(
            "cd {}; mkdir -p certs/CAs; cp {ca} certs/CAs; cp {cert} certs/public.crt; cp {key} certs/private.key
             env -i PATH=$PATH HOME=$PWD {command} >>server.log 2>&1 &",
            machine.disk.display()
        ));
    }

    /// Waits until the members that have power serve writes.
    pub fn wait_serving(&self, lab: &Laboratory) {
        lab.wait("the store serves", LIMIT, |lab| {
            std::thread::sleep(Duration::from_millis(200));
            match self.server {
                Server::Etcd => self.etcdctl(lab, "put ready yes").code == 0,
                Server::Minio | Server::OldMinio => {
                    self.s3(lab, "-X PUT", "");
                    self.s3(lab, "-X PUT -d yes", "/ready").code == 0
                }
            }
        });
    }

    /// The sealed vote of the cluster `lab`.
    pub fn back_up(&self, lab: &Laboratory) -> Vec<u8> {
        let file = self.certificates.file("backup");
        succeeded(&match self.server {
            Server::Etcd => {
                self.etcdctl(lab, &format!("get --print-value-only {KEY} | head -c -1 >{file}"))
            }
            _ => self.s3(lab, &format!("-o {file}"), "/lab"),
        });
        std::fs::read(file).expect("the backup")
    }

    /// Writes back what [`Store::back_up`] has returned.
    pub fn restore(&self, lab: &Laboratory, backup: &[u8]) {
        let file = self.certificates.file("backup");
        std::fs::write(&file, backup).expect("the backup");
        succeeded(&match self.server {
            Server::Etcd => self.etcdctl(lab, &format!("put {KEY} <{file}")),
            _ => self.s3(lab, &format!("-T {file}"), "/lab"),
        });
    }

    pub fn delete_vote(&self, lab: &Laboratory) {
        succeeded(&match self.server {
            Server::Etcd => self.etcdctl(lab, &format!("del {KEY}")),
            _ => self.s3(lab, "-X DELETE", "/lab"),
        });
    }

    /// Gives the nodes an expired certificate or a wrong secret, or valid ones again.
    pub fn set_credentials_valid(&self, is_valid: bool) {
        self.certificates.issue_client(if is_valid { 2 } else { 0 });
        self.write_s3_credentials(if is_valid {
            S3_SECRET
        } else {
            "wrong-secret-of-the-laboratory"
        });
    }

    /// How many reads and transactions the members of etcd have been asked for.
    #[must_use]
    pub fn etcd_requests(&self, lab: &Laboratory) -> u64 {
        let [ca, cert, key] =
            ["ca.pem", "server.pem", "server.key"].map(|name| self.certificates.file(name));
        let urls = urls(lab, "https", 2379).join("/metrics ");
        let done =
            run(lab, &format!("{CURL} --cacert {ca} --cert {cert} --key {key} {urls}/metrics"));
        succeeded(&done);
        let counts = done.stdout.lines().filter(|line| {
            line.starts_with("grpc_server_started_total") && line.contains("etcdserverpb.KV")
        });
        counts.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
    }

    pub fn etcdctl(&self, lab: &Laboratory, words: &str) -> Finished {
        let [ca, cert, key] =
            ["ca.pem", "server.pem", "server.key"].map(|name| self.certificates.file(name));
        let endpoints = urls(lab, "https", 2379).join(",");
        run(
            lab,
            &format!(
                "etcdctl --dial-timeout 10s --command-timeout 10s --endpoints {endpoints} --cacert {ca} --cert {cert} --key {key} {words}"
            ),
        )
    }

    fn s3(&self, lab: &Laboratory, options: &str, object: &str) -> Finished {
        let (ca, bucket) = (self.certificates.file("ca.pem"), bucket(lab));
        run(
            lab,
            &format!(
                "{CURL} --cacert {ca} --aws-sigv4 aws:amz:eu-lab-1:s3 -u {S3_USER}:{S3_SECRET} \
             -H x-amz-content-sha256:UNSIGNED-PAYLOAD {options} {bucket}{object}"
            ),
        )
    }

    fn write_s3_credentials(&self, secret: &str) {
        let text = format!("aws_access_key_id = {S3_USER}\naws_secret_access_key = {secret}\n");
        std::fs::write(self.certificates.file("s3"), text).expect("the credentials");
    }
}

const KEY: &str = "/crm/lab/witness";
const CURL: &str = "curl -fsS -m 5";

fn urls(lab: &Laboratory, scheme: &str, port: u16) -> [String; 3] {
    MEMBERS.map(|member| format!("{scheme}://{}:{port}", lab.address(member, 0)))
}

fn bucket(lab: &Laboratory) -> String {
    format!("https://{}:9000/votes", lab.address(MEMBERS[0], 0))
}

/// Runs a command on the first member that has power, without the proxies of this environment.
fn run(lab: &Laboratory, command: &str) -> Finished {
    let machine = MEMBERS.iter().map(|name| lab.node(name)).find(|machine| machine.is_up());
    let machine = machine.expect("a member with power");
    machine.run("sh", &["-c", &format!("env -i PATH=$PATH {command}")])
}

fn succeeded(done: &Finished) {
    assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);
}
