//! The floor: a script waits for the dead time, and then runs only the commands that a takeover needs.

use std::time::{Duration, Instant};

use crm_tests::machines::{Machine, Result};

use super::Manager;
use super::nodes::ADDRESS;

/// As crm's agent does, the script bypasses `drbdadm`.
const DRBDSETUP: &str = "/lib/drbd/drbdsetup-84";

pub(super) struct ByHand;

impl Manager for ByHand {
    fn name(&self) -> &'static str {
        "floor"
    }

    fn found(&self, [alpha, _]: &mut [Machine; 2]) -> Result<()> {
        alpha.ok(&start_commands()).map(drop)
    }

    fn start(&self, _: &mut Machine) -> Result<()> {
        Ok(())
    }

    fn wait_idle(&self, _: &mut Machine) -> Result<()> {
        Ok(())
    }

    /// The script cuts the power itself, so that the start of its shell is not measured.
    fn cut_power(&self, owner: &mut Machine, standby: &mut Machine) -> Result<Instant> {
        let script = format!(
            "exec 3<>$(lab-port fence) && echo 1 off {} >&3 && read -r answer <&3 && sleep 1 && \
             {DRBDSETUP} disconnect ipv4:{}:7788 ipv4:{}:7788 --force && {} && drbdadm connect r0",
            owner.name(),
            standby.address(1),
            owner.address(1),
            start_commands(),
        );

        std::thread::scope(|scope| {
            let takeover = scope.spawn(|| standby.ok(&script));
            while owner.is_on() && !takeover.is_finished() {
                std::thread::sleep(Duration::from_millis(1));
            }
            let cut = Instant::now();
            takeover.join().expect("the thread of the script").map(|_| cut)
        })
    }
}

fn start_commands() -> String {
    format!(
        "{DRBDSETUP} primary 0 && mount -t ext4 /dev/drbd0 /srv && \
         ip address add {ADDRESS}/24 dev eth0 && arping -q -U -c 2 -I eth0 {ADDRESS}"
    )
}
