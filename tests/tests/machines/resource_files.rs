//! DRBD resource files that users bring, for the version of DRBD that the guests have.

use crm_tests::machines::Machine;
use crm_tests::machines::images::drbd_modules;

use crate::layout;

/// Where the file of the resource `r0` comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResourceFile {
    /// As `crm drbd config` writes it.
    Ours,
    /// DRBD's defaults: no fencing policy and no handler.
    Defaults,
    /// Left over from Pacemaker: its handlers are installed, but cannot work.
    Pacemaker,
}

/// Only the speed of a resync differs from DRBD's defaults.
const DEFAULTS: &str = "resource r0 {
  device /dev/drbd0 minor 0;
  meta-disk internal;
  net {
    protocol C;
  }
  disk {
    c-plan-ahead 0;
    c-min-rate 0;
    resync-rate 100M;
  }
  on alpha { disk /dev/vdb; address 10.9.1.1:7788; }
  on beta { disk /dev/vdb; address 10.9.1.2:7788; }
}
";

const PACEMAKER: &str = "  handlers {
    fence-peer \"/usr/lib/drbd/crm-fence-peer.sh\";
    after-resync-target \"/usr/lib/drbd/crm-unfence-peer.sh\";
  }
  disk {
    fencing resource-only;
";

impl ResourceFile {
    /// The file for this backing device. It replicates over link 1.
    pub(crate) fn text(self, disk: &str) -> String {
        let text = match self {
            Self::Ours => layout::volumes(1).remove(0).1,
            Self::Defaults => DEFAULTS.to_owned(),
            Self::Pacemaker => for_guests(DEFAULTS.replace("  disk {\n", PACEMAKER)),
        };
        text.replace("/dev/vdb", disk)
    }
}

/// Puts `/root/cluster.yaml` in force although its resource `r0` is unsafe, as an earlier release
/// would have. The command refuses that, so it does not get to see the resource file.
pub(crate) fn apply_with_unsafe_file(node: &mut Machine) {
    let apply = "crm apply --yes /root/cluster.yaml";
    let refusal = node.run(&format!("{apply} 2>&1")).unwrap();
    let has_line = refusal.text.contains("{ fencing resource-and-stonith; }");
    assert!(refusal.code == 3 && has_line, "{}", refusal.text);

    let hide = "mount --bind /dev/null /etc/drbd.d/r0.res";
    node.ok(&format!("unshare --mount sh -c '{hide} && {apply}'")).unwrap();
}

/// The command with which an operator accepts the copy of a group on that node.
pub(crate) fn promote(node: &str, group: &str) -> String {
    format!("crm promote --stale {node} {group} --i-am-certain {group} --no-wait")
}

pub(crate) fn guests_have_drbd_9() -> bool {
    drbd_modules::folder().is_some()
}

/// Converts a file for DRBD 8.4 that has a fencing policy, if the guests have DRBD 9.
pub(crate) fn for_guests(text: String) -> String {
    if !guests_have_drbd_9() {
        return text;
    }
    let fencing = text.lines().find(|line| line.starts_with("    fencing ")).unwrap();
    let net = format!("  options {{\n    auto-promote no;\n  }}\n  net {{\n{fencing}");
    text.replace("  options {\n    on-no-data-accessible suspend-io;\n  }\n", "")
        .replace(fencing, "")
        .replace("  net {", &net)
        .replace("after-resync-target", "unfence-peer")
        .replace("-peer.sh", "-peer.9.sh")
}
