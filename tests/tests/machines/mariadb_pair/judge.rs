//! The judge takes the rows from the clients and the servers, and only the status from the cluster.

use crm_api::replication::can_take_over;
use crm_collections::SortedSet;
use crm_core::data::status::ManagedStatus;
use serde_json::Value;

use super::site::{DATADIR, LOCAL, NAMES, Site, numbers};
use crate::minimal_nodes::SERVICE;

const ROWS: &str = "-e 'SELECT id FROM shop.orders'";

/// I8: the server at the cluster's address has every acknowledged row.
pub(super) fn assert_kept(site: &mut Site) {
    let acknowledged = site.acknowledged();
    let select = format!("timeout 30 mariadb --no-defaults -N -h {SERVICE} -u app {ROWS}");
    let rows = site.wait("the address answers", |site| site.client.ok(&select).ok());
    assert_contains(&numbers(&rows), &acknowledged);
}

/// Waits until the pair is whole, with equal copies. Returns whether a node had kept transactions
/// that only it had.
pub(super) fn wait_whole(site: &mut Site) -> bool {
    // The status may be older than the fault. A new row on both nodes shows that it is over.
    let before = site.writes();
    let row = site.wait("a row is acknowledged", |site| {
        site.power_on();
        let line = before + super::RESUMED;
        let printed = site.client.ok(&format!("sed -n {line}p /run/acknowledged")).unwrap();
        printed.strip_suffix('\n')?.parse::<u64>().ok()
    });
    site.log("clients are served");
    assert_kept(site);
    let select = format!("timeout 30 {LOCAL} -e 'SELECT id FROM shop.orders WHERE id = {row}'");
    let (mut had_lost, mut told) = (false, Vec::new());
    site.wait("the pair is whole", |site| {
        site.power_on();
        let replica = 1 - site.primary()?;
        let own = status(site, replica)?;
        let mut obstacles = problems(&own);
        if !may_take_over(&own, NAMES[replica]) {
            obstacles.push("the replica cannot take over".to_owned());
        } else if site.ask(replica, &select).is_none_or(|found| found.is_empty()) {
            obstacles.push("the replica lacks a new row".to_owned());
        } else {
            had_lost |= site.ask(replica, &format!("rm {DATADIR}/.crm/lost/*")).is_some();
        }
        if obstacles.is_empty() {
            obstacles = problems(&status(site, 1 - replica)?);
        }
        for obstacle in obstacles.iter().filter(|it| !told.contains(*it)) {
            site.log(&format!("  {obstacle}"));
        }
        told = obstacles;
        told.is_empty().then_some(())
    });
    assert_equal_copies(site);
    had_lost
}

fn assert_equal_copies(site: &mut Site) {
    site.client.ok("touch /run/pause").unwrap();
    let acknowledged = site.acknowledged();
    let mut different = Vec::new();
    let equal = site.poll(super::PATIENCE, |site| {
        let mut rows = |node| site.ask(node, &format!("timeout 30 {LOCAL} {ROWS}"));
        let (alpha, beta) = (numbers(&rows(0)?), numbers(&rows(1)?));
        let is_single = |row: &&u64| alpha.contains(*row) != beta.contains(*row);
        different = alpha.iter().chain(&beta).filter(is_single).copied().collect();
        different.is_empty().then_some(alpha)
    });
    let rows = equal.unwrap_or_else(|| panic!("no equal copies; on one node only: {different:?}"));
    assert_contains(&rows, &acknowledged);
    site.client.ok("rm /run/pause").unwrap();
}

fn assert_contains(rows: &SortedSet<u64>, acknowledged: &SortedSet<u64>) {
    let lost = Vec::from_iter(acknowledged.iter().filter(|row| !rows.contains(*row)));
    assert!(lost.is_empty(), "{} rows were acknowledged and lost: {lost:?}", lost.len());
}

fn status(site: &mut Site, node: usize) -> Option<Value> {
    let said = site.ask(node, "crm status --json 2>/dev/null; true")?;
    serde_json::from_str(&said).ok().filter(|status: &Value| status["problems"].is_array())
}

fn may_take_over(status: &Value, node: &str) -> bool {
    let service = status["services"][0]["managed"].clone();
    let service: Option<ManagedStatus> = serde_json::from_value(service).unwrap();
    service.is_some_and(|service| can_take_over(&service, &node.into()))
}

/// The codes that keep a status from being clean. The laboratory's configuration always has risks.
fn problems(status: &Value) -> Vec<String> {
    let problems = status["problems"].as_array().expect("a list of problems").iter();
    let grave = problems.filter(|it| it["gravity"] != "note" && it["code"] != "config-risk");
    grave.map(|it| it["code"].to_string()).collect()
}
