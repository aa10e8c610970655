//! Fencing requests, with shell scripts as devices.

use super::*;
use crate::event_sender::Notice;
use crate::executor::testing::call_context;
use crate::testing::script;
use crm_core::types::time::Span;
use crm_test_support::TempDir;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

const CUT: Order = Order::Cut { until: None };

fn device(agent: &str, params: &[(&str, &str)], millis: u64) -> Box<FenceDevice> {
    Box::new(FenceDevice {
        level: 1,
        switches_machine: false,
        agent: agent.to_owned(),
        params: params.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        timeout: Span::millis(millis),
    })
}

/// Runs one request to completion. It is cancelled when the file `cancel_when` appears.
fn fence(dir: &Path, device: Box<FenceDevice>, cancel_when: Option<&Path>) -> FenceResult {
    nix::sys::prctl::set_child_subreaper(true).expect("subreaper");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let (context, mut inbox) = call_context(dir);
        let mut fencing = Fencing::new(context.clone());
        fencing.fence(FenceId(3), NodeId::new("beta"), device, CUT);
        if let Some(file) = cancel_when {
            while !file.exists() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            fencing.cancel(FenceId(3));
        }
        let answer = tokio::time::timeout(Duration::from_secs(20), inbox.recv()).await;
        let Ok(Some(Notice::Input(Input::Fenced { request, result }))) = answer else {
            panic!("no answer: {answer:?}")
        };
        assert_eq!(request, FenceId(3));
        assert!(context.journal.open_calls().expect("journal").0.is_empty());
        result
    })
}

fn failed(result: FenceResult) -> String {
    match result {
        FenceResult::Failed { reason } => reason,
        other => panic!("expected a failure, found {other:?}"),
    }
}

#[test]
fn as3_a_command_gets_the_target_and_exit_zero_is_the_proof() {
    let dir = TempDir::new();
    let out = dir.path().join("out");
    let command =
        format!("echo $CRM_FENCE_TARGET $CRM_FENCE_ACTION $CRM_FENCE_PORT > {}", out.display());
    let device = device("command", &[("command", &command), ("port", "7")], 5000);
    assert_eq!(fence(dir.path(), device, None), FenceResult::Off);
    assert_eq!(fs::read_to_string(out).expect("output").trim(), "beta off 7");
}

#[test]
fn as3_a_failed_command_proves_nothing_and_its_output_is_kept() {
    let dir = TempDir::new();
    let device = device("command", &[("command", "echo no answer from the BMC; exit 1")], 5000);
    assert_eq!(failed(fence(dir.path(), device, None)), "exit 1: no answer from the BMC");
}

#[test]
fn a_password_that_a_device_repeats_gets_into_no_reason() {
    let dir = TempDir::new();
    let params = [
        ("command", "echo login admin/$CRM_FENCE_PASSWORD refused; exit 1"),
        ("password", "hunter2"),
    ];
    let said = failed(fence(dir.path(), device("command", &params, 5000), None));
    assert_eq!(said, "exit 1: login admin/*** refused");
}

#[test]
fn a_command_that_hangs_is_killed_whole_in_time() {
    let dir = TempDir::new();
    let pid = dir.path().join("pid");
    let command = format!("trap '' TERM; echo $$ > {}; sleep 300; sleep 300", pid.display());
    let begun = Instant::now();
    let device = device("command", &[("command", &command)], 3000);
    assert!(failed(fence(dir.path(), device, None)).contains("in time"));
    assert!(begun.elapsed() < Duration::from_secs(8), "it waited for the command");
    let pid = fs::read_to_string(pid).expect("pid");
    assert!(!Path::new("/proc").join(pid.trim()).join("exe").exists(), "it is gone");
}

