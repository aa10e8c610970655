//! The steps of docs/how-to/migrate-from-pacemaker.md in both directions, while a client writes.

use std::time::Instant;

use crm_tests::machines::{Machine, on_both};

use crate::mariadb_fixture::Shop;
use crate::minimal_nodes::SERVICE;
use crate::pacemaker_pair::{PacemakerPair, wait};

const DB: Shop = Shop { name: "db", address: SERVICE, port: 3306 };

/// Fewer heartbeats leave the emulated processors to the agents.
const SLOW_HEARTBEAT: &str =
    r"sed -i 's/^  deadtime: .*/  keepalive: 3s\n  warntime: 15s\n  deadtime: 30s/' cluster.yaml";

/// Otherwise a client that waits for a reply at the power cut never learns that its session has ended.
const RESET_CLIENTS: &str =
    r"sed -i 's/^    prefer: .*/&\n    reset_connections: always/' cluster.yaml";

const USE_OUR_HANDLERS: &str = r"cp -a /etc/drbd.d /root/drbd.d.pacemaker &&
    sed -i -e 's|/usr/lib/drbd/\(crm-.*-peer\).sh|/usr/lib/crm/\1|' \
        -e 's/resource-only/resource-and-stonith/' /etc/drbd.d/r0.res &&
    sed -i 's/^global {/& cmd-timeout-long 0;/' /etc/drbd.d/global_common.conf &&
    crm drbd check && drbdadm adjust r0";
const RESTORE_HANDLERS: &str = "cp -a /root/drbd.d.pacemaker/. /etc/drbd.d && drbdadm adjust r0";

/// Prints what Pacemaker would do at the end of its maintenance.
const PACEMAKERS_PLAN: &str = "cibadmin --query >plan.xml &&
    CIB_file=plan.xml crm_attribute --name maintenance-mode --update false &&
    crm_simulate --run --xml-file plan.xml";

/// What a restart of any resource would change: the server's pid, the mount's id, the time of the marker's
/// state file, the number of DRBD's promotions, and the label that IPaddr2 gives the address.
const IDENTITY: &str = "pidof mariadbd && findmnt -no ID /srv && \
    stat -c %y /run/resource-agents/Dummy-marker.state && dmesg | grep -c 'Secondary -> Primary' && \
    ip -o address show to 10.9.0.100 | grep .";

#[test]
#[ignore = "long: it needs two free processors; tests/run machines-long"]
fn a_database_is_handed_over_from_pacemaker_and_back_without_an_interruption() {
    let pair = &mut PacemakerPair::serving();
    DB.open_session(&mut pair.client);
    without_interruption(pair, "the hand-over to crm", hand_over);

    // crm can stop what Pacemaker has started, and it protects the group.
    run(&mut pair.nodes[0], "crm migrate db alpha --timeout 280s");
    resume_writing(pair);
    let leftovers = "pidof mariadbd; findmnt /srv; ip -o address show to 10.9.0.100";
    assert_eq!(pair.nodes[1].run(leftovers).unwrap().text, "");
    survive_a_power_cut(pair);

    without_interruption(pair, "the way back to Pacemaker", go_back);

    // Pacemaker can stop what crm has started.
    run(&mut pair.nodes[0], "crm_resource --move --resource db --node alpha");
    pair.wait_for_pacemaker("alpha");
    resume_writing(pair);
    assert_eq!(pair.nodes[1].run(leftovers).unwrap().text, "");
}

