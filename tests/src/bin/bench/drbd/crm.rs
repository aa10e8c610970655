//! crm with its own resource file and a fencing device that answers at once.

use crm_tests::machines::{Machine, Result, on_both};

use super::Manager;
use super::nodes::{WRITE_RESOURCE_FILE, wait};

pub(super) const CONFIGURATION: &str = "cluster: bench
nodes:
  alpha: {links: [10.9.0.1, 10.9.1.1]}
  beta: {links: [10.9.0.2, 10.9.1.2]}
heartbeat: {keepalive: 200ms, deadtime: 1s, rejoin_after: 1s}
fencing:
  alpha: {agent: command, command: /root/power off alpha, check: /root/power status alpha}
  beta: {agent: command, command: /root/power off beta, check: /root/power status beta}
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /srv, type: ext4}
      - vip: 10.9.0.100/24
";

pub(super) struct Crm;

impl Crm {
    pub(super) fn found_with(&self, nodes: &mut [Machine; 2], configuration: &str) -> Result<()> {
        on_both(nodes, |node| {
            node.write_file("/root/power", include_str!("power.sh"))?;
            node.ok("chmod +x /root/power && ln -s $(lab-port fence) /root/power-port").map(drop)
        })?;

        let [alpha, beta] = nodes;
        alpha.write_file("/etc/crm/cluster.yaml", configuration)?;
        let keys = alpha.ok("crm init >/dev/null 2>&1 && cat /etc/crm/authkeys")?;
        self.start(alpha)?;

        beta.write_file("/etc/crm/authkeys", &keys)?;
        wait(beta, "chmod 600 /etc/crm/authkeys && crm join 10.9.0.1")?;
        self.start(beta)
    }
}

impl Manager for Crm {
    fn name(&self) -> &'static str {
        "crm"
    }

    fn found(&self, nodes: &mut [Machine; 2]) -> Result<()> {
        let adjust = format!("{WRITE_RESOURCE_FILE} && drbdadm adjust r0");
        on_both(nodes, |node| node.ok(&adjust).map(drop))?;
        self.found_with(nodes, CONFIGURATION)
    }

    fn start(&self, node: &mut Machine) -> Result<()> {
        node.spawn("sync; exec lab-crmd")
    }

    fn wait_idle(&self, standby: &mut Machine) -> Result<()> {
        wait(standby, "crm status --check")
    }
}