#[test]
fn h27_a_cancelled_request_is_killed_before_it_powers_off() {
    let dir = TempDir::new();
    let (began, shot) = (dir.path().join("began"), dir.path().join("shot"));
    let command = format!("touch {}; sleep 30; touch {}", began.display(), shot.display());
    let device = device("command", &[("command", &command)], 60_000);
    assert_eq!(failed(fence(dir.path(), device, Some(&began))), "cancelled");
    assert!(!shot.exists());
}

/// A fence agent that keeps its power state in a file.
const POWER: &str = r#"D=$(dirname $0); read -r order; rest=$(cat)
case $order in
action=off) echo "$rest" > $D/parameters; echo "$@" > $D/arguments; echo 2 > $D/power;;
action=status) exit $(cat $D/power);;
esac"#;

#[test]
fn as3_a_fence_agent_must_say_itself_that_the_power_is_off() {
    let dir = TempDir::new();
    script(dir.path(), "fence_test", POWER);
    let device_of = || device("fence_test", &[("ip", "192.0.2.1"), ("username", "crm")], 5000);
    assert_eq!(fence(dir.path(), device_of(), None), FenceResult::Off);
    let parameters = fs::read_to_string(dir.path().join("parameters")).expect("parameters");
    assert!(parameters.contains("ip=192.0.2.1\n") && parameters.contains("username=crm\n"));
    let arguments = fs::read_to_string(dir.path().join("arguments")).expect("arguments");
    assert_eq!(arguments.trim(), "", "nothing by argument: `ps` shows arguments");
    // It accepts the request, but the power stays on.
    script(dir.path(), "fence_test", &POWER.replace("echo 2 >", "echo 0 >"));
    let reason = failed(fence(dir.path(), device("fence_test", &[], 2500), None));
    assert!(reason.contains("still on") || reason.contains("in time"), "{reason}");
}

#[test]
fn as3_an_agent_that_cuts_off_a_disk_or_a_network_is_no_proof() {
    let dir = TempDir::new();
    // It answers "off" as soon as the machine has no key on the disk.
    script(dir.path(), "fence_scsi", &POWER.replace("echo 2 >", "touch $D/told; echo 2 >"));
    let reason = failed(fence(dir.path(), device("fence_scsi", &[], 5000), None));
    assert!(reason.contains("disk") && reason.contains("does not prove"), "{reason}");
    // An unknown agent reveals in its meta-data that it cannot reboot.
    let metadata = "action=metadata) echo '<actions><action name=\"off\"/></actions>';;\nesac";
    let other = POWER.replace("esac", metadata).replace("echo 2 >", "touch $D/told; echo 2 >");
    script(dir.path(), "fence_port", &other);
    let reason = failed(fence(dir.path(), device("fence_port", &[], 5000), None));
    assert!(reason.contains("has no `reboot` action"), "{reason}");
    assert!(!dir.path().join("told").exists(), "neither was told to cut anything");
    script(
        dir.path(),
        "fence_bar",
        &other.replace("/></actions>", "/><action name=\"reboot\"/></actions>"),
    );
    assert_eq!(fence(dir.path(), device("fence_bar", &[], 5000), None), FenceResult::Off);
}

#[test]
fn a_device_that_is_not_installed_says_where_it_was_looked_for() {
    let dir = TempDir::new();
    let reason = failed(fence(dir.path(), device("fence_nosuch", &[], 1000), None));
    assert!(reason.contains("fence_nosuch") && reason.contains("install"), "{reason}");
}

/// A fence agent that takes its `status` exit code from a file and logs every action.
const ASKED: &str = r#"D=$(dirname $0); read -r order; cat > /dev/null; echo $order >> $D/orders
case $order in
action=status) code=$(cat $D/code); [ $code != 9 ] || { touch $D/hangs; sleep 60; }; exit $code;;
action=on) echo 0 > $D/code;;
esac"#;

const FAST: CheckIntervals = CheckIntervals {
    first: Duration::from_millis(10),
    between: Duration::from_millis(50),
    again: Duration::from_millis(20),
};

