//! R46: where `early_takeover` is refused, and the time that it promises.

use crate::rules::{ARMED, errors};
use crm_config::{budget, parse};

const GROUPS: &str = "witness: 10.0.0.9
fencing: none
groups:
  db:
    early_takeover: true
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /srv, type: ext4}
      - vip: {address: 10.0.0.7/24}
  web: {resources: [vip: 10.0.0.8/24]}
";

#[test]
fn r46_the_key_is_refused_where_drbd_cannot_be_the_fence() {
    let sound = format!("{ARMED}{GROUPS}");
    assert_eq!(errors(&sound), Vec::<String>::new());
    for (from, to, reason) in [
        ("witness: 10.0.0.9\n", "", "fewer than three votes"),
        ("witness: 10.0.0.9", "  c: {links: [10.0.0.3, 10.1.0.3]}", "exactly two nodes"),
        (", watchdog: /dev/watchdog", "", "has no watchdog"),
        ("drbd: r0", "heartbeat:drbddisk: {args: [r0]}", "built-in agent"),
        ("/dev/drbd0", "/dev/sdb1", "not known to be on its DRBD"),
        ("/dev/drbd0", "\"nas:/export\"", "not known to be on its DRBD"),
        ("10.0.0.7/24", "10.0.0.7/24, dad: false", "would not wait"),
        ("web: {", "web: {requires: db, ", "tied to group `web`"),
        ("  db:\n", "  db:\n    runs_with: web\n", "tied to group `web`"),
    ] {
        let found = errors(&sound.replacen(from, to, 1));
        assert!(found.iter().any(|error| error.contains(reason)), "{to}: {found:?}");
    }
}

#[test]
fn r46_only_a_group_with_the_key_has_the_shorter_time() {
    let cluster = parse(&format!("cluster: x\n{ARMED}{GROUPS}")).unwrap();
    let times = Vec::from_iter(
        budget(&cluster).iter().map(|group| group.early.map(|time| time.as_millis())),
    );
    assert_eq!(times, [Some(4_000), None]);
}
