//! R50: an owner whose DRBD stays suspended beside a complete copy.
//!
//! A handler that never returns stands in for a crashed thread of DRBD, which leaves the same state.

use std::time::{Duration, Instant};

use crate::minimal_nodes::LONG;
use crate::recorded_pair::{NAMES, RecordedPair};
use crate::resource_files::ResourceFile;

const DISK_TIMEOUT: Duration = Duration::from_secs(30);
const HANG_HANDLER: &str = "handler=/usr/lib/crm/crm-fence-peer; rm $handler && \
    printf '#!/bin/sh\\nexec sleep 3600\\n' >$handler && chmod +x $handler";

#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn r50_the_owner_is_fenced_after_the_limit_and_the_status_names_the_command() {
    let mut pair = RecordedPair::serving(ResourceFile::Ours);
    let edit = format!("s/drbd: r0/drbd: {{drbd_resource: r0, disk_timeout: {DISK_TIMEOUT:?}}}/");
    let apply =
        format!("sed -i '{edit}' /root/cluster.yaml && crm apply --yes --wait /root/cluster.yaml");
    pair.nodes[0].ok(&apply).unwrap();
    pair.nodes[0].until("crm status --check", LONG).unwrap();
    pair.wait_write();
    let (owner, standby) = (pair.owner(), 1 - pair.owner());

    pair.nodes[owner].ok(HANG_HANDLER).unwrap();
    let cut = Instant::now();
    pair.lab.link(1).cut_both("alpha", "beta");
    let advice = format!("crm status | grep 'crm fence {}'", NAMES[owner]);
    println!("{}", pair.nodes[standby].until(&advice, LONG).unwrap());
    println!("{}", pair.nodes[standby].run("crm status").unwrap().text);

    let first = pair.client.wait_for(LONG, |ack| ack.node == NAMES[standby]).unwrap();
    println!("taken over after {:.1?}", first.received - cut);
    assert!(first.received - cut > DISK_TIMEOUT && !pair.nodes[owner].is_on());
    assert!(pair.missing().unwrap().is_empty());
}