fn cluster(devices: &[FenceDevice]) -> Cluster {
    let text = "cluster: x\nnodes:\n  alpha: {links: [10.0.0.1]}\n  beta: {links: [10.0.0.2]}\nfencing: none\ngroups: {}\n";
    let mut cluster = crm_config::parse_for_core(text).expect("a configuration");
    cluster.fencing = crm_core::model::Fencing::Devices {
        devices: ["alpha", "beta"].map(|name| (NodeId::new(name), devices.to_vec())).into(),
        delay: Span::ZERO,
        fixed: true,
        longest_turn: Span::ZERO,
    };
    cluster
}

/// Runs `scenario` while node alpha checks these devices.
fn with_checks<F: Future<Output = ()>>(
    dir: &Path,
    devices: &[FenceDevice],
    scenario: impl FnOnce(Fencing, tokio::sync::mpsc::UnboundedReceiver<Notice>) -> F,
) {
    nix::sys::prctl::set_child_subreaper(true).expect("subreaper");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let (context, inbox) = call_context(dir);
        let mut fencing = Fencing::at(context.clone(), FAST);
        fencing.configure(&NodeId::new("alpha"), &cluster(devices));
        let scenario = tokio::time::timeout(Duration::from_secs(60), scenario(fencing, inbox));
        scenario.await.expect("the scenario ends");
        while !context.journal.open_calls().expect("journal").0.is_empty() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
}

/// The next message, skipping device times and power readings.
async fn next(inbox: &mut tokio::sync::mpsc::UnboundedReceiver<Notice>) -> Option<Notice> {
    loop {
        match inbox.recv().await {
            Some(Notice::Input(Input::DevicesAct { .. } | Input::PowerRead { .. })) => {}
            other => return other,
        }
    }
}

async fn next_event(inbox: &mut tokio::sync::mpsc::UnboundedReceiver<Notice>) -> String {
    match next(inbox).await {
        Some(Notice::Event(event)) => format!("{} {}", event.kind, event.text),
        other => panic!("expected an event, found {other:?}"),
    }
}

#[test]
fn a_device_that_cannot_be_used_is_an_alarm_before_it_is_needed_and_nothing_is_powered_off() {
    let dir = TempDir::new();
    script(dir.path(), "fence_test", ASKED);
    let code = dir.path().join("code");
    fs::write(&code, "1").expect("write");
    let device = *device("fence_test", &[], 5000);
    with_checks(dir.path(), &[device], async |fencing, mut inbox| {
        let event = next_event(&mut inbox).await;
        assert!(event.starts_with("fencing-unreachable fencing device 1 of node beta"), "{event}");
        let report = fencing.report();
        assert_eq!(report.devices.len(), 1, "no node fences itself");
        assert_eq!(report.devices[0].proved_secs, None);
        assert!(report.devices[0].problem.is_some());
        fs::write(&code, "0").expect("write");
        let event = next_event(&mut inbox).await;
        assert!(event.starts_with("fencing-answers "), "{event}");
        let report = fencing.report();
        assert_eq!((report.devices[0].proved_secs, report.devices[0].on), (Some(0), Some(true)));
        // The checks continue, and raise no event while nothing changes.
        let orders = || fs::read_to_string(dir.path().join("orders")).expect("orders");
        let before = orders().lines().count();
        while orders().lines().count() < before + 3 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        while let Ok(told) = inbox.try_recv() {
            // A slow check changes the measured time of the device.
            assert!(
                matches!(
                    told,
                    Notice::Input(Input::DevicesAct { .. } | Input::PowerRead { on: true, .. })
                ),
                "{told:?}"
            );
        }
        let harmless = ["action=status", "action=metadata"];
        assert!(orders().lines().all(|order| harmless.contains(&order)), "{}", orders());
    });
}

