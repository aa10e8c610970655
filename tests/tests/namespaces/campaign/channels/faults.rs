//! The faults, and the operator's repair of each.

use super::judge::{Outage, Rest};
use super::site::{LIMIT, Site};
use crate::support::{TWO, wait_possible, wait_whole};
use crm_tests::campaign::{Outcome, Side, Step};
use crm_tests::namespaces::{FenceMode, Laboratory, Pager};

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// The proxy dies on both nodes, and cannot start.
    DeadService,
    /// A server with `on_fail: ignore` hangs.
    FailingCheck,
    /// Both disks of the owner hang, so that its events reach no other node.
    FrozenDisks,
    /// The owner loses power together with its fencing device.
    PulledPlug,
    /// The owner loses power, and gets its address late at its next boot.
    LateNetwork,
    /// The same, but its switch port forwards late.
    IsolatedBoot,
    /// A group fails on both nodes.
    DamagedData,
    /// No fault, and so no page.
    PlannedMove,
}

impl Fault {
    pub(super) const ALL: [Fault; 8] = [
        Fault::DeadService,
        Fault::FailingCheck,
        Fault::FrozenDisks,
        Fault::PulledPlug,
        Fault::LateNetwork,
        Fault::IsolatedBoot,
        Fault::DamagedData,
        Fault::PlannedMove,
    ];

    /// It includes the repair, and compares the record of each group by itself.
    pub(super) fn step(self) -> Step<Site> {
        let step =
            Step::<Site>::new(format!("{self:?}"), Side::Owner, Outcome::MayWait, move |it, _| {
                let figures = self.run(&mut it.site);
                it.log(&format!("  {figures}"));
                Ok(())
            });
        step.with_one_cause()
    }

    /// Returns the figures.
    fn run(self, site: &mut Site) -> String {
        let rest = Rest::wait(site);
        let figures = match self {
            Fault::DeadService => dead_service(site),
            Fault::FailingCheck => failing_check(site),
            Fault::FrozenDisks => frozen_disks(site),
            Fault::PulledPlug => pulled_plug(site),
            Fault::DamagedData => damaged_data(site),
            Fault::LateNetwork => boot_without_contact(site, |lab, node, is_cut| {
                let (verb, address) = (if is_cut { "del" } else { "add" }, lab.address(node, 0));
                lab.node(node).script(&format!("ip address {verb} {address}/24 dev eth0"));
            }),
            Fault::IsolatedBoot => {
                boot_without_contact(site, |lab, node, is_cut| lab.isolate(node, 0, is_cut))
            }
            Fault::PlannedMove => planned_move(site),
        };
        rest.judge(site);
        figures
    }
}

fn dead_service(site: &Site) -> String {
    let outage = Outage::begin(site, "front", TWO);
    set_flag(site, TWO, "mistyped", true);
    TWO.iter().for_each(|node| signal_server(site, node, 80, "KILL"));
    outage.is_reported(site, "");

    set_flag(site, TWO, "mistyped", false);
    site.lab.node("alpha").run("crm", &["clear", "proxy"]);
    outage.is_over(site)
}

fn failing_check(site: &Site) -> String {
    let (outage, owner) = (Outage::begin(site, "app", TWO), site.owner("app"));
    signal_server(site, owner, 81, "STOP");
    outage.is_reported(site, "crm restart app");

    signal_server(site, owner, 81, "CONT");
    outage.is_over(site)
}

fn frozen_disks(site: &Site) -> String {
    let owner = site.owner("db");
    let outage = Outage::begin(site, "db", &[other(owner)]);
    let frozen = site.disks[owner].freeze();
    set_flag(site, &[owner], "frozen", true);
    signal_server(site, owner, 82, "STOP");
    outage.is_reported(site, "");

    // The other node must record the end without the owner's events too.
    set_flag(site, &[owner], "frozen", false);
    signal_server(site, owner, 82, "CONT");
    let figures = outage.is_over(site);
    drop(frozen);
    figures
}

fn pulled_plug(site: &mut Site) -> String {
    let owner = site.owner("db");
    let outage = Outage::begin(site, "db", &[other(owner)]);
    site.lab.set_fencing(FenceMode::Lost);
    site.lab.power_off(owner);
    outage.is_reported(site, &format!("crm confirm-dead {owner}"));

    site.lab.node(other(owner)).crm(&["confirm-dead", owner, "--i-am-certain", owner]);
    let figures = outage.is_over(site);
    site.lab.set_fencing(FenceMode::Works);
    site.boot(owner, |_| {});
    wait_whole(&site.lab);
    site.lab.node(other(owner)).run("crm", &["fence-drill", owner]);
    figures
}

fn boot_without_contact(site: &mut Site, cut: fn(&Laboratory, &str, bool)) -> String {
    let owner = site.owner("db");
    let outage = Outage::begin(site, "db", &[other(owner)]);
    site.lab.power_off(owner);
    site.lab.wait_running("db", other(owner));
    let figures = outage.is_recorded(site);
    let key = format!("node/{owner}");
    let is_open = |lab: &_| {
        Pager::pages(lab).iter().rfind(|it| it.key == key).is_some_and(|it| it.state == "firing")
    };
    site.lab.wait("the loss is paged", LIMIT, is_open);

    let failures = |lab: &Laboratory| lab.node(owner).log().matches("alert-failed").count();
    let before = failures(&site.lab);
    site.boot(owner, |lab| cut(lab, owner, true));
    site.lab.wait("it fails to deliver an alert", LIMIT, |lab| failures(lab) > before);
    cut(&site.lab, owner, false);
    wait_whole(&site.lab);
    figures
}

fn damaged_data(site: &Site) -> String {
    let outage = Outage::begin(site, "db", TWO);
    set_flag(site, TWO, "damaged", true);
    outage.is_reported(site, "crm clear db");

    set_flag(site, TWO, "damaged", false);
    site.lab.node("alpha").run("crm", &["clear", "db"]);
    outage.is_over(site)
}

fn planned_move(site: &Site) -> String {
    let (before, to) = (Pager::pages(&site.lab).len(), other(site.owner("db")));
    let outage = Outage::begin(site, "db", TWO);
    wait_possible(&site.lab, "db", to);
    site.lab.node(to).crm(&["migrate", "db", to]);

    // This notice follows any page about the move.
    let new_pages = || Pager::pages(&site.lab).split_off(before);
    let is_announced = |_: &_| new_pages().iter().any(|page| page.text.starts_with("db has moved"));
    site.lab.wait("the move is announced", LIMIT, is_announced);
    assert!(new_pages().iter().all(|page| page.state != "firing"), "{:#?}", new_pages());
    outage.is_recorded(site)
}

fn other(node: &str) -> &'static str {
    if node == TWO[0] { TWO[1] } else { TWO[0] }
}

fn set_flag(site: &Site, nodes: &[&str], name: &str, is_set: bool) {
    for file in nodes.iter().map(|node| site.lab.node(node).disk.join(name)) {
        let done = if is_set { std::fs::write(file, "") } else { std::fs::remove_file(file) };
        done.expect("the flag");
    }
}

/// A node sees only its own processes.
fn signal_server(site: &Site, node: &str, port: u16, signal: &str) {
    let server = format!("pgrep -f '^[^ ]*lab-web 0.0.0.0:{port}$'");
    site.lab.node(node).script(&format!("kill -{signal} $({server})"));
}
