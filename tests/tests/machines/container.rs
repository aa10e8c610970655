//! The container layout of the documentation (docs/layouts/container.yaml), with real Podman, systemd and DRBD.

use crm_tests::machines::Specification;

use crate::drbd::BOTH_GOOD;
use crate::layout;
use crate::minimal_nodes::fetch;
use crate::minimal_nodes::wait_eligible;
use crate::pair::{LONG, Pair};

const CHAPTER: &str = include_str!("../../../docs/layouts/container.md");
const HEARTBEAT: &str = "keepalive: 500ms, warntime: 2s, deadtime: 5s, initdead: 60s";

/// An image with a web server, which counts its starts on the volume.
const IMAGE: &str = r#"set -e; mkdir -p /root/image/bin; cd /root/image; cp /bin/busybox bin/; ln -s busybox bin/sh
echo 'echo ok >/srv/health; echo started >>/srv/starts; busybox sync; exec busybox httpd -f -p 80 -h /srv' >serve
busybox tar -cf ../image.tar .; podman import --quiet --change 'CMD ["/bin/sh", "/serve"]' ../image.tar localhost/shop:1"#;

/// Waits until the client sees this many starts, and asserts that only `node` has the container.
fn wait_served(pair: &mut Pair, node: &str, starts: u32) {
    let counted = format!("[ $({} | grep -c started) = {starts} ]", fetch("starts"));
    pair.client.until(&counted, LONG * 2).unwrap();
    for machine in [&mut pair.alpha, &mut pair.beta] {
        if machine.is_on() {
            let runs = machine.run("pgrep -f '^busybox httpd'").unwrap().code == 0;
            assert_eq!(runs, machine.name() == node, "the container on {}", machine.name());
        }
    }
}

#[test]
#[ignore = "long: five to ten minutes; tests/run machines-long"]
fn a_container_is_restarted_when_it_hangs_and_keeps_its_data_through_a_move_and_a_power_cut() {
    let mut pair = Pair::without_groups(Specification::podman);
    let unit = CHAPTER.split("```ini\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    let install = format!(
        "mkdir -p /data1 && printf %s '{unit}' >/etc/systemd/system/shop.service && systemctl daemon-reload && ({IMAGE}) && sync"
    );
    for node in [&mut pair.alpha, &mut pair.beta] {
        let done = node.run_within(&install, LONG).unwrap();
        assert_eq!(done.code, 0, "{done:?}");
    }
    let fill = "drbdadm primary r0 && mount /dev/drbd0 /mnt && mkdir /mnt/shop && umount /mnt && drbdadm secondary r0";
    pair.alpha.ok(fill).unwrap();
    let configuration = layout::container(HEARTBEAT, "5s");
    pair.alpha.ok(&format!("cat >/root/cluster.yaml <<'END'\n{configuration}\nEND")).unwrap();
    pair.alpha.ok("crm apply --yes /root/cluster.yaml").unwrap();
    wait_served(&mut pair, "alpha", 1);
    // I11: a healthy layout raises no readiness alarm.
    let codes = "not-ready|readiness-unknown|node-unfit|second-copy|large-datagrams-lost";
    let is_ready = format!("s=$(crm status --json) && ! echo \"$s\" | grep -qE '\"({codes})\"'");
    pair.alpha.until(&is_ready, LONG).unwrap();

    // For systemd the unit stays active.
    pair.alpha.ok("kill -STOP $(pgrep -of '^busybox httpd') && systemctl is-active shop").unwrap();
    wait_served(&mut pair, "alpha", 2);
    pair.beta.until("crm events | grep -q 'check of shop .* fails'", LONG).unwrap();

    let moved =
        pair.alpha.run_within("crm migrate --yes --timeout 300 shop beta", LONG * 2).unwrap();
    assert_eq!(moved.code, 0, "{moved:?}");
    wait_served(&mut pair, "beta", 3);

    pair.alpha.until(BOTH_GOOD, LONG).unwrap();
    wait_eligible(&mut pair.alpha);
    pair.beta.power_cut().unwrap();
    wait_served(&mut pair, "alpha", 4);
}