#[test]
fn a_hanging_check_gives_way_to_a_real_request() {
    let dir = TempDir::new();
    script(dir.path(), "fence_test", ASKED);
    fs::write(dir.path().join("code"), "9").expect("write");
    let device = *device("fence_test", &[], 50_000);
    let same = Box::new(device.clone());
    with_checks(dir.path(), &[device], async |mut fencing, mut inbox| {
        while !dir.path().join("hangs").exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        fs::write(dir.path().join("code"), "2").expect("write");
        let begun = Instant::now();
        fencing.fence(FenceId(3), NodeId::new("beta"), same, CUT);
        match next(&mut inbox).await {
            Some(Notice::Input(Input::Fenced { result, .. })) => {
                assert_eq!(result, FenceResult::Off);
            }
            other => panic!("expected the proof, found {other:?}"),
        }
        assert!(begun.elapsed() < Duration::from_secs(20));
        assert!(fencing.report().devices[0].problem.is_none(), "it was no failure of the device");
    });
}

#[test]
fn a_routine_check_runs_only_the_check_command() {
    let dir = TempDir::new();
    let shot = dir.path().join("shot");
    let command = format!("touch {}", shot.display());
    let blind = *device("command", &[("command", &command)], 5000);
    let check = "[ $CRM_FENCE_ACTION.$CRM_FENCE_TARGET = status.beta ] && exit 2; exit 1";
    let seeing = *device("command", &[("command", &command), ("check", check)], 5000);
    with_checks(dir.path(), &[blind, seeing], async |fencing, _inbox| {
        while fencing.report().devices[1].proved_secs.is_none() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let report = fencing.report();
        assert!(!report.devices[0].checkable && report.devices[0].checked_secs.is_none());
        assert_eq!(report.devices[1].on, Some(false));
        let (sender, done) = oneshot::channel();
        fencing.drill(NodeId::new("beta"), false, move || {
            let _ = sender.send(());
        });
        done.await.expect("the drill ends");
    });
    assert!(!shot.exists());
}

#[test]
fn a_drill_reports_at_once_and_powers_on_with_every_capable_device() {
    let dir = TempDir::new();
    script(dir.path(), "fence_test", ASKED);
    script(dir.path(), "fence_broken", "exit 1");
    fs::write(dir.path().join("code"), "2").expect("write");
    let levels = [*device("fence_broken", &[], 5000), *device("fence_test", &[], 5000)];
    with_checks(dir.path(), &levels, async |fencing, _inbox| {
        let (sender, done) = oneshot::channel();
        fencing.drill(NodeId::new("beta"), true, move || {
            let _ = sender.send(());
        });
        done.await.expect("the drill ends");
        let report = fencing.report();
        assert!(report.devices[0].problem.is_some(), "{report:?}");
        assert_eq!(report.devices[1].on, Some(true), "{report:?}");
    });
    let orders = fs::read_to_string(dir.path().join("orders")).expect("orders");
    assert!(orders.lines().any(|order| order == "action=on"), "{orders}");
}

/// During the other side's turn only the status is read. "Off" is a proof only from a device that
/// knows the machine, because the agents exit with the same code for a wrong parameter.
#[test]
fn r6_a_status_read_cuts_no_power_and_needs_an_earlier_on() {
    let dir = TempDir::new();
    let says = ASKED.replace("exit $code;;", "[ $code = 2 ] && cat $D/word; exit $code;;");
    script(dir.path(), "fence_redfish", &says);
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).expect("write");
    write("code", "2");
    write("word", "Status: OFF");
    let device = *device("fence_redfish", &[], 30_000);
    let same = device.clone();
    with_checks(dir.path(), &[device], async |mut fencing, mut inbox| {
        let mut ask = async |number, order| {
            let target = NodeId::new("beta");
            fencing.fence(FenceId(number), target, Box::new(same.clone()), order);
            loop {
                if let Some(Notice::Input(Input::Fenced { request, result })) = inbox.recv().await
                    && request == FenceId(number)
                {
                    return result;
                }
            }
        };
        assert!(failed(ask(1, Order::Confirm).await).contains("never reported"));
        write("code", "0");
        while !fs::read_to_string(dir.path().join("devices")).unwrap_or_default().contains(" on") {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(ask(2, Order::Confirm).await, FenceResult::On);
        write("code", "2");
        assert_eq!(ask(3, Order::ReadPower).await, FenceResult::Off);
        assert_eq!(ask(4, Order::Confirm).await, FenceResult::Off);
        write("word", "Parse error: unknown option");
        assert!(failed(ask(5, Order::Confirm).await).contains("Parse error"));
    });
    let orders = fs::read_to_string(dir.path().join("orders")).expect("orders");
    assert!(!orders.contains("action=off"), "{orders}");
}