/// The node that runs nothing founds the cluster. It is also the one that the group prefers.
fn hand_over(pair: &mut PacemakerPair) {
    let PacemakerPair { nodes, package, .. } = pair;
    on_both(nodes, |node| package.install(node, "/dev/vdc")).unwrap();
    let [alpha, beta] = nodes;
    run(alpha, "cibadmin --query >cib.xml && crm import pacemaker cib.xml >cluster.yaml");
    assert!(run(alpha, "cat cluster.yaml").contains("prefer: [alpha]"));
    run(alpha, &format!("{SLOW_HEARTBEAT} && {RESET_CLIENTS} && crm check cluster.yaml"));

    run(alpha, "crm_attribute --name maintenance-mode --update true && crm_resource --wait");
    run(
        alpha,
        "cp cluster.yaml /etc/crm/ && crm init --maintenance && systemctl enable --now crmd",
    );
    beta.write_file("/etc/crm/authkeys", &alpha.ok("cat /etc/crm/authkeys").unwrap()).unwrap();
    run(beta, "chmod 600 /etc/crm/authkeys && crm join 10.9.0.1 && systemctl enable --now crmd");
    wait(alpha, "crm why db | grep 'db: running on beta'");
    run(alpha, "crm status");

    on_both(nodes, |node| node.ok(USE_OUR_HANDLERS).map(drop)).unwrap();
    for node in nodes.iter_mut() {
        run(node, "systemctl disable --now pacemaker corosync");
    }
    let alpha = &mut nodes[0];
    run(alpha, "crm maintenance off --safe");
    wait(alpha, "crm status --check");
    run(alpha, "crm status && crm fence-drill beta");
}

/// This needs the imported fencing device, and the new handler of DRBD.
fn survive_a_power_cut(pair: &mut PacemakerPair) {
    let [alpha, beta] = &mut pair.nodes;
    wait(beta, "crm status --check");
    alpha.ok("sync").unwrap();
    alpha.power_cut().unwrap();
    wait(beta, "crm why db | grep 'db: running on beta'");
    resume_writing(pair);

    let [alpha, beta] = &mut pair.nodes;
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    wait(beta, "crm status --check");
}

fn go_back(pair: &mut PacemakerPair) {
    let nodes = &mut pair.nodes;
    run(&mut nodes[0], "crm maintenance on");
    on_both(nodes, |node| node.ok("systemctl enable --now corosync pacemaker").map(drop)).unwrap();
    pair.wait_for_pacemaker("beta");

    let nodes = &mut pair.nodes;
    on_both(nodes, |node| node.ok(RESTORE_HANDLERS).map(drop)).unwrap();
    for node in nodes.iter_mut() {
        run(node, "systemctl disable --now crmd");
    }

    let alpha = &mut nodes[0];
    let plan = run(alpha, PACEMAKERS_PLAN);
    let (_, actions) = plan.split_once("Transition Summary:").unwrap();
    let is_harmless = |line: &str| line.trim().is_empty() || line.contains(" power ");
    assert!(actions.lines().all(is_harmless), "Pacemaker would change the group:\n{plan}");
    run(alpha, "crm_attribute --name maintenance-mode --update false && crm_resource --wait");
    on_both(nodes, |node| node.ok("dpkg --purge crm").map(drop)).unwrap();
}

/// Asserts that the group keeps running on beta during `work`, and that the client's connection works throughout.
fn without_interruption(pair: &mut PacemakerPair, what: &str, work: fn(&mut PacemakerPair)) {
    DB.wait_rows(&mut pair.client, 1);
    let identity = run(&mut pair.nodes[1], IDENTITY);
    let (started, first) = (Instant::now(), DB.rows(&mut pair.client));

    work(pair);

    let client = &mut pair.client;
    let last = DB.rows(client) + 25;
    DB.wait_rows(client, last);
    assert_eq!(DB.errors(client), [""; 0], "writes failed during {what}");
    assert_eq!(run(&mut pair.nodes[1], IDENTITY), identity, "a resource restarted during {what}");
    DB.assert_kept(client);
    let (took, rows, pause) = (started.elapsed(), last - first, DB.outage(client, first));
    println!("{what} took {took:.0?}: {rows} rows, no error, longest pause {pause:.2} s");
}

/// A move has ended the client's session. Opens another, and asserts that no acknowledged row is lost.
fn resume_writing(pair: &mut PacemakerPair) {
    let client = &mut pair.client;
    wait(client, "grep ERROR /root/db.errors");
    DB.errors(client);

    let before = DB.rows(client);
    DB.open_session(client);
    DB.wait_rows(client, before + 5);
    println!("all {} acknowledged rows are there", DB.assert_kept(client));
}

/// Runs a command that must succeed, and prints it with its output.
fn run(node: &mut Machine, command: &str) -> String {
    let output = node.ok(command).unwrap();
    println!("{}# {command}\n{output}", node.name());
    output
}
