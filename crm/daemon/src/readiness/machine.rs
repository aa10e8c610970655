//! The readiness checks that need no agent: directories, link addresses, the set-up and
//! `same_files`.

use super::{ReadinessChecked, file_digests};
use crate::event_sender::EventSender;
use crate::executor::{CallContext, helper_program};
use crate::links::parse_address;
use crate::planned_work::held_addresses::HeldAddresses;
use crate::setup_checks::fence_wiring::{BMC_QUERY, has_bmc};
use crate::setup_checks::{drain_faults, fencing_faults, group_faults};
use crm_core::data::readiness::{Findings, ReadinessFault, ReadinessOrder, Subject};
use crm_core::types::id::NodeId;
use crm_linux::interfaces;
use std::cell::RefCell;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::{IpAddr, UdpSocket};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// The file that is written and removed again in each directory.
const TEST_FILE: &str = "write-test";
/// A BMC answers slowly, and its address rarely changes.
const BMC_INTERVAL: Duration = Duration::from_secs(300);

/// This node, and the directories that its daemon must be able to write.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    pub(crate) node: NodeId,
    pub(crate) state: PathBuf,
    pub(crate) run: PathBuf,
}

/// The network settings of this machine's BMC, and when they were read.
#[derive(Debug, Default)]
pub(crate) struct BmcSettings(RefCell<Option<(Instant, String)>>);

impl BmcSettings {
    /// Empty if there is no BMC, or if it has never answered.
    async fn read(&self, context: &CallContext) -> String {
        let known = self.0.borrow().clone();
        let is_recent = known.as_ref().is_some_and(|(at, _)| at.elapsed() < BMC_INTERVAL);
        let known = known.map(|(_, settings)| settings).unwrap_or_default();
        if is_recent || !has_bmc() {
            return known;
        }

        let (tool, arguments) = BMC_QUERY;
        let settings = helper_program::run(context, tool, &arguments).await.unwrap_or(known);
        self.0.replace(Some((Instant::now(), settings.clone())));
        settings
    }
}

impl Machine {
    /// Runs on a thread of its own, because a disk may hang. The core then finds the check overdue.
    pub(crate) async fn check(
        self,
        order: Box<ReadinessOrder>,
        context: Rc<CallContext>,
        bmc: Rc<BmcSettings>,
        held: Rc<HeldAddresses>,
        to_loop: EventSender<ReadinessChecked>,
    ) {
        let bmc = match order.subject {
            Subject::Node => bmc.read(&context).await,
            _ => String::new(),
        };
        let has_drains = order.subject == Subject::Node && !order.cluster.planned.drains.is_empty();
        let nft_error = if has_drains { held.check_rules().await.err() } else { None };

        let (answer, unchecked) = (to_loop.clone(), order.clone());
        let thread = std::thread::Builder::new().name("crmd-readiness".to_owned());
        let started = crate::realtime::spawn(thread, move || {
            let findings = Some(self.findings(&order, &bmc, nft_error.as_deref()));
            answer.send(ReadinessChecked { order, findings });
        });
        if started.is_err() {
            to_loop.send(ReadinessChecked { order: unchecked, findings: None });
        }
    }

    fn findings(&self, order: &ReadinessOrder, bmc: &str, nft_error: Option<&str>) -> Findings {
        let mut findings = Findings::default();
        if order.subject == Subject::Node {
            findings.faults.extend([&self.state, &self.run].iter().filter_map(|it| unwritable(it)));
            let links = order.cluster.node(&self.node).map(|node| node.links.as_slice());
            findings.faults.extend(missing_addresses(links.unwrap_or_default()));

            let cluster = &order.cluster;
            let groups = cluster.groups.iter().filter(|it| order.setup_of.contains(&it.id));
            findings.setup = group_faults(cluster, groups);
            findings.setup.extend(drain_faults(cluster, &self.node, nft_error));
            findings.setup.extend(fencing_faults(&self.state, cluster, &self.node, bmc));
        }
        for path in &order.files {
            findings.files.extend(file_digests::of(path));
        }
        findings
    }
}

/// Does what the store does: creates a file, fills a block and syncs it.
fn unwritable(directory: &Path) -> Option<ReadinessFault> {
    let path = directory.join(TEST_FILE);
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
    let written = file.and_then(|mut file| {
        file.write_all(&[0xa5; 4096])?;
        file.sync_data()
    });
    let error = written.and(fs::remove_file(&path)).err()?;
    let (directory, reason) = (directory.display().to_string(), error.to_string());
    Some(ReadinessFault::NotWritable { directory, reason })
}

/// A socket stays bound when its address is removed, so the links cannot reveal a missing address.
fn present_addresses() -> Option<Vec<IpAddr>> {
    Some(interfaces::addresses().ok()?.iter().map(|address| address.ip).collect())
}

pub(super) fn has_address(text: &str) -> bool {
    text.parse().is_ok_and(|ip| present_addresses().is_some_and(|all| all.contains(&ip)))
}

fn missing_addresses(links: &[String]) -> Vec<ReadinessFault> {
    let Some(present) = present_addresses() else { return Vec::new() };
    let missing = links.iter().zip(0u8..).filter_map(|(text, link)| {
        let ip = parse_address(text, 0).ok()?.ip();
        (!present.contains(&ip) && !is_local_by_route(ip))
            .then(|| ReadinessFault::LinkAddressMissing { link, address: ip.to_string() })
    });
    missing.collect()
}

/// The kernel answers such an address from itself. Binding would prove nothing under
/// `ip_nonlocal_bind`, which proxies often need. Nothing is sent.
fn is_local_by_route(ip: IpAddr) -> bool {
    let any = if ip.is_ipv4() { IpAddr::from([0u8; 4]) } else { IpAddr::from([0u8; 16]) };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((ip, 9))?;
        socket.local_addr()
    });
    ip.is_loopback() || source.is_ok_and(|source| source.ip() == ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn the_write_test_leaves_nothing_and_fails_without_its_directory() {
        let dir = TempDir::new();
        assert_eq!(unwritable(dir.path()), None);
        assert_eq!(fs::read_dir(dir.path()).expect("listed").count(), 0);
        let fault = unwritable(&dir.path().join("gone"));
        assert!(matches!(fault, Some(ReadinessFault::NotWritable { .. })), "{fault:?}");
    }

    #[test]
    fn a_link_address_that_no_interface_has_is_named() {
        let links = ["127.0.0.9:7000", "203.0.113.77"].map(str::to_owned);
        let missing = ReadinessFault::LinkAddressMissing { link: 1, address: links[1].clone() };
        assert_eq!(missing_addresses(&links), [missing]);
    }
}
