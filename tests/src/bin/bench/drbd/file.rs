//! A volume in a file against one on a disk, both under DRBD on the same two emulated machines.

use std::time::{Duration, Instant};

use crm_tests::machines::records::{self, RecordClient};
use crm_tests::machines::{Laboratory, Machine, Result, Specification, on_both};

use super::crm::{CONFIGURATION, Crm};
use super::nodes::{ADDRESS, AWAIT_FIRST_RECORD, wait};
use super::{INTERVAL, Manager, PATIENCE};
use crate::table::{Table, median};

/// Each volume's name, which is also its group and its mount point, and what it is made on.
const VOLUMES: [(&str, &str); 2] =
    [("file", "/srv/file.img --size 80M"), ("spare-disk", "/dev/vdb")];
const BULK_MIB: u32 = 32;
const COMMITS: u32 = 300;

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    compare(rounds, table).unwrap_or_else(|error| panic!("{error}"));
}

fn compare(rounds: usize, table: &mut Table) -> Result<()> {
    let mut lab = Laboratory::new()?;
    let mut nodes = with_volumes(&mut lab)?;

    let bulk = format!("dd if=/dev/zero of=/VOLUME/bulk bs=1M count={BULK_MIB} conv=fsync,notrunc");
    let times = in_turns(&mut nodes[0], rounds, &bulk)?;
    report(table, &format!("{BULK_MIB} MiB and a flush"), &times, 1.0 / 0.9);

    for (volume, _) in VOLUMES {
        start_database(&mut nodes[0], volume)?;
    }
    let inserts = format!(
        "mariadb -S /run/VOLUME.sock --delimiter=// test \
         -e 'for n in 1..{COMMITS} do insert into t values (null); end for'"
    );
    let times = in_turns(&mut nodes[0], rounds, &inserts)?;
    report(table, &format!("{COMMITS} commits of MariaDB"), &times, 1.0 / 0.7);
    nodes[0].ok("pkill -x mariadbd; while pgrep -x mariadbd; do sleep 1; done")?;

    let client = RecordClient::start(&lab, ADDRESS, INTERVAL)?;
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..rounds {
        for (index, times) in times.iter_mut().enumerate() {
            times.push(takeover(&mut nodes, &client, index)?);
        }
    }
    report(table, "power cut to first write", &times, 1.0);
    Ok(())
}

fn report(table: &mut Table, what: &str, times: &[Vec<Duration>; 2], ratio_max: f64) {
    for ((volume, _), times) in VOLUMES.iter().zip(times) {
        table.times(&format!("{what}: {volume}"), times, None);
    }
    let ratio = median(&times[0]).div_duration_f64(median(&times[1]));
    table.values("  file / disk", &[ratio], "times", Some(ratio_max));
}

/// Both volumes are mounted on the first node.
fn with_volumes(lab: &mut Laboratory) -> Result<[Machine; 2]> {
    let mut machine = |name| {
        let disk = lab.blank_disk(name, 80 << 20)?;
        lab.machine(&Specification::light(name).with_memory(768).with_disk(&disk))
    };
    let mut nodes = [machine("alpha")?, machine("beta")?];
    nodes.iter_mut().try_for_each(Machine::power_on)?;
    on_both(&mut nodes, |node| {
        // With small frames, the emulated network would hide any difference.
        node.ok("ip link set eth1 mtu 9000")?;
        records::install_server(node)?;
        node.write_file("/root/await.py", AWAIT_FIRST_RECORD)
    })?;

    Crm.found_with(&mut nodes, without_groups())?;
    Crm.wait_idle(&mut nodes[1])?;
    for (volume, disk) in VOLUMES {
        nodes[0].ok(&format!("crm drbd create {volume} --disk {disk} --mount /{volume} --yes"))?;
    }
    let groups = [0, 1].map(|index| group(index, "alpha", "")).concat();
    apply(&mut nodes[0], &groups)?;
    Ok(nodes)
}

fn without_groups() -> &'static str {
    CONFIGURATION.split("groups:").next().unwrap_or_default()
}

fn group(index: usize, owner: &str, more: &str) -> String {
    let name = VOLUMES[index].0;
    let mount = format!("filesystem: {{device: /dev/drbd{index}, at: /{name}, type: ext4}}");
    format!("  {name}: {{prefer: [{owner}], resources: [drbd: {name}, {mount}{more}]}}\n")
}

fn apply(node: &mut Machine, groups: &str) -> Result<()> {
    node.write_file("/root/cluster.yaml", &format!("{}groups:\n{groups}", without_groups()))?;
    node.ok("crm apply --yes --wait /root/cluster.yaml").map(drop)
}

/// Times the command on one volume and then on the other. The first turn only warms up.
fn in_turns(node: &mut Machine, rounds: usize, command: &str) -> Result<[Vec<Duration>; 2]> {
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..=rounds {
        for ((volume, _), times) in VOLUMES.iter().zip(&mut times) {
            let began = Instant::now();
            node.ok(&command.replace("VOLUME", volume))?;
            times.extend((round > 0).then(|| began.elapsed()));
        }
    }
    Ok(times)
}

/// Each commit is flushed, as by default.
fn start_database(node: &mut Machine, volume: &str) -> Result<()> {
    node.spawn(&format!(
        "rm /{volume}/bulk; mkdir /{volume}/db; exec mariadbd --no-defaults --user=root \
         --datadir=/{volume}/db --socket=/run/{volume}.sock --skip-networking --skip-grant-tables \
         --innodb-log-file-size=4M"
    ))?;
    let table = "create database test; create table test.t (n serial)";
    wait(node, &format!("mariadb -S /run/{volume}.sock -e '{table}'"))
}

/// Cuts the power of the first node while only this volume runs. The nodes then change places.
fn takeover(nodes: &mut [Machine; 2], client: &RecordClient, index: usize) -> Result<Duration> {
    let [owner, standby] = nodes;
    let (measured, other) = (VOLUMES[index].0, VOLUMES[1 - index].0);
    let address = format!(", vip: {ADDRESS}/24");
    owner.ok("pkill -x python3; crm stop --yes file && crm stop --yes spare-disk")?;
    apply(owner, &(group(index, owner.name(), &address) + &group(1 - index, owner.name(), "")))?;
    owner.ok(&format!("crm start {measured} && ! mountpoint -q /{other}"))?;
    wait(owner, &format!("mountpoint -q /{measured}"))?;
    for node in [&mut *owner, &mut *standby] {
        node.spawn(&format!("exec {} /{measured}/records /root/await.py", records::SERVER))?;
    }
    Crm.wait_idle(standby)?;
    owner.ok("sync -f /")?;
    client.wait_write(Instant::now(), PATIENCE)?;

    let cut = Crm.cut_power(owner, standby)?;
    let first = client.wait_for(PATIENCE, |ack| ack.sent > cut && ack.node == standby.name())?;
    eprintln!("  {measured}: {:.2?}", first.received - cut);

    owner.power_on()?;
    owner.ok("ip link set eth1 mtu 9000")?;
    Crm.start(owner)?;
    Crm.wait_idle(standby)?;
    nodes.reverse();
    Ok(first.received - cut)
}
