//! Debian's Pacemaker with LINBIT's agent, without fencing.

use crm_tests::machines::{Machine, Result};

use super::Manager;
use super::nodes::{on_both, wait};

/// Corosync's dead time is `token` plus `consensus`, which is 1.2 times `token`: one second in all.
/// `udpu` needs less of the emulated processor than the default transport.
const COROSYNC: &str = "totem {
  version: 2
  cluster_name: bench
  transport: udpu
  token: 455
  token_coefficient: 0
}
logging {
  to_syslog: no
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}
nodelist {
  node {
    name: alpha
    nodeid: 1
    ring0_addr: 10.9.0.1
  }
  node {
    name: beta
    nodeid: 2
    ring0_addr: 10.9.0.2
  }
}
";
const CIB: &str = "/var/lib/pacemaker/cib/cib.xml";

/// The standby has a promotion score, and the coordinator has no action left.
const IS_IDLE: &str = "grep -q \"master-drbd\\[$(hostname)\\].*-> 10000\" /run/pacemaker.log && \
    { crmadmin --status alpha; crmadmin --status beta; } 2>&1 | grep S_IDLE";

pub(super) struct Pacemaker;

impl Manager for Pacemaker {
    fn name(&self) -> &'static str {
        "Pacemaker"
    }

    fn found(&self, nodes: &mut [Machine; 2]) -> Result<()> {
        on_both(nodes, |node| {
            node.write_file("/etc/corosync/corosync.conf", COROSYNC)?;
            node.write_file(CIB, include_str!("cib.xml"))?;
            node.ok(&format!("chown hacluster:haclient {CIB} && sync"))?;
            self.start(node)
        })
    }

    fn start(&self, node: &mut Machine) -> Result<()> {
        node.ok("mkdir -p /run/resource-agents && corosync")?;
        node.spawn("PCMK_logfacility=none PCMK_logfile=/run/pacemaker.log exec pacemakerd")
    }

    fn wait_idle(&self, standby: &mut Machine) -> Result<()> {
        wait(standby, IS_IDLE)
    }
}
