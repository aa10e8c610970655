//! Each row of the table of states in the reference is a test case.

use crm_drbd::Resource;
use crm_drbd::health::{Effect, conditions};
use crm_drbd::peer_copies::{PeerCopy, peer_copy};
use crm_drbd::quorum::{Hosts, Quorum};
use crm_drbd::state::{Connection, Disk, Replication};
use crm_drbd::tracker::Tracker;

const PAGE: &str = include_str!("../../../docs/reference/drbd-states.md");
const BETA: &str = "name:r0 peer-node-id:1 conn-name:beta";
const GAMMA: &str = "name:r0 peer-node-id:2 conn-name:gamma";

/// A healthy pair, as DRBD reports it on a node with this role, after one change.
fn changed(role: &str, object: &str, fields: &str) -> Resource {
    let device = format!("change device name:r0 volume:0 {fields}");
    let peer_device = format!("change peer-device {BETA} volume:0 {fields}");
    let change = match object {
        "resource" => format!("change resource name:r0 {fields}"),
        "device" => device,
        "peer-device" => peer_device,
        "both" => format!("{device}\n{peer_device}"),
        "connection" | "path" => format!("change {object} {BETA} {fields}"),
        "peer" => format!("change connection {BETA} {fields}\n{peer_device}"),
        "tiebreaker" => format!(
            "create connection {GAMMA} {fields}\ncreate peer-device {GAMMA} volume:0 {fields}"
        ),
        other => panic!("no object {other}"),
    };
    let text = format!(
        "exists resource name:r0 role:{role} suspended:no
exists connection {BETA} connection:Connected role:Secondary
exists device name:r0 volume:0 minor:0 disk:UpToDate
exists peer-device {BETA} volume:0 replication:Established peer-disk:UpToDate out-of-sync:0
exists -
{change}"
    );

    let mut tracker = Tracker::new();
    for line in text.lines() {
        tracker.line(line).expect(line);
    }
    tracker.drbd_state().expect("a whole dump")["r0"].clone()
}

fn level(resource: &Resource, quorum: Quorum) -> &'static str {
    match conditions(resource, quorum).first().map(|it| it.effect) {
        None => "healthy",
        Some(Effect::Note) => "NOTE",
        Some(Effect::Unfit | Effect::Degraded | Effect::Risk) => "RISK",
        Some(Effect::Failed | Effect::CutOff | Effect::Frozen) => "DOWN",
    }
}

fn beta(resource: &Resource) -> PeerCopy {
    peer_copy(resource, resource.peers.get("beta"))
}

/// Every combination of the values in `a:1/2 b:3`.
fn combinations(cell: &str) -> Vec<String> {
    cell.trim_matches('`').split(' ').fold(vec![String::new()], |all, field| {
        let (key, values) = field.split_once(':').expect(field);
        let longer = |value| all.iter().map(move |start| format!("{start}{key}:{value} "));
        values.split('/').flat_map(longer).collect()
    })
}

#[test]
fn i8_every_state_has_the_level_that_the_reference_gives() {
    let mut tried = String::from(" ");
    for row in PAGE.lines().filter(|line| line.contains(" | `")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        for fields in combinations(cells[2]) {
            let [owner, standby] =
                ["Primary", "Secondary"].map(|role| changed(role, cells[1], &fields));
            let marked = if beta(&owner) == PeerCopy::Behind { "yes" } else { "no" };
            let found =
                [level(&owner, Quorum::Majority), level(&standby, Quorum::Majority), marked];
            assert_eq!(found, cells[3..6], "{fields}");
            assert_ne!(beta(&standby), PeerCopy::Behind, "a standby marks nothing: {fields}");
            tried += &fields;
        }
    }

    let disks =
        Disk::ALL.iter().flat_map(|it| [format!(" disk:{it} "), format!(" peer-disk:{it} ")]);
    let connections = Connection::ALL.iter().map(|it| format!(" connection:{it} "));
    let replications = Replication::ALL.iter().map(|it| format!(" replication:{it} "));
    for state in disks.chain(connections).chain(replications) {
        assert!(tried.contains(&state), "the reference lacks{state}");
    }
}

#[test]
fn an_unknown_state_is_a_risk() {
    for (object, key) in
        [("device", "disk"), ("peer", "connection"), ("peer", "replication"), ("peer", "peer-disk")]
    {
        assert_eq!(
            level(&changed("Primary", object, &format!("{key}:Novel")), Quorum::Off),
            "RISK"
        );
    }
}

#[test]
fn i8_a_lost_peer_is_behind_once_the_owner_can_write_without_it() {
    let lost = |written: u32| {
        let fields = format!(
            "connection:Connecting replication:Off peer-disk:DUnknown out-of-sync:{written}"
        );
        changed("Primary", "peer", &fields)
    };
    assert_eq!(beta(&lost(0)), PeerCopy::JustLost);
    assert_eq!(beta(&lost(4)), PeerCopy::Behind);
    assert_eq!(peer_copy(&lost(0), None), PeerCopy::Behind, "the connection was removed");

    let mut without_quorum = lost(4);
    without_quorum.volumes.entry(0).or_default().quorum = Some(false);
    let suspended = Resource { suspended: ["fencing".to_owned()].into(), ..lost(4) };
    assert_eq!([beta(&without_quorum), beta(&suspended)], [PeerCopy::Unknown; 2]);
}

#[test]
fn a_lost_voter_is_a_risk_only_if_a_takeover_needs_it() {
    let lost = changed("Secondary", "tiebreaker", "connection:Connecting peer-client:yes");
    assert_eq!(level(&lost, Quorum::Off), "NOTE");

    let hosts = |(with_disk, diskless)| Hosts { with_disk, diskless };
    for (quorum, all, present, survives) in [
        ("majority", (2, 0), (2, 0), false),
        ("majority", (2, 1), (2, 1), true),
        ("majority", (2, 2), (2, 1), false),
        ("majority", (3, 1), (3, 0), true),
        ("majority", (3, 1), (2, 1), false),
        ("all", (3, 0), (3, 0), false),
        ("1", (2, 0), (2, 0), true),
    ] {
        let found = Quorum::read(quorum).survives_a_loss(hosts(all), hosts(present));
        assert_eq!(found, survives, "{quorum}: {present:?} of {all:?}");
    }
}
