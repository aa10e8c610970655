//! What counts as a proof for each class of agent. Shell scripts stand in for the fence agents.

use super::*;
use crate::executor::testing::call_context;
use crate::testing::script;
use crm_test_support::TempDir;
use std::fs;

/// The file `power` holds `on`, `off` or `asleep`; only a running machine is reported as on. Orders
/// are appended to `orders`.
const AGENT: &str = r#"D=$(dirname $0); read -r order; cat > $D/parameters; power=$(cat $D/power)
case $order.$power in
action=status.on) echo 'Status: ON';;
action=status.stopping) echo off > $D/power; exit 1;;
action=status.*) echo 'Status: OFF'; exit 2;;
action=off.on) sleep $(cat $D/takes); echo off >> $D/orders; cp $D/after $D/power; echo 'Success: Powered OFF';;
action=off.*) echo 'Success: Already OFF';;
action=on.asleep) echo 'it is already active'; exit 1;;
action=on.*) echo on >> $D/orders; echo on > $D/power;;
esac"#;

const CUT: Order = Order::Cut { until: None };

struct Machine {
    dir: TempDir,
    device: FenceDevice,
}

impl Machine {
    fn new(agent: &str, power: &str) -> Machine {
        let text = format!(
            "cluster: x\nnodes: {{beta: {{links: [10.0.0.1]}}}}\nfencing: {{beta: {{agent: {agent}}}}}\n"
        );
        let cluster = crm_config::parse(&text).expect("a configuration");
        let device = cluster.fencing.all_devices().next().expect("a device").clone();
        let machine = Machine { dir: TempDir::new(), device };
        script(machine.dir.path(), &machine.device.agent, AGENT);
        for (file, text) in [("power", power), ("takes", "0"), ("after", "off"), ("orders", "")] {
            machine.write(file, text);
        }
        machine
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.dir.path().join(file), text).expect("write");
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).expect("read")
    }

    async fn prove(&self, order: Order) -> Result<PowerProof, String> {
        let (context, _inbox) = call_context(self.dir.path());
        let (_cancel, cancelled) = oneshot::channel();
        prove(&context, FenceId(1), &NodeId::new("beta"), &self.device, order, false, cancelled)
            .await
    }
}

#[tokio::test]
async fn as3_the_status_of_an_order_only_agent_is_never_a_proof() {
    for order in [Order::ReadPower, Order::Confirm] {
        assert!(Machine::new("fence_redfish", "off").prove(order).await.is_ok());
        for (agent, rules_out_a_pause) in [
            ("fence_virsh", true),
            ("fence_homemade", true),
            ("fence_hpblade, missing_as_off: 1", true),
            ("fence_nutanix_ahv", false),
        ] {
            let answer = Machine::new(agent, "off").prove(order).await;
            if rules_out_a_pause && order == Order::ReadPower {
                assert_eq!(answer, Ok(PowerProof::SeemsOff));
                continue;
            }
            let reason = answer.expect_err(agent);
            assert!(reason.contains("its status proves nothing"), "{reason}");
        }
    }
}

#[tokio::test]
async fn as3_already_off_of_an_order_only_agent_counts_only_after_a_real_power_off() {
    let off = Machine::new("fence_virsh", "off");
    assert_eq!(off.prove(CUT).await, Ok(PowerProof::ByUntimedCut));
    assert_eq!(off.read("orders"), "on\noff\n");
    let reason = Machine::new("fence_virsh", "asleep").prove(CUT).await.expect_err("it may wake");
    assert!(reason.contains("\"Already OFF\" is no proof"), "{reason}");
    let bmc = Machine::new("fence_redfish", "off");
    assert_eq!(bmc.prove(CUT).await, Ok(PowerProof::ByStatus));
    assert_eq!(bmc.read("orders"), "", "its status is enough");
}

#[tokio::test]
async fn r6_an_order_only_agent_begins_in_its_turn_and_runs_to_its_end() {
    let machine = Machine::new("fence_homemade", "on");
    let turn = |length| Order::Cut { until: Some(clock::now() + length) };
    assert!(machine.prove(turn(Span::ZERO)).await.expect_err("too late").contains("turn"));
    assert_eq!(machine.read("orders"), "");
    machine.write("takes", "3");
    assert_eq!(machine.prove(turn(Span::secs(2))).await, Ok(PowerProof::ByCut));
    assert_eq!(machine.read("orders"), "off\n");
}

#[tokio::test]
async fn a_machine_that_a_cloud_is_still_stopping_is_waited_for() {
    let machine = Machine::new("fence_aws", "on");
    machine.write("after", "stopping");
    assert_eq!(machine.prove(CUT).await, Ok(PowerProof::ByCut));
}

#[tokio::test]
async fn as3_a_dangerous_flag_that_is_false_is_not_passed_on() {
    let machine = Machine::new("fence_hpblade, plug: 3, missing-as-off: false", "on");
    assert_eq!(machine.prove(CUT).await, Ok(PowerProof::ByCut));
    let parameters = machine.read("parameters");
    assert!(parameters.contains("plug=3") && !parameters.contains("missing"), "{parameters}");
}

#[tokio::test]
async fn a_fence_agent_and_its_children_come_before_other_processes() {
    let machine = Machine::new("fence_redfish", "on");
    // It gets its input only after its priority.
    let agent = "cat >/dev/null; cd $(dirname $0); nice >niceness; cat /proc/self/autogroup >session; echo 'Status: ON'";
    script(machine.dir.path(), "fence_redfish", agent);
    assert_eq!(machine.prove(Order::ReadPower).await, Ok(PowerProof::StillOn));
    // An ordinary user, or root in most containers, may not raise a priority.
    let permitted = std::process::Command::new("nice").args(["-n", "-40", "nice"]).output();
    assert_eq!(machine.read("niceness").as_bytes(), permitted.expect("nice").stdout);
    // The file is missing in a kernel without autogroups.
    let session = machine.read("session");
    if !session.is_empty() && machine.read("niceness") == "-20\n" {
        assert!(session.ends_with(" nice -20\n"), "{session}");
    }
}