#[test]
fn fence_ipmilan_sleeps_after_its_order_only_if_the_administrator_says_so() {
    let dir = TempDir::new();
    script(dir.path(), "fence_ipmilan", POWER);
    for (given, told) in [(&[][..], "power_wait=0"), (&[("power_wait", "4")], "power_wait=4")] {
        let device = device("fence_ipmilan", given, 15_000);
        assert_eq!(fence(dir.path(), device, None), FenceResult::Off);
        let parameters = fs::read_to_string(dir.path().join("parameters")).expect("parameters");
        assert!(parameters.lines().any(|line| line == told), "{parameters}");
    }
}

#[tokio::test]
async fn r6_a_machine_that_was_off_already_does_not_show_how_quick_its_device_is() {
    use device::PowerProof::{ByCut, ByStatus};
    let dir = TempDir::new();
    let (context, _inbox) = call_context(dir.path());
    for (name, said, how) in [("fence_ilo", "Powered", ByCut), ("fence_drac", "Already", ByStatus)]
    {
        script(dir.path(), name, &format!("echo Success: {said} OFF\n{POWER}"));
        let (beta, board) = (NodeId::new("beta"), device(name, &[], 15_000));
        let (_cancel, cancelled) = oneshot::channel();
        let proved = device::prove(&context, FenceId(1), &beta, &board, CUT, false, cancelled);
        assert_eq!(proved.await, Ok(how));
    }
}

#[test]
fn r6_the_quick_status_of_a_cloud_does_not_shorten_the_turn_before_a_power_off_was_timed() {
    let dir = TempDir::new();
    script(dir.path(), "fence_aws", ASKED);
    fs::write(dir.path().join("code"), "0").expect("write");
    let cloud = *device("fence_aws", &[], 65_000);
    with_checks(dir.path(), std::slice::from_ref(&cloud), async |fencing, _inbox| {
        while fencing.report().devices[0].acts_ms.is_none() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(fencing.report().devices[0].acts_ms, Some(60_000));
        fencing.acted(&NodeId::new("beta"), &cloud, Span::secs(9));
        assert_eq!(fencing.report().devices[0].acts_ms, Some(9_000));
    });
}

#[test]
fn a_command_whose_check_is_reported_broken_proves_nothing_until_the_check_answers() {
    let dir = TempDir::new();
    let repaired = dir.path().join("repaired");
    let check = format!("test -e {}", repaired.display());
    let device = device("command", &[("command", "true"), ("check", &check)], 20_000);
    with_checks(dir.path(), &[*device.clone()], async |mut fencing, mut inbox| {
        assert!(next_event(&mut inbox).await.starts_with("fencing-unreachable "));
        for (request, proves) in [(1, false), (2, true)] {
            fencing.fence(FenceId(request), NodeId::new("beta"), device.clone(), CUT);
            let Some(Notice::Input(Input::Fenced { result, .. })) = next(&mut inbox).await else {
                panic!("expected the result of the request");
            };
            assert_eq!(result == FenceResult::Off, proves, "{result:?}");
            fs::write(&repaired, "").expect("write");
        }
    });
}
